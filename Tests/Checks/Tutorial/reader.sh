# shellcheck shell=bash
# What a reader does besides typing commands: looking at their output, and editing files.
set -eEu
trap 'echo "failed: $BASH_COMMAND" >&2; tail -n 15 node-*.log >&2 2>/dev/null' ERR

# prints PATTERN COMMAND…
prints() {
    local output
    output=$("${@:2}")
    echo "${*:2}: $output"
    # shellcheck disable=SC2053 # The right side is a pattern.
    [[ $output == $1 ]] || { echo "the page promises: $1" >&2; return 1; }
}

# Replaces a method of a top-level type with standard input.
#   replace_method NAME FILE
replace_method() {
    sed -i -e "/ func $1(/r /dev/stdin" -e "/ func $1(/,/^    }/d" "$2"
}

# Gives requests a deadline that a busy machine can meet.
curl() {
    local word words=()
    for word in "$@"; do
        [[ $word != 127.0.0.1:* ]] || word+='?timeout_ms=60000'
        words+=("$word")
    done
    command curl "${words[@]}"
}
