# Cuts the Swift blocks out of Markdown files and documentation comments, for scripts/snippets.
#
# Each block becomes the body of a function that may await and throw, or a type's if it has tests.
# What readers needn't see stands in a comment before the block. Neither GitHub nor DocC shows it:
#
#     <!-- snippet: let group: Group<Tally> -->
#
# It may have several lines, and goes before the block's code. If either has a line with nothing but
# `…`, the other goes there instead. `<!-- snippet: not compiled -->` leaves a block out. What comes
# after `<!-- snippet: for the whole page -->` can be used in all blocks of its file.
#
# Writes OUT/snippets-N.swift for each file. Variables: out.

function location(line) { return "#sourceLocation(file: \"" FILENAME "\", line: " line ")\n" }

# `text`, with `part` in place of its first line that is only `…`. Empty if there is no such line.
# `line`: where `text` goes on behind it in the Markdown file; 0 if it isn't from there.
function filled(text, part, line,    count, lines, i, result, isFilled) {
    count = split(text, lines, "\n")
    for (i = 1; i < count; i++) {
        if (!isFilled && lines[i] ~ /^ *…$/) {
            result = result part (line ? location(line + i) : "")
            isFilled = 1
        } else {
            result = result lines[i] "\n"
        }
    }
    return isFilled ? result : ""
}

function finish_block(    shown, text) {
    shown = location(start) code
    if (hidden == "for the whole page\n") {
        body = body shown "#sourceLocation()\n"
    } else if (hidden != "not compiled\n") {
        text = filled(hidden, shown, 0)
        if (text == "") text = filled(shown, hidden, start - 1)
        if (text == "") text = hidden shown
        snippets++
        body = body (code ~ /(^|\n)@Test/ ? "private struct Snippet" snippets \
            : "private func snippet" snippets "() async throws")
        body = body " {\n" text "}\n#sourceLocation()\n"
    }
    hidden = ""
}

function finish_file() {
    if (body != "") printf "%s%s", imports, body >(out "/snippets-" ++files ".swift")
    body = hidden = ""
    imports = "import KraftClient\nimport KraftKeyValue\nimport Kraft\nimport KraftTestKit\n" \
        "import KraftServer\nimport KraftTLS\nimport KraftTokens\nimport KraftQueueService\n" \
        "import KraftVectorService\nimport KraftSQLite\nimport KraftCache\n" \
        "import KraftKeyValueService\n"
    isHidden = isCode = 0
}

FNR == 1 { finish_file() }
END { finish_file() }

FILENAME ~ /\.swift$/ && !sub(/^ *\/\/\/ ?/, "") { next }

!isCode && /^<!-- snippet:/ {
    isHidden = 1
    sub(/^<!-- snippet: */, "")
}

isHidden {
    isHidden = !/-->$/
    sub(/ *-->$/, "")
    if ($0 != "") hidden = hidden $0 "\n"
    next
}

/^ *```/ {
    if (isCode && isSwift) finish_block()
    isCode = !isCode
    isSwift = /```swift$/
    code = ""
    start = FNR + 1
    next
}

# Imports can't be in a function. An empty line keeps the numbers of the others.
isCode && isSwift && hidden != "not compiled\n" && /^(@testable )?import / {
    imports = imports $0 "\n"
    $0 = ""
}

isCode { code = code $0 "\n" }
