#include "electctl/interrupt.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

/* A signal can arrive while one of the two is being written. */
static char messages[2][200];
static atomic_int current;

static void on_signal(int number)
{
    const char *message = messages[atomic_load(&current)];
    (void)!write(STDERR_FILENO, message, strlen(message));
    (void)raise(number); /* SA_RESETHAND has restored the default action. */
}

void interrupt_set_state(const char *state)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    bool is_first = messages[atomic_load(&current)][0] == '\0';
    int next = !atomic_load(&current);
    (void)snprintf(messages[next], sizeof messages[next], "electctl: interrupted; %s\n", state);
    atomic_store(&current, next);
    for (size_t i = 0; is_first && i < ARRAY_LENGTH(numbers); i++) {
        struct sigaction action;
        if (sigaction(numbers[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN) {
            action = (struct sigaction){.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
            (void)sigaction(numbers[i], &action, NULL);
        }
    }
}
