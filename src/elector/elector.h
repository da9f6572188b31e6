/*
 * The sidecar: connects an election backend, the health check and the HTTP API on one event loop. The caller
 * owns the struct elector and calls every function on the same thread.
 */
#pragma once

#include "base/error.h"
#include "elector/options.h"

struct elector;

/*
 * Opens the listeners and the backend. `options` must outlive the elector. Fails with EA_CONFIG,
 * EA_NOT_ENABLED (no cluster configuration), EA_BUSY (a port is in use) or EA_IO.
 */
enum err elector_new(struct elector **out, const struct options *options, struct error *error);

/* Runs the event loop until SIGTERM or SIGINT. */
void elector_run(struct elector *elector);

/* Must not be called while elector_run() is running. */
void elector_free(struct elector *elector);
