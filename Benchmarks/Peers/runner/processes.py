"""Processes and folders that never outlive a measurement."""

import contextlib
import ctypes
import itertools
import json
import os
import selectors
import signal
import subprocess
import time

import kraft_cluster

PR_SET_PDEATHSIG = 1
SECONDS_TO_TIDY_UP = 10
_libc = ctypes.CDLL(None, use_errno=True)


MeasureError = kraft_cluster.Failure


class Place(kraft_cluster.Processes):
    """A temporary folder and the processes that work in it: `with Place(parent) as place`."""

    def __init__(self, parent):
        super().__init__(parent)
        # Of those, the ones that have something to tidy up, each with the signal that ends it.
        self.asked_to_end = []
        self.port_numbers = itertools.count()

    def __exit__(self, *error):
        for process, number in self.asked_to_end:
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                process.send_signal(number)
                process.wait(timeout=SECONDS_TO_TIDY_UP)
        super().__exit__(*error)

    def ports(self, count):
        return [self.port(str(next(self.port_numbers))) for _ in range(count)]

    def make_folder(self, name):
        path = os.path.join(self.folder, name)
        os.mkdir(path)
        return path

    def start(self, name, arguments, ends_on=None, **streams):
        """Starts a process; what it complains of goes into its log in the folder. One that tidies
        up gets the signal `ends_on`, and some time, before it is killed."""
        process = super().start(name, arguments, preexec_fn=_die_with_parent, **streams)
        if ends_on:
            self.asked_to_end.append((process, ends_on))
        return process


def _die_with_parent():
    _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


class Speaker:
    """A process that is told orders and answers with a line of JSON: see common/orders.h."""

    def __init__(self, place, name, arguments):
        self.place = place
        self.name = name
        self.process = place.start(
            name, arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.pending = b""

    def say(self, word):
        try:
            self.process.stdin.write(word.encode() + b"\n")
        except OSError as error:
            raise MeasureError(f"{self.name} has ended: {self._last_words()}") from error

    def answer(self, seconds):
        """The next answer, within `seconds`."""
        deadline = time.monotonic() + seconds
        with selectors.DefaultSelector() as selector:
            selector.register(self.process.stdout, selectors.EVENT_READ)
            while b"\n" not in self.pending:
                if not selector.select(max(0, deadline - time.monotonic())):
                    raise MeasureError(f"{self.name} gives no answer within {seconds:.0f} s")
                piece = os.read(self.process.stdout.fileno(), 4096)
                if not piece:
                    raise MeasureError(f"{self.name} has ended: {self._last_words()}")
                self.pending += piece
        line, self.pending = self.pending.split(b"\n", 1)
        answer = json.loads(line)
        if "error" in answer:
            raise MeasureError(f"{self.name}: {answer['error']}")
        return answer

    def _last_words(self):
        # An error that it told last may still lie in the pipe.
        with contextlib.suppress(OSError):
            self.pending += os.read(self.process.stdout.fileno(), 4096)
        words = self.pending.decode(errors="replace").strip()
        return words or self.place.log(self.name, lines=3) or "it said nothing"


def cpu_seconds(process):
    """User and system time that a process has used, all its threads, those that ended too."""
    return cpu_seconds_of(process.pid)


def cpu_seconds_of(pid):
    # What clock_getcpuclockid(3) makes of a process id on Linux.
    return time.clock_gettime((~pid << 3) | 2)


def wait_until(what, seconds, condition):
    """What `condition` returns once that is true."""
    return kraft_cluster.wait_until(what, condition, seconds)
