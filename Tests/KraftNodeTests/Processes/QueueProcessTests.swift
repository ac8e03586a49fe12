import Foundation
import KraftClient
import KraftHTTPClient
import KraftQueue
import Synchronization
import Testing

extension TestCluster {
    fileprivate func post(_ path: String, _ body: String, to id: Int = 1) async throws -> Answer {
        try await send(.post, "/v1/\(path)\(TestCluster.longQuery)", to: id, body: Array(body.utf8))
    }

    fileprivate func queues(_ ids: Int...) throws -> TaskQueues {
        try TaskQueues(nodes: ids.map { "127.0.0.1:\(try httpPort($0))" }, timeout: .seconds(20))
    }

    /// Their names, leaders and commit indexes, as a node sees them.
    func queueGroups(on id: Int = 1) async throws -> [[String: Any]] {
        let all = try await JSONSerialization.jsonObject(
            with: Data(send(.get, "/v1/groups", to: id).body))
        return (all as? [[String: Any]] ?? []).filter {
            "\($0["name"] ?? "")".hasPrefix(TaskQueues.keyspace)
        }
    }

    /// The group that has had the most commands.
    func busiestQueueGroup() async throws -> String {
        let busiest = try await queueGroups().max {
            $0["commit_index"] as? Int ?? 0 < $1["commit_index"] as? Int ?? 0
        }
        return try #require(busiest?["name"] as? String)
    }
}

private final class Numbers: Sendable {
    let all = Mutex(Set<Int>())
}

