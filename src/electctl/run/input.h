/*
 * Gives every attempt of a job the same standard input. A retry that reads nothing, or only the rest of its
 * input, would often succeed. The supervisor owns the struct and uses it on its main thread.
 *
 * A file is opened again. An anonymous pipe or a stream socket without a writer is copied for the retries, and the
 * first attempt inherits it. While it has a writer, it is relayed through a pipe, and the bytes that the command
 * has read are saved for the next attempt. They leave the source only after the command has read them, because the
 * rest may be meant for the caller, as in `... | while read; do electctl run ...; done`.
 */
#pragma once

#include <sys/types.h>

#include "base/buf.h"

enum input_method {
    INPUT_INHERIT, /* nothing to repeat, as on a terminal */
    INPUT_REWIND,
    INPUT_RELAY,
    INPUT_COPY, /* replaces INPUT_RELAY once `saved` has the whole input */
    INPUT_UNREPEATABLE,
};

struct run_input {
    enum input_method method;
    int source;
    int fd;              /* the standard input of the next or current attempt */
    int event_fd;        /* readable when input_relay() has work; -1 unless the input is relayed */
    const char *problem; /* why the input cannot be repeated, or NULL */
    off_t start;         /* with INPUT_REWIND, the offset of the first attempt */
    bool has_begun;

    /* With INPUT_RELAY: */
    bool is_socket;
    mode_t mode;    /* the permissions of the source */
    int writer;     /* the other end of `fd`; -1 after the end of the input */
    int pipe_bytes; /* the capacity of that pipe */
    int scratch[2]; /* a pipe, through which a source that is a pipe is read without blocking */
    int holder[2];  /* a socket pair that holds a copy of `writer` */
    struct buf saved;
    size_t replayed; /* bytes of `saved` that this attempt has been given */
    size_t offered;  /* bytes that this attempt has been given, and that are still in the source */
    bool was_read;
};

/*
 * Call this before the supervisor is forked. The frontend then keeps the relay's pipe open if the supervisor is
 * killed, so that the command does not take a part of its input for all of it. Unless `may_restart` is true, the
 * command inherits `source`.
 */
void input_init(struct run_input *input, int source, bool may_restart);
void input_fini(struct run_input *input);

/* Prepares input->fd just before the first attempt starts. Later calls do nothing. */
void input_begin(struct run_input *input);

/* Relays what is available, without blocking. Returns false if the source has failed while it was being read. */
bool input_relay(struct run_input *input);

/* Call this when all processes of an attempt have exited. Removes the last bytes that they read from the source. */
void input_end(struct run_input *input);

/* Prepares input->fd for another attempt, after input_end(). Returns false if input->problem prevents that. */
bool input_repeat(struct run_input *input);
