"""Requests to an agent over HTTP, and checks of its log."""
from harness.program import stopwatch


def campaign(agent, election, candidate, term=5000, **more):
    return agent.json("POST", f"/election/{election}", {"candidate": candidate, "term": term, **more})


def extend(agent, election, leader, term=5000, **more):
    return agent.json("PATCH", f"/election/{election}", {"leader": leader, "term": term, **more})


def resign(agent, election, leader, **more):
    return agent.json("DELETE", f"/election/{election}", {"leader": leader, **more})


def leader_of(agent, election):
    status, answer = agent.json("GET", f"/election/{election}")
    return answer["leader"] if status == 200 else None


def says(agent, *words):
    """Whether one line of the log has all of these."""
    return any(all(word in line for word in words) for line in list(agent.log))


def walk_through(agent, election="job"):
    """A life of an election, from the first grant to the last resignation."""
    assert leader_of(agent, election) is None
    elapsed = stopwatch()
    status, won = campaign(agent, election, "a")
    assert (status, won["elected"], won["leader"]) == (200, True, "a"), won
    token = int(won["token"])
    assert token > 0 and 0 < won["expires_in"] <= 5000
    status, lost = campaign(agent, election, "b")
    assert status == 200, lost
    assert (lost["elected"], lost["leader"]) == (False, "a")
    assert 4000 - elapsed() < lost["expires_in"] <= 5000
    remaining = agent.json("GET", f"/election/{election}")[1]["expires_in"]
    assert 4000 - elapsed() < remaining <= 5000
    assert lost["token"] in (won["token"], "0")  # 0 while the last claim is under way: shown only if a majority has it
    status, again = campaign(agent, election, "a")
    assert (status, again["elected"], again["token"]) == (200, True, won["token"])
    assert leader_of(agent, election) == "a"
    status, longer = extend(agent, election, "a", 20000)
    assert (status, longer["token"]) == (200, won["token"]) and longer["expires_in"] > 15000
    assert extend(agent, election, "b")[0] == 409
    assert extend(agent, election, "b", token=str(token + 1))[0] == 409  # nobody was ever given that one
    assert resign(agent, election, "b")[0] == 404
    status, moved = agent.json("PUT", f"/election/{election}", {"leader": "c", "term": 5000, "from": "a", "token": won["token"]})
    assert status == 200 and int(moved["token"]) > token
    assert leader_of(agent, election) == "c"
    assert extend(agent, election, "a")[0] == 409
    assert resign(agent, election, "c", token=moved["token"])[0] == 200
    assert leader_of(agent, election) is None
    assert extend(agent, election, "c")[0] == 404
    status, next_one = campaign(agent, election, "b")
    assert next_one["elected"] and int(next_one["token"]) > int(moved["token"])


def names_of(agent, **query):
    text = "&".join(f"{key}={value}" for key, value in query.items())
    return agent.json("GET", f"/elections?{text}")[1]
