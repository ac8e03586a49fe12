import ArgumentParser
import KraftBodies
import RaftCore

/// The subcommands of `kraft-node group` that need the cluster's directory, the replicated table of
/// nodes and groups that drives automatic placement. Each sends one HTTP request.
extension GroupCommand {
    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Creates a group for a range of keys, and waits until it serves them.",
            discussion:
                "It takes these keys over with their data. Without any, it gets keys by 'move'.")

        @Argument(help: "The new group's name.") var name: String
        @Option(help: "Its first key.") var start: String?
        @Option(help: "The key behind its last one.") var end: String?
        @Option(help: "What its keys begin with, in place of --start and --end.") var prefix:
            String?
        @Option(parsing: .upToNextOption, help: "The nodes that hold it; chosen if not said.")
        var replicas: [UInt32] = []
        @OptionGroup var options: ClientOptions

        func run() async throws {
            var body = NewGroupRequest(name: name)
            (body.start, body.end, body.prefix) = (start, end, prefix)
            if !replicas.isEmpty { body.replicas = replicas.map { NodeID($0) } }
            let answer = try await options.client.post("/v1/groups", body)
            options.show(answer, "\(name) is created")
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Deletes a group that holds no data. A neighbour owns its keys afterwards.")

        @Argument(help: "The group's name.") var name: String
        @Flag(help: "Delete its data, too.") var discard = false
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.send(
                .delete, GroupCommand.path(name), query: [("discard", "\(discard)")])
            options.show(answer, "\(name) is deleted")
        }
    }

    struct Home: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Names the datacenter in which a group's leader should be.")

        @Argument(help: "The group's name.") var name: String
        @Argument(help: "The datacenter; none if not said.") var datacenter: String?
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.post(
                GroupCommand.path(name) + "/home", HomeRequest(datacenter: datacenter))
            options.show(answer, "\(name) is at home in \(datacenter ?? "no datacenter")")
        }
    }
}
