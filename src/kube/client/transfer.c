/*
 * Runs one request, including its retries. The states of a transfer:
 *
 *  WAITING   The transfer waits for a credential and the server's address. It moves to RUNNING when it
 *            has both, or to PAUSING if it fails to get one.
 *  RUNNING   libcurl performs the request. A retryable failure leads to PAUSING. The first 401 response
 *            leads to WAITING, to get a new credential.
 *  PAUSING   The transfer waits for the retry delay, and then moves to WAITING.
 *  HELD      The backoff of the whole client (backoff.c) delays the attempt. The transfer comes from
 *            WAITING and returns there.
 *  FINISHED  The request has a final result, has timed out or was canceled. Any state can lead here.
 */
#include <assert.h>
#include <string.h>

#include "base/mem.h"
#include "kube/client/internal.h"

/* An attempt that times out sooner than this had too little time to show that the server is failing. */
#define UNRESPONSIVE_MS 2000
/* How long a stream waits for its headers. The API server's priority and fairness queues a request for 15 s. */
#define STREAM_OPEN_MS 20000
/* How long an open stream waits for data. The API server normally sends a bookmark every minute. */
#define STREAM_SILENCE_MS 130000

const struct sm_state kube_transfer_states[KUBE_TRANSFER_STATES] = {
    [KUBE_WAITING] = {"waiting",
                      SM_TO(KUBE_RUNNING) | SM_TO(KUBE_PAUSING) | SM_TO(KUBE_HELD) | SM_TO(KUBE_FINISHED),
                      false},
    [KUBE_RUNNING] = {"running", SM_TO(KUBE_WAITING) | SM_TO(KUBE_PAUSING) | SM_TO(KUBE_FINISHED), false},
    [KUBE_PAUSING] = {"pausing", SM_TO(KUBE_WAITING) | SM_TO(KUBE_FINISHED), false},
    [KUBE_HELD] = {"held", SM_TO(KUBE_WAITING) | SM_TO(KUBE_FINISHED), false},
    [KUBE_FINISHED] = {"over", 0, true},
};

/* --- finishing --- */

static void release_easy(struct kube_transfer *t)
{
    struct kube *kube = t->kube;
    if (t->easy != NULL) {
        (void)libcurl.multi_remove_handle(kube->multi, t->easy);
        libcurl.easy_reset(t->easy);
        if (kube->spare == NULL) {
            kube->spare = t->easy;
        } else {
            libcurl.easy_cleanup(t->easy);
        }
        t->easy = NULL;
    }
    libcurl.slist_free_all(t->headers);
    libcurl.slist_free_all(t->resolve);
    t->headers = NULL;
    t->resolve = NULL;
}

static void unlink_transfer(struct kube_transfer *t)
{
    struct loop *loop = t->kube->loop;
    release_easy(t);
    loop_timer_stop(loop, &t->pause);
    loop_timer_stop(loop, &t->deadline);
    *t->link = t->next;
    if (t->next != NULL) {
        t->next->link = t->link;
    }
    sm_move(&t->sm, KUBE_FINISHED);
    t->request->transfer = NULL;
}

static void run_free(struct loop *loop, struct loop_task *task)
{
    struct kube_transfer *t = CONTAINER_OF(task, struct kube_transfer, begin);
    buf_fini(&t->body);
    buf_fini(&t->response);
    mem_free(t->url);
    mem_free(t);
}

/* Frees the transfer now or, if its `begin` task is still queued, when that task runs. */
static void free_transfer(struct kube_transfer *t)
{
    t->begin.run = run_free;
    if (!t->begin.queued) {
        run_free(NULL, &t->begin);
    }
}

static void finish(struct kube_transfer *t, enum err err)
{
    struct kube_request *request = t->request;
    request->err = err;
    request->error.code = err;
    unlink_transfer(t);
    request->response = buf_str(&t->response);
    request->done(request);
    free_transfer(t);
}

/* --- silent connections --- */

static void limit_stream(struct kube_transfer *t, int64_t ms)
{
    struct loop *loop = t->kube->loop;
    if (t->request->is_stream) {
        loop_timer_start(loop, &t->deadline, mono_min(t->request->deadline, mono_add_ms(loop_now(loop), ms)));
    }
}

