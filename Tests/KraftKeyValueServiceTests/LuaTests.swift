import Foundation
import Testing

@testable import KraftKeyValueService

@Suite(.needsLua) struct LuaTests {
    private let lua = LuaInterpreter(memoryLimitBytes: 8 << 20)

    private func run(_ source: String, answer: String? = "+OK\r\n", seed: Int = 0) -> String? {
        let input = Array("*4\r\n:2\r\n*1\r\n$1\r\nk\r\n*0\r\n:\(seed)\r\n".utf8)
        return lua.run(Array(source.utf8), input: input) { _ in answer.map { Array($0.utf8) } }
            .map { String(decoding: $0, as: UTF8.self) }
    }

    @Test(arguments: [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "xpcall(function() while true do end end, function() while true do end end)",
        "coroutine.wrap(function() while true do end end)()",
        "return string.find(string.rep('a', 300), string.rep('a*', 20) .. 'b')",
        "while true do redis.call('get', 'k') end",
    ])
    func `nothing keeps a script running`(source: String) {
        #expect(run(source)?.hasPrefix("-ERR the script has run for more than") == true)
    }

    @Test(arguments: [
        ("pcall(string.rep, 'x', 1e9) return 1", "needs more than 8 MiB"),
        ("local t = {1} for _ = 1, 60 do t = {t, t} end return t", "the script"),
        ("local t = {} t[1] = t return t", "nested too deeply"),
        ("local function f() return 1 + f() end return f()", "stack overflow"),
        ("local function f() return (('a'):gsub('a', f)) end return f()", "stack overflow"),
        ("return (''):find(('a*'):rep(400000))", "pattern too complex"),
        ("return unpack({}, -2^31, 2^31 - 1)", "too many results"),
        ("\u{1B}LuaQ", "bytecode"), ("return loadstring('')", "nonexistent global"),
        ("return io", "nonexistent global"), ("return os", "nonexistent global"),
        ("return dofile", "nonexistent global"), ("return require", "nonexistent global"),
        ("return debug", "nonexistent global"), ("return string.dump(type)", "dump"),
        ("x = 1", "readonly"), ("return {err = 'A b\\r\\n+OK'}", "-A b  +OK\r\n"),
    ])
    func `what a script must not do ends with an error`(source: String, words: String) throws {
        let answer = try #require(run(source))
        #expect(answer.hasPrefix("-") && answer.contains(words), "\(answer)")
    }

    @Test func `random numbers follow the seed, unless the script sets its own`() {
        let (draw, seeded) = (
            "return math.random(1e6)", "math.randomseed(5) return math.random(1e6)"
        )
        #expect(run(draw, seed: 1 << 52) != run(draw, seed: 123_456))
        #expect(run(seeded, seed: 1 << 52) == run(seeded, seed: 123_456))
    }

    @Test(arguments: [
        ("return bit.bxor(bit.lshift(1, 4), 3)", ":19\r\n"),
        ("local b = bit b.tohex = nil bit = nil return bit == b and bit.tohex == nil", ":1\r\n"),
        ("return bit.tohex(255, -2^31)", "$8\r\n000000FF\r\n"),
        ("return cjson.encode({a = {1, cjson.null, 'x'}})", #"{"a":[1,null,"x"]}"#),
        (#"return cjson.decode('{"a":[4,5]}').a[2]"#, ":5\r\n"),
        ("return cjson.decode('{')", "Expected object key"),
        ("return cjson.encode(type)", "Cannot serialise"),
        ("local t = {} t[1] = t return cjson.encode(t)", "excessive nesting"),
        ("return cjson.decode(('['):rep(2000))", "too many nested"),
        ("return cjson.decode((' '):rep(2^20 + 1))", "at most 1 MiB"),
        ("return cjson.decode('[' .. ('{},'):rep(3e5) .. '1]')", "needs more than 8 MiB"),
        (
            "local t, s = {}, ('x'):rep(1e6) for i = 1, 3000 do t[i] = s end cjson.encode(t)",
            "needs more than 8 MiB"
        ),
        ("while true do cjson.decode(cjson.encode({1, 'a'})) end", "has run for more than"),
    ])
    func `bit and cjson work within the limits`(source: String, words: String) throws {
        let name: String = source.contains("cjson") ? "lua-cjson" : "lua-bitop"
        let isInstalled: Bool = FileManager.default.fileExists(
            atPath: "/usr/include/lua5.1/\(name).h")
        let answer: String = try #require(run(source))
        #expect(answer.contains(isInstalled ? words : "built without \(name)-dev"), "\(answer)")
    }

    @Test func `a missing key ends the run, whatever the script catches`() {
        #expect(run("pcall(redis.pcall, 'get', KEYS[1]) return 1", answer: nil) == nil)
    }

    @Test func `scripts share nothing, and old ones make room`() {
        #expect(run("string.rep = nil return math.random(1e6)") == run("return math.random(1e6)"))
        #expect(run("return ('ab'):rep(2)") == "$4\r\nabab\r\n")
        let name = lua.keep(Array("return 1".utf8))
        #expect(name == "e0e1f9fabfc9d4800c877a703b823ac0578ff8db")
        let large = (0..<20).map { number in
            #expect(lua.source(named: name) != nil)
            return lua.keep([UInt8](repeating: UInt8(number), count: 1 << 20))
        }
        #expect(lua.source(named: large[0]) == nil && lua.source(named: large[19]) != nil)
    }
}
