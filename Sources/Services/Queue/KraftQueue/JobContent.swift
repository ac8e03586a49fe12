import KraftBodies

/// What a job carries: 1 if the payload is plain text and 0 if it is JSON, the payload's size (4 bytes), the payload,
/// and its notes. Jobs of the routes and messages of SQS can be read as each other.
package struct JobContent {
    package static let sizeLimitBytes = 1 << 20

    package let isText: Bool
    package let payload: String
    /// For JSON, the headers. For text, the attributes of SQS: a 4-byte size before each name and value.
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

    /// Only a client of another make can have stored other bytes. They are shown as text.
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

    /// A JSON string without its quotes, and other JSON as it is.
    package var text: String {
        guard !isText, payload.hasPrefix("\""),
            case .string(let text)? = try? JSON(parsing: Array(payload.utf8))
        else { return payload }
        return text
    }

    /// The notes of a text by their names. A message's attribute is called `NAME TYPE`; the others have no space.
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

    /// A JSON object. For a text, its attributes that aren't binary.
    var headers: String {
        guard isText else { return notes.isEmpty ? "{}" : String(decoding: notes, as: UTF8.self) }
        let members = namedNotes.compactMap { note -> JSON.Member? in
            let words = note.name.split(separator: " ", maxSplits: 1)
            guard words.count == 2, !words[1].hasPrefix("Binary") else { return nil }
            return .init(
                name: String(words[0]), value: .string(String(decoding: note.value, as: UTF8.self)))
        }
        return JSON.object(members).text
    }

    /// The same, with what it brings along into a dead-letter queue.
    func moved(from queue: String, id: UInt64) -> JobContent {
        guard isText else { return self }
        var notes = namedNotes.filter { $0.name != "source" }
        if !notes.contains(where: { $0.name == "id" }) {
            notes.append(("id", Array(JobReceipt.id(of: id, in: queue).utf8)))
        }
        return JobContent(text: payload, notes: notes + [("source", Array(queue.utf8))])
    }
}
