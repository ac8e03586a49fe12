import Foundation
import KraftBase
import KraftBodies
import KraftSeeds
import Testing

@Suite struct BodyTests {
    private struct Order: Codable, Equatable {
        struct Line: Codable, Equatable {
            var item: String
            var count: UInt8
        }
        enum Kind: String, Codable { case new, again }

        var orderID: Int64
        var kind: Kind
        var lines: [Line]
        var prices: [String: Double]
        var note: String?
    }

    private static let order =
        #"{"orderID":-9223372036854775808,"kind":"new","lines":[{"item":"é\n","count":255}],"#
        + #""prices":{"Tea_Pot":0.5}}"#

    private func complaint(_ text: String) -> String? {
        do {
            _ = try JSON(parsing: Array(text.utf8)).decode(Order.self)
            return nil
        } catch {
            return error.message
        }
    }

    @Test func `a value is written as it was read`() throws {
        let order = try JSON(parsing: Array(BodyTests.order.utf8)).decode(Order.self)
        #expect(order.orderID == .min && order.lines == [.init(item: "é\n", count: 255)])
        #expect(try JSON(encoding: order).text == BodyTests.order)
    }

    @Test(arguments: [
        ("255", "256", "lines[0].count: must be a whole number from 0 to 255"),
        ("255", "2.5", "lines[0].count: must be a whole number from 0 to 255"),
        (#","count":255"#, "", "lines[0].count: missing"),
        (#""count""#, #""cuont""#, "cuont: no such field here"),
        ("255", #"1,"count":2"#, "lines[0].count: given twice"),
        (#""new""#, #""old""#, "kind: "), ("0.5", "null", "prices.Tea_Pot: must be a number"),
        ("0.5", "0.5 1", "body: not valid JSON"), ("0.5", "01", "body: not valid JSON"),
        ("é", #"\ud800"#, "body: not valid JSON"), ("é", "\t", "body: not valid JSON"),
        ("0.5", String(repeating: "[", count: 100_000), "body: nested more than 32 deep"),
    ])
    func `an error names the field`(old: String, new: String, start: String) {
        let found = complaint(BodyTests.order.replacingOccurrences(of: old, with: new))
        #expect(found?.hasPrefix(start) == true, "\(found ?? "none")")
    }

    @Test func `a syntax error has its line and column`() {
        #expect(complaint("[\n\n \"é\" x")?.contains("at line 3, column 6") == true)
    }

    @Test func `a compressed body is refused as such`() {
        let error = #expect(throws: KraftError.self) { try JSON(parsing: [0x1F, 0x8B, 8, 0, 0]) }
        #expect(error?.message.contains("gzip") == true)
    }

    @Test func `an error quotes little of a long character`() {
        let name: String = "a" + String(repeating: "\u{301}", count: 1_000)
        for text in [#"{"\#(name)":1}"#, #"{"\#(name)":1,"\#(name)":1}"#] {
            #expect(complaint(text)?.utf8.count ?? .max < 200)
        }
    }

    @Test func `a text that stops early is the same up to its limit`() {
        let json: JSON = ["plain text": [.floats([1, 2, 3]), "é\u{7F}\n", [:]], "b": "more text"]
        let whole: [UInt8] = Array(json.text.utf8)
        for limit in 0...whole.count {
            let text: [UInt8] = json.text(stoppingBeyond: limit)
            #expect(text.prefix(limit) == whole.prefix(limit) && text.count <= 2 * limit + 16)
            #expect((text.count > limit) == (whole.count > limit))
        }
    }

    @Test func `answers may have more fields than requests`() throws {
        let bytes = Array(#"{"node_id":3,"enabled":true,"later":[1]}"#.utf8)
        #expect(try MaintenanceRequest(answer: bytes).nodeId == 3)
        #expect(throws: KraftError.self) { try MaintenanceRequest(request: bytes) }
        #expect(throws: KraftError.self) {
            try MaintenanceRequest(request: Array(#"{"nodeId":3,"enabled":true}"#.utf8))
        }
    }

    @Test func `whatever is read means the same to Foundation`() {
        let samples = [
            BodyTests.order, #"["\u00e9\ud83d\ude00\/\b\f\r\t\\\"",true,false,null,{},[]]"#,
            " [ -0 , 1.5e+3 , 18446744073709551615 , 1E-2 ] ",
        ].map { Array($0.utf8) }
        func meaning(_ bytes: [UInt8]) -> [String]? {
            // Only the texts: Foundation traps on some numbers.
            struct Texts: Decodable {
                var all: [String] = []
                init(from decoder: any Decoder) throws {
                    let value = try decoder.singleValueContainer()
                    if let text = try? value.decode(String.self) { all = [text] }
                    if let list = try? value.decode([Texts].self) { all = list.flatMap(\.all) }
                    if let fields = try? value.decode([String: Texts].self) {
                        all = fields.sorted { $0.key < $1.key }.flatMap { [$0.key] + $0.value.all }
                    }
                }
            }
            return try? JSONDecoder().decode(Texts.self, from: Data(bytes)).all
        }
        var readCount = 0
        FuzzRounds(4_000, environment: ProcessInfo.processInfo.environment).run { mutator in
            var bytes = mutator.random.pick(samples)
            mutator.mutate(&bytes, others: samples)
            guard let json = try? JSON(parsing: bytes) else { return }
            readCount += 1
            let expected = meaning(bytes)
            #expect(
                expected != nil && meaning(Array(json.text.utf8)) == expected,
                "\(FuzzRounds.reproduction(mutator.seed))")
        }
        #expect(readCount > 0)
    }
}
