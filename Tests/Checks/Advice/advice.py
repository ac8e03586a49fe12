#!/usr/bin/python3 -B
"""Makes each situation in which Kraft gives advice, follows the advice, and expects health.

    Tests/Checks/Advice/advice.py BIN_FOLDER [PATTERN]
"""

import importlib
import re
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))

from kraft_cluster import Failure, Processes, expect, run
from site_under_test import ROOT, SITUATIONS, Site, runbook

TOPICS = ["nodes", "folders", "resources", "programs", "commands"]
SITES_AT_ONCE = 4
# These files quote commands only in the text of --help, or in the remedies of the codes.
NO_MESSAGES = {"ClientOptions.swift", "SettingsField.swift", "Explanation+Code.swift"}
# The remedies of these codes are calls of a program, and Tests/KraftControlTests follows them.
SIMULATED_CODES = {
    "advance_refused",
    "hot_key",
    "hot_partition",
    "keys_locked",
    "large_partition",
    "no_report",
    "one_datacenter",
    "plan_failing",
    "unreadable_records",
}
# Swift tests make these findings, and README.md says which.
SIMULATED_CODES |= {
    "clock_ahead",
    "few_read_replicas",
    "former_node",
    "keyspace_waiting",
    "migration_failed",
    "open_port",
    "other_authorities",
    "refilling",
    "set_aside",
    "sqlite_versions",
}


def codes():
    source = next((ROOT / "Sources").rglob("Explanation+Code.swift")).read_text()
    return set(re.findall(r'Code\(\s*rawValue: "(\w+)"', source)) - SIMULATED_CODES


def files_that_quote_commands():
    quote = re.compile(r"""(?m)^[^/\n]*".*'kraft-node [a-z]""")
    sources = (ROOT / "Sources").rglob("*.swift")
    return {path.name for path in sources if quote.search(path.read_text())} - NO_MESSAGES


def play(function, programs, preload):
    """Returns the runbook's lines that were followed, or None after a failure."""
    start = time.monotonic()
    try:
        with Processes() as processes:
            site = Site(processes, programs, preload)
            function(site)
            site.wait_until_healthy()
            unseen = SITUATIONS[function] & codes() - site.seen_codes
            expect(not unseen, f"explain has reported {unseen}")
    except Failure as failure:
        print(f"FAILED {function.__name__}: {failure}", flush=True)
        return None
    print(f"ok {function.__name__} ({time.monotonic() - start:.0f} s)", flush=True)
    return site.followed_lines


def main(programs, pattern=""):
    for topic in TOPICS:
        importlib.import_module(topic)
    chosen = [function for function in SITUATIONS if re.search(pattern, function.__name__)]
    expect(chosen and codes(), "there are situations and codes")
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(SITES_AT_ONCE) as pool:
        preload, source = Path(folder) / "fault.so", ROOT / "Tests/Checks/FaultInjection/preload.c"
        run("cc", "-O2", "-shared", "-fPIC", "-o", preload, source, "-ldl", "-lpthread")
        results = list(pool.map(lambda each: play(each, Path(programs).resolve(), preload), chosen))
    missing = (codes() | files_that_quote_commands()).difference(*SITUATIONS.values())
    if not pattern:
        lines = {(anchor, line) for anchor, section in runbook().items() for line in section}
        for anchor, line in lines.difference(*filter(None, results)):
            missing.add(f"runbook.md#{anchor}: {line}")
    for advice in sorted(missing):
        print(f"FAILED: no situation has followed {advice}")
    return 1 if missing or None in results else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) in (2, 3) else __doc__)
