import Foundation
import KraftHarness
import KraftTestKit

// Runs seeds of the simulator outside of the tests: either a single one, with a log of its events,
// or many.

let usage = """
    usage:
      kraft-sim SEED [cut…]        one seed (or a plan cut from it): what happens, then the verdict
      kraft-sim FROM COUNT         so many seeds on all cores; a failing one is minimised
      kraft-sim --quick FROM COUNT the same in this process, up to the first that fails
      kraft-sim --minutes M [FROM] new seeds for so long
      kraft-sim --verbose SEED …   as the first, with every request and message
      kraft-sim --minimize SEED …  cuts from a failing plan what isn't needed
      kraft-sim --keyspace FROM [COUNT]
                                   groups that are split and merged: one seed with a log, or many
      kraft-sim --plans FROM [COUNT]
                                   the same for a cluster that arranges itself, whose directory's
                                   leader is killed at each step of a plan
      kraft-sim --transactions FROM [COUNT]
                                   the same for transactions over groups that are split and merged
      kraft-sim --queues FROM [COUNT]
                                   the same for task queues, beside a naive model
      kraft-sim --machines FROM [COUNT]
                                   the same for state machines on disk and off the loop
      kraft-sim --programs FROM [COUNT]
                                   the same for a user's program, with automatic placement
      kraft-sim --routers FROM [COUNT]
                                   the same with all routers, read replicas, witnesses and a lost node
      kraft-sim --changes FROM [COUNT]
                                   readers of changes, through splits, merges and resets
      kraft-sim --tables FROM [COUNT]
                                   transactions in SQLite, while its schema migrates
      kraft-sim --locks FROM [COUNT]
                                   workers that compete for locks, and write with their tokens
      kraft-sim --store FROM [COUNT]
                                   the same for the store's bulk calls and eviction
      kraft-sim --pipelines FROM [COUNT]
                                   the same for Redis pipelines, in the order of each connection
      kraft-sim --footprints FROM [COUNT]
                                   the same for drawn programs, compared with one dictionary
      kraft-sim --backups FROM [COUNT]
                                   the same with backups, each of which is restored and compared
      kraft-sim --partitions FROM [COUNT]
                                   the same for drawn programs that declare a partition key
      kraft-sim --layouts FROM [COUNT]
                                   such programs with one group and with drawn borders, whose
                                   replies and refusals must be equal
      kraft-sim --positions FROM [COUNT]
                                   the same for programs without a partition key, most of which
                                   declare one in place
      kraft-sim --declarations FROM [COUNT]
                                   a partition key is rolled out among concurrent calls and faults
      kraft-sim --closures FROM [COUNT]
                                   closures that are wide, or use the time, named locks and jobs
      kraft-sim --steady FROM [COUNT]
                                   the same for faults that last, under which no request may fail
      kraft-sim --openings FROM [COUNT]
                                   the same for programs whose arguments are edited between starts
      kraft-sim --deletions FROM [COUNT]
                                   the same for a keyspace that is deleted and opened again
      kraft-sim --rebuilds FROM [COUNT]
                                   the same for directories that are rebuilt from old tables
      kraft-sim --versions FROM [COUNT]
                                   the same for deployments of edited state machines
      kraft-sim --values FROM [COUNT]
                                   the same for drawn types of records, and drawn edits
      kraft-sim --clusters FROM [COUNT]
                                   the same for placement on up to 50 nodes, with modelled groups
      kraft-sim --zones FROM [COUNT]
                                   the same for whole nodes that lose a datacenter
      kraft-sim --ageing FROM [COUNT]
                                   the same for clusters that outlive their lowered limits
      kraft-sim --families FROM [COUNT]
                                   the same for tenants that sign up and leave through any node
      kraft-sim --days FROM [COUNT]
                                   the same for a day of shifting load on 30 nodes
      kraft-sim --swarm FROM [COUNT]
                                   the same for the seeds of the first line
      kraft-sim --all M [FROM]     new seeds of all kinds for M minutes, and their simulated time
      kraft-sim --hash SEED        only the hash of all that happens
      kraft-sim --transcripts KIND FROM COUNT
                                   hashes of all replies and snapshots; KIND is --footprints, for example
      kraft-sim check FILE.jsonl   is this history of clients linearizable?
      kraft-sim --keys-move check FILE.jsonl
                                   the same if groups were split, merged or handed keys over
    """

func fail() -> Never {
    FileHandle.standardError.write(Data((usage + "\n").utf8))
    exit(64)
}

var arguments = Array(CommandLine.arguments.dropFirst())
let command = arguments.first.flatMap { $0.hasPrefix("--") ? $0 : nil }
if command != nil { arguments.removeFirst() }
let numbers = arguments.compactMap { UInt64($0) }
// A shell may pass several words as one argument.
let text = arguments.joined(separator: " ")

if arguments.first == "check", arguments.count == 2, [nil, "--keys-move"].contains(command) {
    exit(HistoryCheck.run(file: arguments[1], keysMove: command != nil))
}

let newSeed = UInt64(Date().timeIntervalSince1970) * 1_000

TrapReporter.install()
switch command {
case nil where numbers.count == 2 && arguments.count == 2:
    exit(Fleet(from: numbers[0], count: numbers[1]).run())
case "--minutes":
    guard let minutes = numbers.first else { fail() }
    exit(Fleet(from: numbers.dropFirst().first ?? newSeed, minutes: minutes).run())
case "--quick":
    guard numbers.count == 2 else { fail() }
    exit(Worker.runQuickly(from: numbers[0], end: numbers[0] + numbers[1]))
case "--worker":
    guard numbers.count == 3 else { fail() }
    Worker.run(from: numbers[0], step: numbers[1], end: numbers[2])
case "--judge":
    guard let plan = Plan(text: text) else { fail() }
    Worker.judge(plan)
case "--all":
    guard let minutes = numbers.first else { fail() }
    exit(SeedKind.runAll(from: numbers.dropFirst().first ?? newSeed, minutes: minutes))
case "--hash":
    guard let seed = numbers.first else { fail() }
    say(String(SwarmRun.run(seed: seed).traceHash))
case "--transcripts":
    guard numbers.count == 2, let kind = arguments.first.flatMap(SeedKind.init(rawValue:)) else {
        fail()
    }
    kind.printTranscripts(from: numbers[0], count: numbers[1])
case "--minimize":
    guard let plan = Plan(text: text) else { fail() }
    exit(Replay.minimize(plan))
case nil, "--verbose":
    guard let plan = Plan(text: text) else { fail() }
    exit(Replay.show(plan, isVerbose: command != nil))
case let name?:
    guard let first = numbers.first, let kind = SeedKind(rawValue: name) else { fail() }
    exit(numbers.count == 1 ? kind.show(first) : kind.run(from: first, count: numbers[1]))
}
