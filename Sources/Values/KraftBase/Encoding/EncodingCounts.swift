import CKraftThread

/// Facts about a value that its bytes don't show. Each thread counts them while it encodes, so read a
/// count before and after `encode(into:)`.
package enum EncodingCounts {
    /// The instances of classes.
    package static var objects: UInt64 {
        get { kraft_thread_counts()[0] }
        set { kraft_thread_counts()[0] = newValue }
    }

    /// The elements of the sets and dictionaries that Kraft has sorted, without the first of each.
    package static var sortedElements: UInt64 {
        get { kraft_thread_counts()[1] }
        set { kraft_thread_counts()[1] = newValue }
    }

    @inline(__always)
    package static func countIfClass<Value>(_ type: Value.Type) {
        // Most types are spared the cast.
        guard MemoryLayout<Value>.size == MemoryLayout<AnyObject>.size, !_isPOD(type) else {
            return
        }
        if type is AnyClass { objects &+= 1 }
    }
}
