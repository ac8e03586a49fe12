#!/usr/bin/env python3
"""Finds machine code that frees an object which it has just allocated, and then uses it.

Usage: early_releases.py EXECUTABLE…

README.md says why. It follows each path from each allocation, for as long as only
registers and the stack frame point to the object.
"""

import platform
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

FUNCTION = re.compile(r"[0-9a-f]+ <(.+)>:")
OPERAND = re.compile(r"(?:[^,(]|\([^)]*\))+")
SLOT = re.compile(r"-0x[0-9a-f]+\(%rbp\)")
REGISTER = re.compile(r"%\w+")
# The second returns the storage of an array, which the caller fills.
ALLOCATION = re.compile(r"call .*<(?:swift_allocObject|.*ArrayBufferV19_uninitializedCount)")
# With `self`, which Swift passes in r13.
ARGUMENTS = {"%rdi", "%rsi", "%rdx", "%rcx", "%r8", "%r9", "%r13"}
CLOBBERED = {"%rax", "%rdi", "%rsi", "%rdx", "%rcx", "%r8", "%r9", "%r10", "%r11"}
# These functions keep no reference to their arguments.
COPIES = {"memcpy", "memmove", "memset", "swift_arrayInitWithCopy"}
HARMLESS = {"malloc_usable_size", "swift_setDeallocating", *COPIES}
RETAINS = {"swift_retain", "swift_bridgeObjectRetain"}
RELEASES = {"swift_release", "swift_bridgeObjectRelease", "swift_deallocClassInstance"}
# So many instructions are followed from one allocation.
STEP_LIMIT = 400

PLANTED_FAULT = """\
 0: call 90 <swift_allocObject@plt>
 1: mov %rax,%r13
 2: mov %r13,%rdi
 3: call 91 <swift_release@plt>
 4: lea 0x20(%r13),%rdi
 5: call 92 <memcpy@plt>
""".splitlines()

WHOLE_REGISTER = {
    f"%{part}": f"%r{name}"
    for name in ("ax", "bx", "cx", "dx", "si", "di")
    for part in (f"e{name}", name, f"{name.removesuffix('x')}l")
} | {f"%r{number}{size}": f"%r{number}" for number in range(8, 16) for size in "dwb"}


@dataclass(frozen=True)
class State:
    # The registers and the slots of the frame that point to the object, or into it.
    pointers: frozenset[str]
    references: int


def functions(executable: str) -> Iterator[tuple[str, list[str]]]:
    command = ["objdump", "--disassemble", "--no-show-raw-insn", executable]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        name, lines = "", []
        for line in process.stdout:
            if line.startswith(" "):
                lines.append(line)
            elif header := FUNCTION.match(line):
                yield name, lines
                name, lines = header[1], []
        yield name, lines
    if process.returncode != 0:
        sys.exit(f"failed: objdump can't read {executable}")


def after_call(callee: str, state: State) -> State | None:
    """None if the callee may have kept the object."""
    references = state.references
    if callee in RETAINS | RELEASES:
        references += ("%rdi" in state.pointers) * (1 if callee in RETAINS else -1)
    elif references > 0 and callee not in HARMLESS and state.pointers & ARGUMENTS:
        return None
    return State(state.pointers - CLOBBERED, references)


def after(operation: str, operands: list[str], state: State) -> State | None:
    """None if the object's address is stored outside the frame."""
    if not operands or operation.startswith(("cmp", "test", "add", "sub", "nop", "j")):
        return state
    source, target = operands[0], WHOLE_REGISTER.get(operands[-1], operands[-1])
    if operation == "lea":
        source = next(iter(REGISTER.findall(source)), "")
    if source not in state.pointers or not operation.startswith(("mov", "lea", "push")):
        return replace(state, pointers=state.pointers - {target})
    if operation != "push" and (target.startswith("%r") or SLOT.fullmatch(target)):
        return replace(state, pointers=state.pointers | {target})
    return None


def is_use(operation: str, operands: list[str], callee: str, state: State) -> bool:
    if callee:
        return callee in COPIES and bool(state.pointers & {"%rdi", "%rsi"})
    addresses = {name for text in operands if "(" in text for name in REGISTER.findall(text)}
    return not operation.startswith(("lea", "nop")) and bool(state.pointers & addresses)


def uses_after_release(lines: list[str], start: int, places: dict[str, int]) -> bool:
    paths, seen = [(start + 1, State(frozenset({"%rax"}), 1))], set()
    while paths and len(seen) < STEP_LIMIT:
        place, state = path = paths.pop()
        if path in seen or place == len(lines) or not state.pointers:
            continue
        seen.add(path)
        operation, text, label = [*lines[place].split(), "", ""][1:4]
        operands = OPERAND.findall(text)
        callee = (label.strip("<>").removesuffix("@plt") or "?") if operation == "call" else ""
        if state.references == 0 and is_use(operation, operands, callee, state):
            return True
        following = after_call(callee, state) if callee else after(operation, operands, state)
        if following is None:
            continue
        if operation.startswith("j") and text in places:
            paths.append((places[text], following))
        if operation not in ("jmp", "ret", "ud2"):
            paths.append((place + 1, following))
    return False


def check(executable: str) -> list[str]:
    """Returns the names of the faulty functions."""
    faulty, allocation_count = [], 0
    for name, lines in functions(executable):
        starts = [n for n, line in enumerate(lines) if ALLOCATION.search(line)]
        allocation_count += len(starts)
        places = {line.split(":")[0].strip(): n for n, line in enumerate(lines)} if starts else {}
        if any(uses_after_release(lines, start, places) for start in starts):
            faulty.append(name)
    if not allocation_count:
        sys.exit(f"failed: {executable} seems to allocate no object")
    print(f"summary: {Path(executable).name}: {allocation_count} allocations, {len(faulty)} faulty")
    return faulty


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    if (sys.platform, platform.machine()) != ("linux", "x86_64"):
        print("skipped: it reads only code for Linux on x86-64")
        sys.exit(77)
    if not uses_after_release(PLANTED_FAULT, 0, {}):
        sys.exit("failed: a planted fault isn't found")
    if faulty := sorted({name for executable in sys.argv[1:] for name in check(executable)}):
        subprocess.run(["swift", "demangle", "--simplified", "--compact", *faulty], check=False)
        sys.exit("failed: these functions use an object after its last release")


if __name__ == "__main__":
    main()
