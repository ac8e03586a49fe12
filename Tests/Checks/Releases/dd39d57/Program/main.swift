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
        try await useNodes()
        try await growCluster()
    case ("write", 2):
        try await write(to: arguments[1])
        _exit(0)
    case ("check", 2): try await check(arguments[1])
    default:
        print("usage: program [write FOLDER | check FOLDER]")
        exit(64)
    }
} catch {
    print("failed: \(error)")
    exit(1)
}
