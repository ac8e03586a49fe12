import Testing

extension Trait where Self == TimeLimitTrait {
    /// Ends a test that hangs. Only a failing test waits this long, so it allows for a busy machine.
    static var hangLimit: Self { .timeLimit(.minutes(10)) }
}
