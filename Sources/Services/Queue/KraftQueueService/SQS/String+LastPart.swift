extension String {
    /// The last part that isn't empty, such as the queue's name in a URL or an ARN. Unlike `split`, it
    /// needs no memory for the other parts.
    func lastPart(separator: Unicode.Scalar) -> String {
        let byte = UInt8(ascii: separator)
        guard let last = utf8.lastIndex(where: { $0 != byte }) else { return "" }
        let start: Index = utf8[...last].lastIndex(of: byte).map(utf8.index(after:)) ?? startIndex
        return String(decoding: utf8[start...last], as: UTF8.self)
    }
}
