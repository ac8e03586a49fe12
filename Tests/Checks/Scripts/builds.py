#!/usr/bin/env -S python3 -B
"""Tests scripts/build, and how scripts/jobs.py counts a skipped step.

No outcome depends on how fast the machine is: each limit is either zero or out of reach.
"""

import contextlib
import io
import math
import os
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[3] / "scripts"
sys.path.insert(0, str(SCRIPTS))
from builds.processes import process_tree, seconds_of
from builds.supervisor import Limits, Supervisor
from jobs import Job, Pool, Scheduler

MANIFEST = """// swift-tools-version: 6.2
import PackageDescription
let package = Package(
    name: "two", targets: [.target(name: "First"), .target(name: "Last", dependencies: ["First"])])
"""
# Runs a command as scripts/build does, but gives it as long as it needs to save its state.
SUPERVISE = """
import math, sys
from builds.supervisor import Limits, Supervisor
sys.exit(Supervisor(sys.argv[1:], Limits(stop_seconds=math.inf)).run())
"""


def supervise(script, **limits):
    """Returns the status and the output of a shell script that stands in for a build."""
    output = io.StringIO()
    limits = Limits(report_seconds=0, stop_seconds=math.inf, **limits)
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
        status = Supervisor(["sh", "-c", script], limits).run()
    return status, output.getvalue()


class BuildTests(unittest.TestCase):
    def test_a_build_that_does_nothing_is_given_up(self):
        status, output = supervise("echo '[7/9] Compiling'; sleep 3600; exit 1", idle_seconds=0)
        self.assertEqual(status, 124)
        self.assertIn("it has done nothing for 0 s", output)

    def test_a_compiler_that_never_ends_is_given_up(self):
        script = "echo '[7/9] X'; sh -c 'while :; do :; done' -module-name Endless; exit 1"
        status, output = supervise(script, step_cpu_seconds=0)
        self.assertEqual(status, 124)
        self.assertIn("7 steps are done; compiling Endless", output)
        self.assertIn("Endless has taken", output)

    def test_a_failed_build_shows_its_errors_and_its_status(self):
        status, output = supervise("printf 'error: no such module'; exit 3")
        self.assertEqual(status, 3)
        self.assertIn("error: no such module\n", output)

    def test_a_compiler_whose_parent_has_ended_is_stopped_too(self):
        with tempfile.NamedTemporaryFile("r") as saved:
            # Like SwiftPM, the shell waits until nobody has the other end of a pipe.
            # It asks the supervisor to stop once the orphan exists.
            status, _ = supervise(f"x=$( (sleep 3600 &); kill $PPID); echo saved >{saved.name}")
            self.assertEqual(status, 128 + signal.SIGTERM)
            self.assertEqual(saved.read(), "saved\n")

    def test_times_of_linux_and_macos_are_read(self):
        self.assertEqual([seconds_of("1-01:02:03"), seconds_of("62:03.50")], [90123, 3723.5])

    def test_an_interrupted_build_keeps_its_finished_modules(self):
        with tempfile.TemporaryDirectory() as folder:
            package = Path(folder)
            (package / "Package.swift").write_text(MANIFEST)
            for name in ("First", "Last"):
                (package / "Sources" / name).mkdir(parents=True)
            (package / "Sources/First/A.swift").write_text("public let a = 1")
            # This takes minutes to compile, so the signal arrives in time.
            types = (f"public struct S{n}: Codable {{ var a: String }}\n" for n in range(5000))
            (package / "Sources/Last/B.swift").write_text("".join(types))
            flags = ["-debug-info-format", "none", "-c", "release", "--package-path", folder]
            command = [sys.executable, "-B", "-c", SUPERVISE, "swift", "build", *flags]
            with subprocess.Popen(command, cwd=SCRIPTS, start_new_session=True) as build:
                while not any("-name Last" in each.command for each in process_tree(build.pid)):
                    self.assertIsNone(build.poll())
                    time.sleep(0.3)
                os.killpg(build.pid, signal.SIGTERM)
            self.assertEqual(build.returncode, 128 + signal.SIGTERM)

            [stamp] = package.glob(".build/*/release/First.build/*.d")
            compiled = stamp.stat().st_mtime_ns
            (package / "Sources/Last/B.swift").write_text("public let b = 2")
            subprocess.run(command, cwd=SCRIPTS, check=True)
            self.assertEqual(stamp.stat().st_mtime_ns, compiled)


class JobTests(unittest.TestCase):
    def test_a_step_is_skipped_only_if_it_says_why(self):
        scripts = ["true", "echo 'skipped: no root'; exit 77", "exit 77", "echo skipped: a; false"]
        scheduler, pool = Scheduler(), Pool(width=1)
        with tempfile.TemporaryDirectory() as folder:
            for number, script in enumerate(scripts):
                scheduler.add(Job(script, ["sh", "-c", script], pool, Path(folder, str(number))))
            outcomes = [(job.skip_reason, job.failure) for job in scheduler.run()]
        expected = [(None, None), ("no root", None), (None, "exit 77"), (None, "exit 1")]
        self.assertEqual(outcomes, expected)


if __name__ == "__main__":
    unittest.main()
