import Foundation
import KraftBodies
import KraftKeyValue
import KraftMultiRaft
import Testing

@testable import KraftEngine
@testable import KraftKeyValueService
@testable import KraftServer
@testable import kraft_node

@Suite("The keys of backups that were taken group by group")
struct BackupKeysTests {
    private static func key(_ number: Int) throws -> KeyValueStore.Key {
        try #require(KeyValueStore.Key("k\(number)"))
    }

    /// A store with these keys. Their versions are one higher than their numbers.
    private func store(_ numbers: some Sequence<Int>) throws -> KeyValueStore {
        var store = KeyValueStore()
        for number in numbers {
            let value = [UInt8](repeating: UInt8(number % 256), count: 1_000 * (number % 100))
            _ = store.apply(
                .put(try BackupKeysTests.key(number), value: value),
                at: ApplyContext(index: LogIndex(UInt64(number + 1))))
        }
        return store
    }

    private static func session(of group: String) -> SessionID {
        SessionID(UInt64(group.utf8.last ?? 1))
    }

    /// A group's backup.
    private func file(
        _ name: String, epoch: Epoch = Epoch(2), _ store: KeyValueStore = KeyValueStore(),
        time: GroupTime = .zero
    ) throws -> [UInt8] {
        // Each group has a session of its own.
        var sessions = SessionTable()
        _ = sessions.open(BackupKeysTests.session(of: name), ttl: 60_000, at: LogIndex(2))
        let state = EngineState(
            name: try #require(GroupName(name)), incarnation: 1, epoch: epoch, time: time,
            configuration: .init(
                index: LogIndex(1), membership: try #require(Membership(voters: [1]))),
            sessions: sessions)
        let position = EntryPosition(index: LogIndex(200), term: Term(3))
        let nonce = RunningChecksum.of(name.utf8)
        var group = FrozenGroup(
            SnapshotName(group: GroupID(nonce), position: position, nonce: nonce), state,
            store.snapshot())
        var file: [UInt8] = []
        while case let chunk = try group.next(), !chunk.isEmpty { file += chunk }
        return file
    }

    private func facts(of file: [UInt8]) throws -> BackupFacts {
        var check = BackupCheck()
        try file.withUnsafeBytes { try check.add($0) }
        return try check.finish()
    }

    /// Calls `body` with a backup that has these files.
    private func withBackup(
        _ files: [(name: String, store: KeyValueStore)], epoch: Epoch = Epoch(2),
        isEarly: Bool = false, times: [String: GroupTime] = [:], _ body: (BackupKeys) throws -> Void
    ) throws {
        let path = FileManager.default.temporaryDirectory
            .appendingPathComponent("kraft-backup-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let folder = BackupFolder(path)
        try UnfinishedBackup(path).finish()
        var items: [BackupManifest.Item] = []
        for (name, store) in files {
            let bytes = try file(name, epoch: epoch, store, time: times[name] ?? .zero)
            var draft = try folder.begin(BackupManifest.Item.fileName(of: name))
            try draft.append(bytes)
            try draft.finish()
            items.append(BackupManifest.Item(try facts(of: bytes)))
        }
        let manifest = BackupManifest(
            clusterID: "old", begunUnixMilliseconds: 1, endedUnixMilliseconds: 2, router: "hash",
            routedGroups: files.map { $0.name }, groups: items)
        try body(try BackupKeys(manifest, folder, isEarly: isEarly))
    }

    /// What the groups of a new cluster get.
    private func stores(_ keys: BackupKeys, groupCount: Int) throws -> [KeyValueStore] {
        let parts = try BootstrapRouting(kind: .hash, groupCount: groupCount).router().parts
        return try keys.contents.loads(for: parts.map { $0.part }).compactMap(\.machine)
    }

    @Test func `each group of a new cluster gets the keys that it owns, with their versions`()
        throws
    {
        let (lower, upper) = (try store(0..<150), try store(150..<300))
        try withBackup([("kv-0", lower), ("kv-0.2", upper)]) { keys in
            #expect(keys.haveMoved && !keys.contents.isOneCut)
            let stores = try stores(keys, groupCount: 3)
            #expect(stores.reduce(0) { $0 + $1.keyCount } == 300)
            let router = try BootstrapRouting(kind: .hash, groupCount: 3).router()
            let old = try store(0..<300)
            for number in 0..<300 {
                let key = try BackupKeysTests.key(number)
                let owner = router.route(key.bytes).group
                let place = try #require(router.parts.firstIndex { $0.group == owner })
                #expect(stores[place].answer(.get(key)) == old.answer(.get(key)))
            }
        }
    }

    @Test(arguments: [(3_600, 3_600), (0, 0), (-30, 0)])
    func `keys keep their time to live beside those of a group whose clock is ahead`(
        ahead: Int, postponed: Int
    ) throws {
        let now = GroupTime(milliseconds: UInt64(Date().timeIntervalSince1970 * 1_000))
        let idle = now + .seconds(-100)
        var store = KeyValueStore()
        _ = store.apply(
            .put(try BackupKeysTests.key(1), value: [1], expiry: .after(milliseconds: 700_000)),
            at: ApplyContext(index: LogIndex(5), time: idle))
        let times = ["kv-0": idle, "kv-0.2": now + .seconds(ahead)]
        try withBackup([("kv-0", store), ("kv-0.2", KeyValueStore())], times: times) { keys in
            let left = try #require(try stores(keys, groupCount: 1)[0].nextDeadline) - now
            #expect(left <= .seconds(600 + postponed))
            #expect(left >= .seconds(600 + max(0, postponed - 300)))
        }
    }

    @Test(arguments: [false, true])
    func `a group gets the sessions of all files that may have its keys`(haveMoved: Bool) throws {
        let files = [("kv-0", KeyValueStore()), ("kv-1", KeyValueStore())]
        try withBackup(files, epoch: haveMoved ? Epoch(2) : .first, isEarly: !haveMoved) { keys in
            let parts = try BootstrapRouting(kind: .hash, groupCount: 2).router().parts
            let sessions = try keys.contents.loads(for: parts.map { $0.part }).map(\.sessions?.ids)
            let all = ["kv-0", "kv-1"].map(BackupKeysTests.session)
            #expect(sessions == [all, all])
        }
    }

    @Test func `a key in two files is noticed`() throws {
        let (lower, upper) = (try store(0..<20), try store(19..<40))
        try withBackup([("kv-0", lower), ("kv-1", upper)]) { keys in
            #expect(throws: KraftError.self) { try stores(keys, groupCount: 2) }
        }
    }

    @Test
    func `an open transaction takes effect if home has committed it, and is undone otherwise`()
        throws
    {
        var (primary, other) = (KeyValueStore(), KeyValueStore())
        let keys = try (0..<4).map(BackupKeysTests.key)
        func share(_ place: Int) -> Transaction {
            var share = Transaction()
            share.add(.put(keys[place], value: [1]))
            return share
        }
        let heads = [0, 2].map {
            TransactionHead(
                id: TransactionID(process: 1, number: UInt64($0)), primary: keys[$0],
                deadline: .never)
        }
        let context = ApplyContext(index: LogIndex(5))
        _ = other.apply(TransactionCommand.prepare(heads[0], share(1)), at: context)
        _ = other.apply(TransactionCommand.prepare(heads[1], share(3)), at: context)
        _ = primary.apply(
            TransactionCommand.decide(heads[0], others: [keys[1]], share(0)), at: context)
        try withBackup([("kv-0", primary), ("kv-1", other)]) { backup in
            #expect(backup.contents.openTransactionCount == 2)
            let store = try #require(try stores(backup, groupCount: 1).first)
            let versions = keys.map { key in key.bytes.withUnsafeBytes { store.version(of: $0) } }
            #expect(versions == [LogIndex(5), LogIndex(5), .zero, .zero])
            #expect(store.leftovers(at: .never, olderThan: .zero, limit: 1).isEmpty)
        }
    }

    @Test func `one group's state is refused alone if its keys had changed`() throws {
        for (epoch, isRefused) in [(Epoch.first, false), (Epoch(2), true)] {
            let bytes = try file("kv-0", epoch: epoch, try store(0..<3))
            for partSize in [1, 100, bytes.count] {
                var check = MovedKeysCheck(nil) { _ in true }
                var hasRefused = false
                for start in stride(from: 0, to: bytes.count, by: partSize) where !hasRefused {
                    let part = bytes[start..<min(start + partSize, bytes.count)]
                    do { try check.take(Array(part)) } catch { hasRefused = true }
                }
                #expect(hasRefused == isRefused, "epoch \(epoch), parts of \(partSize)")
            }
        }
    }

    /// A backup with these pieces, whose engine state starts with this version.
    private func file(pieces: [[UInt8]], stateVersion: UInt8 = 2) throws -> [UInt8] {
        var scan = SnapshotScan()
        try file("kv-0", epoch: .first).withUnsafeBytes { try scan.receive($0) }
        var encoder = SnapshotEncoder(name: try #require(scan.name))
        var file = ByteWriter()
        encoder.begin(engineState: [stateVersion] + scan.engineState.dropFirst(), into: &file)
        for piece in pieces { piece.withUnsafeBytes { encoder.piece($0, into: &file) } }
        encoder.end(into: &file)
        return file.bytes
    }

    @Test(arguments: [("plain", false), ("own{tag}", false), ("other{tag}", true)])
    func `a state of format 2 is refused alone if another group owns a key with braces`(
        key: String, isRefused: Bool
    ) throws {
        var record = ByteWriter()
        record.write(UInt16(key.utf8.count))
        record.write(UInt32(1))
        record.write(UInt64(5))
        record.write(raw: Array("\(key)v".utf8))
        var check = MovedKeysCheck(EarlySnapshotKeys()) { $0.starts(with: "own".utf8) }
        let bytes = try file(pieces: [[1], record.bytes])
        #expect(((try? check.take(bytes)) == nil) == isRefused)
    }

    @Test func `a backup of a newer version says so, and isn't called damaged`() throws {
        var newer = try file("kv-0")
        let name = try facts(of: newer).name
        newer.replaceSubrange(
            ..<SnapshotFormat.preambleSize,
            with: SnapshotFormat.preamble(name, version: SnapshotFormat.version + 1))
        for bytes in [newer, try file(pieces: [], stateVersion: 200)] {
            let error = try #require(throws: SnapshotDecoder.Damage.self) { try facts(of: bytes) }
            #expect("\(error)".contains("written by a newer version"))
            #expect(!"\(error)".contains("damaged"))
        }
    }

    @Test func `a group's keys are read as nodes show them`() throws {
        let text =
            #"{"name":"a","epoch":3,"state":"running","role":"leader","term":1,"commit_index":1,"#
            + #""applied_index":1,"replicas":[],"joint":false,"later":7,"#
            + #""intervals":[{"start":"","end":"b"},{"start":"c","end":null}]}"#
        let keys = try GroupInfo(answer: Array(text.utf8))
        #expect(keys.epoch == 3)
        #expect(keys.intervals?.map(\.start) == ["", "c"])
        #expect(keys.intervals?.map(\.end) == ["b", nil])
    }
}
