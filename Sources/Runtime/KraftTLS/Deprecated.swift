extension Cryptography {
    @available(*, deprecated, renamed: "sha256(_:)")
    public static func hash(_ bytes: [UInt8]) -> [UInt8] { sha256(bytes) }

    @available(*, deprecated, renamed: "md5(_:)")
    public static func checksum(_ bytes: [UInt8]) -> [UInt8] { md5(bytes) }

    @available(*, deprecated, renamed: "hmac(of:key:)")
    public static func signature(of bytes: [UInt8], key: [UInt8]) -> [UInt8] {
        hmac(of: bytes, key: key)
    }
}
