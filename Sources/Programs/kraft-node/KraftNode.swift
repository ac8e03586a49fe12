import ArgumentParser
import CKraftVersion

/// The command line of `kraft-node`.
@main
struct KraftNode: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kraft-node",
        abstract: "A node of a Kraft cluster, a client for it, and a demo.",
        discussion: """
            Exit codes: 0 fine, 64 usage or configuration error, 69 the cluster could not be \
            reached or could not do it in time, 70 internal error or refused, 74 storage error.
            """,
        version: "kraft-node \(number) (\(commit))",
        subcommands: [
            RunCommand.self, InitCommand.self, DemoCommand.self, StatusCommand.self,
            GroupCommand.self,
            KeyCommand.self, MemberCommand.self, PlanCommand.self, TokenCommand.self,
            CertCommand.self, BackupCommand.self,
            RestoreCommand.self,
            RecoverCommand.self, LogCommand.self, QueuesCommand.self,
            VectorCommand.self, BenchCommand.self,
        ])

    private static var number: String { "0.1.0" }
    private static var commit: String { String(cString: kraft_commit()) }
    /// What a node tells the others, for `status`.
    static var shortVersion: String { "\(number)-\(commit)" }
}
