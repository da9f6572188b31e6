/* Handles the agent's signals during startup, operation and shutdown. */
#include "agent/internal.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include "base/flight.h"
#include "base/log.h"
#include "base/mem.h"

static const int handled_signals[AGENT_SIGNALS] = {SIGTERM, SIGINT, SIGHUP, SIGUSR1};

/* Logs the flight recorder, an in-memory trace of recent events, with one line per record. */
static void log_flight_recorder(void)
{
    struct buf text = BUF_EMPTY;
    flight_dump(&text);
    struct str rest = buf_str(&text);
    struct str line;
    unsigned records = 0;
    while (str_split(&rest, '\n', &line)) {
        if (line.n > 0) {
            log_info("flight", "record", LOG_STR("what", line));
            records++;
        }
    }
    log_info("flight", "end of flight recorder dump", LOG_UINT("records", records));
    buf_fini(&text);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct agent_signal *self = CONTAINER_OF(handle, struct agent_signal, handle);
    loop_enter(self->agent->workers[0].loop);
    switch (number) {
    case SIGHUP:
        agent_reload(self->agent);
        break;
    case SIGUSR1:
        log_flight_recorder();
        break;
    default:
        log_info("agent", "shutting down", LOG_INT("signal", number));
        agent_shutdown(self->agent);
        break;
    }
}

static void exit_immediately(int number)
{
    (void)number;
    _exit(err_exit(EA_OK));
}

/*
 * During startup no lease has been granted, so SIGTERM and SIGINT can exit immediately with status 0. SIGHUP
 * and SIGUSR1 are ignored.
 */
void agent_before_start(void)
{
    for (unsigned i = 0; i < AGENT_SIGNALS; i++) {
        signal(handled_signals[i],
               handled_signals[i] == SIGTERM || handled_signals[i] == SIGINT ? exit_immediately : SIG_IGN);
    }
}

enum err signals_open(struct agent *agent, struct error *error)
{
    signal(SIGPIPE, SIG_IGN);
    for (unsigned i = 0; i < AGENT_SIGNALS; i++) {
        struct agent_signal *s = &agent->signals[i];
        s->agent = agent;
        int rc = uv_signal_init(loop_uv(agent->workers[0].loop), &s->handle);
        if (rc != 0) {
            return error_set(error, EA_IO, "cannot set up signal handling: %s", uv_strerror(rc));
        }
        agent->open_signals++;
        rc = uv_signal_start(&s->handle, on_signal, handled_signals[i]);
        if (rc != 0) {
            return error_set(error, EA_IO, "cannot handle signal %d: %s", handled_signals[i],
                             uv_strerror(rc));
        }
    }
    return EA_OK;
}

void signals_block(sigset_t *before)
{
    sigset_t all;
    sigemptyset(&all);
    for (unsigned i = 0; i < AGENT_SIGNALS; i++) {
        sigaddset(&all, handled_signals[i]);
    }
    pthread_sigmask(SIG_BLOCK, &all, before);
}

/*
 * Removes the signal handlers and sets the signals to SIG_IGN, so that a signal during exit cannot kill the
 * process and change its exit status. uv_close() first restores a signal's default action, so the signals are
 * blocked until SIG_IGN is set.
 */
void signals_close(struct agent *agent)
{
    sigset_t before;
    signals_block(&before);
    for (unsigned i = 0; i < agent->open_signals; i++) {
        uv_close((uv_handle_t *)&agent->signals[i].handle, NULL);
        signal(handled_signals[i], SIG_IGN);
    }
    agent->open_signals = 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}
