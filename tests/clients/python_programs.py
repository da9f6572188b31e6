"""The manual's Python programs, and work that starts child processes."""
import re

from harness import sdk

# The first call of use_all() in a process starts children in each way. terminate() directly after start() races with the fork hooks.
CHILDREN = """
import itertools, multiprocessing, os, signal, time
calls = itertools.count()

def use_all():
    if next(calls):
        return
    for method in ("fork", "spawn", "forkserver"):
        context = multiprocessing.get_context(method)
        for _ in range(5 if method == "fork" else 1):
            child = context.Process(target=time.sleep, args=[600])
            child.start()
            child.terminate()
            child.join()
            assert child.exitcode == -signal.SIGTERM, child.exitcode
        with context.Pool(1) as pool:
            assert pool.map(abs, [-1]) == [1]
    os.write(1, b"children done\\n")
"""


def snippet(page, name=None, index=0):
    """Returns the Python block that begins with this file name, or else the one with this index."""
    blocks = re.findall(r"^```python\n(.*?)^```", (sdk.ROOT / page).read_text(), re.M | re.S)
    return next(block for block in blocks if block.startswith(f"# {name}\n")) if name else blocks[index]


def write(directory, *names):
    for name in names:
        (directory / name).write_text(snippet("docs/clients/python.md", name))


def command(word):
    """Returns the command of the Python page that contains this word, from a block or from the text."""
    page = (sdk.ROOT / "docs/clients/python.md").read_text()
    commands = re.findall(r"^```sh\n(.*?)\n```", page, re.M | re.S) + re.findall(r"`((?:python|gunicorn) [^`]+)`", page)
    return next(one for one in commands if word in one)


def with_children(directory, source):
    """Makes the last function that takes a lease begin with children.use_all()."""
    (directory / "children.py").write_text(CHILDREN)
    *_, work = re.finditer(r"^(?:async )?def \w+\(.*\blease\b.*:.*\n", source, re.M)
    return f"{source[:work.end()]}    import children; children.use_all()\n{source[work.end():]}"
