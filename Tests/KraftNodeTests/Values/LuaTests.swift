import Testing

@testable import KraftKeyValueService

@Suite struct LuaTests {
    private let lua = LuaInterpreter(memoryLimitBytes: 8 << 20)

    private func run(_ source: String, answer: String? = "+OK\r\n") -> String? {
        let input = Array("*3\r\n:2\r\n*1\r\n$1\r\nk\r\n*0\r\n".utf8)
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
