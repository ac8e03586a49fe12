import Kraft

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

/// Waits a minute at most. An error counts as "not yet".
func eventually(
    file: String = #fileID, line: Int = #line, _ isTrue: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + .seconds(60)
    var last = "false"
    while ContinuousClock.now < deadline {
        do { if try await isTrue() { return } } catch { last = "\(error)" }
        try await Task.sleep(for: .milliseconds(20))
    }
    throw Failure(description: "\(file):\(line): still \(last) after a minute")
}
