extension StringProtocol {
    /// The start of a client's text, for an error message. Unlike `prefix`, it counts scalars, because
    /// one character may have millions of them.
    package func excerpt(_ count: Int) -> String {
        String(String.UnicodeScalarView(unicodeScalars.prefix(count)))
    }
}

extension JSON {
    /// The start of the value's text, for an error message.
    package func excerpt(_ count: Int) -> String {
        String(decoding: text(stoppingBeyond: 4 * count), as: UTF8.self).excerpt(count)
    }
}
