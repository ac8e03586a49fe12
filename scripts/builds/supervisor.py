"""Runs one `swift build`, reports its progress, and stops it without losing its work."""

import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass

from builds.processes import Process, process_tree

STEP = re.compile(r"\[(\d+)/\d+\] ")
FETCHING = re.compile(r"(Fetch|Comput|Updat)(ing|ed) |(Creating w|W)orking copy |Building for ")
# What SwiftPM says about the files of other packages is of no use here.
FOREIGN = re.compile(r"warning: '(swift-[\w-]+)': found \d+ file|    /.*/checkouts/.*\.txt$")
MODULE = re.compile(r" -module-name (\w+)")
WAITS_FOR_LOCK = "Another instance of SwiftPM"
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
POLL_SECONDS = 0.1
# As with `timeout`.
GIVEN_UP_STATUS = 124


@dataclass(frozen=True)
class Limits:
    """None of these limits the time of a build that works, however slow the machine is."""

    report_seconds: float = 15
    # For this long, no step has ended and no process of the build has used the processor.
    idle_seconds: float = 900
    # One compiler has computed for this long, which is over twenty times the largest module's time.
    step_cpu_seconds: float = 7200
    # How long SwiftPM may take to save its state.
    stop_seconds: float = 15


class Supervisor:
    def __init__(self, command: list[str], limits: Limits) -> None:
        self._command, self._limits = command, limits
        self._began = self._last_progress = time.monotonic()
        self._processes: list[Process] = []
        self._unfinished_line = b""
        self._step_count = 0
        self._signal = 0

    def run(self) -> int:
        """Returns the exit status."""
        for number in STOP_SIGNALS:
            if signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, self._on_signal)
        # A pipe would end SwiftPM if this process is killed, and block it while it is stopped.
        with tempfile.NamedTemporaryFile() as log, open(log.name, "rb", buffering=0) as output:
            build = subprocess.Popen(
                self._command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                # Keeps the terminal's signals from it, and makes a prompt fail instead of hang.
                start_new_session=True,
            )
            next_report = self._began + self._limits.report_seconds
            try:
                while not self._signal:
                    status = build.poll()
                    self._show(output.read() + (b"" if status is None else b"\n"))
                    if status is not None:
                        return status if status >= 0 else 128 - status
                    if time.monotonic() >= next_report:
                        next_report = time.monotonic() + self._limits.report_seconds
                        self._report(process_tree(build.pid))
                        if reason := self._reason_to_give_up():
                            print(f"build: given up, because {reason}", file=sys.stderr)
                            return GIVEN_UP_STATUS
                    time.sleep(POLL_SECONDS)
                return 128 + self._signal
            finally:
                self._stop(build)

    def _on_signal(self, number: int, _: object) -> None:
        self._signal = number

    def _show(self, output: bytes) -> None:
        """Prints diagnostics, and counts the steps."""
        *lines, self._unfinished_line = (self._unfinished_line + output).split(b"\n")
        for line in (line.decode(errors="replace") for line in lines if line):
            self._last_progress = time.monotonic()
            if step := STEP.match(line):
                self._step_count = int(step[1])
            elif not FETCHING.match(line) and not FOREIGN.match(line):
                print(line, flush=True)

    def _report(self, processes: list[Process]) -> None:
        # SwiftPM doesn't end that line while it waits.
        is_queued = WAITS_FOR_LOCK.encode() in self._unfinished_line
        if is_queued or processes != self._processes:
            self._processes, self._last_progress = processes, time.monotonic()
        modules = sorted({name for each in processes for name in MODULE.findall(each.command)})
        if is_queued:
            state = "waiting for another build in the same folder"
        elif not self._step_count:
            state = "fetching packages and planning"
        else:
            state = f"{self._step_count} steps are done"
            state += f"; compiling {', '.join(modules)}" if modules else ""
        minutes, seconds = divmod(round(time.monotonic() - self._began), 60)
        print(f"build: {minutes}:{seconds:02} {state}", flush=True)

    def _reason_to_give_up(self) -> str:
        if time.monotonic() - self._last_progress > self._limits.idle_seconds:
            return f"it has done nothing for {self._limits.idle_seconds:.0f} s"
        for process in self._processes[1:]:
            if process.cpu_seconds > self._limits.step_cpu_seconds:
                name = (MODULE.findall(process.command) or process.command.split())[0]
                return f"{name} has taken {process.cpu_seconds:.0f} s of processor time"
        return ""

    def _stop(self, build: "subprocess.Popen[bytes]") -> None:
        """Ends the build, if it still runs.

        SwiftPM saves which steps are done only when a build succeeds or fails. After any signal,
        it compiles everything again. So this ends the compilers instead, and the build fails.
        """
        deadline = time.monotonic() + self._limits.stop_seconds
        while build.poll() is None:
            is_late = time.monotonic() > deadline
            for process in process_tree(build.pid)[1:]:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(process.pid, signal.SIGKILL if is_late else signal.SIGTERM)
            if is_late:
                build.kill()
            time.sleep(POLL_SECONDS)
