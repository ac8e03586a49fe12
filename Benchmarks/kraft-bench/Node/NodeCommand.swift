import ArgumentParser
import Foundation

/// Runs one node in its own process. Started by the other subcommands.
struct NodeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "node", shouldDisplay: false)

    @Argument var setup: String

    func run() async throws {
        let setup = try JSONDecoder().decode(NodeSetup.self, from: Data(setup.utf8))
        // A write to a parent that has ended must not kill the process. The end of standard input
        // reports it.
        signal(SIGPIPE, SIG_IGN)
        let host = try NodeHost(setup)
        let orders = NodeCommand.orders(of: setup)
        await NodeCommand.answer {
            try await host.start()
            return .ready
        }
        for await order in orders {
            if case .quit = order { _exit(0) }
            await NodeCommand.answer { try await host.perform(order) }
        }
    }

    /// Reads orders from standard input, line by line. It ends when the parent does; then
    /// everything is cleaned up.
    private static func orders(of setup: NodeSetup) -> AsyncStream<Order> {
        let (orders, continuation) = AsyncStream<Order>.makeStream()
        Thread.detachNewThread {
            while let line = readLine() {
                guard let order = try? JSONDecoder().decode(Order.self, from: Data(line.utf8))
                else { break }
                continuation.yield(order)
            }
            try? FileManager.default.removeItem(atPath: setup.dataDirectory)
            // Succeeds only for the last node that ends.
            rmdir((setup.dataDirectory as NSString).deletingLastPathComponent)
            _exit(0)
        }
        return orders
    }

    private static func answer(_ body: () async throws -> Answer) async {
        let answer: Answer
        do {
            answer = try await body()
        } catch {
            answer = .failed("\(error)")
        }
        guard var line = try? JSONEncoder().encode(answer) else { return }
        line.append(UInt8(ascii: "\n"))
        try? FileHandle.standardOutput.write(contentsOf: line)
    }
}
