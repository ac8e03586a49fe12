#!/usr/bin/env -S python3 -B
"""Tests scripts/release_checks.py in a clone of its own, with shell commands as checks."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[3] / "scripts"
# The checks are called a, b and so on. Each needs a program if NEEDS names one.
PROGRAM = """
import os, sys
from release_checks import Check, main
checks = [Check(line, os.environ.get("NEEDS", "")) for line in sys.argv[2:]]
sys.exit(main(dict(zip("abcdefg", checks)), sys.argv[1].split()))
"""
MAKEFILE = "ARGS ?=\nBUILT ?=\nUPGRADE_FROM ?= 1234\nbuild: ; @echo built $(PRODUCT)\n"
COMMIT = "git -c user.name=test -c user.email=test@example.com commit -qm next --allow-empty"
COUNT = "printf x >>.build/count"


class ReleaseChecksTests(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(SCRIPTS), "ARGS": "some"}
        self.options = {"cwd": self.folder, "env": environment, "text": True, "timeout": 120}
        (self.folder / "Makefile").write_text(MAKEFILE)
        self.shell("git init -q; echo .build >.gitignore; git add .")
        self.shell(COMMIT)

    def shell(self, line):
        return subprocess.check_output(["sh", "-ec", line], **self.options).strip()

    def check(self, checks, status, only=""):
        command = [sys.executable, "-B", "-c", PROGRAM, only, *checks]
        done = subprocess.run(command, capture_output=True, check=False, **self.options)
        self.assertEqual(done.returncode, status, done)
        return done.stdout + done.stderr

    def test_a_run_goes_on_where_it_was_interrupted_but_only_on_its_commit(self):
        checks = [COUNT, "if mkdir .build/once; then kill $PPID; exec sleep 60; fi"]
        self.assertIn("`b` | not run |", self.check(checks, 130))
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
        output = self.check(["echo 'hosts skipped: no namespaces'", 'test -z "$ARGS"'], 1)
        self.assertIn("| FAILED: hosts skipped: no namespaces |", output)
        self.assertIn("1 of 2 passed", output)

    def test_a_changed_tree_gets_no_result(self):
        for change in [COMMIT, "touch extra"]:
            self.assertIn("| not run |", self.check([change], 1))
        self.assertIn("?? extra", self.check([COUNT], 1))
        self.assertFalse((self.folder / ".build/count").exists())

    def test_chosen_checks_run_on_any_tree_and_count_for_no_release(self):
        self.shell("touch extra")
        checks = ["echo got $ARGS $UPGRADE_FROM", "exit 3", "touch unwanted"]
        self.assertEqual(self.check(checks, 0, only="a"), "got some 1234\na: passed\n")
        self.assertIn("b: FAILED: exit 3", self.check(checks, 1, only="[ab]"))
        self.assertIn("There is no check 'x'", self.check(checks, 64, only="c x"))
        self.assertEqual(self.shell("git status --short --ignored"), "?? extra")

    def test_programs_are_built_unless_a_folder_has_them(self):
        self.options["env"] |= {"NEEDS": "node"}
        self.assertIn("built node\n.build/release\n", self.check(["echo $BIN"], 0, only="a"))
        self.options["env"] |= {"BUILT": "there"}
        self.assertEqual(self.check(["echo $BIN"], 0, only="a"), "there\na: passed\n")


unittest.main()
