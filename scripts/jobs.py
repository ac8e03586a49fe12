"""Runs commands side by side, each with a log, a time limit and a process group of its own."""

import contextlib
import math
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from builds.supervisor import STOP_SIGNALS

# How long a command has to clean up after SIGTERM.
GRACE_SECONDS = 20
POLL_SECONDS = 0.1
# Only ends a job that hangs: the longest one needs a small part of this.
HANG_SECONDS = 2400
# A command that can't run here exits with this status, and prints `skipped: REASON`.
SKIPPED_STATUS = 77


def usable_cores() -> int:
    """Counts only the cores that the affinity and a container's quota allow."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    with contextlib.suppress(OSError, ValueError):
        quota, period = map(int, Path("/sys/fs/cgroup/cpu.max").read_text().split())
        return min(cores or 2, math.ceil(quota / period))
    return cores or 2


@dataclass(eq=False)
class Pool:
    """Limits how many jobs run at a time. They start in the order in which they were added."""

    width: int
    # No job starts while one of these pools has work.
    after: list["Pool"] = field(default_factory=list)


@dataclass(eq=False)
class Job:
    name: str
    command: list[str]
    pool: Pool
    log: Path
    # These must have passed. If one fails, this job fails without running.
    needs: list["Job"] = field(default_factory=list)
    limit_seconds: float = HANG_SECONDS
    started: float = 0
    seconds: float = 0
    cpu_seconds: float = 0
    is_done: bool = False
    # Why the job failed, or None.
    failure: str | None = None
    skip_reason: str | None = None

    def output(self) -> str:
        return self.log.read_text(errors="replace") if self.log.exists() else ""


def signal_group(process: subprocess.Popen[bytes], number: int) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, number)


def exit_on_stop_signals() -> None:
    """Turns the first such signal into an exit, so that a `finally` can stop the jobs."""

    def exit_once(*_: object) -> None:
        # A terminal that closes sends two signals. The second must not end the clean-up.
        for number in STOP_SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        sys.exit(130)

    for number in STOP_SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, exit_once)


class Scheduler:
    def __init__(self) -> None:
        self._pending: list[Job] = []
        self._running: dict[Job, subprocess.Popen[bytes]] = {}

    def add(self, job: Job) -> Job:
        self._pending.append(job)
        return job

    def run(self, on_poll: Callable[[list[Job]], None] = lambda _: None) -> Iterator[Job]:
        """Yields each job when it has ended. Jobs may be added meanwhile.

        `on_poll` gets the running jobs, several times a second.
        """
        while self._pending or self._running:
            for job in list(self._pending):
                if failed := [need.name for need in job.needs if need.failure]:
                    self._pending.remove(job)
                    job.is_done, job.failure = True, f"it needs {failed[0]}"
                    yield job
                elif self._may_start(job):
                    self._start(job)
            on_poll(list(self._running))
            time.sleep(POLL_SECONDS)
            yield from [job for job in list(self._running) if self._reap(job)]

    def stop(self) -> None:
        """Ends all jobs that still run."""
        for job, process in self._running.items():
            job.limit_seconds = time.monotonic() - job.started
            signal_group(process, signal.SIGTERM)
        self._pending.clear()
        for _ in self.run():
            pass

    def _may_start(self, job: Job) -> bool:
        return (
            sum(other.pool is job.pool for other in self._running) < job.pool.width
            and all(need.is_done for need in job.needs)
            and not any(other.pool in job.pool.after for other in [*self._running, *self._pending])
        )

    def _start(self, job: Job) -> None:
        self._pending.remove(job)
        job.started = time.monotonic()
        with job.log.open("wb") as log:
            self._running[job] = subprocess.Popen(
                # A missing program fails only its job.
                ["env", *job.command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
            )

    def _reap(self, job: Job) -> bool:
        """Enforces the time limit, and returns whether the job has ended."""
        process = self._running[job]
        job.seconds = time.monotonic() - job.started
        pid, status, usage = os.wait4(process.pid, os.WNOHANG)
        if pid == 0:
            if job.seconds > job.limit_seconds + GRACE_SECONDS:
                signal_group(process, signal.SIGKILL)
            elif job.seconds > job.limit_seconds and not job.failure:
                job.failure = f"not done after {job.limit_seconds:.0f} s"
                signal_group(process, signal.SIGTERM)
            return False
        process.returncode = os.waitstatus_to_exitcode(status)
        # A shell ends at SIGTERM before the build below it has stopped its compilers.
        with contextlib.suppress(ProcessLookupError, PermissionError):
            while 0 < time.monotonic() - job.started - job.limit_seconds < GRACE_SECONDS:
                os.killpg(process.pid, 0)
                time.sleep(POLL_SECONDS)
        signal_group(process, signal.SIGKILL)
        del self._running[job]
        job.is_done, job.cpu_seconds = True, usage.ru_utime + usage.ru_stime
        reason = re.search(r"(?m)^skipped: (.+)", job.output())
        if process.returncode == SKIPPED_STATUS and reason and not job.failure:
            job.skip_reason = reason[1]
        elif process.returncode != 0:
            job.failure = job.failure or f"exit {process.returncode}"
        return True
