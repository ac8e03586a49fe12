import CKraftUV

/// The system's random numbers, fetched with one system call for many.
package struct RandomNumbers {
    private var unused: [UInt64] = []

    package init() {}

    /// Never 0.
    package mutating func next() -> UInt64 {
        if unused.isEmpty {
            unused = Array(repeating: 0, count: 32)
            // Zeros remain if this fails.
            _ = unused.withUnsafeMutableBytes {
                uv_random(nil, nil, $0.baseAddress, $0.count, 0, nil)
            }
        }
        let number: UInt64 = unused.removeLast()
        return number == 0 ? .random(in: 1...(.max)) : number
    }
}
