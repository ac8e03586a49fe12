# Rules of scripts/lint that read Swift line by line. Prints path:line: [rule] what.
# Variables: root (removed from the paths), lineLimit (lines per file), graph (a file).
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

# Reads the module graph. Each line has a module's name, its folder, and what it depends on.
BEGIN {
    split("CSources Values Runtime Testing Server Services Programs", floors, " ")
    for (i in floors) height[floors[i]] = i + 0
    while ((getline line < graph) > 0) {
        n = split(line, words, " ")
        folderOf[words[1]] = words[2]
        for (i = 3; i <= n; i++) below[words[1]] = below[words[1]] " " words[i]
    }
    for (name in folderOf) {
        n = split(below[name], words, " ")
        for (i = 1; i <= n; i++) if (floor_of(words[i]) > floor_of(name))
            print "Package.swift:1: [import-direction] " name " must not depend on " words[i]
    }
}

# Tests and benchmarks are above all floors.
function floor_of(name,    part) {
    split(folderOf[name], part, "/")
    if (part[1] == "Sources") return height[part[2]]
    return part[1] in height ? height[part[1]] : 100
}

# Whether a module depends on another one, directly or not.
function reaches(name, other,    direct, count, place) {
    count = split(below[name], direct, " ")
    for (place = 1; place <= count; place++)
        if (direct[place] == other || reaches(direct[place], other)) return 1
    return 0
}

# The module that a file belongs to. Empty for tests and examples, which may import anything.
function target_of(path,    name) {
    if (path ~ /^(Tests\/[A-Za-z]*Tests|Examples)\//) return ""
    for (name in folderOf) if (index(path, folderOf[name] "/") == 1) return name
    return ""
}

function is_ours(module) {
    return module ~ /^(RaftCore|C?Kraft[A-Za-z]*|kraft_(node|bench|guard))$/
}

# Libraries that are values themselves: no IO, clock, random numbers or unordered iteration.
function is_value_library(module) { return module ~ /^(DequeModule)$/ }

FNR == 1 {
    path = FILENAME
    if (index(path, root "/") == 1) path = substr(path, length(root) + 2)
    target = target_of(path)
    isOrdered = path ~ /^Sources\/Values\// || target ~ /^Kraft(KeyValue|Redis|QueueMachine)$/
    isValue = isOrdered || target ~ /^(KraftSeeds|KraftTestKit|KraftSwarm)$/
    # Simulated clusters run tasks. `SimulatedTasks` is their only link to the real runtime.
    hasTasks = target == "KraftSwarm" || path ~ /KraftTestKit\/Cluster\//
    if (path ~ /\/SimulatedTasks\.swift$/) isValue = 0
    inText = 0
    marked = 0
    if (target == "" && path ~ /^Sources\//)
        fail("import-direction", "the file is in no module of Package.swift")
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

    if (module ~ /^(CKraftLibuv|CKraftUV)$/ && target != "KraftLoop")
        fail("libuv", "only KraftLoop imports " module)
    else if (module == "CKraftOpenSSL" && target != "KraftTLS")
        fail("import-direction", "only KraftTLS imports " module)
    else if (module == "KraftLoop" && path ~ /^Sources\/Services\//)
        fail("libuv", "a service opens its ports with KraftServer.listen, not with " module)
    else if (target != "" && is_ours(module) && !reaches(target, module))
        fail("import-direction", target " must not import " module)
    else if (isValue && !is_ours(module) && !is_value_library(module))
        fail("value-import", target " is made of values: it must not import " module)
    else if (target != "" && target != "KraftHummingbird" \
        && module ~ /^(NIO[A-Za-z0-9]*|Hummingbird[A-Za-z]*|AsyncHTTPClient)$/)
        fail("import-direction", "the node's loop is its only event system: no " module)
}

# The simulator's reports of violations have messages too, but aren't errors.
path ~ /^Sources\// && path !~ /KraftError\+Received\.swift$/ && target != "KraftTestKit" {
    if (code ~ /\.message\)? *[=!]= / || code ~ / [=!]= [A-Za-z0-9_.?$()]*\.message($|[^A-Za-z])/ \
        || code ~ /message[?]?\.(utf8\.)?(hasPrefix|hasSuffix|contains|starts)[( ]/ \
        || code ~ /[Rr]eason[?]?\.(utf8\.)?(hasPrefix|hasSuffix|contains|starts)[( ]/ \
        || code ~ /[Rr]eason [=!]= (""|[A-Z][A-Za-z]*\.[A-Za-z.]+\()/ \
        || code ~ /case .*KraftError\.[A-Za-z]+\.message/ \
        || code ~ /[Ee]rror [=!]= (KraftError|\.[a-z])/ || $0 ~ /\\\(error\)"\.(has|contains)/)
        fail("error-text", "decide on the error's code or reason, not on its text")
}

# Strings with the keyspaces, paths and protocols of services. KraftClient is exempt, because it
# has the client of the key-value store.
path ~ /^Sources\/(Values|Runtime|Server)\// && target != "KraftClient" && code ~ /""/ \
    && !/\/\/ released: [^ ]/ {
    if (/"(kv|kraft-queues|kraft-vectors)[-."]/ || /"\/(v1\/(kv|queues)|collections)/ \
        || /^[^"]*"[^"]*(SQS|Qdrant)/)
        fail("service-name", "a lower floor names no service: let the service supply it")
}

# A running node has format 8 or a later one. Comments count too, also across the end of a line.
path ~ /^Sources\// && path !~ /\/OldFormats\// {
    text = $0
    if (FNR == 1) text = path " " text
    else if (endsWithFormat) sub(/^ *\/\/+/, "format", text)
    endsWithFormat = $0 ~ /[Ff]ormats?$/
    if (text ~ /FormatVersion\(([a-zA-Z]+: )?[0-7]\)/ \
        || text ~ /[Ff]ormats? ?[2-7]($|[^0-9.]|\.($|[^0-9]))/)
        fail("old-format", "only a folder called OldFormats speaks of a format below 8")
}

path ~ /^Sources\// && (FNR == 1 && path ~ /\/Deprecated\.swift$/ \
    || code ~ /@available\(\*, deprecated/ || code ~ /^ *\*, deprecated/) {
    fail("old-format", "nothing stays only so that old programs build: delete it")
}

target == "KraftControl" {
    if (code ~ /Task(\.detached)? *[({]|Task\.sleep/ && code !~ /[A-Za-z]Task/ \
        || code ~ /(Clock|[ (])\.now($|[^A-Za-z])/)
        fail("environment", "the simulator runs this: take tasks and time from Environment")
}

isValue {
    if (hasTasks) gsub(/async|await|Task\.isCancelled|ContinuousClock\.Instant/, "", code)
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
