/*
 * libelection links private copies of libuv and jansson. They allocate from the instance's pool, because
 * libuv aborts the process when an allocation fails.
 */
#pragma once

/* Installs the allocators. Call it before the first use of either library. Thread-safe and idempotent. */
void use_pool_in_libraries(void);
