/* A real PostgreSQL server whose clock_timestamp() follows the bench's clock. */
#ifndef EA_CONFORMANCE_DATABASE_H
#define EA_CONFORMANCE_DATABASE_H

#include "store/postgres/options.h"

/* `access` is "direct" or "pooled". One server at a time; the other functions do nothing without one. */
void test_database_start(const char *access);
void test_database_stop(void);
void test_database_advance_us(int64_t us);
/* Waits for the transaction that a closed store may have left running. */
void test_database_settle(void);

/* The options of a new, empty store. */
const struct postgres_options *test_database_options(void);

#endif
