// Checks the parts of KraftHummingbird and KraftSettings that the server doesn't use, on one node.
//
//   library-check DATA_FOLDER

import Configuration
import KraftHummingbird
import KraftSettings

func check(_ holds: Bool, _ what: String) { precondition(holds, "expected that \(what)") }

func failure(of call: () async throws -> Void) async -> (any Error)? {
    do { try await call() } catch { return error }
    return nil
}

let settings = InMemoryProvider(values: [
    "data-dir": ConfigValue(.string(CommandLine.arguments[1]), isSecret: false),
    "listen": "127.0.0.1:0", "election-timeout-ms": "1.5s", "lease-ms": 300, "max-memory": "1GiB",
])
let configuration = try KraftConfiguration(reader: ConfigReader(provider: settings))
check(Duration(configuration.timing.electionTimeout) == .seconds(1.5), "a time has its unit")
check(configuration.timing.leaseDuration == Nanoseconds(.seconds(0.3)), "a number is milliseconds")
check(configuration.maxMemoryBytes == 1 << 30, "a size has its unit")
check(Nanoseconds(.zero) == .zero, "the initializer that takes an integer stays unambiguous")
check(Kraft.Router.self != Router<BasicRequestContext>.self, "both routers have a name")

let kraft = try KraftMultiRaft(configuration)
try await kraft.start()
let driver = KraftPersistDriver(try await kraft.cache("values", .hash(groups: 2)))

try await driver.create(key: "a", value: 1, expires: .seconds(600))
var error = await failure { try await driver.create(key: "a", value: 2) }
check(error as? PersistError == .duplicate, "a key is created once")
try await driver.set(key: "a", value: 3)
var found = try await driver.getWithTTL(key: "a", as: Int.self)
check(found?.object == 3, "set replaces the value")
check((.seconds(500) ... .seconds(600)).contains(found?.ttl ?? .zero), "set keeps the time to live")
error = await failure { _ = try await driver.get(key: "a", as: [String].self) }
check(error as? PersistError == .invalidConversion, "another type is refused")

try await driver.set(key: "b", value: 4)
found = try await driver.getWithTTL(key: "b", as: Int.self)
check(found?.object == 4 && found?.ttl == nil, "a value without a time doesn't expire")
try await driver.set(key: "b", value: 5, expires: .seconds(-1))
try await Task.sleep(for: .milliseconds(200))
check(try await driver.get(key: "b", as: Int.self) == nil, "a time in the past ends the value")
try await driver.create(key: "b", value: 6)
try await driver.remove(key: "b")
try await driver.remove(key: "b")
check(try await driver.get(key: "b", as: Int.self) == nil, "a removed value is gone")

error = await failure { try await driver.set(key: "", value: 7) }
check((error as? KraftError)?.status == .badRequest, "an empty key is refused")
error = await failure {
    try await driver.set(key: "c", value: String(repeating: "x", count: 2 << 20))
}
check((error as? KraftError)?.status == .contentTooLarge, "a large value is refused")
error = await failure { try Router().addAdminRoutes(of: KraftServer(kraft, http: "127.0.0.1:0")) }
check((error as? KraftError)?.code == .configuration, "admin routes need tokens")
await kraft.shutdown()
