"""Shard groups in `electctl elect shards` and on the status page."""
import re

import pytest

from harness.agent import wait_for
from harness.browser import Page, chromium, red_texts  # noqa: F401
from harness.electctl import NO, UNREACHABLE, WRONG_USE, YES, Electctl
from harness.pairs import postgres_for
from harness.shards import TERM_MS, Member, settle


def campaign(agent, election, candidate):
    assert agent.json("POST", f"/election/default/{election}", {"candidate": candidate, "term": 10 * TERM_MS})[1]["elected"]


def test_electctl_lists_owners_and_vacant_shards(agent):
    electctl = Electctl(agent)
    assert electctl.run("elect", "shards", "orders") == (NO, "", 'electctl: group "orders" of kind default has no members and no shard leaders\n')
    assert electctl.json("elect", "shards", "orders")[1]["code"] == "NOT_FOUND"

    ann, idle = Member(agent, "ann", shards=12), Member(agent, "idle\u202e", shards=12)
    ann.assign()
    idle.assign()
    ann.take([0, 1, 2, 4, 10, 11])
    for shard in (5, 7):
        campaign(agent, f"orders.{shard}-of-12", "visitor")
    code, out, err = electctl.run("elect", "shards", "orders")
    assert (code, re.sub(r"[\d.]+ (us|ms|s|min .*)$", "AGE", out, flags=re.M), err) == (NO, (
        "MEMBER            SLOT             COUNT  SHARDS       NEWEST LEASE\n"
        "ann               orders.member-0  6      0-2,4,10-11  AGE\n"
        "idle\\xe2\\x80\\xae  orders.member-1  0      -            -\n"
        "visitor           -                2      5,7          AGE\n"
        "(vacant)          -                4      3,6,8-9      -\n"), "")

    idle.take([3, 6, 8, 9])
    code, group = electctl.json("elect", "shards", "orders")
    for member in group["members"]:
        del member["newest_lease_age"]
    assert (code, group) == (YES, {
        "kind": "default", "group": "orders", "shards": 12, "vacant": [],
        "members": [{"name": "ann", "slot": "orders.member-0", "shards": [0, 1, 2, 4, 10, 11]},
                    {"name": idle.name, "slot": "orders.member-1", "shards": [3, 6, 8, 9]},
                    {"name": "visitor", "slot": "", "shards": [5, 7]}]})

    settle([Member(agent, "bob", shards=1, kind="batch", group="é & ü")])
    assert electctl.run("elect", "shards", "é & ü", "--kind", "batch")[0] == YES
    assert electctl.run("elect", "shards", "a/b") == (WRONG_USE, "", 'electctl: group: must not contain "/", got "a/b"\n')
    agent.stop()
    assert electctl.run("elect", "shards", "orders")[0] == UNREACHABLE


@pytest.mark.thorough
def test_the_status_page_shows_a_group_as_one_row_with_a_grid(agent, chromium):  # noqa: F811
    markup = "<img src=x onerror=document.title='x'>"
    ann, bob, evil = (Member(agent, name, shards=12, term=10 * TERM_MS) for name in ("ann", "bob", markup))
    settle([ann, bob, evil])
    campaign(agent, "backup.1-of-3", "cleo")  # no group has these names
    campaign(agent, "team.member-0", "dan")
    page = Page(chromium, agent.url + "/")

    def rows():
        return chromium.execute_script("return [...document.querySelectorAll('#rows tr')].map((row) => row.cells[0].innerText)")

    def grid():
        return chromium.execute_script(
            "return [...document.querySelectorAll('.shards a')].map((cell) => [cell.title, getComputedStyle(cell).backgroundColor])")

    def grid_is_visible():
        return chromium.execute_script("return document.querySelector('.shards').checkVisibility()")

    def shows(summary, without_leader):
        page.until(lambda: page.text(".group summary") == summary and f"Without leader\n{without_leader}\n" in page.text("#figures"), summary)
        assert rows() == ["backup.1-of-3", "orders", "team.member-0"] and page.text("#count") == "3"

    shows("12 shards, 3 members", 0)
    assert not grid_is_visible()
    page.all(".group summary")[0].click()
    assert grid_is_visible()
    owners = [member.name for member in (ann, bob, evil) for _ in range(4)]
    assert [title for title, _ in grid()] == [f"Shard {shard}: {name}" for shard, name in enumerate(owners)]
    colors = [color for _, color in grid()]
    assert len(set(colors)) == len(set(zip(owners, colors))) == 3
    assert page.text(".members").split("\n") == ["ann 4", "bob 4", f"{markup} 4"] and not page.all("main img")

    bob.resign_slot()
    bob.release([4])
    shows("12 shards, 2 members, 1 without owner", 1)
    assert page.text(".members").split("\n") == ["ann 4", f"{markup} 4", "Not a member 3", "No owner 1"]
    assert [cell.text for cell in page.all(".shards .none")] == ["4"]

    page.all(".shards a")[5].click()
    page.until(lambda: "orders.5-of-12" in page.text("#one") and "bob.x1" in page.text("#one"), "the shard's election")
    chromium.execute_script("document.getElementById('one').close()")

    # Vacant slots, and the shards of the old count, are not elections without a leader.
    bob.release(bob.held)
    ann.leave()
    evil.leave()
    settle([Member(agent, "new", shards=1, term=10 * TERM_MS)])
    shows("1 shard, 1 member", 0)

    page.all("#search")[0].send_keys("new")
    page.until(lambda: rows() == ["orders"], "the search by owner")
    assert page.words() == []


