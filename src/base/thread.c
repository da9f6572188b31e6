#include "base/thread.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

static atomic_bool abandoned;

void thread_abandon(pthread_t thread)
{
    atomic_store(&abandoned, true);
    (void)pthread_detach(thread);
}

int thread_safe_exit(int status)
{
    if (atomic_load(&abandoned)) {
        (void)fflush(stdout);
        _exit(status);
    }
    return status;
}
