"""The `gregor` command, which runs the binary of this package."""

import os
import signal
import subprocess
import sys

from ._process import binary_path, cannot_run


def main() -> None:
    command = [str(binary_path()), *sys.argv[1:]]
    if sys.platform == "win32":
        # Windows cannot replace a process. The binary gets Ctrl-C too, and decides when to exit.
        signal.signal(signal.SIGINT, lambda *_: None)
        sys.exit(subprocess.call(command))
    else:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, and the binary would inherit that.
        try:
            os.execv(command[0], command)
        except OSError as error:
            sys.exit(str(cannot_run(error)))


if __name__ == "__main__":
    main()
