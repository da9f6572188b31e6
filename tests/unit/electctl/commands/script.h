/*
 * Runs commands of electctl in this process, against a loopback server that follows a script. This covers
 * responses that a real agent gives only at a rare moment, or that come from a proxy.
 *
 * In all strings, ' stands for ". In a pattern, * matches any text, and a space matches one or more spaces.
 */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/str.h"

struct script_row {
    const char
        *command; /* Arguments separated by spaces. @ is the server's address, and the default --host. */
    /*
     * All requests in order, each as "PATTERN -> RESPONSE". The pattern matches the beginning of "METHOD PATH BODY".
     * The response is one of:
     *
     *   STATUS BODY   an ordinary response
     *   events LINES  an event stream with one event per line, which then ends
     *   stream LINES  the same, but the stream stays open
     *   garbage       bytes that are not HTTP
     */
    const char *steps[24];
    int status;
    const char *output; /* A pattern for all of standard output, followed by standard error. */
    bool is_terminal;   /* Whether standard error is a terminal. */
};

#define UNAVAILABLE "412 {'message':'no quorum'}"
#define NOT_FOUND   "404 {'code':'NOT_FOUND','message':'not found'}"
#define DENIED      "403 {'message':'denied'}"

/* Takes the next step for a request that bypasses the server, and returns its response. */
struct str script_respond(const char *request);

/* Prints each row that fails, and then fails the test. */
void script_check(const struct script_row *rows, size_t n);
