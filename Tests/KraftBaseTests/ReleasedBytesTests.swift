import Foundation
import Testing

@testable import KraftBase

/// The shortcuts of the encoder and the decoder change no bytes and no values.
@Suite struct ReleasedBytesTests {
    /// Release eb461d13 computed these hashes. Change the code, never the expectation.
    @Test func seededValuesHaveTheBytesOfTheRelease() {
        let hashes: [UInt64] = [
            SeededValues.hash { $0.record() },
            SeededValues.hash { $0.numbers() },
            SeededValues.hash { $0.lists() },
            SeededValues.hash { $0.table() },
            SeededValues.hash { $0.command() },
        ]
        let released: [UInt64] = [
            0x8350_543F_B721_B678, 0xEB06_3CAB_83CB_4CBE, 0x3FED_4475_551C_EF30,
            0xD8C2_C331_E0CF_83C8, 0xC653_45A8_6328_6D9B,
        ]
        #expect(hashes == released)
    }

    @Test func seededValuesComeBack() throws {
        for seed in UInt64(0)..<200 {
            var values = SeededValues(seed: seed)
            let command: SeededValues.Command = values.command()
            #expect(try decoded(encoded(command)) == command, "seed \(seed)")
        }
    }

    @Test func dataAndUUIDsHaveTheirShortcuts() {
        #expect(FoundationValue.isData(Data.self))
        #expect(FoundationValue.isUUID(UUID.self))
    }

    @Test func foundationDecidesOnUnusualInput() throws {
        let start: String = "0123ABCD-4567-89EF-0123"
        for end in ["-456789abcdef", "-456789ABCDEG", "+456789ABCDEF", "-456789ABCDEF0", ""] {
            let read = try? decoded(Field<UUID>.self, encoded(Field(a: start + end)))
            #expect(read?.a == UUID(uuidString: start + end))
        }
        #expect(try decoded(Field<Data>.self, encoded(Field(a: [1, 2]))).a == Data([1, 2]))
    }

    @Test func aDecoderMayOutliveItsBytesAndBeReadTwice() throws {
        let text = String(repeating: "long", count: 10)
        let kept: KeptDecoder = try decoded(encoded(Field(a: text)), as: .reply)
        for _ in 0..<2 { #expect(try Field<String>(from: kept.decoder).a == text) }
    }

    private struct Field<Value: Codable & Sendable>: Codable, BinaryCodable { var a: Value }

    /// Unchecked, because it stays on the test's thread.
    private struct KeptDecoder: Codable, BinaryCodable, @unchecked Sendable {
        let decoder: any Decoder
        init(from decoder: any Decoder) { self.decoder = decoder }
        func encode(to encoder: any Encoder) {}
    }
}
