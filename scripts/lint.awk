# Rules of scripts/lint that read Swift line by line. Prints path:line: [rule] what.
# Variables: root (removed from the paths), lineLimit (lines per file).
#
# Comments and string literals are blanked first, so that only code is checked.

function fail(rule, what) { print path ":" FNR ": [" rule "] " what }

# Whether `text` contains `word` as a whole word.
function has(text, word) {
    return match(text, "(^|[^A-Za-z0-9_])" word "($|[^A-Za-z0-9_])")
}

# Whether `text` contains a word, spaces, and one of the characters `follow`.
function has_before(text, word, follow) {
    return match(text, "(^|[^A-Za-z0-9_])" word " *[" follow "]")
}

# The line without its comment and the contents of its strings. (The formatter rejects block
# comments, so they aren't handled.)
function code_of(line,    out, at) {
    out = ""
    while (line != "") {
        if (inText) {
            at = index(line, "\"\"\"")
            if (at == 0) break
            inText = 0
            line = substr(line, at + 3)
        } else if (substr(line, 1, 2) == "//") {
            break
        } else if (substr(line, 1, 3) == "\"\"\"") {
            inText = 1
            line = substr(line, 4)
        } else if (substr(line, 1, 1) == "\"") {
            # One string: up to the next quote without a backslash before it.
            if (!match(substr(line, 2), /^([^"\\]|\\.)*"/)) break
            out = out "\"\""
            line = substr(line, 2 + RLENGTH)
        } else {
            at = match(substr(line, 2), /["\/]/)
            if (at == 0) return out line
            out = out substr(line, 1, at)
            line = substr(line, at + 1)
        }
    }
    return out
}

# Which modules of this package a target may import. An empty answer means none.
function allowed(target) {
    if (target == "RaftCore") return " "
    if (target == "KraftRouting") return " CXXHash "
    if (target == "KraftBase") return " RaftCore KraftRouting "
    if (target == "KraftMachines") return " KraftBase RaftCore KraftRouting CXXHash "
    if (target == "KraftEngine") return " KraftMachines RaftCore KraftRouting CXXHash "
    if (target == "KraftKeyValue") return " KraftBase KraftMachines KraftRouting RaftCore CXXHash "
    if (target == "KraftDirectory") return " KraftMachines KraftRouting RaftCore "
    if (target == "KraftReports") return " KraftDirectory KraftEngine RaftCore "
    if (target == "KraftTestKit") return " KraftEngine KraftRouting RaftCore "
    if (target == "KraftSwarm")
        return " KraftTestKit KraftDirectory KraftReports KraftKeyValue KraftEngine KraftRouting " \
            "RaftCore "
    if (target == "KraftConsole") return " "
    if (target == "KraftLoop") return " CKraftUV CLibuv "
    if (target == "KraftKeyspaces") return " KraftBase KraftRouting RaftCore "
    if (target == "KraftMultiRaft")
        return " KraftEngine KraftKeyspaces KraftRouting RaftCore KraftLoop KraftDeprecated "
    if (target == "KraftDeprecated") return " KraftMachines "
    if (target == "Kraft")
        return " KraftMultiRaft KraftKeyspaces KraftEngine KraftMachines KraftBase KraftRouting " \
            "RaftCore "
    if (target == "KraftAdmin")
        return " KraftMultiRaft KraftKeyValue KraftEngine KraftRouting RaftCore KraftLoop " \
            "KraftHTTP KraftRedis KraftDirectory KraftReports "
    if (target == "KraftHTTP") return " "
    if (target == "KraftRedis") return " KraftKeyValue KraftBase RaftCore "
    if (target == "KraftHTTPClient") return " KraftHTTP KraftLoop "
    if (target == "KraftClient")
        return " KraftKeyspaces KraftBase KraftRouting RaftCore KraftLoop KraftHTTPClient "
    if (target == "KraftLoad") return " KraftLoop KraftRedis "
    if (target == "kraft-node")
        return " KraftAdmin KraftLoad KraftHTTPClient KraftLoop KraftMultiRaft KraftKeyValue " \
            "KraftEngine KraftRouting KraftDirectory RaftCore "
    if (target == "kraft-sim")
        return " KraftSwarm KraftTestKit KraftKeyValue KraftEngine KraftRouting RaftCore " \
            "KraftConsole "
    if (target == "kraft-explore") return " RaftCore KraftConsole "
    if (target == "kraft-chaos") return " KraftTestKit KraftHTTPClient KraftConsole KraftLoop "
    if (target == "kraft-bench")
        return " KraftMultiRaft KraftKeyValue KraftDirectory KraftEngine KraftRouting RaftCore " \
            "KraftLoop "
    if (target == "kraft-guard") return " KraftEngine KraftRouting RaftCore "
    return ""
}

function is_ours(module) {
    return module ~ /^(RaftCore|Kraft[A-Za-z]*|CKraftUV|CLibuv|CXXHash)$/ \
        || module ~ /^kraft_(node|bench|guard)$/
}

# Libraries that are values themselves: no IO, clock, random numbers or unordered iteration.
function is_value_library(module) { return module ~ /^(DequeModule)$/ }

FNR == 1 {
    path = FILENAME
    if (index(path, root "/") == 1) path = substr(path, length(root) + 2)
    parts = split(path, part, "/")
    target = (part[1] == "Sources" || part[1] == "Benchmarks") && parts > 2 ? part[2] : ""
    isOrdered = target ~ /^(RaftCore|KraftRouting|KraftEngine|KraftKeyValue|KraftDirectory)$/ \
        || target ~ /^(KraftBase|KraftMachines|KraftReports|KraftHTTP|KraftRedis)$/
    isValue = isOrdered || target ~ /^(KraftTestKit|KraftSwarm)$/
    inText = 0
    marked = 0
    if (target != "" && allowed(target) == "")
        fail("import-direction", "target " target " is unknown to scripts/lint.awk")
}

FNR == lineLimit + 1 { fail("file-length", "over " lineLimit " lines: split it") }

/(fatalError|preconditionFailure)\("TODO/ { fail("todo-trap", "a part that isn't built") }

{
    # The reason may be on the line itself, or alone on the line before.
    ordered = ($0 ~ /\/\/ ordered: [^ ]/) || marked
    marked = ($0 ~ /^ *\/\/ ordered: [^ ]/)
    code = code_of($0)
}

{
    module = code
    sub(/^ *(@[A-Za-z_]+(\([A-Za-z, ]*\))? +)*/, "", module)
    sub(/^(public|package|internal|fileprivate|private) +/, "", module)
}

module ~ /^import / {
    sub(/^import +((struct|class|enum|protocol|func|var|let|typealias) +)?/, "", module)
    sub(/[^A-Za-z0-9_].*$/, "", module)

    if (module ~ /^(CLibuv|CKraftUV)$/ && target != "KraftLoop")
        fail("libuv", "only KraftLoop imports " module)
    else if (target != "" && is_ours(module) && !index(allowed(target), " " module " "))
        fail("import-direction", target " must not import " module)
    else if (isValue && !is_ours(module) && !is_value_library(module))
        fail("value-import", target " is made of values: it must not import " module)
    else if (target != "" && module ~ /^(NIO[A-Za-z0-9]*|Hummingbird[A-Za-z]*|AsyncHTTPClient)$/)
        fail("import-direction", "the node's loop is its only event system: no " module)
}

isValue {
    n = split("Task TaskGroup async await actor DispatchQueue Thread", words, " ")
    for (i = 1; i <= n; i++) if (has(code, words[i])) fail("value-task", words[i])
    n = split("ContinuousClock SuspendingClock clock_gettime gettimeofday mach_absolute_time", \
        words, " ")
    for (i = 1; i <= n; i++) if (has(code, words[i])) fail("value-clock", words[i])
    if (has_before(code, "Date", "(")) fail("value-clock", "Date()")
    n = split("SystemRandomNumberGenerator UUID arc4random drand48 hashValue", words, " ")
    for (i = 1; i <= n; i++) if (has(code, words[i])) fail("value-random", words[i])
    if (has_before(code, "Hasher", "(")) fail("value-random", "Hasher() has a seed of each process")
    if (code ~ /[^A-Za-z0-9_](random|randomElement|shuffled?) *\( *\)/ \
        || (code ~ /[^A-Za-z0-9_]random *\(in:/ && code !~ /using:/))
        fail("value-random", "no seeded generator: say using: on the same line")
}

isOrdered && !ordered {
    if (has(code, "Dictionary")) fail("unordered", "Dictionary")
    if (has_before(code, "Set", "<(")) fail("unordered", "Set")
    if (code ~ /\[ *[A-Z][A-Za-z0-9_.]*(<[^]]*>)?[?]? *: *[A-Z(\[]/) fail("unordered", "[K: V]")
    if (code ~ /\[ *: *\]/) fail("unordered", "[:]")
}
