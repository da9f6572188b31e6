/* The test in the place of net/connect.c: it accepts a connection or refuses it, and plays the server on its other end. */
#ifndef EA_TESTS_HTTP_DIAL_H
#define EA_TESTS_HTTP_DIAL_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/buf.h"
#include "memstream.h"
#include "net/connect.h"

/* A connection attempt. The functions below act on the latest one that is pending. */
struct connect {
    struct connect_options options;
    char host[64];
    bool is_pending;
};

struct dial {
    struct connect attempts[8];
    unsigned n_attempts;
    struct loop *loop;
    struct clock_fake clock;        /* stands still but for dial_wait_us() */
    struct connect_options options; /* of the connection that is wanted */
    char host[64];                  /* to whom */
    bool connecting;
    unsigned connects;
    struct stream *peer; /* the server's end; NULL: not connected */
    struct buf asked;    /* what came there */
};

extern struct dial dial;

int dial_set_up(void **state);
int dial_tear_down(void **state);

/* Lets happen what can. */
void dial_turn(void);
void dial_wait_us(int64_t us);

/* `fragment`: how many bytes come at a time; 0: all. */
void dial_accept(size_t fragment);
void dial_refuse(void);

#endif
