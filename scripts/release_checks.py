#!/usr/bin/env -S PYTHONUTF8=1 python3 -B
"""Does the work of `make release-checks`: runs all checks of a release, and prints one table.

The results and logs are in .build/release-checks/COMMIT. A later run on the same commit leaves out
the checks that have passed. It ends with 0 only if all have passed.

With ONLY="advice chaos*" it runs those checks on any tree, shows their output and records nothing.
Then ARGS replaces the arguments of a check's program, and BUILT names a folder with the programs,
so that they aren't built.
"""

import fcntl
import json
import os
import re
import subprocess
import sys
from dataclasses import asdict, dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from jobs import Job, Pool, Scheduler, exit_on_stop_signals


@dataclass(frozen=True)
class Check:
    # A line for the shell, which installs what it needs. The programs are in $BIN.
    command: str
    # The products and test targets of the release build that it needs, or `all` for all products.
    needs: str = ""

    def line(self, builds: bool = True) -> str:
        needs = self.needs.split() if builds else []
        targets = " ".join(name for name in needs if name.endswith("Tests"))
        steps = [
            "KRAFT_TESTS= make -s build" if name == "all" else f"make -s build PRODUCT={name}"
            for name in needs
            if not name.endswith("Tests")
        ]
        if targets:
            steps.append(f"KRAFT_TESTS='{targets}' make -s build PRODUCT=kraftPackageTests")
        return " && ".join([*steps, self.command])


def chaos(mode: str, size: str = "--operations 100000 --seconds 900") -> Check:
    return Check(f"$BIN/kraft-chaos {mode} ${{ARGS:-{size}}}", "kraft-node kraft-chaos")


SWIFT_TESTS = "$BIN/kraftPackageTests.xctest --testing-library swift-testing --no-parallel --filter"
HUNT = "python3 -B Tests/Checks/BugHunting"
# Where scripts/upgrade builds the earlier release.
EARLIER = '.build/upgrade/$(git rev-parse "$UPGRADE_FROM^{commit}")'
SQLITE = "$PWD/.build/peers/sqlite/only"

