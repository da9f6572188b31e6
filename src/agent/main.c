/*
 * The entry point of election-agent. The logic is in program.c, so that tests can build the same program with
 * hooks.
 */
#include "agent/program.h"

int main(int argc, char **argv)
{
    return agent_program(argc, argv, &(struct agent_test_hooks){.store = NULL});
}
