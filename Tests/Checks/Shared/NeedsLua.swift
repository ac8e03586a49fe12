import Testing

@testable import KraftKeyValueService

extension Trait where Self == ConditionTrait {
    /// Skips a test in a build without Lua. Any other failure of the interpreter lets it run.
    static var needsLua: Self {
        .disabled("this system has no Lua 5.1") {
            let input = Array("*4\r\n:2\r\n*0\r\n*0\r\n:0\r\n".utf8)
            let lua = LuaInterpreter(memoryLimitBytes: 8 << 20)
            let answer = lua.run(Array("return 1".utf8), input: input) { _ in nil }
            return String(decoding: answer ?? [], as: UTF8.self).contains("needs Lua 5.1")
        }
    }
}
