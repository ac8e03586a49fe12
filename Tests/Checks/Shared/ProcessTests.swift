import Testing

/// Tests of real processes. They block threads, so one process runs one at a time. `make test`
/// runs several processes.
@Suite("Real processes", .serialized, .hangLimit)
enum ProcessTests {}
