import CKraftUV

/// What differs between Linux and macOS, for programs that make blocking system calls themselves.
package enum Platform {
    /// `SOCK_STREAM`, whose type in Swift depends on the system.
    package static var streamSocketType: Int32 { kraft_uv_stream_type() }

    /// Makes a file's data durable, in the way that the log does. Returns false if that fails.
    package static func syncData(_ descriptor: Int32) -> Bool { kraft_sync_data(descriptor) == 0 }
}
