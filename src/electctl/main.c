/* The entry point of electctl, the command-line client. */
#include <unistd.h>

#include "base/fd.h"
#include "base/secret.h"
#include "electctl/command.h"

int main(int argc, char **argv)
{
    (void)fd_hold_standard();
    return command_main(argc, secret_hide_arguments(argc, argv), environ);
}
