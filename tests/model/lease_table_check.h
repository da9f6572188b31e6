/* Inspects the internals of a lease table. Both functions visit every entry, so they are only for tests. */
#pragma once

#include "store/embedded/table/lease_table.h"

/* Asserts the table's structural invariants. */
void lease_table_check(const struct lease_table *table);

/* Visits every lease that has not ended. */
void lease_table_for_each(const struct lease_table *table,
                          void (*visit)(void *arg, const struct stored_lease *record), void *arg);
