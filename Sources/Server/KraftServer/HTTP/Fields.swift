import KraftMultiRaft

// Validates group names and keys that come from a request, so that the error names the wrong field.

extension GroupName {
    /// Throws `bad_request` with the name of the field if no group can have this name.
    init(_ text: String, in field: String) throws(HTTPFault) {
        guard let name = GroupName(text) else {
            throw .badRequest(
                "\(field): a group's name is 1 to 128 of A-Z a-z 0-9 . _ : - and neither . nor ..")
        }
        self = name
    }
}

extension KeyBytes {
    /// Throws `bad_request` with the name of the field if the text is too short or too long.
    init(_ text: String, in field: String) throws(HTTPFault) {
        guard let key = KeyBytes(text) else {
            throw .badRequest("\(field): must be a key of 1 to \(KeyBytes.sizeLimitBytes) bytes")
        }
        self = key
    }
}
