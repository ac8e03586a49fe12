# shellcheck shell=bash
# Stand-ins for the commands that would build Kraft again. ROOT is the clone, and BUILD has its
# modules. `make release-checks ONLY=tutorial` runs the real commands.

# The tests can't run themselves, and they have their own test of the demo.
make() { command make --dry-run "$@"; }

swift() {
    mkdir -p .build/debug .build/tests
    case $* in
    build) "$ROOT/scripts/release-program" Sources/Teller "$BUILD" .build/debug/Teller ;;
    test)
        # This checks the manifest against the folders, and fetches nothing.
        command swift package --manifest-cache none describe >/dev/null
        cp Sources/Teller/*.swift Tests/TellerTests/*.swift .build/tests
        sed -i '/^@testable import Teller$/d' .build/tests/*.swift
        echo 'import Testing; await Testing.__swiftPMEntryPoint() as Never' >.build/tests/main.swift
        "$ROOT/scripts/release-program" .build/tests "$BUILD" .build/debug/tests
        .build/debug/tests
        ;;
    *) echo "there is no stand-in for: swift $*" >&2; return 1 ;;
    esac
}
