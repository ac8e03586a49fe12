import KraftLoop
import KraftMultiRaft

extension KraftMultiRaft {
    /// Tells the peers which CAs this node trusts, so that their health can warn of a difference.
    /// Follows the CA file until the task is cancelled.
    func announceAuthorities() async {
        guard let source = configuration.tls?.source else { return }
        while !Task.isCancelled {
            try? await amendInfo(["ca": source.authorities])
            try? await Task.sleep(for: .seconds(1))
        }
    }
}
