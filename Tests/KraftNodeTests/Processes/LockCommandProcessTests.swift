import Foundation
import Testing

extension ProcessTests {
    @Suite("Real nodes: the lock command")
    struct LockCommandProcessTests {
        private func lock(_ name: String, _ urls: String, _ script: String) -> [String] {
            ["lock", name, "--url", urls, "--ttl-ms", "600000", "--", "sh", "-c", script]
        }

        #if os(Linux)
            @Test("a daemon gets its grace period however the command ends, and nohup holds")
            func descendants() async throws {
                try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                    let idle = "i=0; while [ $((i += 1)) -lt 3000 ]; do sleep 0.1; done"
                    let daemon =
                        #"trap "sleep 0.2; echo cleaned; exit" TERM; echo up; \#(idle)"#
                    for number in [SIGUSR1, SIGKILL] {
                        let script =
                            "trap 'exit 7' USR1; kill -HUP $$; (setsid sh -c '\(daemon)' &); \(idle)"
                        let holder = try NodeProcess(
                            ["nohup", NodeProcess.executable]
                                + lock("l\(number)", try cluster.url(1), script), of: "/usr/bin/env"
                        )
                        defer { holder.destroy() }
                        _ = try await holder.line(startingWith: "up")
                        holder.send(signal: SIGHUP)
                        holder.send(signal: number)
                        _ = try await holder.line(startingWith: "cleaned")
                        #expect(try await holder.waitForExit() == (number == SIGKILL ? 137 : 7))
                    }
                }
            }
        #endif

        @Test("a script without #! runs, and gets its arguments and environment byte for byte")
        func rawBytes() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let script = #"""
                    d=$(mktemp -d); trap 'rm -r "$d"' EXIT; mkdir "$d/first"; touch "$d/first/job"
                    echo '[ "$#$1$2$V" = "$(printf "2\377--\376")" ] && exit 7' > "$d/job"
                    chmod +x "$d/job"
                    export V="$(printf '\376')" PATH="$d/first:$d:$PATH"
                    "$0" lock l --url "$1" -- job "$(printf '\377')" --
                    """#
                let shell = try NodeProcess(
                    ["-c", script, NodeProcess.executable, try cluster.url(1)], of: "/bin/sh")
                defer { shell.destroy() }
                #expect(try await shell.waitForExit() == 7, "\(shell.errors)")
            }
        }

        @Test("a waiter outlasts a lost quorum, and leaves a silent node")
        func silentNode() async throws {
            try await TestCluster.with(groups: 1) { cluster in
                let urls = try [1, 2, 3].map(cluster.url).joined(separator: ",")
                let holder = try NodeProcess(lock("l", urls, "echo up; exec sleep 300"))
                defer { holder.destroy() }
                _ = try await holder.line(startingWith: "up")
                for id in [2, 3] { try cluster.process(id).send(signal: SIGSTOP) }
                let waiter = try NodeProcess([
                    "lock", "l", "--url", urls, "--timeout", "1000", "--", "true",
                ])
                defer { waiter.destroy() }
                try await Task.sleep(for: .seconds(2))
                for id in [2, 3] { try cluster.process(id).send(signal: SIGCONT) }
                try cluster.process(1).send(signal: SIGSTOP)
                try await waitFor("a release through another node") {
                    let found = try await cluster.send(.get, "/v1/locks/l", to: 2)
                    guard found.status == 200, let token = found["token"] else {
                        return found.status == 404
                    }
                    let body = Array(#"{"token":\#(token)}"#.utf8)
                    return try await cluster.send(.post, "/v1/locks/l/release", to: 2, body: body)
                        .status == 200
                }
                #expect(try await waiter.waitForExit() == 0, "\(waiter.errors)")
                try cluster.process(1).send(signal: SIGCONT)
            }
        }
    }
}
