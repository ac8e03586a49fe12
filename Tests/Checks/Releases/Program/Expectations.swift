import Foundation
import Kraft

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

/// What the writer has noted beside its data, such as replies and cursors.
func readNotes<Notes: Decodable>(in folder: String) throws -> Notes {
    let json = try Data(contentsOf: URL(filePath: folder + "/notes.json"))
    return try JSONDecoder().decode(Notes.self, from: json)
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

extension ChangeFeed {
    /// Compares the first events, as texts. Returns the cursor behind them.
    @discardableResult
    func delivers(
        _ wanted: [String], file: String = #fileID, line: Int = #line
    ) async throws -> ChangeCursor {
        let deadline = ContinuousClock.now + timeout
        var texts: [String] = []
        for try await batch in self {
            for event in batch.events {
                switch event {
                case .reset: texts.append("reset")
                case .synced: texts.append("synced")
                case .put(let key, let value, version: _): texts.append("\(key) \(value)")
                case .delete(let key, version: _): texts.append("no \(key)")
                }
            }
            if texts.count < wanted.count && .now < deadline { continue }
            try expect(texts, is: wanted, file: file, line: line)
            return batch.cursor
        }
        throw Program.Failure(description: "\(file):\(line): the feed has ended")
    }
}
