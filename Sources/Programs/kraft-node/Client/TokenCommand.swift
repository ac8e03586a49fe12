import ArgumentParser
import Foundation
import KraftBodies

/// `kraft-node token`: manages the access tokens with which clients authenticate, through the HTTP
/// routes under `/v1/tokens`.
struct TokenCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Makes, lists and revokes tokens. Needs an admin token.",
        subcommands: [Create.self, List.self, Revoke.self])

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Makes a token and prints it. Nothing shows it again. --json has its id and secret too."
        )
        @Argument(help: "For lists and audit lines.") var name: String
        @Option(help: "read, write or admin.") var role: String
        @Option(help: "Only keys that begin with this. May be repeated.") var prefix: [String] = []
        @Option(help: "After how many milliseconds it expires. (default: never)") var ttlMs: UInt64?
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let request = TokenRequest(
                name: name, role: role, prefixes: prefix.isEmpty ? nil : prefix, ttlMs: ttlMs)
            let issued = try await options.client.post("/v1/tokens", request).json(
                IssuedTokenInfo.self)
            options.show(issued.json, lines: [issued.token])
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists the tokens, without their secrets.")
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let tokens = try await options.client.send(.get, "/v1/tokens").json([TokenInfo].self)
            var table = TextTable("id", "name", "role", "prefixes", "expires")
            for token in tokens {
                let expiry = token.expiresUnixMs.map {
                    Date(timeIntervalSince1970: Double($0) / 1_000)
                }
                table.add(
                    token.id, token.name, token.role,
                    token.prefixes?.map(\.debugDescription).joined(separator: " ") ?? "-",
                    expiry?.ISO8601Format() ?? "-")
            }
            options.show(tokens.json, lines: table.lines)
        }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Ends a token on all nodes, also on open connections.")
        @Argument(help: "The token's id, which is its part before the dot.") var id: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            // If the user gives a whole token, keep its secret out of the URL.
            let id = id.prefix { $0 != "." }
            let answer = try await options.client.send(
                .delete, "/v1/tokens/\(PercentCoding.encode(id.utf8))")
            options.show(answer, "\(id): revoked")
        }
    }
}
