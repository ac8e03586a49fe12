"""Runs commands side by side, each with a log, a time limit and a process group of its own."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

# How long a command has to clean up after SIGTERM.
GRACE_SECONDS = 20
POLL_SECONDS = 0.05


@dataclass(eq=False)
class Pool:
    """Limits how many jobs run at a time. They start in the order in which they were added."""

    width: int
    niceness: int = 0
    # No job starts while one of these pools has work.
    after: list["Pool"] = field(default_factory=list)


@dataclass(eq=False)
class Job:
    name: str
    command: list[str]
    pool: Pool
    limit_seconds: float
    log: Path
    # These must have passed. If one fails, this job fails without running.
    needs: list["Job"] = field(default_factory=list)
    started: float = 0
    seconds: float = 0
    cpu_seconds: float = 0
    is_done: bool = False
    # Why the job failed, or None.
    failure: str | None = None

    def output(self) -> str:
        return self.log.read_text(errors="replace") if self.log.exists() else ""


def signal_group(process: subprocess.Popen[bytes], number: int) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, number)


class Scheduler:
    def __init__(self) -> None:
        self._pending: list[Job] = []
        self._running: dict[Job, subprocess.Popen[bytes]] = {}

    def add(self, job: Job) -> Job:
        self._pending.append(job)
        return job

    def run(self) -> Iterator[Job]:
        """Yields each job when it has ended. Jobs may be added meanwhile."""
        while self._pending or self._running:
            for job in list(self._pending):
                if failed := [need.name for need in job.needs if need.failure]:
                    self._pending.remove(job)
                    job.is_done, job.failure = True, f"it needs {failed[0]}"
                    yield job
                elif self._may_start(job):
                    self._start(job)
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
            # Not a session of its own: Linux compares niceness only within a session.
            self._running[job] = subprocess.Popen(
                ["nice", "-n", str(job.pool.niceness), *job.command],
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
        signal_group(process, signal.SIGKILL)
        del self._running[job]
        job.is_done, job.cpu_seconds = True, usage.ru_utime + usage.ru_stime
        if process.returncode != 0:
            job.failure = job.failure or f"exit {process.returncode}"
        return True
