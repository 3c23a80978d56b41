"""Runs `gregor dev` as a child process that cannot outlive this one."""

import collections
import contextlib
import json
import os
import shutil
import subprocess
import sys
import threading
import weakref
from collections.abc import Sequence
from concurrent import futures
from pathlib import Path
from typing import IO, Any

TIMEOUT_SECONDS = 60
_LOG_LINES = 1000
_LAUNCH = ("dev", "--port", "0", "--json", "--exit-on-stdin-close", "--ignore-env")

# A broker ends when its standard input is closed, so a forked process, as in multiprocessing, must not keep that pipe open.
_inputs: weakref.WeakSet[IO[bytes]] = weakref.WeakSet()


def _close_inputs() -> None:
    for pipe in _inputs:
        pipe.close()


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_close_inputs)


class GregorError(Exception):
    """The broker failed to start, crashed, or rejected a request."""


def binary_path() -> Path:
    """Return the path of the gregor binary in this package."""
    path = Path(__file__).parent / "bin" / ("gregor.exe" if sys.platform == "win32" else "gregor")
    # Some CI caches lose the executable bit. If it cannot be restored, running the binary reports that.
    with contextlib.suppress(OSError):
        if (mode := path.stat().st_mode) & 0o111 == 0:
            path.chmod(mode | 0o111)
    return path


def cannot_run(error: OSError) -> GregorError:
    hint = ". The file must be executable, on a volume that is not mounted with noexec" if isinstance(error, PermissionError) else ""
    return GregorError(f"gregor failed to start: {binary_path()}: {error.strerror}{hint}")


class Process:
    """A `gregor dev` that is ready. `ready` is the line of JSON that it printed."""

    def __init__(self, arguments: Sequence[str]) -> None:
        self.ready: dict[str, Any] = {}
        self._stopped = False
        self._log: collections.deque[bytes] = collections.deque(maxlen=_LOG_LINES)
        try:
            # In a session of its own, the broker survives a Ctrl-C that is meant for a debugger.
            self._child = subprocess.Popen(
                [str(binary_path()), *_LAUNCH, *arguments],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                start_new_session=True,
            )
        except OSError as error:
            raise cannot_run(error) from error
        assert self._child.stdin is not None
        self._input = self._child.stdin
        _inputs.add(self._input)
        self._log_reader = threading.Thread(target=self._read_log, args=[self._child.stderr], daemon=True)
        self._log_reader.start()
        first_line: futures.Future[bytes] = futures.Future()
        threading.Thread(target=_read_line, args=[self._child.stdout, first_line], daemon=True).start()
        try:
            self.ready = json.loads(first_line.result(TIMEOUT_SECONDS))
        except (ValueError, futures.TimeoutError):
            reason = "failed to start" if first_line.done() else f"was not ready after {TIMEOUT_SECONDS} seconds"
            self._end()
            raise GregorError(f"gregor {reason}:\n{self.log}") from None
        except BaseException:
            self._end()
            raise

    @property
    def log(self) -> str:
        return b"".join(self._log.copy()).decode(errors="replace")

    def stop(self) -> None:
        if not self._stopped and (status := self._end()) != 0:
            raise GregorError(f"gregor exited with status {status}:\n{self.log}")

    def _end(self) -> int:
        self._stopped = True
        self._input.close()
        try:
            self._child.wait(TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            self._child.kill()
        status = self._child.wait()
        self._log_reader.join()
        if status != 0 and self.ready:
            shutil.rmtree(self.ready["data_dir"], ignore_errors=True)
        return status

    def _read_log(self, pipe: IO[bytes]) -> None:
        with pipe:
            for line in pipe:
                self._log.append(line)


def _read_line(pipe: IO[bytes], result: futures.Future[bytes]) -> None:
    with pipe:
        result.set_result(pipe.readline())
