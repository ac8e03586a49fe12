# Turns the links of a page in docs/ into DocC's, for scripts/docs. Those to files that the site
# doesn't have become plain text. Variables: pages ("a.md b.md …").

{
    # A symbol is Kraft's, unless another module is named.
    while (match($0, /``[A-Za-z][^`]*``/)) {
        symbol = substr($0, RSTART + 2, RLENGTH - 4)
        if (symbol !~ /^Kraft(KeyValue|TestKit)\//) symbol = "Kraft/" symbol
        text = text substr($0, 1, RSTART - 1) "``" symbol "``"
        $0 = substr($0, RSTART + RLENGTH)
    }
    text = text $0 "\n"
}

END {
    # `[text](path)`, also over the end of a line.
    while (match(text, /\[[^][]*\]\([^ ()]+\)/)) {
        link = substr(text, RSTART, RLENGTH)
        isPicture = RSTART > 1 && substr(text, RSTART - 1, 1) == "!"
        printf "%s", substr(text, 1, RSTART - 1)
        text = substr(text, RSTART + RLENGTH)
        at = index(link, "](")
        words = substr(link, 2, at - 2)
        path = substr(link, at + 2, length(link) - at - 2)
        page = path
        sub(/#.*/, "", page)
        sub(/.*\//, "", page)
        # The catalog has all pictures in one folder.
        if (isPicture && page ~ /\.(svg|png)$/) printf "[%s](%s)", words, page
        # Others, and what only looks like a link in code.
        else if (path !~ /^\.\.?\/|^[^:]*\.md(#.*)?$/) printf "%s", link
        else if (index(" " pages " ", " " page " "))
            printf "[%s](doc:%s)", words, substr(page, 1, length(page) - 3)
        else printf "%s", words
    }
    printf "%s", text
}