@pytest.mark.thorough
def test_the_status_page_shows_the_history_of_a_group_and_keeps_it_after_its_last_member(agent, chromium):  # noqa: F811
    ann = Member(agent, "ann", shards=4, term=10 * TERM_MS)
    settle([ann])
    for _ in range(5):
        ann.release([2])
        ann.take([2])
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.text(".group em") == "Shard 2 keeps failing" and page.all(".slices .moved, .slices .gap"), "the history")

    ann.leave()
    for _ in range(2):
        page.until(lambda: page.text(".group.vacant summary") == "4 shards, no members, 4 without owner" and page.all(".slices .gap"), "the empty group")
        page = Page(chromium, agent.url + "/")


@pytest.mark.thorough
def test_an_open_grid_shows_the_checkpoints(agent, chromium):  # noqa: F811
    settle([Member(agent, "ann", shards=2, term=10 * TERM_MS)])
    page = Page(chromium, agent.url + "/")
    page.until(lambda: page.all("#rows summary"), "the group")[0].click()
    for value in "41", "<b>42</b>":
        assert agent.json("PUT", "/elections/default/orders.1-of-2/checkpoint", {"leader": "ann.x1", "value": value})[0] == 200
        titles = ["Shard 0: ann", f"Shard 1: ann, checkpoint {value}"]
        page.until(lambda titles=titles: [cell.get_attribute("title") for cell in page.all(".shards a")] == titles, "the checkpoint")
        assert page.text(".checkpoints").split("\n") == ["Shard 0", "No checkpoint", "Shard 1", value]


def write_checkpoint(agent, election, resigns=True):
    campaign(agent, election, "ann")
    assert agent.json("PUT", f"/elections/default/{election}/checkpoint", {"leader": "ann", "value": "41"})[0] == 200
    assert not resigns or agent.json("DELETE", f"/election/default/{election}", {"leader": "ann"})[0] == 200


def stop_a_group(agent):
    """Only `stopped` is a stopped group. `orders` runs with another count, and `backup` and `report` are not groups."""
    for election in "stopped.1-of-2", "stopped.3-of-4", "orders.0-of-3", "backup.0-of-2", "plain":
        write_checkpoint(agent, election)
    write_checkpoint(agent, "backup.1-of-2", resigns=False)
    assert Electctl(agent).run("run", "--once-per", "168h", "report.0-of-2", "--", "true")[0] == YES
    settle([Member(agent, "ann", shards=1, term=10 * TERM_MS)])


