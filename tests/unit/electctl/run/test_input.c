/* The test takes the place of both the producer and the command. */
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"
#include "electctl/run/input.h"

enum source_kind {
    FROM_FILE,
    FROM_PIPE,
    FROM_STREAM,
    FROM_DATAGRAMS,
    FROM_LISTENER,
    FROM_TERMINAL,
    FROM_NULL
};

/* Sets ends[0] to the source, and ends[1] to its producer or to -1. */
static void open_source(enum source_kind kind, int ends[2])
{
    ends[0] = ends[1] = -1;
    switch (kind) {
    case FROM_FILE:
        ends[0] = memfd_create("input", 0);
        break;
    case FROM_PIPE:
        assert_int_equal(pipe(ends), 0);
        break;
    case FROM_STREAM:
    case FROM_DATAGRAMS:
        assert_int_equal(socketpair(AF_UNIX, kind == FROM_STREAM ? SOCK_STREAM : SOCK_DGRAM, 0, ends), 0);
        break;
    case FROM_LISTENER:
        ends[0] = socket(AF_UNIX, SOCK_STREAM, 0);
        assert_int_equal(bind(ends[0], &(struct sockaddr){.sa_family = AF_UNIX}, sizeof(sa_family_t)), 0);
        assert_int_equal(listen(ends[0], 1), 0);
        break;
    case FROM_TERMINAL:
        ends[0] = posix_openpt(O_RDWR | O_NOCTTY);
        break;
    case FROM_NULL:
        ends[0] = open("/dev/null", O_RDONLY);
        break;
    }
    assert_true(ends[0] >= 0);
}

static void begin(struct run_input *input, enum source_kind kind, int ends[2])
{
    open_source(kind, ends);
    input_init(input, ends[0], true);
    input_begin(input);
}

static void finish(struct run_input *input, const int ends[2])
{
    input_fini(input);
    (void)close(ends[0]);
    (void)close(ends[1]);
}

static bool is_readable(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) == 1;
}

static void produce(int fd, const char *text)
{
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
}

/* Reads as the command would, and returns -1 instead of blocking. Relays only on an event, as the supervisor does. */
static ssize_t read_input(struct run_input *input, char *out, size_t n)
{
    for (int events = 0; is_readable(input->event_fd); events++) {
        assert_true(events < 10); /* an idle input must not keep the supervisor busy */
        assert_true(input_relay(input));
    }
    return is_readable(input->fd) ? read(input->fd, out, n) : -1;
}

/* In `expected`, "$" stands for the end of the input, and "." for a read that would block. */
static void expect_input(struct run_input *input, const char *expected)
{
    char got[16] = "";
    for (size_t i = 0; expected[i] != '\0'; i++) {
        ssize_t n = read_input(input, &got[i], 1);
        if (n <= 0) {
            got[i] = n == 0 ? '$' : '.';
        }
    }
    assert_string_equal(got, expected);
}

static bool repeat(struct run_input *input)
{
    input_end(input);
    return input_repeat(input);
}

static void the_kind_of_input_selects_the_method(void **state)
{
    static const struct {
        enum source_kind kind;
        bool may_restart;
        enum input_method method;
    } rows[] = {
        {FROM_FILE, true, INPUT_REWIND},      {FROM_PIPE, true, INPUT_RELAY},
        {FROM_STREAM, true, INPUT_RELAY},     {FROM_DATAGRAMS, true, INPUT_UNREPEATABLE},
        {FROM_LISTENER, true, INPUT_INHERIT}, {FROM_TERMINAL, true, INPUT_INHERIT},
        {FROM_NULL, true, INPUT_INHERIT},     {FROM_FILE, false, INPUT_INHERIT},
        {FROM_PIPE, false, INPUT_INHERIT},    {FROM_DATAGRAMS, false, INPUT_INHERIT},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct run_input input;
        int ends[2];
        open_source(rows[i].kind, ends);
        input_init(&input, ends[0], rows[i].may_restart);
        input_begin(&input);
        if (input.method != rows[i].method || (input.fd != ends[0]) != (rows[i].method == INPUT_RELAY) ||
            repeat(&input) != (rows[i].method != INPUT_UNREPEATABLE)) {
            fail_msg("row %zu", i);
        }
        finish(&input, ends);
    }
}

static void a_file_is_rewound_to_its_first_offset(void **state)
{
    struct run_input input;
    int ends[2];
    open_source(FROM_FILE, ends);
    produce(ends[0], "abc");
    assert_int_equal(lseek(ends[0], 1, SEEK_SET), 1);
    input_init(&input, ends[0], true);
    input_begin(&input);
    expect_input(&input, "b");
    for (int retries = 0; retries < 2; retries++) {
        assert_true(repeat(&input));
        expect_input(&input, "bc$");
    }
    assert_int_equal(lseek(ends[0], 0, SEEK_CUR), 2); /* the caller may still be reading */
    finish(&input, ends);
}

/* A command that does not block, or reads only once, must find all of it. */
static void a_complete_input_is_available_in_one_read(void **state)
{
    static const struct {
        enum source_kind kind;
        int ends_before_attempt;
    } rows[] = {{FROM_PIPE, 0}, {FROM_STREAM, 0}, {FROM_PIPE, 1}, {FROM_STREAM, 1}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        static char text[30001], got[sizeof text];
        struct run_input input;
        int ends[2];
        for (size_t n = 0; n < sizeof text - 1; n++) {
            text[n] = (char)('a' + n % 23);
        }
        open_source(rows[i].kind, ends);
        input_init(&input, ends[0], true);
        produce(ends[1], text);
        if (rows[i].ends_before_attempt == 1) {
            input_begin(&input);
            expect_input(&input, "abc");
        }
        (void)close(ends[1]);
        ends[1] = -1;
        input_begin(&input);
        for (int attempt = rows[i].ends_before_attempt; attempt < 3; attempt++) {
            assert_true(attempt == 0 ? input.fd == ends[0] : repeat(&input));
            struct stat file;
            assert_true(fstat(input.fd, &file) == 0 && (attempt == 0 || S_ISFIFO(file.st_mode)));
            assert_int_equal(read(input.fd, got, sizeof got), sizeof text - 1);
            assert_memory_equal(got, text, sizeof text);
            assert_int_equal(read(input.fd, got, 1), 0);
        }
        finish(&input, ends);
    }
}

