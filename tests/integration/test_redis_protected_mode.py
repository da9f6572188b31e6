"""Follows the advice for a Redis server in protected mode, which rejects other hosts."""
import re

import pytest

from harness.program import BUILD
from harness.redis import PROGRAM
from harness.two_hosts import SERVER, two_hosts

pytestmark = pytest.mark.thorough


@pytest.mark.parametrize("advice, setting, login", [
    ("set requirepass", "requirepass secret", ":secret@"),
    ("set protected-mode no on a private network", "protected-mode no", ""),
], ids=["password", "private-network"])
def test_the_advice_ends_protected_mode(tmp_path, advice, setting, login):
    with two_hosts() as (server, client):
        # Before Redis 7.0, any bind turns protected mode off, so the file has none.
        (tmp_path / "redis.conf").write_text("protected-mode yes\n")

        def start():
            redis = server.start(f"{PROGRAM} redis.conf", tmp_path, {})
            redis.wait_for(lambda: "Ready to accept" in redis.output, "Redis to start")
            return redis

        def doctor(credentials):
            return client.call(BUILD / "electctl", "doctor", "--host=none", f"--store=redis://{credentials}{SERVER}", check=False)

        redis = start()
        rejected = doctor("")
        assert rejected.returncode == 1 and re.search(f"protected mode; .*{advice}", rejected.stdout), rejected.stdout
        agent = client.start(f"{BUILD}/election-agent --store=redis://{SERVER}", tmp_path, {})
        agent.wait_for(lambda: advice in agent.output, "the agent to log the advice")
        agent.kill()

        server.call("sh", "-c", f"printf 'CONFIG SET {setting}\\nCONFIG REWRITE\\n' | redis-cli")
        assert doctor(login).returncode == 0
        redis.kill()
        start()
        assert doctor(login).returncode == 0
