import KraftDirectory

extension KraftError {
    package init(_ refusal: Refusal) {
        switch refusal.code {
        case .badRequest: self.init(.badRequest, refusal.message)
        case .notFound: self.init(.notFound, refusal.message)
        case .conflict: self.init(received: .conflict, refusal.message)
        }
    }
}
