/*
 * The agents' memo (store.h) on Kubernetes: an annotation of one Lease that is no election, and that all agents watch with the
 * others. So to read it costs no question, and what one agent writes the others hear at once. A line each for the agents of a
 * name: "NAME TEXT". On lane 0.
 *
 * The store ID is derived from the UID of this Lease, so the Lease is created even if no memo is written.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/kubernetes/internal.h"

#define NOTE            "election-agent/status"
#define AGAIN_MS        1000 /* how soon the caller reads the record again, because other agents can write it */
#define WRITE_MS        3000
#define CREATE_AGAIN_MS 10000

static void go_on(struct kubernetes *store);

/* "NAME TEXT", of which the text has no space. */
static bool read_line(struct str line, struct str name, struct str *text)
{
    bool is = line.n > name.n && str_starts(line, name) && line.p[name.n] == ' ';
    *text = is ? str_trim(str_from(line.p + name.n, line.n - name.n)) : str_from(NULL, 0);
    return is && text->n > 0 && memchr(text->p, ' ', text->n) == NULL;
}

static void read_text(const struct memo *memo, const char *name, char out[STORE_MEMO_BYTES])
{
    struct str rest = kube_lease_annotation(&memo->lease, NOTE);
    struct str text;
    out[0] = '\0';
    for (struct str line; str_split(&rest, '\n', &line);) {
        if (read_line(line, str_of(name), &text) && text.n < STORE_MEMO_BYTES) {
            (void)snprintf(out, STORE_MEMO_BYTES, "%.*s", STR_ARG(text));
        }
    }
}

/* The other names' lines stay. */
static void add_lines(const struct memo *memo, struct buf *out)
{
    struct str rest = kube_lease_annotation(&memo->lease, NOTE);
    struct str ignored;
    for (struct str line; str_split(&rest, '\n', &line);) {
        if (line.n > 0 && !read_line(line, str_of(memo->asked->name), &ignored)) {
            buf_format(out, "%.*s\n", STR_ARG(line));
        }
    }
    buf_format(out, "%s %s\n", memo->asked->name, memo->asked->text);
}

static void answer(struct kubernetes *store, enum err err, const char *why)
{
    struct store_memo *asked = store->memo.asked;
    store->memo.asked = NULL;
    asked->again_ms = AGAIN_MS;
    asked->err = err;
    (void)snprintf(asked->why, sizeof asked->why, "%s", why);
    if (err == EA_OK) {
        read_text(&store->memo, asked->name, asked->text);
    }
    asked->done(asked);
}

/* --- the Lease --- */

static void take(struct kubernetes *store, const struct kube_lease *lease)
{
    char id[STORE_ID_BYTES];
    kube_lease_copy(&store->memo.lease, lease);
    store->memo.listed = true;
    store_id_format(str_hash(str_of(lease->uid), 0), id);
    cas_set_id(&store->cas, id);
}

void memo_see(struct kubernetes *store, const struct kube_lease *lease)
{
    if (!cas_version_is_older(lease->version, store->memo.lease.version)) {
        take(store, lease);
    }
}

void memo_see_gone(struct kubernetes *store, const struct kube_lease *lease)
{
    if (!cas_version_is_older(lease->version, store->memo.lease.version)) {
        kube_lease_fini(&store->memo.lease);
    }
}

void memo_list(struct kubernetes *store, bool begins)
{
    struct memo *memo = &store->memo;
    if (begins) {
        memo->listed = false;
    } else if (!memo->listed && memo->lease.version[0] != '\0') {
        memo->looks = true; /* it is gone, or the list is older */
        go_on(store);
    }
}

static void on_called(struct kube_lease_call *call)
{
    struct kubernetes *store = call->user;
    struct memo *memo = &store->memo;
    bool looked = call->request.method == KUBE_GET;
    memo->busy = false;
    memo->looks = memo->looks && !looked; /* else a list has come meanwhile */
    if (memo->creating) {                 /* if another agent was first, the watch reports its Lease */
        memo->creating = false;
        if (call->err == EA_OK) {
            memo_see(store, &call->lease);
        }
    } else if (call->err == EA_OK) {
        take(store, &call->lease);
        if (!looked) {
            answer(store, EA_OK, "");
        }
    } else if (call->err == EA_NOT_FOUND && (looked || memo->lease.version[0] != '\0')) {
        kube_lease_fini(&memo->lease); /* else the namespace is */
    } else if (call->err == EA_HELD) {
        memo->looks = true; /* another agent was first */
    } else {
        memo->looks = memo->looks || looked; /* whoever asks next has it tried again */
        if (memo->asked != NULL) {
            answer(store, EA_UNAVAILABLE, call->error.text);
        }
        return;
    }
    go_on(store);
}

static void go_on(struct kubernetes *store)
{
    struct memo *memo = &store->memo;
    struct mono now = loop_now(store->cas.loop);
    bool idle = !memo->looks && memo->asked == NULL;
    bool missing =
        memo->lease.version[0] == '\0' && store->cas.synced && !mono_before(now, memo->create_from);
    if (memo->busy || store->cas.closing || (idle && !missing)) {
        return;
    }
    memo->busy = true;
    memo->call.done = on_called;
    memo->call.user = store;
    memo->call.deadline =
        memo->asked != NULL ? memo->deadline : mono_add_ms(loop_now(store->cas.loop), WRITE_MS);
    if (memo->looks) {
        kube_lease_get(store->kube, &memo->call, store->ns, MEMO_LEASE);
        return;
    }
    struct buf lines = BUF_EMPTY;
    if (idle) {
        memo->creating = true;
        memo->create_from = mono_add_ms(now, CREATE_AGAIN_MS);
    } else {
        add_lines(memo, &lines);
    }
    words_write(store, &memo->call, &memo->lease, MEMO_LEASE, NOTE, buf_str(&lines));
    buf_fini(&lines);
}

/* --- the store's operation --- */

void memo_ask(struct kubernetes *store, struct store_memo *asked)
{
    struct memo *memo = &store->memo;
    struct store_status status;
    memo->asked = asked;
    if (store->cas.closing) {
        answer(store, EA_UNAVAILABLE, CAS_CLOSING_TEXT);
    } else if (!store->cas.synced) {
        store_status(&store->cas.store, &status);
        answer(store, EA_UNAVAILABLE, status.why);
    } else {
        memo->deadline = mono_add_ms(loop_now(store->cas.loop), WRITE_MS);
        if (!asked->write) {
            answer(store, EA_OK, "");
        }
        go_on(store);
    }
}

void memo_close(struct kubernetes *store)
{
    struct memo *memo = &store->memo;
    if (memo->busy) {
        kube_lease_cancel(&memo->call);
        memo->busy = false;
    }
    if (memo->asked != NULL) {
        answer(store, EA_UNAVAILABLE, CAS_CLOSING_TEXT);
    }
    kube_lease_fini(&memo->lease);
}
