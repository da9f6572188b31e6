"""A round of chaos in every test run, and the proof that the judge of it bites."""
import pytest

import run
import week
from harness.agent import VARIANT
from weather import Plan, Weather, now
from harness.program import SEED

SECONDS = 20
KINDS = {"cut", "half_cut", "slow", "flap", "refuse", "stop_node", "kill_node", "empty_node", "stop_agent", "kill_agent"}


def test_a_round_of_chaos_breaks_no_promise():
    def enough(outcome):
        answered = min(outcome.count("campaign", "ok"), outcome.count("extend", "ok"))
        # A renewal is required to succeed only if the machine left it enough time, which an overloaded one never does.
        overloaded = outcome.weather.stalled(0, now()) > SECONDS
        return answered > 0 if overloaded else answered > 60 and outcome.judged > 12

    outcome = run.run_round(Plan.seed_with(KINDS, SECONDS, SEED), SECONDS, enough=enough)
    print(outcome.figures())
    assert not outcome.found, outcome.report()


def check_week(seconds, faults):
    outcome = run.run_week(SEED, seconds, faults, enough=lambda outcome: outcome.count("extend", "ok") > 5 * faults)
    print(outcome.figures())
    assert not outcome.found, outcome.report()


def test_leaders_lead_on_over_one_server_after_the_other():
    check_week(0, 3)


@pytest.mark.thorough
@pytest.mark.skipif(VARIANT != "release", reason="sanitizers are too slow for these lease terms; runs in the release build")
def test_leaders_lead_on_over_a_long_row_of_faults():
    check_week(150, 20)


def test_who_loses_though_it_extends_in_time_is_noticed():
    def operation(op, sent, **more):
        return {"client": 1, "op": op, "election": "e0", "candidate": "c", "agent": 0, "sent": sent, "received": sent, "status": "ok",
                "elected": op == "campaign", "token": 7, "term": 3000, **more}
    led = [operation("campaign", 1.0), operation("extend", 2.0), operation("extend", 3.0)]
    assert not week.lost(led, Weather())
    assert len(week.lost([*led, operation("campaign", 6.0)], Weather())) == 1
    assert not week.lost([operation("campaign", 1.0, elected=False), operation("campaign", 2.0)], Weather())


@pytest.mark.skipif(VARIANT != "release", reason="tests the Python history checker; runs in the release build")
def test_a_foreign_program_that_deletes_leases_on_a_majority_is_noticed():
    outcome = run.run_round(1, 1, break_it=True)
    assert any("two leaders:" in words for words in outcome.found), outcome.report()


def test_a_week_has_every_kind_of_fault():
    planned = week.plan(1)
    assert {next(planned).what for _ in week.KINDS} == set(week.KINDS)
    assert all(hasattr(week.Faults, kind) for kind in week.KINDS)


def test_a_seed_plans_the_same_faults_again_and_another_one_others():
    def plan(seed):
        return [str(fault) for fault in Plan(seed, 60).faults]
    assert plan(1) == plan(1) != plan(2)
    assert all(len(plan(seed)) >= 15 for seed in range(50))


def test_every_kind_of_fault_is_planned():
    kinds = {fault.what for seed in range(20) for fault in Plan(seed, 60).faults}
    assert kinds == KINDS
    assert all(hasattr(run.Faults, kind) for kind in kinds)


def test_the_weather_knows_which_majority_was_clean():
    weather = Weather()
    first = weather.trouble("cut", agent=0, node=1)
    first.begin, first.end = 10, 20
    assert weather.clean(0, 0, 30) and weather.alive(0, 0, 30)
    second = weather.trouble("stop", node=2)
    second.begin, second.end = 15, 16
    assert not weather.clean(0, 0, 30) and weather.clean(0, 16, 30) and weather.clean(0, 10, 15)
    third = weather.trouble("kill", agent=1)
    third.begin, third.end = 0, 5
    assert weather.clean(0, 0, 5) and not weather.clean(1, 0, 5) and not weather.alive(1, 4, 6)


def test_time_taken_from_the_whole_machine_is_slack():
    weather = Weather()
    weather.lag.samples["machine"] = [(0.0, 5.0), (1.0, 5.0), (2.0, 5.2), (3.0, 5.2)]
    assert weather.slack(0, 1.2, 1.3) == pytest.approx(0.2) and weather.slack(0, 2.1, 2.2) == pytest.approx(0.0)
    weather.lag.sample_machine()
    assert weather.lag.samples["machine"][-1][1] >= 0 and "machine" in weather.lag.totals


def test_lag_is_taken_from_the_samples_around_a_time():
    weather = Weather()
    weather.lag.samples["agent 0"] = [(0.0, 0.0), (1.0, 0.1), (2.0, 0.4), (3.0, 0.4)]
    assert weather.slack(0, 1.2, 1.3) == pytest.approx(0.3)
    assert weather.slack(0, 2.1, 2.9) == pytest.approx(0.0)
    weather.lag.samples["agent 1"] = [(0.0, 0.0), (1.0, 0.0), (2.0, 0.0), (3.0, 1.5), (4.0, 1.6)]
    assert weather.slack(1, 0.6, 0.8) == pytest.approx(1.5), "it waited from before 0.8 on, or shortly after, to 3.0 at the latest"
    assert weather.slack(1, 0.2, 0.4) == pytest.approx(0.0)
    weather.stalls = [(2.0, 2.5)]
    assert weather.slack(0, 2.1, 2.9) == pytest.approx(0.5)


def test_an_outage_needs_a_majority_or_an_agent_and_ends_when_the_last_fault_is_lifted():
    weather = Weather()
    for begin, lifted, end, where in ((0, 5, 9, {"node": 0}), (7, 10, float("inf"), {"node": 1}), (20, 22, 26, {"agent": 0})):
        trouble = weather.trouble("fault", **where)
        trouble.begin, trouble.lifted, trouble.end = begin, lifted, end
    assert list(weather.outages()) == [(7, 9), (20, 22)]


def test_concurrent_waits_count_once_against_liveness():
    weather = Weather()
    weather.lag.samples.update({name: [(0.0, 0.0), (1.0, waited)] for name, waited in (("agent 0", 0.5), ("agent 1", 0.4), ("machine", 0.1))})
    weather.stalls = [(0.8, 3.0)]
    assert weather.stalled(0.0, 1.0) == pytest.approx(0.8)


def test_an_election_that_stays_vacant_fails_the_round():
    outcome = run.Outcome(1)
    outcome.weather, outcome.began, outcome.ended = Weather(), 0.0, 8.0
    outcome.check_liveness(["e0"], term=2, holdoff=3)
    assert len(outcome.found) == 1 and outcome.longest_vacancy_s == 8.0
