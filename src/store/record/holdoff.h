/*
 * The hold-off rules, which prevent two leaders after the back end may have lost writes (DESIGN.md, H1 to
 * H5). These are pure functions of the caller's view.
 */
#pragma once

#include "store/record/view.h"

/*
 * Returns the time until which a hold-off rejects `request`. A result at or before `now` means that the
 * request is allowed.
 */
struct mono holdoff_until(const struct cas_view *view, const struct election_request *request,
                          struct mono now);

/*
 * Returns true if the caller should write the record again (H4). That is the case when the record holds a
 * lease from before the back end lost writes, and this process knows that the lease is still valid. After the
 * new write, every process can renew the lease.
 */
bool holdoff_wants_write_back(const struct cas_view *view, struct mono now);
