extension AccessTokens {
    @available(*, deprecated, renamed: "reasonNotReady()")
    public func obstacle() async -> String? { await reasonNotReady() }
}
