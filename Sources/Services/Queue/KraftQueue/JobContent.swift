import KraftBodies

/// A job's payload with its metadata (the "notes"). The queue's state machine stores the encoded
/// content as opaque bytes. Jobs of the HTTP API and messages of SQS share the encoding, so each
/// API can read the other's.
///
/// The encoding is one byte (1 if the payload is plain text, 0 if it is JSON), the payload's size
/// (4 bytes), the payload, and the notes.
package struct JobContent {
    package static let sizeLimitBytes = 1 << 20

    /// True for a message of SQS, and false for a job with a JSON payload.
    package let isText: Bool
    package let payload: String
    /// For a JSON payload, the headers as a JSON object: see also `DeadLetter`. For a text payload, the encoded
    /// `namedNotes`: each name and each value follows its 4-byte size.
    package let notes: [UInt8]

    init(json: String, headers: String?) {
        (isText, payload, notes) = (false, json, Array((headers ?? "").utf8))
    }

    package init(text: String, notes: [(name: String, value: [UInt8])]) {
        var writer = ByteWriter()
        for note in notes {
            writer.writeString(note.name)
            writer.writeBlob(note.value)
        }
        (isText, payload, self.notes) = (true, text, writer.bytes)
    }

    /// Decodes a job's content. Bytes in another form, which only a foreign client can have stored,
    /// are shown as text.
    package init(_ bytes: [UInt8]) {
        (isText, payload, notes) = bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let kind = try? reader.read(UInt8.self), let payload = try? reader.readBlob()
            else {
                return (true, String(decoding: bytes, as: UTF8.self), [])
            }
            return (
                kind != 0, String(decoding: payload, as: UTF8.self),
                Array(bytes.suffix(reader.remaining))
            )
        }
    }

    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: 5 + payload.utf8.count + notes.count)
        writer.write(UInt8(isText ? 1 : 0))
        writer.write(UInt32(payload.utf8.count))
        var payload = payload
        payload.withUTF8 { writer.write(raw: UnsafeRawBufferPointer($0)) }
        writer.write(raw: notes)
        return writer.bytes
    }

    var json: String { isText ? JSON.string(payload).text : payload }

    /// The payload as text: a JSON string loses its quotes, and any other payload is unchanged.
    package var text: String {
        guard !isText, payload.hasPrefix("\""),
            case .string(let text)? = try? JSON(parsing: Array(payload.utf8))
        else { return payload }
        return text
    }

    /// The notes of a text payload, with their names. An SQS attribute is named `NAME TYPE`. The
    /// other notes' names have no space.
    package var namedNotes: [(name: String, value: [UInt8])] {
        guard isText else { return [] }
        return notes.withUnsafeBytes { bytes in
            var (reader, all) = (ByteReader(bytes), [(name: String, value: [UInt8])]())
            while let name = try? reader.readString(limit: 2_048),
                let value = try? reader.readBlob()
            {
                all.append((name, Array(value)))
            }
            return all
        }
    }

    /// The headers, as a JSON object. For a text payload, they are its attributes that aren't
    /// binary.
    package var headers: String {
        guard isText else { return notes.isEmpty ? "{}" : ownHeaders }
        let members = namedNotes.compactMap { note -> JSON.Member? in
            let words = note.name.split(separator: " ", maxSplits: 1)
            guard words.count == 2, !words[1].hasPrefix("Binary") else { return nil }
            return .init(
                name: String(words[0]), value: .string(String(decoding: note.value, as: UTF8.self)))
        }
        return JSON.object(members).text
    }
}
