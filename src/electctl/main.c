/*
 * electctl: elections from the command line.
 */
#include <stdio.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/thread.h"
#include "electctl/command.h"

int main(int argc, char **argv)
{
    (void)fd_hold_standard();
    int status = command_main(argc, argv, environ);
    if (thread_any_abandoned()) {
        (void)fflush(stdout);
        _exit(status);
    }
    return status;
}