extension ProcessTests {
    @Suite struct Queues {
        @Test func `the routes do what they say, and refuse the rest by name`() async throws {
            try await TestCluster.with(nodes: 1, groups: 2) { cluster in
                #expect(try await cluster.queueGroups().isEmpty)
                let payload = #"{"n":12345678901234567890123,"x":1.10,"t":"\u00e9<"}"#
                let id = try await cluster.post(
                    "queues/q/enqueue/", #"{"payload":\#(payload),"max_retries":1}"#)["job_id"]
                let queues = try cluster.queues(1)
                let job = try #require(try await queues.lease(from: "q").first)
                #expect(job.id == id && job.payload == payload && job.tries == 0)
                #expect(
                    try await cluster.post("ack", #"{"job_id":"\#(job.id)","lease_id":"7"}"#).status
                        == 409)
                try await queues.nack([job], reason: "a \"bad\" day")
                #expect(try await queues.deadJobs(in: "q").jobs.map(\.reason) == ["a \"bad\" day"])
                #expect(
                    try await cluster.send(.get, "/metrics", to: 1).text.contains(
                        #"kraft_queue_dead_jobs{queue="q"} 1"#))
                try await queues.setRateLimit(of: "slow", to: RateLimit(capacity: 1, refillRate: 0))
                let large = String(repeating: "x", count: 1 << 20)
                for (path, body, status, words) in [
                    ("queues/q/enqueue", "{}", 400, "payload: missing"),
                    (
                        "queues/q/enqueue",
                        #"{"jobs":[{"payload":1},{"payload":1,"priority":10}]}"#, 400,
                        "jobs[1].priority"
                    ),
                    ("queues/q/enqueue", #"{"payload":1,"delay":5}"#, 400, "delay: no such field"),
                    ("queues/q/enqueue", #"{"payload":1,"delay_ms":1e30}"#, 400, "delay_ms"),
                    ("queues/q/enqueue", #"{"payload":"\#(large)"}"#, 413, "payload"),
                    ("queues/a%20b/enqueue", #"{"payload":1}"#, 400, "a name is"),
                    ("queues/q/lease", #"{"max_jobs":0}"#, 400, "max_jobs"),
                    (
                        "queues/slow/enqueue", #"{"jobs":[{"payload":1},{"payload":2}]}"#, 429,
                        "rate limit"
                    ),
                    ("ack", #"{"job_id":"q:1","lease_id":"1"}"#, 404, "no such job"),
                    (
                        "txn", #"{"writes":[{"enqueue":{"queue":"q"}}]}"#, 400,
                        "writes[0].enqueue.payload"
                    ),
                ] {
                    let answer = try await cluster.post(path, body)
                    #expect(
                        answer.status == status && answer.text.contains(words),
                        "\(path): \(answer.text)")
                }
                let transaction = #"""
                    {"conditions":[{"key":"order","version":0}],
                     "writes":[{"enqueue":{"queue":"q","payload":2}},{"put":{"key":"order","value":"1"}}]}
                    """#
                for status in [200, 409] {
                    #expect(try await cluster.post("txn", transaction).status == status)
                }
                let stats = try await queues.stats(of: "q")
                #expect(stats.ready == 1 && stats.leased == 0 && stats.dead == 1)
                let told = try await TestCluster.command([
                    "queue", "redrive", "q", "--url", cluster.url(1),
                ])
                #expect(told.output == "{\"moved\":1}\n")
                #expect(
                    try await queues.lease(from: "q", count: 5).map(\.payload) == ["2", payload])
            }
        }

        @Test func `dead letters show their reasons, and go back as they were`() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let queues = try cluster.queues(1)
                let headers = #"{ "dead_letter":1.10 }"#
                _ = try await cluster.post(
                    "queues/q/enqueue", #"{"payload":1,"priority":4,"headers":\#(headers)}"#)
                try await queues.enqueue(JobRequest(2, idempotencyKey: "k"), to: "q")
                try await queues.enqueue(JobRequest("no letter"), to: "dead")
                let policy = #"{\"deadLetterTargetArn\":\"a:dead\",\"maxReceiveCount\":1}"#
                let set = try await shell(
                    "curl -s --noproxy '*' \(try cluster.url(1)) -H 'X-Amz-Target: AmazonSQS.SetQueueAttributes' "
                        + #"-d '{"QueueUrl":"q","Attributes":{"RedrivePolicy":"\#(policy)"}}'"#)
                #expect(set.text == "{}")
                try await queues.nack(queues.lease(from: "q", count: 2), reason: "no \"luck\"\n")
                #expect(try await queues.lease(from: "q", wait: .milliseconds(500)).isEmpty)
                try await waitFor("the letters") { try await queues.stats(of: "dead").ready == 3 }
                let reason = "delivered once; last: no \"luck\"\n"
                #expect(
                    try await queues.deadJobs(in: "dead").jobs.map(\.reason) == [reason, reason])
                let list = try await cluster.send(.get, "/v1/queues", to: 1).text
                #expect(list.contains(#""dead_letter_queues":["dead"]"#))
                let told = try await cluster.post("queues/dead/redrive", "").text
                #expect(told == #"{"moved":2,"failure":"CouldNotDetermineMessageSource"}"#)
                let back = try await cluster.post("queues/q/lease", #"{"max_jobs":5}"#).text
                #expect(back.contains(#""payload":1,"headers":\#(headers),"priority":4,"tries":0"#))
                #expect(back.contains(#""payload":2,"headers":{},"#))
                #expect(
                    try await cluster.post("queues/dead/redrive", #"{"to":"q"}"#).text
                        == #"{"moved":1}"#)
                #expect(try await cluster.post("queues/q/redrive", #"{"to":"dead"}"#).status == 400)

                try await queues.setIdempotencyWindow(of: "q", to: .seconds(90))
                #expect(try await queues.idempotencyWindow(of: "q") == .seconds(90))
                #expect(try await queues.stats(of: "q").idempotencyKeyBytes == 64)
                try await queues.purge("q")
                #expect(try await queues.stats(of: "q").idempotencyKeyBytes == 0)
            }
        }

        @Test func `a queue of the routes keeps or refuses the settings of SQS`() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let (queues, url) = (try cluster.queues(1), try cluster.url(1))
                for name in ["q", "q.fifo"] { try await queues.enqueue(JobRequest(1), to: name) }
                let delay: String = #""Attributes":{"DelaySeconds":"900"}"#
                let steps: [(action: String, fields: String, answer: String)] = [
                    ("CreateQueue", #""QueueName":"q""#, "QueueUrl"),
                    ("CreateQueue", #""QueueName":"q",\#(delay)"#, "sqs#QueueNameExists"),
                    ("CreateQueue", #""QueueName":"q","tags":{"a":"b"}"#, "sqs#QueueNameExists"),
                    (
                        "CreateQueue", #""QueueName":"q.fifo","Attributes":{"FifoQueue":"true"}"#,
                        "sqs#QueueNameExists"
                    ),
                    (
                        "SendMessage",
                        #""QueueUrl":"q.fifo","MessageBody":"x","MessageGroupId":"g""#,
                        "com.amazon.coral.service#InvalidParameterValueException"
                    ),
                    ("SetQueueAttributes", #""QueueUrl":"q",\#(delay)"#, "{}"),
                ]
                for (action, fields, answer) in steps {
                    let told: String = try await shell(
                        "curl -s --noproxy '*' \(url) -H 'X-Amz-Target: AmazonSQS.\(action)' -d '{\(fields)}'"
                    ).text
                    #expect(told.contains(answer), "\(action) \(fields)")
                }
                try await queues.enqueue(JobRequest(2), to: "q")
                #expect(try await queues.stats(of: "q").delayed == 1)
            }
        }

        @Test func `a backup under load has the job of each key, and no other`() async throws {
            try await TestCluster.with(nodes: 1, groups: 2) { cluster in
                let (folder, done) = ("\(cluster.directory)/backup", Numbers())
                try await withThrowingTaskGroup { tasks in
                    for first in 0..<16 {
                        tasks.addTask {
                            for number in stride(from: first, to: 1_000, by: 16)
                            where !Task.isCancelled {
                                let writes =
                                    #"{"put":{"key":"\#(number)","value":""}},{"enqueue":{"queue":"q","payload":\#(number)}}"#
                                _ = try? await cluster.post("txn", #"{"writes":[\#(writes)]}"#)
                                _ = done.all.withLock { $0.insert(number) }
                            }
                        }
                    }
                    try await waitFor("some transactions") { done.all.withLock { $0.count > 20 } }
                    #expect(
                        try await TestCluster.command([
                            "backup", "--node", cluster.url(1), "--to", folder,
                        ]).status == 0)
                    tasks.cancelAll()
                }
                try await TestCluster.with(
                    nodes: 1, groups: 2, flags: ["--placement", "automatic"]
                ) { other in
                    let restore = try await TestCluster.command([
                        "restore", "--node", other.url(1), "--from", folder,
                    ])
                    #expect(restore.status == 0, "\(restore.errors)")
                    let jobs = try await other.queues(1).lease(from: "q", count: 1_000).map(
                        \.payload)
                    let keys = try await other.send(.get, "/v1/kv?limit=1000", to: 1).text.matches(
                        of: /"key":"([0-9]+)"/)
                    #expect(jobs.count > 20 && jobs.sorted() == keys.map { String($0.1) })
                }
            }
        }

        @Test func `a client that hangs up while its lease waits gets no job`() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let queues = try cluster.queues(1)
                for _ in 0..<10 { try await queues.enqueue(JobRequest(0), to: "q") }
                try await queues.purge("q")
                func pause() async throws { try await Task.sleep(for: .milliseconds(200)) }
                let body = #"{"wait_ms":60000}"#
                let request =
                    "POST /v1/queues/q/lease HTTP/1.1\r\nHost: a\r\nContent-Length: \(body.count)\r\n\r\n\(body)"
                _ = try await shell(
                    "printf '\(request)' | curl -s -m 0.3 --noproxy '*' telnet://127.0.0.1:\(try cluster.httpPort(1))"
                )
                try await pause()
                let worker = Task {
                    try await cluster.queues(1).lease(from: "q", wait: .seconds(60))
                }
                try await pause()
                try await queues.enqueue(JobRequest(1), to: "q")
                // The client that has gone was first in line.
                #expect(
                    try await worker.value.map { [$0.payload, "\($0.tries)"] } == [["1", "0"]])
            }
        }

        @Test func `under kills each job is in one place, and an ancient one doesn't pin the log`()
            async throws
        {
            let flags = ["--placement", "automatic", "--snapshot-entries", "100"]
            try await TestCluster.with(groups: 1, flags: flags) { cluster in
                let count = 240
                try await cluster.queues(1).enqueue(
                    JobRequest(-1, delay: .seconds(86_400)), to: "q")
                let acked = Numbers()
                for round in 0..<3 {
                    let queues = try cluster.queues(1, 2, 3)
                    try await withThrowingTaskGroup { tasks in
                        for _ in 0..<4 {
                            tasks.addTask {
                                for try await job in queues.jobs(from: "q", visibility: .seconds(1))
                                {
                                    let number: Int = try job.decode()
                                    #expect(!acked.all.withLock { $0.contains(number) })
                                    if number % 10 == 0 {
                                        try? await job.nack()
                                    } else if (try? await job.ack()) != nil {
                                        _ = acked.all.withLock { $0.insert(number) }
                                    }
                                }
                            }
                        }
                        var victim = 0
                        for number in round * count / 3..<(round + 1) * count / 3 {
                            let limit = number % 10 == 0 ? 2 : 100
                            try await queues.enqueue(
                                JobRequest(number, maxRetries: limit, idempotencyKey: "\(number)"),
                                to: "q")
                            guard number % (count / 3) == 40 else { continue }
                            victim = try await cluster.leader(
                                of: cluster.busiestQueueGroup(), seenFrom: 1)
                            try cluster.kill9(victim)
                        }
                        try await waitFor("the workers") {
                            let stats = try await queues.stats(of: "q")
                            // A worker hears of its last acknowledgement after the queue has counted it.
                            let wanted: Int = (round + 1) * count * 3 / 10
                            return stats.ready + stats.leased == 1
                                && acked.all.withLock { $0.count } == wanted
                        }
                        tasks.cancelAll()
                        try await tasks.waitForAll()
                        try await cluster.start(all: [victim])
                    }
                }
                for id in 1...3 { try cluster.kill9(id) }
                try await cluster.start(all: [1, 2, 3])
                let queues = try cluster.queues(1, 2, 3)
                #expect(try await queues.lease(from: "q").isEmpty)
                let dead = try await queues.deadJobs(in: "q").jobs.map { try $0.decode(Int.self) }
                #expect(dead == Array(stride(from: 0, to: count, by: 10)))
                #expect(acked.all.withLock { $0.count } == count - dead.count)
                #expect(try await queues.stats(of: "q").delayed == 1)
                let group = try await cluster.group(cluster.busiestQueueGroup(), on: 1)
                #expect(Int(group["first_index"] ?? "") ?? 0 > count, "\(group.text)")
            }
        }

        @Test func `queues begin with a majority of the founders, whatever their peers are now`()
            async throws
        {
            try await TestCluster.with(groups: 1) { cluster in
                for id in 1...3 { try cluster.kill9(id) }
                try await cluster.start(
                    1, arguments: cluster.base(1) + ["--peers", "1=\(cluster.peerAddress(1))"])
                let early = try await cluster.send(
                    .post, "/v1/queues/q/enqueue?timeout_ms=500", to: 1,
                    body: Array(#"{"payload":0}"#.utf8))
                #expect(early.status == 503 && early.text.contains("founders"), "\(early.text)")
                try cluster.kill9(1)
                try await cluster.start(all: [1, 2])
                try await cluster.queues(1).enqueue(JobRequest(1), to: "q")
                try await cluster.start(all: [3])
                try await waitFor("node 3 to report the queue") {
                    try await cluster.send(.get, "/metrics", to: 3).text.contains(
                        #"kraft_queue_ready_jobs{queue="q"} 1"#)
                }
            }
        }

        @Test func `a lease lasts while its worker works`() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                let queues = try cluster.queues(1)
                try await withGrowingLifetime(from: 900, "the job stays with its worker") {
                    visibility in
                    let name = "q\(visibility)"
                    try await queues.enqueue(JobRequest("slow", headers: ["a": "b"]), to: name)
                    for try await job in queues.jobs(
                        from: name, visibility: .milliseconds(visibility))
                    {
                        #expect(job.headers == ["a": "b"])
                        let taken = try await queues.lease(
                            from: name, wait: .milliseconds(2 * visibility))
                        guard taken.isEmpty, (try? await job.ack()) != nil else { return false }
                        break
                    }
                    #expect(try await queues.stats(of: name).leased == 0)
                    return true
                }
            }
        }
    }
}
