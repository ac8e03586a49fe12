import Foundation

// write FOLDER: stores the data of a release there, and ends without shutting its nodes down.
// check RELEASE FOLDER: opens the release's unpacked program.tar.gz, and changes what it has.

typealias Part = (subfolder: String, run: @Sendable (String) async throws -> Void)

let writers: [Part] = [("/closures", Format7.write)]
let newestReaders: [Part] = [("/closures", Format7.check)]

/// The parts of a release run side by side. A release that isn't listed has `newestReaders`.
let earlierReaders: [String: [Part]] = [
    "dd39d57": [("", Format3.check)],
    "2546421e": [("", Format3.check)],
    "9503b282": [("", Format3.check), ("/services", Format4.check)],
    "eb461d13": [("", Format5.check)],
    "8918d183": [("", Format6.check)],
    "8e439e51": [("", Format7.check), ("/interrupted", Format7.checkInterrupted)],
    "e4366d63": [("/closures", Format7.check), ("/keys", Format8.check)],
]

let arguments = Array(CommandLine.arguments.dropFirst())
do {
    switch (arguments.first, arguments.count) {
    case ("write", 2):
        // The last writer leaves work in flight, which lasts only for some seconds.
        let folder = arguments[1]
        for part in writers { try await part.run(folder + part.subfolder) }
        _exit(0)
    case ("check", 3):
        let folder = arguments[2]
        try await (earlierReaders[arguments[1]] ?? newestReaders).each { part in
            // A failure ends the process at once, while other parts may still wait.
            do { try await part.run(folder + part.subfolder) } catch { fail(error) }
        }
    default:
        print("usage: program write FOLDER | program check RELEASE FOLDER")
        exit(64)
    }
} catch { fail(error) }

func fail(_ error: any Error) -> Never {
    print("failed: \(error)")
    exit(1)
}
