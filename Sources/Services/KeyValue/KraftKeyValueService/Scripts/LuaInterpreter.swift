import CKraftLua
import KraftRedis
import KraftTLS
import Synchronization

/// Runs Redis scripts (`EVAL`) with Lua 5.1, and caches their sources by SHA-1 for `EVALSHA`.
///
/// Each run gets a fresh Lua state with limits on time and memory. The state executes `LuaPrelude`,
/// a Lua program that calls back into this class for the script, its input and each Redis command,
/// and finally delivers the answer.
final class LuaInterpreter: RedisInterpreter {
    private static let timeLimitMilliseconds = 1_000
    /// The size of the script cache. When it is full, the older half is dropped, and clients send
    /// those scripts again.
    private static let keptLimitBytes = 8 << 20

    private struct Kept {
        var recent: [String: [UInt8]] = [:]
        var older: [String: [UInt8]] = [:]
        var recentBytes = 0
    }

    private let memoryLimitBytes: Int
    private let kept = Mutex(Kept())

    init(memoryLimitBytes: Int) { self.memoryLimitBytes = memoryLimitBytes }

    // MARK: Keeping

    func keep(_ source: [UInt8]) -> String {
        let name = Cryptography.sha1(source).hex
        keep(source, as: name)
        return name
    }

    private func keep(_ source: [UInt8], as name: String) {
        kept.withLock { kept in
            guard kept.recent.updateValue(source, forKey: name) == nil else { return }
            kept.recentBytes += source.count + 200
            if kept.recentBytes > LuaInterpreter.keptLimitBytes / 2 {
                kept = Kept(older: kept.recent)
            }
        }
    }

    func source(named name: String) -> [UInt8]? {
        let source = kept.withLock { $0.recent[name] ?? $0.older[name] }
        if let source { keep(source, as: name) }
        return source
    }

    func forgetAll() { kept.withLock { $0 = Kept() } }

    // MARK: Running

    /// The Redis error for a script that doesn't compile; nil if it does.
    func rejection(to source: [UInt8]) -> [UInt8]? {
        // Without input, the prelude ends after it has compiled the script.
        let answer = run(source, input: Array("$-1\r\n".utf8)) { _ in nil }
        return answer?.isEmpty == true ? nil : answer
    }

    func run(_ source: [UInt8], input: [UInt8], call: ([UInt8]) -> [UInt8]?) -> [UInt8]? {
        var answer: [UInt8]?
        let end = LuaInterpreter.run(LuaInterpreter.prelude, memoryLimitBytes: memoryLimitBytes) {
            request, text in
            switch request {
            case .source: return source
            case .input: return input
            case .command: return call(text)
            case .hash: return Array(Cryptography.sha1(text).hex.utf8)
            case .answer:
                answer = text
                return nil
            }
        }
        guard end != kraft_lua_done else { return answer }
        let reason =
            switch end {
            case kraft_lua_out_of_time:
                "has run for more than \(LuaInterpreter.timeLimitMilliseconds) ms"
            case kraft_lua_out_of_memory: "needs more than \(memoryLimitBytes >> 20) MiB of memory"
            case kraft_lua_missing:
                "needs Lua 5.1, and this server was built without it: install Lua 5.1 with its "
                    + "headers (liblua5.1-0-dev on Debian), and make a clean build"
            default: "could not be run"
            }
        return Array("-ERR the script \(reason); nothing took effect\r\n".utf8)
    }

    private typealias Answering = (LuaPrelude.Request, [UInt8]) -> [UInt8]?

    /// What the C callback needs while a Lua program runs.
    private struct Host {
        let answer: Answering
        /// The last answer, until Lua has copied it.
        var text = UnsafeMutableBufferPointer<CChar>.allocate(capacity: 1)
    }

    /// The prelude's bytecode. It is compiled once, because compiling it is half the work of
    /// running a short script.
    private static let prelude: [UInt8] = {
        var code = Array(LuaPrelude.text.utf8)
        _ = run(Array(LuaPrelude.compiler.utf8), memoryLimitBytes: 4 << 20) { request, text in
            if request == .answer { code = text }
            return code
        }
        return code
    }()

    private static func run(_ program: [UInt8], memoryLimitBytes: Int, _ answer: Answering)
        -> kraft_lua_end
    {
        withoutActuallyEscaping(answer) { answer in
            var host = Host(answer: answer)
            defer { host.text.deallocate() }
            let ask: kraft_lua_host = { context, kind, text in
                let host = context.assumingMemoryBound(to: Host.self)
                let text = [UInt8](UnsafeRawBufferPointer(start: text.bytes, count: text.count))
                guard let request = LuaPrelude.Request(rawValue: kind),
                    let answer = host.pointee.answer(request, text)
                else { return kraft_lua_text() }
                host.pointee.text.deallocate()
                host.pointee.text = .allocate(capacity: answer.count + 1)
                UnsafeMutableRawBufferPointer(host.pointee.text).copyBytes(from: answer)
                return kraft_lua_text(bytes: host.pointee.text.baseAddress, count: answer.count)
            }
            return program.withUnsafeBytes { program in
                withUnsafeMutablePointer(to: &host) { host in
                    kraft_lua_run(
                        kraft_lua_text(
                            bytes: program.bindMemory(to: CChar.self).baseAddress,
                            count: program.count), ask,
                        host,
                        memoryLimitBytes, LuaInterpreter.timeLimitMilliseconds)
                }
            }
        }
    }
}
