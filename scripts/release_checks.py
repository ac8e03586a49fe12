#!/usr/bin/env -S PYTHONUTF8=1 python3 -B
"""Does the work of `make release-checks`: runs all checks of a release, and prints one table.

The results and logs are in .build/release-checks/COMMIT. A later run on the same commit leaves out
the checks that have passed. It ends with 0 only if all have passed.
"""

import fcntl
import json
import os
import re
import subprocess
import sys
from dataclasses import asdict, dataclass
from pathlib import Path

from jobs import Job, Pool, Scheduler, exit_on_stop_signals

# The long ones come last, because a fault that a short one finds costs all earlier results.
CHECKS = [
    "make test",
    "make check-systems",
    "make upgrade",
    "make roll-out",
    "make newer-sqlite",
    "make statefulset",
    "make tutorial",
    "make example-tenants",
    "make planned-stops",
    "make ageing",
    "make build && .build/release/kraft-sim --ageing 1 300",
    "make test-package",
    "swift test",
    "make build && .build/release/kraft-sim --minutes 15",
    "make build && .build/release/kraft-sim --all 15",
    "make mutants",
    "make sanitize SANITIZERS=thread",
    "make sanitize SANITIZERS=address",
    "make test-release",
]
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
        name = "-".join(re.findall(r"\w+", check))
        return self.folder / f"{name}.{self._results[check].runs + 1}.log"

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


def forget_settings() -> None:
    """A variable such as ONLY or MUTANTS would let a part of a check pass for the whole."""
    settings = re.findall(r"(?m)^(\w+) \?=", Path("Makefile").read_text())
    for name in list(os.environ):
        if name in settings or name.startswith(("MAKE", "KRAFT_", "MUTANT_")):
            del os.environ[name]


def run(check: str, results: Results) -> None:
    log = results.next_log(check)
    print(f"release-checks: {check}; its log is {log}", flush=True)
    scheduler = Scheduler()
    job = scheduler.add(Job(check, ["sh", "-c", check], Pool(1), log, limit_seconds=LIMIT_SECONDS))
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


def main(checks: list[str]) -> int:
    """Runs in the root of a clone."""
    results = Results(clean_commit(), checks)
    try:
        fcntl.flock(os.open(results.folder.parent, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f"release-checks: another run is using {results.folder.parent}")
    forget_settings()
    exit_on_stop_signals()
    try:
        for check in results.remaining():
            run(check, results)
    finally:
        results.print_table()
    return 1 if results.remaining() else 0


if __name__ == "__main__":
    if sys.argv[1:]:
        print(__doc__, file=sys.stderr)
        sys.exit(64)
    os.chdir(Path(__file__).resolve().parent.parent)
    sys.exit(main(CHECKS))
