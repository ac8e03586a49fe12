#if Hummingbird
    import Hummingbird
    import KraftMultiRaft
    import KraftServer

    extension RouterMethods {
        /// Adds the server's `healthz` and `readyz`, which need no token. They answer 503 until the
        /// server runs.
        @discardableResult
        public func addHealthRoutes(of server: KraftServer) -> Self {
            let proxy = ServerProxy(server: server)
            for name in ["healthz", "readyz"] {
                get(RouterPath(name)) { request, _ in
                    try await proxy.forward(request, .get, to: name)
                }
            }
            return self
        }

        /// Adds all routes of the server below this group's path: the admin page, the cluster, metrics,
        /// and the routes of services. The server checks tokens and origins as on its own port.
        ///
        /// A request's body may have 2 MiB, and its answer may take two minutes.
        ///
        /// - Parameter server: The server, which must run beside the application.
        /// - Parameter requiringTokens: Pass false only if your own middleware lets just admins reach
        ///   this group. These routes can change the cluster and read all its data.
        /// - Throws: `configuration` if tokens are required here, but the node doesn't ask for them.
        @discardableResult
        public func addAdminRoutes(of server: KraftServer, requiringTokens: Bool = true)
            throws(KraftError) -> Self
        {
            guard !requiringTokens || server.kraft.configuration.gate?.isOptional == false else {
                throw KraftError(
                    .configuration,
                    "the admin routes would be open to everybody: set KraftConfiguration.gate, or "
                        + "protect them with a middleware and pass requiringTokens: false")
            }
            let proxy = ServerProxy(server: server)
            get { request, _ -> Response in
                let path: String = request.uri.path
                // The admin page's links are relative, so its own path must end with a slash.
                guard !path.hasSuffix("/"), let last = path.split(separator: "/").last else {
                    return try await proxy.forward(request, .get, to: "")
                }
                return .redirect(to: "./\(last)/")
            }
            for (method, forwarded) in ServerProxy.methods {
                on("**", method: method) { request, context in
                    // The router drops empty segments, which would turn `v1/kv/a/` into the key `a`.
                    let whole: String = request.uri.path
                    let count: Int = context.parameters.getCatchAll().count
                    let first: Substring? = whole.split(separator: "/").suffix(count).first
                    let path: String = String(whole[(first?.startIndex ?? whole.endIndex)...])
                    return try await proxy.forward(request, forwarded, to: path)
                }
            }
            return self
        }
    }
#endif
