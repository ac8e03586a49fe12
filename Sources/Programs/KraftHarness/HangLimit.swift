/// How long tests and tools wait before they take something for hanging. Only a failing run waits
/// this long, so the limits allow for a slow and busy machine.
package enum HangLimit {
    /// For an answer or a condition. It is below the 75 s after which a node closes an idle
    /// connection, so that tests notice a connection that should have been closed at once.
    package static let stepSeconds: Int = 60
    package static let step: Duration = .seconds(stepSeconds)
    /// For a whole program, or for work of many steps.
    package static let run: Duration = .seconds(480)
}
