import Testing

@testable import KraftBase

@Suite struct BinaryCodableTests {
    @Test func scalarsTakeTheirOwnWidth() throws {
        #expect(hex(Int8(-2)) == "FE")
        #expect(hex(UInt16(0x1234)) == "3412")
        #expect(hex(Int32(-2)) == "FEFFFFFF")
        #expect(hex(-2) == "FEFFFFFFFFFFFFFF")
        #expect(hex(UInt(2)) == "0200000000000000")
        #expect(hex(UInt128(1)) == "01000000000000000000000000000000")
        #expect(hex(true) == "01")
        #expect(hex(1.0) == "000000000000F03F")
        #expect(hex("é") == "02000000C3A9")
        #expect(hex(Int8?.none) == "00")
        #expect(hex(Int8?.some(5)) == "0105")
        #expect(try decoded(encoded(-2)) == -2)
        #expect(
            try decoded(Double.self, encoded(-Double.nan)).bitPattern == (-Double.nan).bitPattern)
        #expect(try decoded(encoded(Int8?.some(5))) == Int8?.some(5))
    }

    @Test func collectionsHaveACount() throws {
        #expect(hex([1, 2] as [UInt8]) == "02000000 0102")
        #expect(hex([1, 2] as [UInt16]) == "02000000 0100 0200")
        #expect(hex([2: true, 1: false] as [UInt8: Bool]) == "02000000 0100 0201")
        #expect(hex([3, 1, 2] as Set<UInt8>) == "03000000 010203")
        let value = ["a": [[1, nil], []], "b": []] as [String: [[Int?]]]
        #expect(try decoded(encoded(value)) == value)
        #expect(try decoded(Set<Int>.self, encoded([3, 1] as Set<Int>)) == [3, 1])
    }

    @Test func malformedScalarsAndCollectionsAreRefused() {
        func refuses<Value: BinaryCodable>(_: Value.Type, _ bytes: HexBytes) -> Bool {
            (try? decoded(Value.self, bytes.bytes)) == nil
        }
        #expect(refuses(Bool.self, "02"))
        #expect(refuses(Int?.self, "01"))
        #expect(refuses([UInt8].self, "FFFFFFFF 00"))
        #expect(refuses([String].self, "FFFFFFFF 00"))
        #expect(refuses([UInt8: Bool].self, "02000000 0100 0100"))
        #expect(refuses(Set<UInt8>.self, "02000000 0101"))
    }
}
