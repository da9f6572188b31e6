/*
 * Threads that are still blocked in a library call when their owner closes.
 *
 * exit() runs the destructors of shared libraries, which free state that such a thread uses if its call resumes.
 */
#ifndef EA_BASE_THREAD_H
#define EA_BASE_THREAD_H

#include <pthread.h>

/* Detaches a thread that cannot be interrupted and may outlive main(). */
void thread_abandon(pthread_t thread);

/* For the end of main(). Returns `status`, or exits with it and skips all exit handlers if a thread was abandoned. */
int thread_safe_exit(int status);

#endif
