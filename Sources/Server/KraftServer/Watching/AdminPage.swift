import CKraftPage

extension HTTPAnswer {
    /// The admin page, for a service that handles the path `/` and wants browsers to get this page.
    ///
    /// The style and the script are inline, because only `/` can be read without a token. Only they
    /// carry the nonce of the content security policy, so no other script can run.
    public static var adminPage: HTTPAnswer {
        let nonce = (0..<2).map { _ in UInt64.random(in: .min ... .max).hexDigits }.joined()
        let page = String(cString: kraft_page_html())
            .replacing(
                "<!--script-->",
                with:
                    "<script nonce=\"\(nonce)\">\"use strict\";\n\(String(cString: kraft_page_script()))</script>",
                maxReplacements: 1
            )
            .replacing(
                "<!--style-->",
                with: "<style nonce=\"\(nonce)\">\(String(cString: kraft_page_style()))</style>",
                maxReplacements: 1)
        let policy = [
            "default-src 'none'", "script-src 'nonce-\(nonce)'", "style-src 'nonce-\(nonce)'",
            "connect-src 'self'",
            "img-src data:", "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'",
            "require-trusted-types-for 'script'",
        ]
        var answer = HTTPAnswer.text(page, contentType: "text/html; charset=utf-8")
        answer.headers += [
            .init(name: "Content-Security-Policy", value: policy.joined(separator: "; ")),
            .init(name: "Referrer-Policy", value: "no-referrer"),
        ]
        return answer
    }
}
