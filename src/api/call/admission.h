/*
 * Admission control for the store, so that existing leases come first (ARCHITECTURE.md, "Overload").
 *
 * A request for an existing lease goes straight to the store. All others share a window, which limits how much
 * work a renewal can find ahead of it. Those that do not fit wait in a queue, and fail with EA_UNAVAILABLE if
 * it is full or if they have used up half of their time.
 *
 * Each worker embeds one struct admission, which only its thread uses.
 */
#pragma once

#include "base/list.h"
#include "base/slab.h"
#include "core/request.h"
#include "core/window.h"
#include "net/loop.h"

struct api_call;
struct api_worker;

/* The queues are served alternately, so that a flood of one kind of request leaves room for the other. */
enum admission_queue {
    ADMISSION_UNARY,      /* Calls that expect an immediate response. */
    ADMISSION_LONG_LIVED, /* Requests on behalf of waiting candidates, observers and shard groups. */
    ADMISSION_QUEUES
};

struct admission {
    struct window window;
    struct list queues[ADMISSION_QUEUES];
    unsigned n_queued;
    unsigned next_queue;
    bool is_starting; /* Keeps a store that completes requests immediately from causing recursion. */
    struct loop_timer timer;
    struct slab requests;
};

/* A place in a queue, and then in the window. The caller allocates it, and sets the first four fields. */
struct admission_ticket {
    struct mono expires; /* When to stop waiting. */
    unsigned cost;       /* 1 for a request about one election. */
    /* Exactly one of these is called, possibly before admission_enter() returns. */
    void (*start)(struct admission_ticket *ticket);
    void (*reject)(struct admission_ticket *ticket);

    bool has_waited;
    struct list link;
    struct window_slot slot;
};

void admission_init(struct admission *admission);
void admission_fini(struct admission *admission);

/*
 * Works like store_submit(). `call` is the call that the request serves, or NULL. If the call is urgent, the
 * request bypasses the window. If its client leaves while it waits, the request fails without being sent.
 */
void admission_submit(struct api_worker *worker, enum admission_queue queue, const struct api_call *call,
                      struct election_request *request);

/* These admit store work that is not an election_request. Call admission_leave() when started work ends. */
void admission_enter(struct api_worker *worker, enum admission_queue queue, struct admission_ticket *ticket);
void admission_leave(struct api_worker *worker, const struct admission_ticket *ticket, bool has_failed);
