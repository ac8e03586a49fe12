#!/usr/bin/env python3
"""Runs the set-up scripts on made-up systems, whose PATH has only fake and basic commands."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[3] / "scripts"
TIMEOUT_SECONDS = 300
LIBRARIES = "libuv|libxxhash|openssl|sqlite3"
needs_flock = unittest.skipUnless(shutil.which("flock"), "systems with apt have flock")


class SetupTests(unittest.TestCase):
    def setUp(self):
        self.bin = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ("bash", "env", "dirname", "sed", "flock", "cp", "ps"):
            if path := shutil.which(name):
                os.symlink(path, self.bin / name)
        self.fake("swift", "echo Swift version 6.3.1")
        self.fake("uname", "echo Linux")
        self.fake("id", "echo 0")

    def fake(self, name, body=":"):
        (self.bin / name).write_text(f"#!/bin/sh\n{body}\n")
        (self.bin / name).chmod(0o755)

    def have(self, libraries, *commands):
        self.fake("pkg-config", f'case "${{2%% *}}" in {libraries}) ;; *) exit 1 ;; esac')
        for name in commands:
            self.fake(name)

    def start(self, script, *arguments):
        return self.enterContext(subprocess.Popen(
            [SCRIPTS / script, *arguments], env={"PATH": str(self.bin)}, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        ))

    def expect(self, command, status, *parts):
        process = self.start(*command.split())
        output, _ = process.communicate(timeout=TIMEOUT_SECONDS)
        self.assertEqual(process.returncode, status, output)
        for part in parts:
            self.assertIn(part, output)
        return output

    def test_fedora_gets_a_command_for_dnf(self):
        self.fake("dnf")
        self.fake("id", "echo 1000")
        self.expect(
            "setup jq", 1,
            "  sudo dnf install make python3 pkgconf-pkg-config libuv-devel xxhash-devel "
            "openssl-devel sqlite-devel jq compat-lua-devel\n",
        )
        self.expect("setup-lint", 1, "dnf install ShellCheck\n", "eslint@8")
        self.expect("setup-python list folder", 1, "dnf install python3\n")
        self.expect("apt-install iproute2 python3-yaml", 1, "dnf install iproute python3-pyyaml\n")

    def test_a_mac_gets_a_command_for_homebrew(self):
        self.fake("uname", "echo Darwin")
        self.expect(
            "setup jq valgrind", 1,
            "  brew install python pkgconf libuv xxhash openssl@3 sqlite jq\n",
            "xcode-select --install", "port install lua51", "brew has no valgrind",
        )
        self.expect("setup-lint", 1, "brew install shellcheck\n")
        self.expect("setup-python list folder", 1, "brew install python\n")

    def test_it_goes_on_without_lua(self):
        self.have(LIBRARIES + "|lua|lua5.4", "make", "python3")
        self.expect("setup", 0, "without Lua 5.1")

    def test_either_name_of_lua_will_do(self):
        for name in ("lua5.1", "lua-5.1"):
            self.have(f"{LIBRARIES}|{name}", "make", "python3")
            self.assertEqual(self.expect("setup", 0), "")

    def test_an_old_library_is_named_with_both_versions(self):
        self.have("*", "make", "python3")
        self.fake("pkg-config", 'case "$2" in libuv) echo 1.23 ;; libuv*) exit 1 ;; esac')
        self.expect("setup", 1, "found libuv 1.23. Kraft needs 1.34")

    @needs_flock
    def test_apt_installs_make_and_python(self):
        self.have("*")
        self.fake("apt-get")
        self.expect("setup", 1, "still not there: make python3")
        self.fake("apt-get", 'for p; do case $p in make|python3) cp "$0" "$PATH/$p" ;; esac; done')
        self.expect("setup", 0, "installing make python3")

    @needs_flock
    def test_calls_of_apt_wait_for_each_other(self):
        # It runs until its input closes.
        self.fake("apt-get", 'read -r line; for last; do :; done; echo "$last" >>"$PATH/calls"')
        first = self.start("apt-install", "one")
        self.assertIn("installing one", first.stdout.readline())
        second = self.start("apt-install", "two")
        self.addCleanup(first.stdin.close)
        second.stdin.close()
        self.assertIn("waiting", second.stdout.readline())
        first.stdin.close()
        self.assertEqual([one.wait(TIMEOUT_SECONDS) for one in (first, second)], [0, 0])
        self.assertEqual((self.bin / "calls").read_text().split(), ["-qq", "one", "-qq", "two"])


if __name__ == "__main__":
    unittest.main()
