"""A campaign whose client leaves after the wait has timed out, while the last attempt is still at the store."""
import http.client
import json

LONG = 600_000


def test_a_lease_that_the_last_attempt_wins_for_a_departed_client_is_resigned(agents, redis, clock):
    agent = agents(DRIVER="redis", REDIS_URLS=redis.url).start()
    clock.wait_for(lambda: agent.json("POST", "/election/job", {"candidate": "alice", "term": 15_000})[1].get("elected"), "a leader")

    def left_ms():
        return agent.json("GET", "/election/job")[1].get("expires_in", 0)

    connection = http.client.HTTPConnection("127.0.0.1", agent.http_port)
    connection.request("POST", "/election/job", json.dumps({"candidate": "bob", "term": LONG, "wait": left_ms() - 400}))
    clock.wait_for(lambda: left_ms() < 1000, "the end of bob's wait to be near", step=0.2)
    redis.pause()
    clock.advance(1.1, step=0.1)  # the wait times out, and then alice's lease expires
    connection.close()
    clock.settle()
    redis.go_on()
    campaign = {"candidate": "carol", "term": LONG}
    clock.wait_for(lambda: agent.json("POST", "/election/job", campaign)[1].get("elected"), "carol to lead", 20)