void kube_transfer_note_data(struct kube_transfer *t)
{
    long status = 0;
    (void)libcurl.easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status);
    if (status != 0) { /* A proxy's response to CONNECT does not count. */
        t->waiting_since = loop_now(t->kube->loop);
        limit_stream(t, STREAM_SILENCE_MS);
    }
}

/* After a timeout, gives up the idle connections and the streams that were silent too. */
static void retire_connections(const struct kube_transfer *timed_out)
{
    struct kube *kube = timed_out->kube;
    if (!kube_retire_connections(&kube->retirement, timed_out->waiting_since, loop_now(kube->loop))) {
        return;
    }
    for (struct kube_transfer *t = kube->transfers; t != NULL; t = t->next) {
        if (sm_now(&t->sm) == KUBE_RUNNING && mono_before(t->waiting_since, kube->retirement.silent_since)) {
            limit_stream(t, 0);
        }
    }
}

/* --- attempts --- */

static bool is_write(const struct kube_request *request)
{
    return request->method != KUBE_GET;
}

static bool start_when_ready(struct kube_transfer *t);

/* Fails a request that the backoff has held back. Its own last error, if any, is the best explanation. */
static void finish_held(struct kube_transfer *t)
{
    struct kube_request *request = t->request;
    const char *cause = kube_backoff_cause(t);
    if (request->error.text[0] != '\0') {
        finish(t, request->error.code);
        return;
    }
    (void)error_set(&request->error, EA_EXHAUSTED,
                    "request not sent while backing off from the API server: %s",
                    cause != NULL ? cause : request->what);
    finish(t, EA_EXHAUSTED);
}

static void start_or_hold(struct kube_transfer *t)
{
    switch (kube_backoff_admit(t)) {
    case KUBE_SEND:
        start_when_ready(t);
        break;
    case KUBE_HOLD:
        sm_move(&t->sm, KUBE_HELD);
        break;
    case KUBE_REJECT:
        finish_held(t);
        break;
    }
}

void kube_transfer_release(struct kube_transfer *t)
{
    sm_move(&t->sm, KUBE_WAITING);
    loop_at_start(t->kube->loop, &t->begin);
}

static void on_retry_timer(struct loop *loop, struct loop_timer *timer)
{
    struct kube_transfer *t = CONTAINER_OF(timer, struct kube_transfer, pause);
    sm_move(&t->sm, KUBE_WAITING);
    start_or_hold(t);
}

/*
 * Schedules a retry if one is allowed and would start before the deadline. Otherwise finishes the request
 * with the error that is already in request->error.
 */
static void retry_or_finish(struct kube_transfer *t, enum err err, bool is_retryable)
{
    struct loop *loop = t->kube->loop;
    int64_t pause_us = kube_backoff_us(t->attempts, t->request->retry_after_us, loop_rng(loop));
    struct mono at = mono_add_us(loop_now(loop), pause_us);
    if (!is_retryable || t->request->no_retry || !mono_before(at, t->request->deadline)) {
        finish(t, err);
        return;
    }
    release_easy(t);
    sm_move(&t->sm, KUBE_PAUSING);
    /* The backoff makes such a request wait for Retry-After, in a state that kube_stop_waiting() can end. */
    bool will_be_held = t->kube->backoff.enabled && t->request->status == KUBE_STATUS_THROTTLED &&
                        t->request->priority == KUBE_NORMAL;
    loop_timer_start(loop, &t->pause, will_be_held ? loop_now(loop) : at);
}

static void start_attempt(struct kube_transfer *t)
{
    struct kube *kube = t->kube;
    t->easy = kube->spare != NULL ? kube->spare : libcurl.easy_init();
    kube->spare = NULL;
    t->attempts++;
    t->attempt_began = t->waiting_since = loop_now(kube->loop);
    limit_stream(t, STREAM_OPEN_MS);
    t->sends = 0;
    t->curl_error[0] = '\0';
    buf_clear(&t->response);
    sm_move(&t->sm, KUBE_RUNNING);
    if (t->easy == NULL || !kube_easy_set_up(t) ||
        libcurl.multi_add_handle(kube->multi, t->easy) != CURLM_OK) {
        (void)error_set(&t->request->error, EA_IO, "%s: libcurl cannot create the request", t->request->what);
        finish(t, EA_IO);
    }
}

