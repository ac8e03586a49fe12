import CKraftUV
import Synchronization

/// Resolves host names for outgoing connections (`TCPConnection.connect`). Any thread may call it.
///
/// A lookup can take many seconds and can't be cancelled. So each lookup gets its own thread, and
/// never occupies the pool that writes the Raft log. Concurrent lookups of one name are merged. The
/// last answer for each name is cached, for when the name server is slow or down.
package final class NameService: Sendable {
    typealias Answer = Result<[String], LoopError>

    package static let shared = NameService(lookUp: NameService.system)

    /// In order: the most concurrent lookups, cached names, addresses of a name, and callers that
    /// wait for one name.
    private static let threadLimit = 128
    private static let nameLimit = 1_024
    private static let addressLimit = 64
    private static let waiterLimit = 1_024

    private struct Name {
        var hosts: [String] = []
        /// Rotates the addresses, so that a host that accepts connections but can't serve isn't
        /// always first.
        var turn = 0
        /// Nil unless the name is being looked up.
        var waiters: [@Sendable (Answer) -> Void]?

        mutating func nextOrder() -> [String] {
            defer { turn &+= 1 }
            let first = hosts.isEmpty ? 0 : turn % hosts.count
            return Array(hosts[first...] + hosts[..<first])
        }
    }

    private let lookUp: @Sendable (String) -> Answer
    private let names = Mutex([String: Name]())

    /// - Parameter lookUp: Resolves a name. It may block.
    init(lookUp: @escaping @Sendable (String) -> Answer) { self.lookUp = lookUp }

    /// The addresses in the last answer, for a caller that can't wait for the lookup. Empty if
    /// there was none.
    func remembered(_ host: String) -> [String] { names.withLock { $0[host]?.nextOrder() ?? [] } }

    /// Looks a name up, and calls `then` at most once, on any thread. Beyond `waiterLimit`, the
    /// oldest waiters are dropped without a call.
    func find(_ host: String, then: @escaping @Sendable (Answer) -> Void) {
        let isFirst: Bool? = names.withLock { names in
            if let waiters = names[host]?.waiters {
                names[host]?.waiters = waiters.suffix(NameService.waiterLimit) + [then]
                return false
            }
            guard names.values.count(where: { $0.waiters != nil }) < NameService.threadLimit else {
                return nil
            }
            if names.count >= NameService.nameLimit {
                names = names.filter { $0.value.waiters != nil }
            }
            names[host, default: Name()].waiters = [then]
            return true
        }
        guard let isFirst else {
            return then(.failure(LoopError(LoopError.again, "look up \(host)")))
        }
        guard isFirst else { return }
        let job = Unmanaged.passRetained(ThreadJob { [self] in finish(host, lookUp(host)) })
        let status = kraft_detach_thread(runThreadJob, job.toOpaque())
        guard status != 0 else { return }
        job.release()
        finish(host, .failure(LoopError(status, "look up \(host)")))
    }

    private func finish(_ host: String, _ answer: Answer) {
        let calls = names.withLock { names -> [(@Sendable (Answer) -> Void, Answer)] in
            var name = names[host] ?? Name()
            defer { names[host] = name }
            switch answer {
            case .success(let hosts): name.hosts = Array(hosts.prefix(NameService.addressLimit))
            case .failure(let error): if error.code == LoopError.unknownName { name.hosts = [] }
            }
            return (name.waiters.take() ?? []).map {
                ($0, name.hosts.isEmpty ? answer : .success(name.nextOrder()))
            }
        }
        for (then, answer) in calls { then(answer) }
    }

    /// Asks the system. Blocks. A success has at least one address.
    @Sendable static func system(_ host: String) -> Answer {
        var hints = addrinfo()
        hints.ai_socktype = kraft_uv_stream_type()
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(host, nil, &hints, &list)
        guard status == 0, let list else {
            let isTransient = [EAI_AGAIN, EAI_FAIL, EAI_MEMORY, EAI_SYSTEM].contains(status)
            return .failure(
                LoopError(
                    isTransient ? LoopError.noNameServer : LoopError.unknownName, "look up \(host)")
            )
        }
        defer { freeaddrinfo(list) }
        var hosts: Set<String> = []
        for item in sequence(first: list, next: { $0.pointee.ai_next }) {
            var text = [CChar](repeating: 0, count: 64)
            guard kraft_uv_address_host(item.pointee.ai_addr, &text, text.count) == 0 else {
                continue
            }
            hosts.insert(String(decoding: text.prefix { $0 != 0 }.map(UInt8.init), as: UTF8.self))
        }
        guard !hosts.isEmpty else {
            return .failure(LoopError(LoopError.unknownName, "look up \(host)"))
        }
        // Name servers shuffle their answers, so sort them, with IPv4 first.
        return .success(
            hosts.sorted { ($0.count { $0 == ":" }, $0) < ($1.count { $0 == ":" }, $1) })
    }
}

private final class ThreadJob {
    let body: () -> Void
    init(_ body: @escaping () -> Void) { self.body = body }
}

private func runThreadJob(_ context: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
    if let context { Unmanaged<ThreadJob>.fromOpaque(context).takeRetainedValue().body() }
    return nil
}
