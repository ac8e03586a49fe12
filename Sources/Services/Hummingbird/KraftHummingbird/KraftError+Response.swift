#if Hummingbird
    import Hummingbird
    import KraftMultiRaft
    import KraftServer

    /// Lets a handler throw Kraft's errors. They get the same status as on the port of a `KraftServer`.
    extension KraftError: HTTPResponseError {
        /// The HTTP status. Only after 504 may a write have taken effect.
        public var status: HTTPResponse.Status { HTTPResponse.Status(code: fault.status) }

        /// Answers with the error's code, such as `unavailable`. The message is only logged, because it
        /// can name keys and nodes.
        public func response(from request: Request, context: some RequestContext) throws -> Response
        {
            context.logger.info("a call to Kraft failed", metadata: ["error": "\(self)"])
            return try HTTPError(status, message: fault.code).response(
                from: request, context: context)
        }

        private var fault: HTTPFault { HTTPFault(thrown: self) }
    }
#endif
