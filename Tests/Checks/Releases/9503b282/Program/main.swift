import Foundation

// Without arguments: uses the library and checks the results.
// write FOLDER: stores data there, and ends without shutting its nodes down.
// check FOLDER: opens what `write` has stored, and changes it.

let arguments = Array(CommandLine.arguments.dropFirst())
do {
    switch (arguments.first, arguments.count) {
    case (nil, _):
        try useValues()
        try useSimulator()
        try useSQLite()
        // The clusters mostly wait for elections, so they run side by side.
        let servers = Task { try await useServers() }
        try await useNodes()
        try await useOneNode()
        try await servers.value
    case ("write", 2):
        try await write(to: arguments[1])
        try await writeServices(to: arguments[1] + "/services")
        _exit(0)
    case ("check", 2):
        let services = Task { try await checkServices(arguments[1] + "/services") }
        try await check(arguments[1])
        try await services.value
    default:
        print("usage: program [write FOLDER | check FOLDER]")
        exit(64)
    }
} catch {
    print("failed: \(error)")
    exit(1)
}
