extension UnsignedInteger where Self: FixedWidthInteger {
    /// Two lowercase hexadecimal digits for each byte of the type.
    package var hexDigits: String {
        let digits: String = String(self, radix: 16)
        return String(repeating: "0", count: Self.bitWidth / 4 - digits.utf8.count) + digits
    }
}
