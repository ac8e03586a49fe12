#!/usr/bin/python3 -B
"""Runs the blocks of the README and the tutorial, as a reader would.

    Tests/Checks/Tutorial/follow.py BIN_FOLDER    with that build's modules, through stand-ins.sh
    Tests/Checks/Tutorial/follow.py --cold        with make and SwiftPM, on a clone of HEAD

Each command must succeed. If it ends with `# prints TEXT`, that must be its output, where `…`
stands for any text. A Swift block goes into the file that the line before it names.
The tutorial's nodes have fixed ports, so they run in namespaces of their own.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
sys.path[:0] = [str(ROOT / "scripts"), str(ROOT / "Tests/Checks/Deployment")]

from isolation import isolate
from kraft_cluster import SCRIPT_SECONDS, expect, run

TUTORIAL = "docs/guides/tutorial.md"
COLD_FOLDER = ROOT / ".build/tutorial"
COLD_SECONDS = 4 * 3600
BLOCK = re.compile(r"(?m)^(.*)\n\n(?:<!--.*-->\n)?```(sh|swift)\n((?:.*\n)*?)```$")


def blocks(page):
    """Each block's preceding line, language and code."""
    text = (ROOT / page).read_text("utf-8")
    rest = BLOCK.sub("", text)
    expect(not re.search(r"```|\n\n    ", rest), f"{page} has only fenced blocks of sh and swift")
    return BLOCK.findall(text)


def checked(commands):
    def check(match):
        pattern = match[2].replace("…", "*")
        return f"prints {shlex.quote(pattern)} {match[1]}"

    return re.sub(r"(?m)^(.*?) +# prints (.*)", check, commands)


def edit(instruction, code):
    """The command that puts a Swift block where its instruction says."""
    match = re.search(r"(?:`(\w+)` in )?`([\w/]+\.swift)`:$", instruction)
    expect(match, f"this line names a file: {instruction}")
    method, path = match.groups()
    command = f"replace_method {method} {path}" if method else f"cat >{path}"
    return f"{command} <<'SWIFT'\n{code}SWIFT\n"


def follow(steps, folder, build, **variables):
    """Runs the steps in one shell. With a build, stand-ins replace make and SwiftPM."""
    expect(steps, "the page has blocks")
    files = ["reader.sh", "stand-ins.sh"] if build else ["reader.sh"]
    script = "".join([*(f"source {shlex.quote(str(HERE / name))}\n" for name in files), *steps])
    environment = os.environ | variables | {"ROOT": str(ROOT), "BUILD": build}
    status = subprocess.call(
        ["bash", "-c", script], cwd=folder, env=environment, stdin=subprocess.DEVNULL,
        timeout=COLD_SECONDS,
    )
    if status != 0:
        sys.exit(f"summary: tutorial: FAILED with status {status}")


def follow_readme(build):
    steps = [checked(code) for _, language, code in blocks("README.md") if language == "sh"]
    follow(steps, ROOT, build, ONLY="ReadmeTests")


def follow_tutorial(build):
    folder = Path(isolate("tutorial", SCRIPT_SECONDS if build else COLD_SECONDS, "true"))
    if build:
        (folder / "kraft").symlink_to(ROOT)
    steps = [
        checked(code) if language == "sh" else edit(line, code)
        for line, language, code in blocks(TUTORIAL)
    ]
    path = f"{Path(os.environ['SWIFT']).parent}:{os.environ['PATH']}"
    follow(steps, folder if build else COLD_FOLDER, build, PATH=path, TMPDIR=str(folder))
    print(f"summary: tutorial: its {len(steps)} blocks do what the page says")


def fetch_packages():
    """The namespaces have no way out, so SwiftPM fetches the dependencies beforehand."""
    shutil.rmtree(COLD_FOLDER, ignore_errors=True)
    package = COLD_FOLDER / "teller"
    package.mkdir(parents=True)
    run("git", "clone", ROOT, COLD_FOLDER / "kraft")
    manifest = next(code for line, _, code in blocks(TUTORIAL) if "`Package.swift`" in line)
    (package / "Package.swift").write_text(manifest, "utf-8")
    run("swift", "package", "resolve", cwd=package, seconds=SCRIPT_SECONDS)


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build = "" if sys.argv[1] == "--cold" else os.path.abspath(sys.argv[1])
    # `isolate` starts this script again, as the first process of its namespaces.
    is_outside = os.getpid() != 1
    needs_packages = is_outside and not build
    if is_outside:
        follow_readme(build)
    try:
        if needs_packages:
            fetch_packages()
        follow_tutorial(build)
    finally:
        if needs_packages:
            shutil.rmtree(COLD_FOLDER, ignore_errors=True)


main()
