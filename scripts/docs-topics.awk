# Turns the lists of docs/README.md into DocC's topics, for scripts/docs. A page stands under the
# heading of the first list that links to it. Variables: pages ("a.md b.md …").

/^##+ / {
    heading = $0
    sub(/^#+ /, "", heading)
}

/^(-|[0-9]+\.) / && heading != "" {
    while (match($0, /[a-z0-9-]+\.md\)/)) {
        page = substr($0, RSTART, RLENGTH - 1)
        $0 = substr($0, RSTART + RLENGTH)
        if (!index(" " pages " ", " " page " ") || isListed[page]++) continue
        if (heading != printed) printf "\n### %s\n\n", heading
        printed = heading
        printf "- <doc:%s>\n", substr(page, 1, length(page) - 3)
    }
}
