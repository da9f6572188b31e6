/*
 * The hold-off rules, which prevent two leaders after the back end may have lost writes (DESIGN.md, H1 to
 * H4). These are pure functions of the caller's view.
 */
#pragma once

#include "store/record/view.h"

/*
 * Returns the time until which `request` must be rejected. If no hold-off applies, the result is not later
 * than `now`.
 */
struct mono holdoff_until(const struct cas_view *view, const struct election_request *request,
                          struct mono now);

/*
 * Returns true if the record holds a lease from before the back end lost writes, and this process knows that
 * the lease is still valid. It should then write the record again, which allows every process to renew the
 * lease (H4).
 */
bool holdoff_wants_write_back(const struct cas_view *view, struct mono now);