static void fail_attempt(struct kube_transfer *t, const struct error *error)
{
    struct kube_request *request = t->request;
    request->status = 0;
    request->retry_after_us = 0;
    t->attempts++;
    (void)error_set(&request->error, error->code, "%s: %s", request->what, error->text);
    retry_or_finish(t, error->code, true);
}

/*
 * Gets a credential and the server's address, and starts an attempt. If getting either one fails, the attempt
 * fails. Returns false only while the credential plugin or the DNS lookup is still running.
 */
static bool start_when_ready(struct kube_transfer *t)
{
    struct error error = ERROR_NONE;
    enum err err = kube_credential_get(t->kube, &error);
    if (err == EA_OK) {
        err = kube_resolver_get(t->kube, &error);
    }
    if (err == EA_OK) {
        start_attempt(t);
    } else if (err != EA_AGAIN) {
        fail_attempt(t, &error);
    }
    return err != EA_AGAIN;
}

/*
 * Returns the first transfer that is waiting for a credential or an address, or NULL. Callbacks can add and
 * remove transfers, so callers search from the head of the list each time. That is cheap, because the list
 * has at most a few hundred entries.
 */
static struct kube_transfer *first_waiting(struct kube *kube)
{
    for (struct kube_transfer *t = kube->transfers; t != NULL; t = t->next) {
        if (sm_now(&t->sm) == KUBE_WAITING && !t->begin.queued) {
            return t;
        }
    }
    return NULL;
}

void kube_transfers_resume(struct kube *kube)
{
    struct kube_transfer *t;
    while (!kube->closing && (t = first_waiting(kube)) != NULL) {
        if (!start_when_ready(t)) {
            return;
        }
    }
}

void kube_transfers_fail(struct kube *kube, const struct error *error)
{
    struct kube_transfer *t;
    while (!kube->closing && (t = first_waiting(kube)) != NULL) {
        fail_attempt(t, error);
    }
}

/* --- results --- */

static void handle_response(struct kube_transfer *t, long status)
{
    struct kube_request *request = t->request;
    struct kube_status_class result = kube_classify_status(status);
    curl_off_t retry_after = 0;
    (void)libcurl.easy_getinfo(t->easy, CURLINFO_RETRY_AFTER, &retry_after);
    request->status = (int)status;
    request->retry_after_us = result.is_retryable ? kube_retry_after_us((int64_t)retry_after) : 0;
    if (!result.is_retryable) {
        kube_backoff_record_success(t);
    }
    if (result.err == EA_OK) {
        finish(t, EA_OK);
        return;
    }
    kube_set_status_error(request, result.err, status, buf_str(&t->response));
    if (result.is_retryable) {
        kube_backoff_record_failure(t);
    }
    /*
     * The server may have applied a failed write in two cases. Either the status is 5xx, or libcurl sent the
     * request more than once. libcurl silently resends a request when a reused connection closes.
     */
    request->maybe_applied = request->maybe_applied || (is_write(request) && (t->sends > 1 || status >= 500));
    if (status == 401 && !t->credential_refreshed) {
        t->credential_refreshed = true;
        kube_credential_invalidate(t->kube);
        release_easy(t);
        sm_move(&t->sm, KUBE_WAITING);
        start_when_ready(t);
        return;
    }
    retry_or_finish(t, result.err, result.is_retryable);
}

static void handle_transport_error(struct kube_transfer *t, CURLcode code)
{
    struct kube_request *request = t->request;
    long sent = 0;
    (void)libcurl.easy_getinfo(t->easy, CURLINFO_REQUEST_SIZE, &sent);
    char reason[160];
    (void)str_escape(str_of(t->curl_error[0] != '\0' ? t->curl_error : libcurl.easy_strerror(code)), reason,
                     sizeof reason);
    (void)error_set(&request->error, EA_IO, "%s: %s: %s", request->what, kube_server(t->kube), reason);
    request->status = 0;
    request->retry_after_us = 0;
    kube_backoff_record_failure(t);
    if (code == CURLE_OPERATION_TIMEDOUT) {
        retire_connections(t);
    }
    if (sent == 0) {
        kube_resolver_invalidate(t->kube);
    }
    request->maybe_applied = request->maybe_applied || (is_write(request) && t->sends > 0);
    /*
     * Any request can be retried if nothing was sent. A GET without on_body can always be retried. With
     * on_body, a retry could deliver the same bytes twice.
     */
    retry_or_finish(t, EA_IO, sent == 0 || (!is_write(request) && request->on_body == NULL));
}

