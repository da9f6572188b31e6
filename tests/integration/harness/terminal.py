"""A program in a terminal of its own, as a person starts it: lines appear when they are written, Ctrl-C is a key."""
import os
import pty
import re
import shutil

from harness import clock
from harness.program import SANITIZER, Program


class Terminal(Program):
    output = ""

    def __init__(self, *command, **env):
        super().__init__()
        self.master, slave = pty.openpty()
        self.run(shutil.which("setsid"), "--ctty", *command, stdin=slave, stdout=slave, stderr=slave, env={**os.environ, **clock.environment(), **env})
        os.close(slave)

    def read(self, process):
        data = b""
        while True:
            try:
                more = os.read(self.master, 4096)
            except OSError:  # nobody has the terminal open any more
                break
            if not more:
                break
            data += more
            self.output = data.decode(errors="replace").replace("\r\n", "\n")
        os.close(self.master)

    def says(self, pattern, after=0):
        """Waits for a line of this pattern behind the first `after` characters; its match."""
        return self.wait_for(lambda: re.compile(f"^{pattern}$", re.M).search(self.output, after), repr(pattern), 20)

    def ctrl_c(self):
        os.write(self.master, b"\x03")
        return self.ended()

    def end(self):
        """Of a test: whatever state it is in."""
        if self.running():
            self.kill()
        self.reader.join()
        assert not SANITIZER.search(self.output), self.output
