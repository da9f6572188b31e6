#include "holders.h"
#include "model_store.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HOLD "/grpc.election_agent.v1.Election/Hold"

struct fake_exchange *hold_rest(struct fixture *fx, const char *candidate)
{
    char body[100];
    snprintf(body, sizeof body, "{\"candidate\":\"%s\",\"term\":3000}", candidate);
    return rest_call(fx, HTTP_METHOD_POST, "/election/e/hold", body);
}

PB(HoldRequest) opening(const char *candidate)
{
    PB(HoldRequest) request = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__INIT;
    request.election = (char *)"e";
    request.candidate = (char *)candidate;
    request.term = TERM;
    return request;
}

struct fake_exchange *hold_grpc(struct fixture *fx, const PB(HoldRequest) * first)
{
    struct fake_exchange *fake = grpc_open(fx, HOLD);
    grpc_push(fake, &first->base);
    return fake;
}

void heartbeat(struct fake_exchange *fake, uint64_t number, bool drained)
{
    PB(HoldRequest) request = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__INIT;
    request.heartbeat = number;
    request.drained = drained;
    grpc_push(fake, &request.base);
}

void leave(struct fake_exchange *fake)
{
    PB(HoldRequest) request = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__INIT;
    request.leaving = true;
    grpc_push(fake, &request.base);
}

/* "action leader token reason", a line each, of all that was told. */
const char *told(struct fake_exchange *fake)
{
    static char text[4000];
    text[0] = '\0';
    for (size_t i = 0; i < grpc_message_count(fake); i++) {
        const PB(HoldResponse) *response = grpc_message_at(fake, i, EA_PB(hold_response));
        snprintf(text + strlen(text), 300, "%s%s %s %u%s%s", i > 0 ? "; " : "", response->action,
                 response->leader, (unsigned)response->token, response->reason[0] != '\0' ? ": " : "",
                 response->reason);
    }
    return text;
}

const char *actions(struct fake_exchange *fake)
{
    static char text[4000];
    text[0] = '\0';
    for (size_t i = 0; i < grpc_message_count(fake); i++) {
        const PB(HoldResponse) *response = grpc_message_at(fake, i, EA_PB(hold_response));
        snprintf(text + strlen(text), 300, "%s%s%s%s", i > 0 ? "; " : "", response->action,
                 response->reason[0] != '\0' ? ": " : "", response->reason);
    }
    return text;
}

static struct store *memory; /* for the options */

static void on_event(void *user, unsigned worker, const struct election_event *event)
{
    api_event(((struct fixture *)user)->api, event);
}

static void set_memory(struct api_options *options)
{
    options->store = memory;
}

struct store *use_memory(struct fixture *fx)
{
    struct error error = ERROR_NONE;
    struct store_options options = {
        .n_workers = 1, .clock = &fx->clock.clock, .max_term_ms = 3600000, .on_event = on_event, .user = fx};
    if (store_open_driver(&memory, &model_store_ops, &options, &error) != EA_OK) {
        abort();
    }
    fixture_restart(fx, set_memory);
    return memory;
}

void leave_memory(struct fixture *fx, struct store *store)
{
    fixture_restart(fx, set_memory); /* of the old one nothing is left */
    store_close(store);
}