static void the_relay_has_the_permissions_of_its_source(void **state)
{
    struct run_input input;
    struct stat relay;
    int ends[2];
    open_source(FROM_PIPE, ends);
    assert_int_equal(fchmod(ends[0], 0666), 0);
    input_init(&input, ends[0], true);
    input_begin(&input);
    assert_int_equal(fstat(input.fd, &relay), 0);
    assert_int_equal(relay.st_mode & ACCESSPERMS, 0666);
    finish(&input, ends);
}

static void a_stream_is_repeated_and_only_what_was_read_is_consumed(void **state)
{
    static const struct {
        struct {
            const char *produced; /* before the attempt reads; NULL closes the source */
            const char *read;
        } attempts[3];
        const char *left;
    } rows[] = {
        {{{"", "."}, {"", "."}, {"", "."}}, ""},           {{{NULL, "$"}, {NULL, "$"}, {NULL, "$"}}, ""},
        {{{"abc", ""}, {"d", ""}, {NULL, ""}}, "abcd"},    {{{"abc", "a"}, {"", "ab"}, {"", "a"}}, "c"},
        {{{"abc", "abc"}, {"", ""}, {NULL, "abc$"}}, ""},  {{{"ab", "ab."}, {"", "ab."}, {"c", "abc."}}, ""},
        {{{"ab", "a"}, {NULL, "ab$"}, {NULL, "ab$"}}, ""},
    };
    for (size_t i = 0; i < 2 * ARRAY_LENGTH(rows); i++) {
        struct run_input input;
        int ends[2];
        char left[16] = "";
        begin(&input, i % 2 == 0 ? FROM_PIPE : FROM_STREAM, ends);
        for (size_t n = 0; n < ARRAY_LENGTH(rows[0].attempts); n++) {
            const char *produced = rows[i / 2].attempts[n].produced;
            if (produced != NULL) {
                produce(ends[1], produced);
            } else {
                (void)close(ends[1]);
                ends[1] = -1;
            }
            assert_true(input_relay(&input));
            expect_input(&input, rows[i / 2].attempts[n].read);
            assert_true(repeat(&input));
        }
        assert_true(!is_readable(ends[0]) || read(ends[0], left, sizeof left - 1) >= 0);
        assert_string_equal(left, rows[i / 2].left);
        finish(&input, ends);
    }
}

static void a_command_may_enlarge_its_pipe(void **state)
{
    struct run_input input;
    int ends[2];
    begin(&input, FROM_PIPE, ends);
    produce(ends[1], "ab");
    expect_input(&input, "a");
    assert_true(fcntl(input.fd, F_SETPIPE_SZ, 1 << 17) > 0);
    produce(ends[1], "c");
    expect_input(&input, "bc.");
    finish(&input, ends);
}

static void only_16_mib_are_saved(void **state)
{
    for (int extra = 0; extra <= 1; extra++) {
        static char chunk[4096];
        struct run_input input;
        int ends[2];
        begin(&input, FROM_PIPE, ends);
        for (int i = 0; i < 4096 + extra; i++) {
            size_t n = i < 4096 ? sizeof chunk : 1;
            assert_int_equal(write(ends[1], chunk, n), n);
            assert_int_equal(read_input(&input, chunk, sizeof chunk), n);
        }
        expect_input(&input, ".");
        assert_int_equal(repeat(&input), extra == 0);
        finish(&input, ends);
    }
}

static void a_reset_connection_is_not_the_end_of_the_input(void **state)
{
    for (int reads = 0; reads <= 1; reads++) {
        struct run_input input;
        int ends[2];
        begin(&input, FROM_STREAM, ends);
        produce(ends[1], reads ? "a" : "");
        expect_input(&input, reads ? "a" : "");
        produce(ends[0], "unread data turns the close into a reset");
        (void)close(ends[1]);
        ends[1] = -1;
        assert_int_equal(input_relay(&input), !reads);
        expect_input(&input, reads ? "." : "$");
        assert_int_equal(repeat(&input), !reads);
        finish(&input, ends);
    }
}

static void the_death_of_the_supervisor_is_not_the_end_of_the_input(void **state)
{
    struct run_input input;
    int ends[2];
    begin(&input, FROM_PIPE, ends);
    int command = dup(input.fd);
    int frontend = dup(input.holder[1]);
    finish(&input, ends);
    assert_false(is_readable(command));
    (void)close(frontend);
    (void)close(command);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_kind_of_input_selects_the_method),
        cmocka_unit_test(a_file_is_rewound_to_its_first_offset),
        cmocka_unit_test(a_complete_input_is_available_in_one_read),
        cmocka_unit_test(the_relay_has_the_permissions_of_its_source),
        cmocka_unit_test(a_stream_is_repeated_and_only_what_was_read_is_consumed),
        cmocka_unit_test(a_command_may_enlarge_its_pipe),
        cmocka_unit_test(only_16_mib_are_saved),
        cmocka_unit_test(a_reset_connection_is_not_the_end_of_the_input),
        cmocka_unit_test(the_death_of_the_supervisor_is_not_the_end_of_the_input),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