# The long ones come last, because a fault that a short one finds costs all earlier results.
CHECKS = {
    "first-tier": Check("make test"),
    "docs": Check("make docs"),
    "systems": Check(
        "make -s quick-build && scripts/setup jq"
        " && scripts/setup-python scripts/systems-tools.txt .build/systems-tools"
        " && scripts/check-systems .build/quick/release .build/systems-tools"
    ),
    "old-data": Check("scripts/setup jq iproute2 && scripts/check-releases --all $BIN", "all"),
    "upgrade": Check(
        "scripts/upgrade --build $UPGRADE_FROM && scripts/upgrade $BIN $UPGRADE_FROM $ARGS",
        "kraft-node kraft-chaos",
    ),
    # The product `ledger` has all modules that the check's program imports.
    "roll-out": Check(
        "scripts/upgrade --build $UPGRADE_FROM ledger"
        f" && Tests/Checks/RollOut/roll_out.py {EARLIER} .",
        "ledger",
    ),
    "newer-sqlite": Check(
        f"scripts/setup-peers sqlite && LD_LIBRARY_PATH={SQLITE} {SWIFT_TESTS} SQLite"
        f" && {HUNT}/newer_sqlite.py $BIN {SQLITE}",
        "faulty-node KraftSQLiteTests KraftCallsTests KraftMultiRaftTests KraftSwarmTests",
    ),
    "statefulset": Check(
        "scripts/setup python3-yaml iproute2 openssl && scripts/setup-peers kubernetes"
        " && scripts/upgrade --build $UPGRADE_FROM"
        " && git show $UPGRADE_FROM:Examples/Deployment/statefulset.yaml >.build/earlier.yaml"
        " && git show $UPGRADE_FROM:Examples/Deployment/tls-patch.yaml >.build/earlier-patch.yaml"
        " && Tests/Checks/Deployment/statefulset.py $BIN --logs .build/statefulset"
        " --earlier-file .build/earlier.yaml --earlier-patch .build/earlier-patch.yaml"
        f" --upgrade-from {EARLIER} $ARGS",
        "kraft-node",
    ),
    "tutorial": Check("make -s setup-tests && Tests/Checks/Tutorial/follow.py --cold"),
    "advice": Check(
        "scripts/setup gcc curl jq openssl && Tests/Checks/Advice/advice.py $BIN $ARGS",
        "kraft-node faulty-node",
    ),
    "readme-counts": Check(
        "scripts/setup valgrind && scripts/bench-guard $BIN $ARGS", "kraft-guard kraft-bench"
    ),
    "bench": Check("$BIN/kraft-bench --quick", "kraft-node kraft-bench"),
    "example-accounts": Check(
        "scripts/setup jq curl && Examples/Accounts/grow-and-shrink $BIN/accounts", "accounts"
    ),
    "example-flags": Check("scripts/setup curl && scripts/example"),
    "example-ledger": Check(
        "scripts/setup jq curl && Examples/Ledger/outgrow-memory $BIN/ledger"
        " && Examples/Ledger/roll-out $BIN/ledger",
        "ledger",
    ),
    # The flag makes SwiftPM look for files that were added to Kraft.
    "example-sessions": Check(
        "scripts/build ${UNOPTIMIZED:?} --package-path Examples/Sessions"
        " --disable-build-manifest-caching"
        " && Examples/Sessions/kill-a-node Examples/Sessions/.build/release"
    ),
    "example-tenants": Check(
        "scripts/setup prometheus && Examples/Tenants/sign-up $BIN", "tenants"
    ),
    "clients": Check(
        "{ php -m 2>/dev/null | grep -qx redis || scripts/apt-install php-cli php-redis; }"
        " && scripts/guide-requirements >.build/all-clients.txt"
        " && cat Tests/Checks/Clients/all-requirements.txt >>.build/all-clients.txt"
        " && scripts/setup-python .build/all-clients.txt .build/all-clients"
        f" && KRAFT_ALL_CLIENTS=1 {SWIFT_TESTS} ClientPrograms",
        "KraftNodeTests",
    ),
    "streams": Check(
        "scripts/setup chromium nginx && Tests/Checks/Streams/streams.py $BIN/kraft-node $ARGS",
        "kraft-node",
    ),
    "revocations": Check(f"{HUNT}/revocations.py $BIN/kraft-node", "kraft-node"),
    "redis-changes": Check(f"{HUNT}/redis_changes.py $BIN/kraft-node $ARGS", "kraft-node"),
    "planned-stops": Check(
        "scripts/setup python3-yaml prometheus haproxy"
        " && scripts/setup-python Tests/Checks/Clients/requirements.txt .build/clients"
        " && Tests/Checks/Monitoring/planned_stops.py $BIN/kraft-node .build/clients/bin/python",
        "kraft-node",
    ),
    "restore-limits": Check(f"KRAFT_FULL_SIZE=1 {SWIFT_TESTS} RestoreLimits", "KraftNodeTests"),
    "schemas": Check(
        f"KRAFT_SCHEMA_SEEDS=${{ARGS:-5000}} {SWIFT_TESTS} 'Generated(Schema|Expression)'",
        "KraftSQLiteTests",
    ),
    "ageing": Check(f"{HUNT}/ageing.py $BIN/kraft-node $ARGS", "kraft-node"),
    "aged-seeds": Check("$BIN/kraft-sim --ageing ${ARGS:-1 300}", "kraft-sim"),
    "package": Check(
        "make package && scripts/setup iproute2"
        " && Tests/Checks/Deployment/package.py .build/kraft-node.deb"
    ),
    "swift-test": Check("swift test"),
    "chaos-steady": Check(
        "scripts/setup gcc && cc -O2 -shared -fPIC -o .build/fault.so"
        " Tests/Checks/FaultInjection/preload.c -ldl -lpthread"
        " && $BIN/kraft-chaos --steady .build/fault.so $ARGS",
        "kraft-node kraft-chaos",
    ),
    "chaos-splits": chaos("--splits", ""),
    "chaos": chaos(""),
    "chaos-bank": chaos("--bank"),
    "chaos-disk": chaos("--disks"),
    "chaos-placement": chaos("--placement", "--seconds 900"),
    "new-seeds": Check(
        "$BIN/kraft-sim --minutes ${ARGS:-15} && $BIN/kraft-sim --all ${ARGS:-15}", "kraft-sim"
    ),
    "mutants": Check("make mutants"),
    "sanitize-thread": Check("ONLY=$ARGS scripts/sanitize thread ${UNOPTIMIZED:?}"),
    "sanitize-address": Check("ONLY=$ARGS scripts/sanitize address ${UNOPTIMIZED:?}"),
    "full-tests": Check('make -s setup-tests && scripts/test release .build/release "$ARGS"'),
}
# Only ends a check that hangs.
LIMIT_SECONDS = 6 * 3600
# scripts/test ends with 0 although a step couldn't run on this machine.
SKIPPED_STEP = re.compile(r"(?m)^(?:[\w-]+ )?skipped: .+")
PASSED = "passed"


@dataclass
class Result:
    verdict: str = "not run"
    seconds: float = 0
    # Those that have ended. All but the last have failed.
    runs: int = 0


