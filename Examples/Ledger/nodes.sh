# shellcheck shell=bash disable=SC2154
# What both scripts do with nodes. They set `program`, `port` and `await_seconds` first.
work=$(mktemp -d)
nodes=() writers=()

finish() {
    touch "$work/stop"
    kill -KILL "${nodes[@]}" "${writers[@]}" 2>/dev/null || true
    wait 2>/dev/null
    rm -rf "$work"
}
trap finish EXIT

# ask NODE PATH [CURL_ARGUMENTS…]
ask() { curl -sf -m 30 "http://127.0.0.1:$((port + 100 + $1))$2" "${@:3}"; }

fail() {
    echo "failed: $1" >&2
    ask 1 /v1/plans | jq -c '.[] | select(.state != "done")' >&2 || true
    tail -n 8 "$work"/log-* >&2
    exit 1
}

# await WHAT COMMAND…
await() {
    local end=$((SECONDS + await_seconds))
    until "${@:2}" >/dev/null; do
        ((SECONDS < end)) || fail "$1"
        sleep 0.2
    done
    echo "$SECONDS s: $1"
}

start() {
    "$program" "$1" "$work/$1" "$port" >>"$work/log-$1" 2>&1 &
    nodes[$1]=$!
    disown
}

# holds PATH FILTER: whether node 1's answer passes a test of jq.
holds() { ask 1 "$1" | jq -e "$2"; }

kill_node() {
    kill -KILL "${nodes[$1]}"
    while kill -0 "${nodes[$1]}" 2>/dev/null; do sleep 0.05; done
}

# Whether each group has three replicas with the same rows, and all groups have ROWS together.
replicas_agree() {
    local group replicas node states sum=0
    ask 1 /v1/cluster/sharding | jq -r '.groups[] | "\(.name) \(.replicas | join(" "))"' \
        >"$work/groups" || return
    : >"$work/log-replicas"
    while read -r group replicas; do
        states=$(for node in $replicas; do ask "$node" "/replicas/$group" | jq -c . || true; done)
        echo "$group on $replicas: $(sort -u <<<"$states" | paste -sd ' ' -)" >>"$work/log-replicas"
        [ "$(uniq -c <<<"$states" | awk '{ print $1 }')" = 3 ] || return
        sum=$((sum + $(jq -s '.[0].rows' <<<"$states")))
    done <"$work/groups"
    ((sum == $1))
}
