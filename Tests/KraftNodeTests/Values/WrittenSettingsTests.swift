import Foundation
import KraftMultiRaft
import KraftSettings
import Testing

@testable import struct KraftEngine.LogReport
@testable import kraft_node

@Suite("Settings as people write them")
struct WrittenSettingsTests {
    private func read(
        _ yaml: String = "", _ environment: [String: String] = [:],
        folders: [String: kraft_node.KnownFolder] = [:]
    ) throws -> NodeSettings {
        try NodeSettings(
            [SettingsLayer(environment: environment), try SettingsLayer(yaml: yaml, file: "f")],
            environment: environment
        ) { folders[$0] ?? kraft_node.KnownFolder() }
    }

    private func problems(_ yaml: String, _ environment: [String: String] = [:]) -> [String] {
        #expect(throws: SettingsError.self) { try read(yaml, environment) }?.lines ?? []
    }

    private func used(_ node: NodeID, _ cluster: String, listen: String? = nil, own: String? = nil)
        -> kraft_node.KnownFolder
    {
        kraft_node.KnownFolder(
            owner: .init(node: node, clusterID: cluster),
            addresses: .init(
                listen: listen.flatMap { HostPort($0) }, own: own.flatMap { HostPort($0) }))
    }

    @Test(arguments: [
        ("data-dir: null", "refused"),
        ("redis: ~\nadvertise:\ncluster-id: NULL\ndatacenter: ''\njoin: []", ""),
        ("cluster-id: >\n  shop\n", "cluster-id: shop"), ("cluster_id: shop", "cluster-id: shop"),
        ("ClusterId: shop", "cluster-id: shop"), ("\u{FEFF}groups: 3\r\nid: 1\r\n", "groups: 3"),
        ("snapshot-bytes: 64MiB", "snapshot-bytes: 67108864"), ("lease: 1.5s", "lease-ms: 1500"),
        ("catch-up-ms: 1m 30s", "catch-up-ms: 90000"),
        ("snapshot-entries: 1_000", "snapshot-entries: 1000"),
        ("log-level: WARN\nrouter: Consistent_Hash", "log-level: warning\nrouter: consistent-hash"),
        ("peers:\n  - 1: a:1", "peers: 1=a:1"),
        ("peers:\n  - {id: 1, host: a, port: 1}", "peers: 1=a:1"),
        ("id: 2\npeers: |\n  1 = a:1,\n  2=b:2\n", "id: 2\npeers: 1=a:1,2=b:2"),
        ("listen: :7\nadvertise: a:7", "listen: '[\(HostPort.anyHost)]:7'\nadvertise: a:7"),
        ("data-dir: ~/d", "data-dir: /home/ada/d"),
        ("data-dir: $HOME/${NAME}", "data-dir: /home/ada/shop"),
        ("cluster-id: ${NONE:-${NAME}}", "refused"), ("cluster-id: ${EMPTY:-x}", "cluster-id: x"),
        ("cluster-id: ${EMPTY}", ""), ("data-dir: ${NONE}", "refused"),
        ("data-dir: ${EMPTY}/d", "refused"),
        ("data-dir: $(POD)", "refused"), ("data-dir: ~ada/d", "refused"),
        ("snapshot-bytes: 100.000", "refused"),
        ("lease-ms: 0.5ms", "refused"), ("groups: 1\nGroups: 2", "refused"),
    ])
    func `a file means what its plain form means`(written: String, plain: String) throws {
        let environment = ["HOME": "/home/ada", "NAME": "shop", "EMPTY": ""]
        #expect(
            (try? read(written, environment))
                == (plain == "refused" ? nil : try read(plain, environment)))
    }

    @Test func `empty variables are not set, so the file counts`() throws {
        let found = try read(
            "groups: 3",
            [
                "KRAFT_GROUPS": "", "KRAFT_JOIN": " ", "KRAFT_CLUSTER_ID": "\"shop\"\r",
                "KRAFT_PEER": "x",
            ])
        #expect(found.groupCount == 3 && found.join == [] && found.clusterID == "shop")
        #expect(found.warnings == ["KRAFT_PEER is no setting; did you mean KRAFT_PEERS?"])
    }

    @Test(arguments: [
        String.Encoding.utf8, .utf16, .utf16BigEndian, .utf16LittleEndian, .utf32, .isoLatin1,
    ])
    func `a file may have any of the usual encodings`(encoding: String.Encoding) throws {
        let data = try #require("# Größe\ngroups: 3\n".data(using: encoding))
        #expect(try read(SettingsLayer.decoded(data)).groupCount == 3)
    }

    @Test func `a variable may not hide the only folder that has data`() throws {
        let image = ["KRAFT_DATA_DIR": "/image"]
        let error = #expect(throws: SettingsError.self) {
            try read("data-dir: /mine", image, folders: ["/mine": used(1, "kraft")])
        }
        #expect(error?.description.contains("hides '/mine' (data-dir in f)") == true)
        #expect(problems("", ["KRAFT_DATA_DIR": ""]).first?.contains("is empty") == true)
        #expect(
            try read("", ["KRAFT_DATA_DIR": ""], folders: ["kraft-data": used(1, "kraft")])
                .dataDirectory == "kraft-data")
        for folders in [[:], ["/image": used(1, "kraft"), "/mine": used(1, "kraft")]] {
            let found = try read("data-dir: /mine", image, folders: folders)
            #expect(found.dataDirectory == "/image")
            #expect(found.warnings.first?.contains("'/image' hides '/mine'") == true)
        }
        for yaml in ["groups: 1", "data-dir: null", "data-dir: /image", "data-dir: /image/"] {
            #expect(try read(yaml, image).warnings == [])
        }
        let advised = try read("data-dir: /mine", ["KRAFT_DATA_DIR": ""])
        #expect(advised.dataDirectory == "/mine" && advised.warnings == [])
    }

    @Test func `all that is wrong is said at once`() {
        let lines = problems(
            "grups: 1\nid: x\nlease-ms: soon\nheartbeat-interval: 1s", ["KRAFT_HTTP": "80"])
        #expect(
            lines.map { $0.prefix { $0 != " " && $0 != ":" } } == [
                "f", "id", "http", "lease-ms", "election-timeout-ms",
            ])
    }

    @Test func `aliases and nesting are bounded`() throws {
        #expect(try read("listen: &a a:1\nadvertise: *a").advertise == HostPort("a:1"))
        let bomb = (1...12).map {
            "k\($0): &a\($0) [\(Array(repeating: "*a\($0 - 1)", count: 9).joined(separator: ","))]"
        }
        #expect(
            problems("k: &a0 x\n" + bomb.joined(separator: "\n") + "\n? *a12\n: 1")[0].contains(
                "aliases"))
        #expect(problems("peers: " + String(repeating: "[", count: 50_000))[0].contains("lists"))
    }

    @Test func `a folder that was made with a literal reading keeps it`() throws {
        let found = try read(
            "data-dir: null\ncluster-id: >\n  shop\n", folders: ["null": used(1, "shop\n")])
        #expect(
            found.dataDirectory == "null" && found.clusterID == "shop\n"
                && found.warnings.count == 2)
        #expect(try read("data-dir: ~", folders: ["~": used(1, "kraft")]).dataDirectory == "./~")
        #expect(
            try read("data-dir: ${X}", folders: ["${X}": used(1, "kraft")]).dataDirectory == "${X}")
    }

    @Test func `a used folder knows its node, and where that is`() throws {
        let record = NodeRecord(
            origin: .founder([1: "a:1", 2: "b:2"]), routing: .init(kind: .hash, groupCount: 8),
            placement: .automatic)
        func address(_ yaml: String) throws -> String? {
            let found = try read(
                yaml, folders: ["kraft-data": used(2, "shop", listen: "0.0.0.0:2", own: "b:2")])
            #expect(found.node == 2 && found.clusterID == "shop")
            return try NodeEntry(found, stored: record).address?.description
        }
        #expect(try ["", "listen: :2"].map(address) == ["b:2", "b:2"])
        #expect(try ["listen: c:3\njoin: d:4", "peers: 2=e:5"].map(address) == ["c:3", "e:5"])
    }

    @Test func `a node that can't know its address founds nothing, but its folder starts`() throws {
        for yaml in [
            "listen: :7", "listen: :7\npeers: 1=0.0.0.0:7", "id: 1\nlisten: '[::]:7'\njoin: a:1",
        ] {
            #expect(problems(yaml).first?.contains("Set --advertise HOST:7") == true)
            _ = try read(yaml, folders: ["kraft-data": used(1, "kraft")])
        }
    }

    @Test func `a slow network gets times that the engine accepts`() throws {
        var configuration = KraftConfiguration(node: 1, dataDirectory: "d", listen: "127.0.0.1:0")
        try read("heartbeat-interval: 1s\nelection-timeout: 10s").timing.apply(
            to: &configuration.timing)
        #expect(
            configuration.timing.beatInterval == .seconds(1)
                && configuration.timing.electionTimeout == .seconds(10))
        _ = try KraftMultiRaft(configuration)
    }

    @Test func `the table in the docs has every setting as it is`() throws {
        let root = URL(fileURLWithPath: #filePath).appending(path: "../../../..").standardized
        let rows = try String(contentsOf: root.appending(path: "docs/settings.md"), encoding: .utf8)
            .split(separator: "\n").filter { $0.hasPrefix("| `--") }.map(String.init)
        let wanted = SettingsField.allCases.map { field in
            "| `--\(field.rawValue)` | \(field.declaration.standard.map { "`\($0)`" } ?? "") | \(field.declaration.meaning) |"
        }
        #expect(rows == wanted, "write:\n\(wanted.joined(separator: "\n"))")
        for field in SettingsField.allCases where field.declaration.kind != .toggle {
            let command = try #require(
                try KraftNode.parseAsRoot(["run", "--\(field.rawValue)", "${NONE}"]) as? RunCommand)
            let error = #expect(throws: SettingsError.self) {
                try command.settings(environment: [:])
            }
            #expect(error?.lines.first?.hasPrefix("\(field.rawValue) (--") == true)
        }
    }
}
