# Reads a Swift file and mutated copies of it, and prints the file with all mutants. Each function
# that mutants change gets one more body for each of them, and runs the one of `activeMutant`.
#
#   awk -f merge.awk File.swift name=NAME number=7 MUTATED.swift name=… number=… …
#
# Relies on the format that `make lint` checks: the end of a declaration is indented like its start.
# If a mutant changes more than one function's body, prints the reason on standard error and exits
# with 1.

function fail(reason) {
    printf "%s: %s\n", name, reason | "cat >&2"
    failed = 1
    exit 1
}

function indent(text) { return match(text, /[^ ]/) ? RSTART - 1 : 1000 }

# Whether a line begins a function or a computed property, as far as one line can tell.
function isDeclaration(text,    modifiers) {
    modifiers = "^ *((@[A-Za-z]+(\\([^)]*\\))?|public|package|fileprivate|private(\\(set\\))?" \
        "|static|(non)?mutating|borrowing|consuming|convenience|final|override) )*"
    return text ~ (modifiers "(func |init[?(<]|subscript[(<]|deinit |get |set )") \
        || text ~ (modifiers "var ") && text !~ / = /
}

# Whether a line continues the declaration whose first line is indented by `depth`.
function goesOn(text, depth) {
    return indent(text) > depth || text ~ /^ *(\)|\{|where |throws|->)/
}

# Finds each function of the original: its first line, the line that opens its body, its last line.
function findFunctions(    row, open, closing, depth) {
    for (row = 1; row <= count[1]; row = closing + 1) {
        closing = row
        if (!isDeclaration(line[1, row])) continue
        depth = indent(line[1, row])
        open = row
        while (line[1, open] !~ /\{$|\{ .*\}$/ && open < count[1] \
            && goesOn(line[1, open + 1], depth)) open++
        if (line[1, open] !~ /\{$|\{ .*\}$/) continue
        closing = open
        # A property with accessors only contains them.
        if (line[1, open + 1] ~ /^ *((non)?mutating )?(get|set|_read|_modify|willSet|didSet) /) \
            continue
        if (line[1, open] ~ /\{$/)
            do closing++
            while (indent(line[1, closing]) != depth || line[1, closing] !~ /^ *\}/)
        functions++
        first[functions] = row
        opening[functions] = open
        last[functions] = closing
    }
}

# Finds the function that contains all changes of a mutated copy, and stores its new body.
function place(copy,    before, after, least, f) {
    least = count[1] < count[copy] ? count[1] : count[copy]
    while (before < least && line[1, before + 1] == line[copy, before + 1]) before++
    while (after < least - before \
        && line[1, count[1] - after] == line[copy, count[copy] - after]) after++
    for (f = 1; f <= functions; f++) {
        if (opening[f] == last[f]) {
            if (before != last[f] - 1 || after != count[1] - last[f]) continue
            if (head(line[1, last[f]]) != head(line[copy, last[f]])) break
        } else if (before < opening[f] || after < count[1] - last[f] + 1) continue
        mutants[f] = mutants[f] " " copy
        return
    }
    fail("it changes more than the body of one function")
}

# Splits a function on one line: up to the brace that opens its body, and the text in the braces.
function head(text) { return substr(text, 1, index(text, " { ") + 1) }
function inside(text) {
    text = substr(text, index(text, " { ") + 3)
    return substr(text, 1, length(text) - 2)
}

# Whether the function returns something: it has an arrow after its parameters, or is a property.
function hasResult(f,    text, row, place_, open, letter) {
    for (row = first[f]; row <= opening[f]; row++) text = text line[1, row] " "
    if (text !~ /(^| )func /) return text !~ /(^| )(init|set|deinit)[ ?(<]/
    place_ = index(text, "(")
    do {
        letter = substr(text, place_++, 1)
        open += (letter == "(") - (letter == ")")
    } while (open > 0)
    text = substr(text, place_)
    return text ~ /^[^{]*->/
}

# Prints a body from a copy. An implicit return value gets an explicit `return` here.
function printBody(f, copy,    row, end, depth, statements, start, text, returns) {
    if (opening[f] == last[f]) {
        text = inside(line[copy, last[f]])
        print (hasResult(f) && text !~ /^(return|throw|if) / ? "return " : "") text
        return
    }
    end = last[f] - 1 + count[copy] - count[1]
    depth = indent(line[1, first[f]]) + 4
    for (row = opening[f] + 1; row <= end; row++) {
        text = line[copy, row]
        if (text ~ /(^|[ {])return( |$)/) returns = 1
        if (indent(text) != depth) continue
        if (text ~ /^ *(\/\/|[})\].{]|case |default:|where |else )/) continue
        statements++
        start = row
    }
    if (!hasResult(f) || returns || statements != 1) start = 0
    if (start && line[copy, start] ~ /^ *(throw|for|while|repeat|do) /) start = 0
    if (statements == 0) print "break"
    for (row = opening[f] + 1; row <= end; row++)
        print (row == start ? "return " : "") line[copy, row]
}

function printFunction(f,    row, copies, many, i) {
    for (row = first[f]; row < opening[f]; row++) print line[1, row]
    print opening[f] == last[f] ? head(line[1, row]) : line[1, row]
    print "let mutant = activeMutant"
    print "switch mutant {"
    many = split(mutants[f], copies, " ")
    for (i = 1; i <= many; i++) {
        print "case " numbers[copies[i]] ":"
        # So that an error of the compiler names the mutant.
        printf "#sourceLocation(file: \"%s.mutant\", line: 1)\n", names[copies[i]]
        printBody(f, copies[i])
        print "#sourceLocation()"
    }
    print "default:"
    printBody(f, 1)
    print "}\n}"
}

FNR == 1 { files++; names[files] = name; numbers[files] = number }
{ line[files, FNR] = $0; count[files] = FNR }

END {
    if (failed) exit 1
    findFunctions()
    for (copy = 2; copy <= files; copy++) {
        name = names[copy]
        place(copy)
    }
    if (failed) exit 1
    f = 1
    for (row = 1; row <= count[1]; row++) {
        while (f <= functions && first[f] < row) f++
        if (f <= functions && first[f] == row && mutants[f] != "") {
            printFunction(f)
            row = last[f]
        } else print line[1, row]
    }
}
