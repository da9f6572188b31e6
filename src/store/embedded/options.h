/* What the embedded store is told by configuration (EA_EMBEDDED_*). */
#pragma once

#include <stdbool.h>

struct arena;
struct config;

struct embedded_options {
    const char *path; /* directory of the database; ":memory:" keeps nothing */
    bool sync_power;  /* every commit durable before the answer */
};

void *embedded_settings(const struct config *config, struct arena *arena);
