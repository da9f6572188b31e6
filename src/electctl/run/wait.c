#include "electctl/run/wait.h"

#include "client/job.h"
#include "electctl/target.h"

#define CONNECT_MS   5000 /* every invocation has this long to reach the store, even with --wait 0 */
#define OUTAGE_MS    3000 /* shorter outages are not reported */
#define FAST_POLL_MS 50
#define SLOW_POLL_MS 1000

void wait_init(struct wait *wait, struct leadership *leadership, struct mono now)
{
    const struct run *run = leadership->run;
    *wait = (struct wait){.leadership = leadership,
                          .began = now,
                          .deadline = mono_min(run->wait_end, run->period_end),
                          .healthy_at = now};
}

static bool is_connecting(const struct wait *wait, struct mono now)
{
    return !wait->contended && mono_before(now, mono_add_ms(wait->began, CONNECT_MS));
}

static void report(const struct run *run, const char *what, const char *why)
{
    char text[ELECTION_TEXT_BYTES];
    target_translate(run->call, text, sizeof text, why[0] != '\0' ? why : "no response");
    run_say(run, RUN_ALWAYS, "%s: %s", what, text);
}

static int check_as_leader(struct wait *wait, struct mono now)
{
    const struct run *run = wait->leadership->run;
    char why[ELECTION_TEXT_BYTES];
    bool done = false;
    enum err err =
        run->options->once_per_us > 0 ? leadership_check_success(wait->leadership, &done, why) : EA_OK;
    if (done) {
        return 0;
    }
    if (err == EA_UNKNOWN_METHOD) {
        report(run, "--once-per requires a newer agent", why);
        return RUN_EXIT_CONFIG;
    }
    if (err != EA_OK) {
        bool expired = !mono_before(now, wait->deadline) && !is_connecting(wait, now);
        if (!wait->unreadable) {
            report(run, "cannot read the last success", why);
        }
        wait->unreadable = true;
        leadership_release(wait->leadership, false);
        return err == EA_DENIED && !run->options->restart ? RUN_EXIT_CONFIG
               : expired                                  ? RUN_EXIT_UNAVAILABLE
                                                          : WAIT_CONTINUE;
    }
    if (!mono_before(now, run->period_end) && !is_connecting(wait, now)) {
        run_say(run, RUN_ON_TERMINAL, "skipped: the period ended before the lease was acquired");
        return RUN_EXIT_HELD;
    }
    return WAIT_START;
}

static int give_up(struct wait *wait, const struct job_status *status, const char *leader, struct mono now)
{
    const struct run *run = wait->leadership->run;
    char why[ELECTION_TEXT_BYTES];
    bool done = false;
    if (status->failing) {
        report(run, "not started: store unavailable", status->why);
        return RUN_EXIT_UNAVAILABLE;
    }
    if (!wait->contended) {
        report(run, "not started", "no leader could be elected; check for a lock delay or a standby agent");
        return RUN_EXIT_UNAVAILABLE;
    }
    if (run->options->once_per_us > 0 && leadership_check_success(wait->leadership, &done, why) == EA_OK &&
        done) {
        return 0;
    }
    run_say(run, RUN_ON_TERMINAL, "skipped: held by %s when %s",
            leader[0] != '\0' ? leader : "another process",
            mono_before(now, run->period_end) ? "--wait expired" : "the period ended");
    return RUN_EXIT_HELD;
}

static void report_outage(struct wait *wait, const struct job_status *status, struct mono now)
{
    const struct run *run = wait->leadership->run;
    if (!status->failing) {
        if (wait->outage) {
            run_say(run, RUN_ON_TERMINAL, "store available again");
        }
        wait->outage = false;
        wait->healthy_at = now;
    } else if (!wait->outage && !mono_before(now, mono_add_ms(wait->healthy_at, OUTAGE_MS))) {
        wait->outage = true;
        report(run, "store unavailable, retrying", status->why);
    }
}

int wait_check(struct wait *wait, struct mono now)
{
    const struct run *run = wait->leadership->run;
    struct job_status status;
    wait->check_at = is_connecting(wait, now) ? mono_add_ms(now, FAST_POLL_MS)
                                              : mono_min(wait->deadline, mono_add_ms(now, SLOW_POLL_MS));
    job_status(wait->leadership->election, &status);
    const char *leader = status.leader;
    if (run->options->once && str_ends(str_of(leader), STR(RUN_DONE))) {
        run_say(run, RUN_ON_TERMINAL, "skipped: %.*s succeeded within the last term",
                (int)(strlen(leader) - strlen(RUN_DONE)), leader);
        return 0;
    }
    if (leadership_context(wait->leadership) != NULL) {
        return check_as_leader(wait, now);
    }
    if (status.permanent && !run->options->restart) {
        report(run, "configuration error", status.why);
        return RUN_EXIT_CONFIG;
    }
    wait->contended = wait->contended || (status.held && !status.failing);
    if (!mono_before(now, wait->deadline) && !is_connecting(wait, now)) {
        return give_up(wait, &status, leader, now);
    }
    report_outage(wait, &status, now);
    return WAIT_CONTINUE;
}
