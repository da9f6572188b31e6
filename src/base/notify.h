/*
 * The systemd notification protocol (sd_notify(3)), which is too small to justify linking libsystemd. These
 * functions do nothing without a service manager. They keep no state, and any thread may call them.
 */
#pragma once

#include <stdint.h>

/*
 * The timeout for notify_send() when the message is essential. systemd considers the process hung if such a
 * message is lost.
 */
#define NOTIFY_TIMEOUT_MS 200

/*
 * Sends newline-separated assignments such as "READY=1" and "STATUS=...". A busy service manager queues only
 * a few messages, so this waits up to `timeout_ms`. Returns false if the message was not sent.
 */
bool notify_send(const char *state, int timeout_ms);

/*
 * Returns the interval within which systemd expects "WATCHDOG=1" from this process, or 0 if the watchdog is
 * off.
 */
int64_t notify_watchdog_us(void);
