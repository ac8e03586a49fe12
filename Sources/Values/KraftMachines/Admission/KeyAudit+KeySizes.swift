/// Keeps commands from storing further keys that are empty or too long, which no transaction can use. What
/// such a key has already can still be read, changed and deleted.
extension KeyAudit {
    /// Notes that the command has added a record or a row with this key.
    package func noteAddition(of key: UnsafeRawBufferPointer) {
        guard !KeyBytes.allows(sizeBytes: key.count), ownership.auditLevel.limitsKeySizes,
            ownKey?.elementsEqual(key) == true
        else { return }
        violation = .refused(
            "the command adds data under a key of \(key.count) bytes: give each key 1 to "
                + "\(KeyBytes.sizeLimitBytes) bytes")
    }
}
