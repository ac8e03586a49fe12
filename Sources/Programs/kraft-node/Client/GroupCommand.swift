import ArgumentParser
import Foundation
import KraftBodies
import KraftServer
import RaftCore

/// `kraft-node group`: the commands that inspect and manage Raft groups, through the HTTP routes
/// under `/v1/groups`. The larger subcommands have files of their own.
struct GroupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "group",
        abstract:
            "Shows, creates, splits, merges and deletes groups, and changes their members.",
        subcommands: [
            List.self, Show.self, Transfer.self, StepDown.self, Elect.self, Snapshot.self,
            GroupMembersCommand.self, GroupSplitCommand.self, GroupMergeCommand.self,
            GroupMoveCommand.self, GroupReplicationCommand.self, Create.self, Delete.self,
            Home.self, AcceptReplay.self,
        ])

    static func path(_ name: String) -> String { "/v1/groups/\(PercentCoding.encode(name.utf8))" }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists the groups of the cluster.",
            discussion: "The role is that of the node that was asked: none if it has no replica.")
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.send(
                .get, "/v1/groups", query: [("scope", "cluster")])
            var table = TextTable(
                "group", "role", "leader", "term", "commit", "applied", "digest", "epoch", "nodes",
                "owns")
            for group in try answer.json([GroupInfo].self) {
                table.add(
                    group.name, group.role, group.leader.map { "\($0)" } ?? "-", "\(group.term)",
                    "\(group.commitIndex)", "\(group.appliedIndex)", group.digest ?? "-",
                    group.epoch.map { "\($0)" } ?? "-",
                    group.replicas.map { "\($0.node)" }.joined(separator: ","), group.owns ?? "-")
            }
            options.show(answer, lines: table.lines)
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Shows one group, as JSON.")
        @Argument(help: "The group's name.") var name: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            output(
                try await options.client.send(.get, GroupCommand.path(name)).body + [
                    UInt8(ascii: "\n")
                ])
        }
    }

    struct Transfer: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Transfers a group's leadership to another node, and waits until that node leads.")
        @Argument(help: "The group's name.") var name: String
        @Option(help: "The node that should lead.") var to: UInt32
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let path = GroupCommand.path(name) + "/transfer"
            let answer = try await options.client.post(path, TransferRequest(to: NodeID(to)))
            options.show(answer, "\(name) is led by node \(to)")
        }
    }

    struct StepDown: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "step-down", abstract: "Makes a group's leader step down.")
        @Argument(help: "The group's name.") var name: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.send(
                .post, GroupCommand.path(name) + "/step-down")
            options.show(answer, "\(name)'s leader steps down")
        }
    }

    struct Elect: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Forces an election of a group's leader.",
            discussion: "If the node leads the group, it steps down and lets others campaign first."
        )
        @Argument(help: "The group's name.") var name: String
        @Option(help: "The node that campaigns. By default the node that receives the request.")
        var node: UInt32?
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.post(
                GroupCommand.path(name) + "/elect", ElectRequest(node: node.map { NodeID($0) }))
            options.show(answer, "\(name) elects")
        }
    }

    struct AcceptReplay: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Lets a halted replica keep the result that a changed program gets from its log.",
            discussion: "This gives up the acknowledged result on the node that is asked.")
        @Argument(help: "The group's name.") var name: String
        @Option(help: "The entry at which the replica has halted, as its node's health names it.")
        var index: UInt64
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.post(
                GroupCommand.path(name) + "/accept-replay", AcceptReplayRequest(index: index))
            options.show(answer, "\(name) goes on from entry \(index) on this node")
        }
    }

    struct Snapshot: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Takes a snapshot of a group on a node, so that its log there can be truncated.",
            discussion: "Nodes also take snapshots automatically.")
        @Argument(help: "The group's name.") var name: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let taken = try await options.client.send(
                .post, GroupCommand.path(name) + "/snapshot"
            ).json(SnapshotInfo.self)
            options.show(
                taken.json,
                lines: ["\(name) is in a snapshot up to \(taken.index), \(taken.bytes) bytes"])
        }
    }
}