class Results:
    """The results of one commit, which outlast the process."""

    def __init__(self, commit: str, checks: list[str]) -> None:
        self.commit = commit
        self.folder = Path(".build/release-checks", commit)
        self.folder.mkdir(parents=True, exist_ok=True)
        self._file = self.folder / "results.json"
        stored = json.loads(self._file.read_text()) if self._file.exists() else {}
        self._results = {check: Result(**stored.get(check, {})) for check in checks}

    def remaining(self) -> list[str]:
        """The checks that haven't passed, beginning with those that have never run."""
        checks = [check for check, result in self._results.items() if result.verdict != PASSED]
        return sorted(checks, key=lambda check: self._results[check].runs)

    def next_log(self, check: str) -> Path:
        return self.folder / f"{check}.{self._results[check].runs + 1}.log"

    def record(self, check: str, verdict: str, seconds: float) -> None:
        self._results[check] = Result(verdict, seconds, self._results[check].runs + 1)
        draft = self._file.with_suffix(".draft")
        with draft.open("w") as file:
            json.dump({name: asdict(result) for name, result in self._results.items()}, file)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(self._file)

    def print_table(self) -> None:
        print(f"\nCommit {self.commit}\n")
        print("| check | result | minutes | runs |\n| --- | --- | --- | --- |")
        for check, result in self._results.items():
            print(f"| `{check}` | {result.verdict} | {result.seconds / 60:.0f} | {result.runs} |")
        count = len(self._results)
        print(f"\n{count - len(self.remaining())} of {count} passed; the logs are in {self.folder}")


def git(*words: str) -> str:
    done = subprocess.run(["git", *words], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"release-checks: git {words[0]} has failed: {done.stderr.strip()}")
    return done.stdout.rstrip()


def clean_commit() -> str:
    if changes := git("status", "--porcelain", "--untracked-files=normal"):
        sys.exit(f"release-checks: results belong to a commit, so commit or remove:\n{changes}")
    return git("rev-parse", "HEAD")


def prepare_environment(is_partial: bool) -> None:
    """In a whole run, a variable such as ARGS would let a part of a check pass for the whole."""
    settings = dict(re.findall(r"(?m)^(\w+) \?= *(.*)", Path("Makefile").read_text()))
    for name in list(os.environ):
        is_setting = name in settings or name.startswith(("KRAFT_", "MUTANT_"))
        if name == "ONLY" or name.startswith("MAKE") or (is_setting and not is_partial):
            del os.environ[name]
    os.environ.setdefault("UPGRADE_FROM", settings["UPGRADE_FROM"])
    os.environ["BIN"] = os.environ.get("BUILT") or ".build/release"


def run(check: str, line: str, results: Results) -> None:
    log = results.next_log(check)
    print(f"release-checks: {check}; its log is {log}", flush=True)
    scheduler = Scheduler()
    job = scheduler.add(Job(check, ["sh", "-c", line], Pool(1), log, limit_seconds=LIMIT_SECONDS))
    try:
        list(scheduler.run())
    finally:
        scheduler.stop()
    if clean_commit() != results.commit:
        sys.exit(f"release-checks: the commit has changed during `{check}`, so that doesn't count")
    reasons = list(filter(None, [job.failure, *SKIPPED_STEP.findall(job.output())[:1]]))
    verdict = f"FAILED: {'; '.join(reasons)}" if reasons else PASSED
    results.record(check, verdict, job.seconds)
    print(f"release-checks: {verdict}", flush=True)


def run_all(checks: dict[str, Check]) -> int:
    results = Results(clean_commit(), list(checks))
    try:
        fcntl.flock(os.open(results.folder.parent, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f"release-checks: another run is using {results.folder.parent}")
    exit_on_stop_signals()
    try:
        for check in results.remaining():
            run(check, checks[check].line(), results)
    finally:
        results.print_table()
    return 1 if results.remaining() else 0


def run_some(checks: dict[str, Check], patterns: list[str]) -> int:
    for pattern in patterns:
        if not any(fnmatchcase(name, pattern) for name in checks):
            print(f"There is no check {pattern!r}. The checks are:", *checks, file=sys.stderr)
            return 64
    verdicts: dict[str, str] = {}
    for name, check in checks.items():
        if any(fnmatchcase(name, pattern) for pattern in patterns):
            status = subprocess.call(["sh", "-c", check.line(builds=not os.environ.get("BUILT"))])
            verdicts[name] = f"FAILED: exit {status}" if status else PASSED
    for name, verdict in verdicts.items():
        print(f"{name}: {verdict}")
    return 0 if set(verdicts.values()) == {PASSED} else 1


def main(checks: dict[str, Check], patterns: list[str]) -> int:
    """Runs in the root of a clone."""
    prepare_environment(is_partial=bool(patterns))
    return run_some(checks, patterns) if patterns else run_all(checks)


if __name__ == "__main__":
    if any(word.startswith("-") for word in sys.argv[1:]):
        print(__doc__, file=sys.stderr)
        sys.exit(64)
    os.chdir(Path(__file__).resolve().parent.parent)
    sys.exit(main(CHECKS, " ".join(sys.argv[1:]).split()))
