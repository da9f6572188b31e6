/*
 * The parts of error and log messages on which a program's decision depends. The code that writes such a message and
 * the code that reads it both use these constants. They can be of different releases, so never change the texts.
 */
#pragma once

#include "base/str.h"

/* The start of the error with which an overloaded agent rejects a request that it has not executed. */
#define OVERLOAD_PREFIX "overloaded: "

/* In the errors of an election that is blocked for a limited time. */
#define HOLD_OFF_TEXT   "hold-off"
#define LOCK_DELAY_TEXT "lock delay"

/* In the denial of a candidate name that is not the caller's own. */
#define BIND_CANDIDATE_TEXT "auth.bind_candidate"

/* In the warnings that need an operator, which `electctl run` always shows. */
#define SPLIT_BRAIN_TEXT    "split brain"
#define DISPUTED_LEASE_TEXT "disputed lease"

/* The error for an invalid field starts with the field's name and this separator. */
#define FIELD_SEPARATOR ": "

/* For a number that is out of range, these two precede the bounds. A space follows the upper bound of a duration. */
#define RANGE_MIN_TEXT "must be between "
#define RANGE_MAX_TEXT " and "

static inline bool message_rejects_field(struct str message, struct str field)
{
    return str_starts(message, field) &&
           str_starts(str_from(message.p + field.n, message.n - field.n), STR(FIELD_SEPARATOR));
}
