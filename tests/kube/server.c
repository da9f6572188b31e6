#include "server.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define ARGS_MAX 24

static void give_up(const char *what)
{
    perror(what);
    exit(EXIT_FAILURE);
}

void kube_server_start(struct kube_server *server, const char *kubeconfig, const char *const *more)
{
    const char *argv[ARGS_MAX] = {"python3", "-B", API_SERVER, "--kubeconfig", kubeconfig};
    int input[2];
    int output[2];
    char said[256];
    for (size_t n = 5; more != NULL && *more != NULL && n < ARGS_MAX - 1; more++) {
        argv[n++] = *more;
    }
    if (pipe2(input, O_CLOEXEC) != 0 || pipe2(output, O_CLOEXEC) != 0) {
        give_up("pipe");
    }
    server->pid = fork();
    if (server->pid < 0) {
        give_up("fork");
    }
    if (server->pid == 0) {
        (void)dup2(input[0], STDIN_FILENO);
        (void)dup2(output[1], STDOUT_FILENO);
        (void)execvp(argv[0], (char *const *)(const void *)argv);
        _exit(127);
    }
    (void)close(input[0]);
    (void)close(output[1]);
    server->input = input[1];
    server->output = output[0];
    ssize_t n = read(server->output, said, sizeof said - 1); /* {"url": ..., "port": N}, when it serves */
    said[n > 0 ? n : 0] = '\0';
    const char *port = strstr(said, "\"port\": ");
    if (port == NULL) {
        (void)fprintf(stderr, "%s does not start\n", API_SERVER);
        exit(EXIT_FAILURE);
    }
    server->port = (unsigned)strtoul(port + strlen("\"port\": "), NULL, 10);
}

void kube_server_stop(struct kube_server *server)
{
    (void)close(server->input);
    (void)waitpid(server->pid, NULL, 0);
    (void)close(server->output);
}
