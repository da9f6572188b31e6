/*
 * Checks the application's health every second. A check succeeds if the configured URL returns 2xx and the
 * configured file was modified recently.
 *
 * The application starts as unhealthy. One successful check makes it healthy. Three consecutive failed checks
 * make it unhealthy.
 *
 * The caller owns the struct health_monitor and uses it on the loop's thread.
 */
#pragma once

#include "base/error.h"
#include "net/loop.h"

struct health_monitor;

struct health_options {
    struct loop *loop;
    /*
     * The URL to check, as http://host[:port][/path], or empty for none. `url` and `file` must outlive the
     * health monitor.
     */
    const char *url;
    const char *file;    /* Empty if no file is checked. */
    int64_t file_age_us; /* The maximum time since the file was modified. */
    void (*changed)(void *user, bool healthy);
    void *user;
};

/* Starts checking. Returns EA_CONFIG if the URL is invalid. */
enum err health_open(struct health_monitor **out, const struct health_options *options, struct error *error);

/* Stops checking and frees the monitor. Its connection closes in a later loop iteration. */
void health_close(struct health_monitor *health);
