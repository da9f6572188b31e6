/* Clients of Hold, for tests: of election `e`, with a term of TERM ms. */
#ifndef EA_TESTS_API_HOLDERS_H
#define EA_TESTS_API_HOLDERS_H

#include "support.h"

#define TERM 3000

struct fake_exchange *hold_rest(struct fixture *fx, const char *candidate);

/* The first message, to be changed; a stream that begins with it; and what follows. */
PB(HoldRequest) opening(const char *candidate);
struct fake_exchange *hold_grpc(struct fixture *fx, const PB(HoldRequest) * first);
void heartbeat(struct fake_exchange *fake, uint64_t number, bool drained);
void leave(struct fake_exchange *fake);

/* "action leader token: reason; ..." of all that was told over gRPC; until the next call. */
const char *told(struct fake_exchange *fake);

/* "action: reason; ..." likewise. */
const char *actions(struct fake_exchange *fake);

/* A store that decides by itself, for the API of the fixture; its changes are told. leave_memory(): nobody uses it. */
struct store *use_memory(struct fixture *fx);
void leave_memory(struct fixture *fx, struct store *store);

#endif
