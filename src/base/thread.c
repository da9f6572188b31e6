#include "base/thread.h"

#include <stdatomic.h>

static atomic_bool abandoned;

void thread_abandon(pthread_t thread)
{
    atomic_store(&abandoned, true);
    (void)pthread_detach(thread);
}

bool thread_any_abandoned(void)
{
    return atomic_load(&abandoned);
}
