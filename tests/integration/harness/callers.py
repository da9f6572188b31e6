"""Bearer tokens, and the tokens file that grants them their roles."""
import hashlib
import secrets


class Callers:
    """Each keyword names a caller. Its value holds the caller's rules, one per line, without the first column."""

    def __init__(self, path, **rules):
        self.path = path
        self.tokens = {name: "ea_" + secrets.token_urlsafe(32) for name in rules}
        self.lines = {name: "".join(f"{hashlib.sha256(self.tokens[name].encode()).hexdigest()} {rule}\n" for rule in text.splitlines())
                      for name, text in rules.items()}
        self.write()

    def write(self, *left_out):
        fresh = self.path.with_suffix(".new")
        fresh.write_text("".join(line for name, line in self.lines.items() if name not in left_out) or "# nobody\n")
        fresh.rename(self.path)

    def header(self, name):
        return {"authorization": f"Bearer {self.tokens[name]}"} if name else {}
