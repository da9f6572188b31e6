/*
 * Threads that are still blocked in a library call when their owner closes.
 *
 * exit() runs the destructors of shared libraries, which free state that such a thread uses if its call resumes.
 */
#ifndef EA_BASE_THREAD_H
#define EA_BASE_THREAD_H

#include <pthread.h>
#include <stdbool.h>

/* Detaches a thread that cannot be interrupted and may outlive main(). */
void thread_abandon(pthread_t thread);

/* If true, a program should end with _exit(). */
bool thread_any_abandoned(void);

#endif
