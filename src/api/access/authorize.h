/*
 * Who may ask, and for what (auth.*): asked before anything is looked at, and again when a method knows what it is about.
 * Probes stay open. Internal to api/. On the lane's loop.
 */
#ifndef EA_API_ACCESS_AUTHORIZE_H
#define EA_API_ACCESS_AUTHORIZE_H

#include "api/call/call.h"

/* Before anything of a request is looked at. False: the caller is unknown, and was told so. */
bool guard_lets_in(struct api_lane *lane, struct exchange *ex);

/* When the request was read. False: it may not do this, and the call was answered. */
bool guard_allows(struct call *call);

/* Who asks, as a number: the token or the certificate where they count, else the address. */
uint64_t guard_hash(const struct exchange *ex);

/* A field of text of a request; p NULL: it has none of that name. */
struct str guard_text(const ProtobufCMessage *request, struct str name);

/* The call of an admin that changes something has ended: for the log. */
void guard_note(const struct call *call, enum err err);

/* Other rules from now on, the lane's own; NULL: everything is open. Long calls whose callers have lost the right end. */
void guard_change(struct api_lane *lane, struct auth *auth, bool bind);

#endif
