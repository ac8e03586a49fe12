import KraftKeyspaces

/// Makes a call as another caller would, and waits for it. A transaction's closure can't make it itself.
func asRival(_ call: @escaping @Sendable () async throws -> Void) async throws {
    let rival: Task<(any Error)?, Never> = Environment.spawn {
        do { try await call() } catch { return error }
        return nil
    }
    if let error = await rival.value { throw error }
}
