from vectors import load

from election_agent import shard_of


def test_shard_keys() -> None:
    for key, digest in load("shard_keys.json")["keys"].items():
        for count in (1, 7, 255):
            assert shard_of(key, count) == int(digest, 16) % count, ascii(key)
