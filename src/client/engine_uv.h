/* libelection has libuv and jansson of its own, hidden from the program. They allocate from the instance's pool, because libuv ends
 * the process when an allocation fails. */
#pragma once

void use_pool_in_libraries(void); /* before its first use; any thread, any number of times */