void kube_transfer_complete(struct kube_transfer *t, CURLcode code)
{
    long status = 0;
    (void)loop_refresh(t->kube->loop); /* A lease is counted from the time at which its renewal was seen. */
    if (t->request->err != EA_OK) {    /* The body was too large, or on_body rejected it. */
        (void)libcurl.easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status);
        t->request->status = (int)status;
        finish(t, t->request->err);
        return;
    }
    (void)libcurl.easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status);
    if (code != CURLE_OK) {
        handle_transport_error(t, code);
    } else {
        handle_response(t, status);
    }
}

static void on_deadline(struct loop *loop, struct loop_timer *timer)
{
    struct kube_transfer *t = CONTAINER_OF(timer, struct kube_transfer, deadline);
    struct kube_request *request = t->request;
    long sent = 0;
    if (t->easy != NULL) {
        (void)libcurl.easy_getinfo(t->easy, CURLINFO_REQUEST_SIZE, &sent);
        retire_connections(t);
    }
    request->maybe_applied = request->maybe_applied || (is_write(request) && sent > 0);
    if (request->error.text[0] == '\0' && sm_now(&t->sm) == KUBE_HELD) {
        finish_held(t);
        return;
    }
    if (request->error.text[0] != '\0') { /* Keep the previous attempt's error as the cause. */
        (void)error_wrap(&request->error, "request timed out");
    } else {
        (void)error_set(&request->error, EA_TIMEOUT, "%s: %s did not respond in time", request->what,
                        kube_server(t->kube));
        /* A stream can be silent on a healthy server. */
        if (t->easy != NULL && !request->is_stream &&
            !mono_before(loop_now(loop), mono_add_ms(t->attempt_began, UNRESPONSIVE_MS))) {
            kube_backoff_record_failure(t);
        } else if (kube_backoff_cause(t) !=
                   NULL) { /* The backoff may have left this attempt too little time. */
            (void)error_set(&request->error, EA_TIMEOUT, "%s: request timed out; last error: %s",
                            request->what, kube_backoff_cause(t));
        }
    }
    finish(t, EA_TIMEOUT);
}

/* --- sending --- */

static void run_begin(struct loop *loop, struct loop_task *task)
{
    start_or_hold(CONTAINER_OF(task, struct kube_transfer, begin));
}

void kube_send(struct kube *kube, struct kube_request *request)
{
    assert(!kube->closing && request->transfer == NULL && request->what != NULL && request->done != NULL);
    struct kube_transfer *t = mem_zalloc(sizeof *t);
    struct buf url = BUF_EMPTY;
    buf_add_str(&url, str_of(kube->resolver.base));
    buf_add_str(&url, request->path);
    buf_add(&url, "", 1);
    t->url = url.p;
    t->kube = kube;
    t->request = request;
    buf_add_str(&t->body, request->body);
    sm_init(&t->sm, kube_transfer_states, KUBE_TRANSFER_STATES, KUBE_WAITING);
    t->pause.fire = on_retry_timer;
    t->deadline.fire = on_deadline;
    t->begin.run = run_begin;
    t->next = kube->transfers;
    t->link = &kube->transfers;
    if (t->next != NULL) {
        t->next->link = &t->next;
    }
    kube->transfers = t;

    request->transfer = t;
    request->err = EA_OK;
    request->error = ERROR_NONE;
    request->status = 0;
    request->reason[0] = '\0';
    request->denial = KUBE_DENIAL_OTHER;
    request->maybe_applied = false;
    request->retry_after_us = 0;
    request->response = str_from(NULL, 0);
    if (request->deadline.us != MONO_NEVER.us) {
        loop_timer_start(kube->loop, &t->deadline, request->deadline);
    }
    loop_at_start(kube->loop, &t->begin);
}

void kube_stop_waiting(struct kube_request *request)
{
    request->no_wait = true;
    if (request->transfer != NULL && sm_now(&request->transfer->sm) == KUBE_HELD) {
        kube_transfer_release(request->transfer);
    }
}

void kube_cancel(struct kube *kube, struct kube_request *request)
{
    struct kube_transfer *t = request->transfer;
    if (t != NULL) {
        unlink_transfer(t);
        free_transfer(t);
    }
}
