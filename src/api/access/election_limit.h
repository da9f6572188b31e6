/*
 * limits.elections: whether there is room for another election, so that a client that invents names fills neither memory nor the
 * store. Those that exist go on: at the limit, the store is asked first whether an election is one of them. Internal to api/.
 */
#ifndef EA_API_ACCESS_ELECTION_LIMIT_H
#define EA_API_ACCESS_ELECTION_LIMIT_H

#include "api/call/call.h"

/* Of a call that was read, and may: whether its method's handler may run now. False: the call was answered, or its handler runs
 * as soon as the store has told. */
bool election_limit_admit(struct call *call);

#endif
