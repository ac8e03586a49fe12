#if Hummingbird
    import HTTPTypes
    import Hummingbird
    import KraftHTTPClient
    import KraftMultiRaft
    import KraftServer

    /// Forwards a Hummingbird request to the port of the `KraftServer` in the same process. So there is
    /// only one implementation of the routes, and of their checks of tokens, origins and sizes.
    struct ServerProxy: Sendable {
        static let methods: [(HTTPRequest.Method, HTTPMethod)] = [
            (.get, .get), (.put, .put), (.post, .post), (.delete, .delete), (.patch, .patch),
        ]

        private static let bodyLimitBytes: Int = 2 << 20
        private static let timeout: Duration = .seconds(120)
        /// Headers that describe one connection, or that each side writes itself.
        private static let ownHeaders: Set<String> = [
            "connection", "content-length", "cookie", "date", "expect", "host", "keep-alive", "te",
            "trailer", "transfer-encoding", "upgrade",
        ]

        let server: KraftServer

        /// - Parameter path: The path on the server's port, percent-encoded and without its first slash.
        func forward(_ request: Request, _ method: HTTPMethod, to path: String) async throws
            -> Response
        {
            guard let address: String = server.address else {
                throw HTTPError(.serviceUnavailable, message: "the KraftServer isn't running yet")
            }
            let body: ByteBuffer = try await request.body.collect(upTo: ServerProxy.bodyLimitBytes)
            let configuration: KraftConfiguration = server.kraft.configuration
            let fields: [(name: String, value: String)] = request.headers.filter {
                $0.name != .origin
                    || !BrowserPolicy.isOwnPage($0.value, host: request.head.authority ?? "")
            }.map { ($0.name.rawName, $0.value) }
            var forwarded = HTTPClientRequest(
                method, "http://\(address)/\(path)" + (request.uri.query.map { "?\($0)" } ?? ""),
                fields: fields.filter(isForwarded),
                body: body.readableBytes == 0 ? .none : .bytes(Array(body.readableBytesView)),
                credentials: ClientCredentials(
                    tls: configuration.tls, clusterID: configuration.clusterID))
            // The application guards its own port, whose names the server knows only from `hosts`.
            if server.browsers.hosts != nil { forwarded.host = request.head.authority }
            do {
                let (answer, parts) = try await server.endingWaitsAtShutdown {
                    try await HTTPClient.shared.stream(forwarded, timeout: ServerProxy.timeout)
                }
                var response = Response(
                    status: HTTPResponse.Status(code: answer.status),
                    body: ResponseBody { writer in
                        try await server.endingWaitsAtShutdown {
                            for try await part in parts {
                                try await writer.write(ByteBuffer(bytes: part))
                            }
                        }
                        try await writer.finish(nil)
                    })
                for (name, value) in answer.headers.all.filter(isForwarded) {
                    guard let name = HTTPField.Name(name) else { continue }
                    response.headers.append(HTTPField(name: name, value: value))
                }
                return response
            } catch let error as HTTPClientError {
                throw KraftError(
                    error.isNeverSent ? .unavailable : .outcomeUnknown, error.description)
            }
        }

        private func isForwarded(_ header: (name: String, value: String)) -> Bool {
            !ServerProxy.ownHeaders.contains(header.name.lowercased())
        }
    }
#endif
