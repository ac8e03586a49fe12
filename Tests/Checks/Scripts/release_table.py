#!/usr/bin/env -S python3 -B
"""Tests scripts/release_checks.py in a clone of its own, with shell commands as checks."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[3] / "scripts"
PROGRAM = "import sys, release_checks; sys.exit(release_checks.main(sys.argv[1:]))"
COMMIT = "git -c user.name=test -c user.email=test@example.com commit -qm next --allow-empty"
COUNT = "printf x >>.build/count"


class ReleaseChecksTests(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(SCRIPTS), "ONLY": "some"}
        self.options = {"cwd": self.folder, "env": environment, "text": True, "timeout": 120}
        self.shell("git init -q; echo .build >.gitignore; echo 'ONLY ?=' >Makefile; git add .")
        self.shell(COMMIT)

    def shell(self, line):
        return subprocess.check_output(["sh", "-ec", line], **self.options).strip()

    def check(self, checks, status):
        command = [sys.executable, "-B", "-c", PROGRAM, *checks]
        done = subprocess.run(command, capture_output=True, check=False, **self.options)
        self.assertEqual(done.returncode, status, done)
        return done.stdout + done.stderr

    def test_a_run_goes_on_where_it_was_interrupted_but_only_on_its_commit(self):
        checks = [COUNT, "if mkdir .build/once; then kill $PPID; exec sleep 60; fi"]
        self.assertIn("fi` | not run |", self.check(checks, 130))
        self.assertIn(f"Commit {self.shell('git rev-parse HEAD')}", self.check(checks, 0))
        self.assertEqual(self.shell("cat .build/count"), "x")
        self.shell(COMMIT)
        self.check(checks, 0)
        self.assertEqual(self.shell("cat .build/count"), "xx")

    def test_a_failed_check_runs_again_and_the_table_says_so(self):
        checks = ["test -e .build/count", COUNT]
        self.assertIn("| FAILED: exit 1 |", self.check(checks, 1))
        self.assertIn("| passed | 0 | 2 |", self.check(checks, 0))

    def test_a_part_of_a_check_does_not_pass_for_the_whole(self):
        output = self.check(["echo 'hosts skipped: no namespaces'", 'test -z "$ONLY"'], 1)
        self.assertIn("| FAILED: hosts skipped: no namespaces |", output)
        self.assertIn("1 of 2 passed", output)

    def test_a_changed_tree_gets_no_result(self):
        for change in [COMMIT, "touch extra"]:
            self.assertIn("| not run |", self.check([change], 1))
        self.assertIn("?? extra", self.check([COUNT], 1))
        self.assertFalse((self.folder / ".build/count").exists())


unittest.main()
