/*
 * The systemd notification protocol (sd_notify(3)), which is too small to justify linking libsystemd. These
 * functions do nothing without a service manager. They keep no state, and any thread may call them.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/*
 * How long to wait to send an essential message, one without which systemd would consider the process hung.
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