@pytest.mark.parametrize("store", ["embedded", "postgres", "redis"])
def test_electctl_lists_a_stopped_group_without_failing(request, agents, store):
    url = postgres_for(request).url() if store == "postgres" else request.getfixturevalue("redis").url if store == "redis" else None
    agent = agents(**{"DRIVER": None, "STORE": url} if url else {}).start()
    stop_a_group(agent)
    table = ("KIND     GROUP    MEMBERS  SHARDS  VACANT\n"
             "default  orders   1        1       0\n"
             "default  stopped  0        4       4 (stopped)\n")
    for destination in f"--host={agent.url}", *([f"--store={url}"] if url else []):
        wait_for(lambda destination=destination: Electctl().run("elect", "shards", destination) == (YES, table, ""), "the stopped group")
    assert Electctl(agent).json("elect", "shards")[1]["stopped"] == [{"kind": "default", "group": "stopped", "shards": 4}]
    assert Electctl(agent).json("elect", "shards", "--kind", "other") == (YES, {"groups": []})


@pytest.mark.thorough
def test_the_status_page_shows_a_stopped_group_without_an_alarm(agent, chromium):  # noqa: F811
    stop_a_group(agent)
    page = Page(chromium, agent.url + "/")

    def summaries():
        return [summary.text for summary in page.all(".group summary")]

    page.until(lambda: summaries() == ["1 shard, 1 member", "4 shards, stopped"], "the stopped group")
    page.all(".group summary")[1].click()
    page.until(lambda: page.all(".checkpoints")[1].text.endswith("Shard 3\n41"), "its checkpoints")
    assert "Without leader\n0\nStopped groups\n1" in page.text("#figures") and red_texts(chromium) == []
    settle([Member(agent, "ann", shards=4, group="stopped", term=10 * TERM_MS)])
    page.until(lambda: summaries()[1] == "4 shards, 1 member" and "Stopped" not in page.text("#figures"), "the group's start")


def test_electctl_lists_more_groups_than_the_rate_limit_allows_at_once(agents):
    agent = agents().start()
    for number in range(12):
        settle([Member(agent, "ann", shards=1, group=f"group-{number}", term=10 * TERM_MS)])
    agent.stop()
    agent.settings["LIMIT_CALLER_RATE"] = 5
    status, listed = Electctl(agent.start()).json("elect", "shards")
    assert (status, len(listed["groups"])) == (YES, 12) and agent.metric("election_agent_limited_total") > 0


@pytest.fixture
def held_off(request, agents, clock):
    """An agent after a crash of PostgreSQL, during which the owner of shard 1 has died. The owner of shard 0 renews."""
    postgres = postgres_for(request)
    agent = agents(DRIVER=None, STORE=postgres.url(), STORE_HOLDOFF="20m").start()
    ann, bob = (Member(agent, name, shards=2) for name in ("ann", "bob"))
    settle([ann, bob])
    postgres.crash()

    def renew():
        lease = {"leader": "ann.x1", "term": TERM_MS, "token": agent.json("GET", ann.election(0))[1].get("token")}
        return agent.json("PATCH", ann.election(0), lease)[0] == ann.call()[0] == 200

    for _ in range(4):
        clock.wait_for(lambda: clock.call(renew), "the renewals")
        clock.advance(TERM_MS / 3000, step=2)
    clock.wait_for(lambda: clock.call(renew), "the renewals")
    assert agent.json("GET", bob.election(1))[1]["leader"] == "bob.x1"
    return agent


def test_a_shard_in_a_hold_off_counts_as_vacant(held_off):
    for destination in f"--host={held_off.url}", f"--store={held_off.settings['STORE']}":
        status, group = Electctl().json("elect", "shards", "orders", destination)
        assert (status, group["vacant"]) == (NO, [1])
        status, listed = Electctl().json("elect", "shards", destination)
        assert (status, listed["groups"][0]["vacant_count"]) == (NO, 1)
    assert [held_off.metric("election_agent_group_shards", state=state) for state in ("owned", "vacant")] == [1, 1]
    assert held_off.metric("election_agent_shard_vacancy_seconds") is not None


@pytest.mark.thorough
@pytest.mark.parametrize("has_monitor", [False, True], ids=["agent", "monitor"])
def test_the_status_page_shows_a_shard_in_a_hold_off_as_vacant(held_off, agents, chromium, has_monitor):  # noqa: F811
    server = agents("monitor", STORE=held_off.settings["STORE"], STORE_HOLDOFF="20m").as_monitor().start() if has_monitor else held_off
    page = Page(chromium, server.url + "/")
    page.until(lambda: "1 without owner" in page.text("#rows .group.vacant") and "Without leader\n1" in page.text("#figures"), "the vacancy")
