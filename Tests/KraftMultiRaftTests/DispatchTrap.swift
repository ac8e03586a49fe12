import Foundation
import Testing

/// On Linux, Dispatch opens its workers' files in /proc once a second if work is waiting, and traps
/// if no descriptor is free. Such a run says nothing about Kraft, so it is repeated. A trap anywhere
/// else fails the test.
enum DispatchTrap {
    nonisolated(unsafe) private static var addresses: [Range<UInt>] = []
    nonisolated(unsafe) private static var message: [UInt8] = []
    private static let marker = "Dispatch has trapped; remove "

    /// Repeats an exit test, which must observe its standard output, until one run comes to its end.
    static func repeating(_ run: () async -> ExitTest.Result?) async {
        for _ in 0..<20 {
            let output = String(decoding: await run()?.standardOutputContent ?? [], as: UTF8.self)
            guard let found = output.range(of: marker) else { return }
            try? FileManager.default.removeItem(atPath: String(output[found.upperBound...]))
        }
        Issue.record("Dispatch has trapped in each run")
    }

    /// For the exit test's process, before it takes the descriptors.
    static func watch(leaving folder: String) throws {
        #if canImport(Glibc)
            let file = try FileHandle(forReadingFrom: URL(filePath: "/proc/self/maps"))
            let maps = String(decoding: try file.readToEnd() ?? Data(), as: UTF8.self)
            addresses = maps.split(separator: "\n").filter { $0.hasSuffix("/libdispatch.so") }.map {
                let ends = $0.prefix { $0 != " " }.split(separator: "-")
                return UInt(ends[0], radix: 16)!..<UInt(ends[1], radix: 16)!
            }
            message = Array((marker + folder).utf8)
            var action = sigaction()
            action.sa_flags = SA_SIGINFO
            action.__sigaction_handler.sa_sigaction = { number, info, _ in
                let address = UInt(bitPattern: info?.pointee._sifields._sigfault.si_addr)
                if DispatchTrap.addresses.contains(where: { $0.contains(address) }) {
                    write(STDOUT_FILENO, DispatchTrap.message, DispatchTrap.message.count)
                    _exit(0)
                }
                signal(number, SIG_DFL)
            }
            for number in [SIGILL, SIGTRAP] { sigaction(number, &action, nil) }
        #endif
    }
}
