import Foundation
import KraftMultiRaft
import KraftControl
import KraftKeyspaces
import KraftMachines
import KraftEngine
import KraftDirectory
import Synchronization
enum Seen { static let keys = Mutex<[String]>([]) }
// Blocks the node that applies the second share of the closure, and ends the process.
func prepared(_ key: String) {
    let both = Seen.keys.withLock { $0.append(key); return Set($0).count == 2 }
    print("applies", key, Thread.callStackSymbols.filter { $0.lowercased().contains("prepar") }.count)
    guard both else { return }
    Thread.sleep(forTimeInterval: 0.2)
    fflush(nil); _exit(0)
}
let nodes = try await startNodes(3, in: CommandLine.arguments[1], ports: 7300)
try await nodes[0].keepGroupsInPlace()
let shop = try await nodes.each { try await $0.keyspace("shop", KeyDivision.range(borders: ["m"])) { Shop() } }[0]
let doomed = try await nodes.each { try await $0.smallShop("doomed") }[0]
_ = try await doomed.propose(.add("old", 1))
_ = try await shop.propose(.add("ada", 10))
_ = try await shop.propose(.add("stock/a", 7))
for g in ["shop.1", "shop.2", "doomed.1", "kraft.directory"] { try await eventually { try await nodes[2].status(of: g).voters.count == 3 } }
try await Task.sleep(for: .seconds(2))
await nodes[2].shutdown()
try await shop.has(["ada": 10, "zoe": 0])
let plan = try await nodes[0].deleteKeyspace("doomed")
print(try await plan.status())
try await shop.transaction { t in
    _ = try await t.read(.count("ada"), in: shop)
    let n = try await t.read(.sum(prefix: "stock/"), in: shop)
    print(try await plan.status())
    try t.add(.add("ada", -n), to: shop)
    try t.add(.add("zoe", n), to: shop)
}
print("too late"); exit(1)
