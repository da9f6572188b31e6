#!/usr/bin/env python3
"""Calls libelection through ctypes to use Redis without an agent. Usage: elected.py NAME [REDIS_URL,...]"""
import ctypes as c
import functools
import os
import signal
import sys
import time

lib = c.CDLL("libelection.so.0")
START = c.CFUNCTYPE(c.c_int, c.c_void_p, c.c_void_p)
lib.election_context_token.restype = c.c_uint64


class Config(c.Structure):  # struct election_config of election.h
    _fields_ = [("size", c.c_size_t), ("project", c.c_char_p), ("node_id", c.c_char_p), ("node_priority", c.c_int32), ("strategy", c.c_int),
                ("redis_urls", c.c_char_p), ("redis_mode", c.c_int), ("redis_layout", c.c_int), ("redis_prefix", c.c_char_p),
                ("redis_allow_eviction", c.c_bool), *[("redis_tls_" + name, c.c_char_p) for name in ("ca", "cert", "key", "server_name")],
                ("agent", c.c_char_p), *[(name + "_ms", c.c_int64) for name in (
                    "lease_ttl", "max_drift", "tick_interval", "fail_back_delay", "min_tenure", "close_timeout")],
                ("loop", c.c_int), ("on_start", START), ("on_stop", c.c_void_p), ("on_change", c.c_void_p), ("logger", c.c_void_p),
                ("log_level", c.c_int), ("user", c.c_void_p), ("kind", c.c_char_p),
                *[("agent_" + name, c.c_char_p) for name in ("token", "tls_ca", "tls_cert", "tls_key", "tls_server_name")],
                ("store", c.c_char_p), ("store_holdoff_ms", c.c_int64), ("metadata", c.c_char_p)]


@START
def lead(_, context):
    context = c.c_void_p(context)
    signal.pthread_sigmask(signal.SIG_SETMASK, [])  # the library blocks all signals, and child processes would inherit that
    print("leading with token", lib.election_context_token(context), flush=True)
    while lib.election_context_wait(context, c.c_int64(1000)) == 4:  # ELECTION_TIMEOUT
        pass  # Do the work here, in steps much shorter than the lease. Catch exceptions and return 1.
    print("stopped leading", flush=True)
    return 0


if __name__ == "__main__":
    config = Config(size=c.sizeof(Config), project=b"python", node_id=sys.argv[1].encode(), on_start=lead,
                    redis_urls=(sys.argv[2] if len(sys.argv) > 2 else "redis://127.0.0.1:6379").encode())
    election, message = c.c_void_p(), c.create_string_buffer(256)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # A forked child must not inherit this handler, even briefly, or a process pool can hang when it terminates its workers.
    os.register_at_fork(before=lambda: signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM]),
                        after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
    unblock = functools.partial(signal.pthread_sigmask, signal.SIG_UNBLOCK, [signal.SIGTERM])
    os.register_at_fork(after_in_parent=unblock, after_in_child=unblock)
    try:
        if lib.election_run(c.byref(election), c.byref(config), message, c.c_size_t(len(message))) != 0:
            sys.exit(message.value.decode())
        while True:
            time.sleep(1)
    except KeyboardInterrupt:
        sys.exit(lib.election_free(election))
