"""command.py NAME SECONDS SCHEDULED: the command of the cron job, and of a pause."""
import os
import signal
import sys
import time

name, seconds, scheduled = sys.argv[1:]
JOURNAL = os.open(os.environ["SOAK_JOURNAL"], os.O_WRONLY | os.O_APPEND)


def record(word, value):
    os.write(JOURNAL, f"{time.monotonic():.6f} {os.environ['SOAK_HOST']} {name} {word} {os.environ.get('ELECTION_TOKEN', 0)} {value}\n".encode())


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
record("start", scheduled)
is_canceled = signal.sigtimedwait([signal.SIGTERM], float(seconds)) is not None
record("end", int(not is_canceled))
sys.exit(int(is_canceled))
