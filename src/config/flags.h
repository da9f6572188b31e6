/*
 * Parses the agent's command line: --key=value or --key value. A `-` in a key equals `_`, and a boolean such
 * as --grpc.enable needs no value. If a flag is repeated, the last one applies.
 */
#pragma once

#include "config/row.h"

struct flags_sink {
    /* Called for each flag that is a setting. `value` points into argv or to a string literal. */
    void (*setting)(void *arg, const struct config_row *row, struct str value);
    /* Called for each flag that config.def lists as UNSUPPORTED. */
    enum err (*unsupported)(void *arg, const struct config_unsupported *unsupported, struct str value,
                            struct error *error);
    void *arg;
};

/*
 * Parses the command line, passes each setting to `sink`, and sets *action. If --help or --version is
 * present, all other arguments are ignored. Returns EA_CONFIG for an invalid flag. If the flag looks
 * misspelled, the error message suggests the correct name.
 */
enum err flags_parse(int argc, char **argv, const struct flags_sink *sink, enum config_action *action,
                     struct error *error);
