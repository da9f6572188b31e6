/* The rules that keep one leader after the back end may have lost writes (DESIGN.md, H1 to H3). Pure logic. */
#pragma once

#include "store/record/view.h"

/* The time until which `request` must be rejected. Not after `now` if the normal rules apply. */
struct mono holdoff_until(const struct cas_view *view, const struct election_request *request,
                          struct mono now);

/* H4: this process should copy the inherited lease into the current epoch. */
bool holdoff_wants_write_back(const struct cas_view *view, struct mono now);
