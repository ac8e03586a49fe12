import KraftMultiRaft
import KraftControl
import KraftKeyspaces
import KraftMachines
import KraftEngine
import KraftDirectory

/// Only a failing run waits this long.
let timeout = Duration.seconds(300)

struct Failure: Error, CustomStringConvertible {
    var description: String
}

func expect(_ isTrue: Bool, file: String = #fileID, line: Int = #line) throws {
    guard isTrue else { throw Failure(description: "\(file):\(line): this doesn't hold") }
}

func expect<T: Equatable>(
    _ value: T, is expected: T, file: String = #fileID, line: Int = #line
) throws {
    guard value == expected else {
        throw Failure(description: "\(file):\(line): \(value) should be \(expected)")
    }
}

func expect<T>(
    _ code: KraftError.Code, file: String = #fileID, line: Int = #line,
    _ body: () async throws -> T
) async throws {
    do {
        let value = try await body()
        throw Failure(description: "\(file):\(line): \(value) should be the error \(code)")
    } catch let error as KraftError {
        try expect(error.code, is: code, file: file, line: line)
    }
}

/// The error that `body` must throw.
func thrown<T>(file: String = #fileID, line: Int = #line, _ body: () async throws -> T)
    async throws -> KraftError
{
    do {
        let value = try await body()
        throw Failure(description: "\(file):\(line): \(value) should be an error")
    } catch let error as KraftError {
        return error
    }
}

/// Waits for `timeout` at most. An error counts as "not yet".
func eventually(
    file: String = #fileID, line: Int = #line, _ isTrue: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + timeout
    var last = "false"
    while ContinuousClock.now < deadline {
        do { if try await isTrue() { return } } catch { last = "\(error)" }
        try await Task.sleep(for: .milliseconds(100))
    }
    throw Failure(description: "\(file):\(line): still \(last) after \(timeout)")
}

/// The longest time to live of a session.
let day = Duration.seconds(86_400)

extension Array where Element: Sendable {
    /// Calls `body` for all elements at once, as the nodes of a cluster make their calls.
    @discardableResult
    func each<T: Sendable>(_ body: @escaping @Sendable (Element) async throws -> T) async throws
        -> [T]
    {
        let tasks = map { element in Task { try await body(element) } }
        var results: [T] = []
        for task in tasks { results.append(try await task.value) }
        return results
    }
}
