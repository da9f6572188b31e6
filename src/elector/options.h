/*
 * Parses the elector's flags and environment variables (options.def) into a struct that the caller owns.
 * Called once at startup, on the main thread.
 */
#pragma once

#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/log.h"
#include "elector/lease_election.h"

#define OPTIONS_TEXT_BYTES     1024
#define OPTIONS_SECRET_BYTES   4097
#define OPTIONS_NAME_BYTES     254
#define OPTIONS_HOST_BYTES     256
#define OPTIONS_WARNINGS_BYTES 2048

struct address {
    /* An IP address or "unix:/path", as for listener_options.address. Empty if the listener is disabled. */
    char host[OPTIONS_HOST_BYTES];
    uint16_t port;
};

enum backend { BACKEND_KUBERNETES, BACKEND_AGENT };

#define OPTIONS_C_TEXT(member)       char member[OPTIONS_TEXT_BYTES] /* empty if not set */
#define OPTIONS_C_SECRET(member)     char member[OPTIONS_SECRET_BYTES]
#define OPTIONS_C_NAME(member)       char member[OPTIONS_NAME_BYTES]
#define OPTIONS_C_ADDRESS(member)    struct address member
#define OPTIONS_C_SECONDS(member)    int64_t member /* in microseconds */
#define OPTIONS_C_STRATEGY(member)   enum lease_election_strategy member
#define OPTIONS_C_BACKEND(member)    enum backend member
#define OPTIONS_C_LOG_FORMAT(member) enum log_format member
#define OPTIONS_C_LOG_LEVEL(member)  enum log_level member

struct options {
#define O(type, member, ...) OPTIONS_C_##type(member);
#include "elector/options.def"
#undef O
    /*
     * True if the user set the metrics address. A port conflict is then fatal. With the default address, the
     * sidecar runs without metrics instead, because the application may be using that port.
     */
    bool metrics_address_given;
    char warnings[OPTIONS_WARNINGS_BYTES]; /* one warning per line, for the caller to log */
};

enum options_action { OPTIONS_RUN, OPTIONS_HELP, OPTIONS_VERSION };

/*
 * Reads and validates the options. A flag overrides an environment variable, and a variable overrides the
 * default. An empty value counts as not set. `env` is a NULL-terminated array of "NAME=value".
 *
 * Returns EA_CONFIG for an invalid option. The error contains the option's name, its value and the expected
 * form. `options` is filled in only if *action is OPTIONS_RUN.
 */
enum err options_read(struct options *options, int argc, char *const *argv, char *const *env,
                      enum options_action *action, struct error *error);

/* Appends what --help prints. */
void options_help(struct buf *out);
