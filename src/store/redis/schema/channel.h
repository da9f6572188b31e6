/*
 * Separates the databases of a server, which all share the pub/sub channel. A script publishes a line with its
 * database directly before each change notice and peer message. A Redis Cluster has only one database, and
 * does not use the line, so a message without it is accepted.
 */
#pragma once

#include "base/str.h"

/* The state of one subscription. Zero it when the connection is established. */
struct channel_filter {
    bool skips_next;
};

/* Returns true if `text` is a message for `database`. Call it for every message, in order. */
bool channel_accepts(struct channel_filter *filter, unsigned database, struct str text);

/* A script that publishes the message ARGV[3] on the channel ARGV[1], for the database ARGV[2]. */
extern const struct str channel_publish_script;
