#!/usr/bin/env -S python3 -B
"""Prints the test targets that have a test whose name matches a pattern. Compiles nothing.

    scripts/test_targets.py PATTERN…

It fails if a pattern matches no test.
"""

import re
import sys
from functools import cache
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent / "Tests"
# These mostly wait for real nodes, sockets or disks. The other targets only compute.
WAITING_TARGETS = {
    "KraftBenchTests", "KraftClientTests", "KraftHarnessTests", "KraftLoopTests",
    "KraftMultiRaftTests", "KraftNodeTests", "KraftSmokeTests", "KraftTLSTests",
}
SUITE = re.compile(r"(?m)^( *)(?:@\w+(?:\(.*\))? |final )*(?:struct|class|extension) (\w+)")
TEST = re.compile(r"(?ms)^( *)@Test\b.*?\bfunc\s+(\w+|`[^`]+`)")
# Such a test is left out of the first tier, or takes fewer cases there.
SIZED = re.compile(r"\.secondTier|SearchSize")


@cache
def first_tier_targets() -> list[str]:
    manifest = (TESTS.parent / "Package.swift").read_text("utf-8")
    names = re.search(r"let firstTier: \[String\] = \[([^]]+)\]", manifest)
    if not names:
        sys.exit("Package.swift has no list `firstTier`")
    return re.findall(r"\w+", names[1])


@cache
def test_names(target: Path) -> dict[str, bool]:
    """Returns the names of a target's tests as the test runner has them, without parameters.

    With each name comes whether the second tier has to run that test.
    """
    names: dict[str, bool] = {}
    for file in target.rglob("*.swift"):
        text = file.read_text("utf-8")
        suites = list(SUITE.finditer(text))
        needs_whole_file = (
            target.name not in first_tier_targets()
            or file.is_relative_to(target / "Searches")
            # Outside a test's attribute, it may apply to any test of the file.
            or bool(SIZED.search(TEST.sub("", text)))
        )
        for test in TEST.finditer(text):
            # The formatter indents each level, so the last type at each lower level encloses it.
            levels = {len(each[1]): each[2] for each in suites if each.start() < test.start()}
            path = [levels[level] for level in sorted(levels) if level < len(test[1])]
            name = f"{target.name}.{'/'.join([*path, test[2]])}("
            names[name] = names.get(name) or needs_whole_file or bool(SIZED.search(test[0]))
    return names


def is_second_tier(test: str) -> bool:
    """Takes a name that the test runner has listed. A test that isn't found in the sources runs."""
    names = test_names(TESTS / test.partition(".")[0])
    return names.get(test.rpartition("(")[0] + "(", True)


def second_tier_targets() -> list[str]:
    return [
        target.name
        for target in sorted(TESTS.glob("*Tests"))
        if target.name not in first_tier_targets() or any(test_names(target).values())
    ]


def matching_targets(pattern: str) -> list[str]:
    return [
        target.name
        for target in sorted(TESTS.glob("*Tests"))
        if any(re.search(pattern, name) for name in test_names(target))
    ]


def main(patterns: list[str]) -> int:
    if any(pattern.startswith("-") for pattern in patterns):
        print(__doc__, file=sys.stderr)
        return 64
    found = {pattern: matching_targets(pattern) for pattern in patterns}
    missing = [pattern for pattern, targets in found.items() if not targets]
    for pattern in missing:
        print(f"no test matches {pattern!r}", file=sys.stderr)
    print(*sorted({target for targets in found.values() for target in targets}))
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
