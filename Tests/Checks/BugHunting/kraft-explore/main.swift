import Foundation
import KraftHarness

// Searches all states that a few replicas can reach, with the core that nodes run. See README.md.

let usage = """
    usage:
      kraft-explore [NAME…]        searches within these bounds to their end; without a name, all
      kraft-explore --minutes M    wider bounds, one after the other, for so long
      kraft-explore --state NAME N the way to a state, by its number: to look at what trapped
    """

func fail() -> Never {
    FileHandle.standardError.write(Data((usage + "\n").utf8))
    exit(64)
}

/// Prints how a search ended. Returns whether it found no violation.
func report(_ search: Search, _ end: Search.End, seconds: Double) -> Bool {
    say(search.summary(end, seconds: seconds))
    guard case .violated(let violation) = end else { return true }
    for line in Path(bounds: search.bounds, table: search.table, causes: violation.path).lines {
        say(line)
    }
    say("VIOLATION \(violation.invariant): \(violation.what)")
    return false
}

func explore(_ bounds: Bounds, until deadline: Double = .infinity) -> Bool {
    func now() -> Double { ProcessInfo.processInfo.systemUptime }
    let began = now()
    var search = Search(bounds)
    TrapReporter.begin("kraft-explore --state \(bounds.name) ", 0)
    let end = search.run { _ in now() < deadline }
    return report(search, end, seconds: now() - began)
}

TrapReporter.install()
let arguments = Array(CommandLine.arguments.dropFirst())
switch arguments.first {
case "--minutes":
    guard arguments.count == 2, let minutes = Double(arguments[1]) else { fail() }
    let deadline = ProcessInfo.processInfo.systemUptime + minutes * 60
    var width = 1
    while ProcessInfo.processInfo.systemUptime < deadline {
        for bounds in Bounds.all where ProcessInfo.processInfo.systemUptime < deadline {
            guard explore(bounds.wider(by: width), until: deadline) else { exit(1) }
        }
        width += 1
    }
case "--state":
    guard arguments.count == 3, let number = Int(arguments[2]),
        let bounds = Bounds.all.first(where: { $0.name == arguments[1] })
    else { fail() }
    var search = Search(bounds)
    _ = search.run { $0 <= number }
    let path = Path(bounds: bounds, table: search.table, causes: search.path(to: number))
    for line in path.lines { say(line) }
default:
    let chosen = Bounds.all.filter { arguments.isEmpty || arguments.contains($0.name) }
    guard chosen.count == (arguments.isEmpty ? Bounds.all.count : arguments.count) else { fail() }
    var isSound = true
    for bounds in chosen where !explore(bounds) { isSound = false }
    exit(isSound ? 0 : 1)
}
