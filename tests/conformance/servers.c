#include "servers.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <hiredis/hiredis.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "server_clock.h"

#define SERVERS_MAX    16
#define PATH_BYTES     64
#define URL_BYTES      256
#define DIRECTORY_FORM "/tmp/election-servers-XXXXXX"
#define FILES_OPEN     8
#define SLOTS          16384
#define PAUSE_NS       2000000
#define US_PER_MS      1000
#define PATIENCE_MS    20000
/* A picked port may be taken by somebody else before the server binds it. */
#define PORTS_TRIED      10
#define PORT_PAIRS_TRIED 100
/* Where members of a cluster hear each other: before 7.0 nowhere else. */
#define BUS_ABOVE 10000
/* The hand moves hours at once, which must not look like a dead master. */
#define CLUSTER_TIMEOUT_MS "1000000000"

struct server {
    pid_t pid;
    int port;
    redisContext *client;
};

struct servers {
    struct servers_plan plan;
    char directory[PATH_BYTES];
    int major; /* version */
    struct server_clock *clock;
    struct server server[SERVERS_MAX]; /* [node * each + i] */
    unsigned n;
    struct server sentinel;
    char url[SERVERS_MAX][URL_BYTES];
    const char *urls[SERVERS_MAX];
    struct redis_options options;
};

__attribute__((noreturn, format(printf, 1, 2))) static void die(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)fputs("conformance: ", stderr);
    (void)vfprintf(stderr, format, args);
    (void)fputc('\n', stderr);
    va_end(args);
    exit(1); /* the servers die with us */
}

static void pause_shortly(void)
{
    (void)nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
}

/* --- time --- */

static void make_clock(struct servers *servers, const char *path)
{
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || ftruncate(fd, sizeof *servers->clock) != 0) {
        die("%s: %s", path, strerror(errno));
    }
    void *mapped = mmap(NULL, sizeof *servers->clock, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED) {
        die("%s: %s", path, strerror(errno));
    }
    (void)close(fd);
    struct clock_fake start;
    clock_fake_init(&start);
    servers->clock = mapped;
    atomic_store(&servers->clock->mono_us, start.mono.us);
    atomic_store(&servers->clock->wall_us, start.wall.us);
}

struct mono servers_mono(const struct servers *servers)
{
    return (struct mono){atomic_load(&servers->clock->mono_us)};
}

struct wall servers_wall(const struct servers *servers)
{
    return (struct wall){atomic_load(&servers->clock->wall_us)};
}

void servers_advance_us(struct servers *servers, int64_t us)
{
    (void)atomic_fetch_add(&servers->clock->mono_us, us);
    (void)atomic_fetch_add(&servers->clock->wall_us, us);
}

void servers_set_wall(struct servers *servers, struct wall wall)
{
    atomic_store(&servers->clock->wall_us, wall.us);
}

/* --- one server --- */

/* Whether this port is free; 0 is any. It is told. */
static bool bind_once(int *port)
{
    struct sockaddr_in in = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)*port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t n = sizeof in;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool bound = fd >= 0 && bind(fd, (struct sockaddr *)&in, n) == 0 &&
                 getsockname(fd, (struct sockaddr *)&in, &n) == 0;
    if (fd >= 0) {
        (void)close(fd);
    }
    *port = ntohs(in.sin_port);
    return bound;
}

static int free_port(void)
{
    int port = 0;
    if (!bind_once(&port)) {
        die("no free port: %s", strerror(errno));
    }
    return port;
}

static int free_port_of_member(void)
{
    for (int tried = 0; tried < PORT_PAIRS_TRIED; tried++) {
        int port = free_port();
        int bus_port = port + BUS_ABOVE;
        if (bus_port <= UINT16_MAX && bind_once(&bus_port)) {
            return port;
        }
    }
    die("no port is free together with the one %d above", BUS_ABOVE);
}

static const char *program(void)
{
    const char *set = getenv("EA_TEST_REDIS");
    return set != NULL ? set : "redis-server";
}

/* "Redis server v=7.0.15 ...", "Valkey server v=9.1.0 ...": 7, 9; 0: it does not say. */
static int major_version(void)
{
    char command[PATH_BYTES * 4];
    char said[PATH_BYTES * 4] = "";
    (void)snprintf(command, sizeof command, "'%s' --version", program());
    FILE *pipe = popen(command, "r"); /* NOLINT(cert-env33-c): the tester's own program */
    if (pipe != NULL) {
        (void)!fgets(said, sizeof said, pipe);
        (void)pclose(pipe);
    }
    const char *found = strstr(said, " v=");
    return found != NULL ? atoi(found + 3) : 0;
}

static redisReply *checked(const struct server *server, const char *what, redisReply *reply)
{
    if (reply == NULL || reply->type == REDIS_REPLY_ERROR) {
        die("port %d: %s: %s", server->port, what, reply != NULL ? reply->str : server->client->errstr);
    }
    return reply;
}

__attribute__((format(printf, 2, 3))) static redisReply *call(const struct server *server, const char *format,
                                                              ...)
{
    va_list args;
    va_start(args, format);
    redisReply *reply = redisvCommand(server->client, format, args);
    va_end(args);
    return checked(server, format, reply);
}

__attribute__((noreturn)) static void run(const struct servers *servers, const struct server *server,
                                          unsigned index)
{
    char port[16];
    char nodes[PATH_BYTES];
    (void)snprintf(port, sizeof port, "%d", server->port);
    (void)snprintf(nodes, sizeof nodes, "nodes-%u.conf", index);
    const char *cluster = servers->plan.mode == REDIS_CLUSTER ? "yes" : "no";
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    /* Its clock stands still unless the test moves it: jemalloc's threads would wait for it without a pause. */
    (void)execlp(program(), "redis-server", "--port", port, "--bind", "127.0.0.1", "--dir",
                 servers->directory, "--save", "", "--appendonly", "no", "--loglevel", "warning",
                 "--daemonize", "no", "--cluster-enabled", cluster, "--cluster-config-file", nodes,
                 "--cluster-node-timeout", CLUSTER_TIMEOUT_MS, "--jemalloc-bg-thread", "no",
                 servers->major >= 7 ? "--enable-debug-command" : NULL, "yes", NULL);
    (void)fprintf(stderr, "conformance: %s cannot be started: %s\n", program(), strerror(errno));
    _exit(127);
}

__attribute__((noreturn)) static void run_sentinel(const struct servers *servers)
{
    char path[PATH_BYTES + 16];
    (void)snprintf(path, sizeof path, "%s/sentinel.conf", servers->directory);
    FILE *file = fopen(path, "w");
    if (file != NULL) {
        (void)fprintf(file,
                      "port %d\nbind 127.0.0.1\nlogfile /dev/null\njemalloc-bg-thread no\nsentinel monitor "
                      "main 127.0.0.1 %d 1\n",
                      servers->sentinel.port, servers->server[0].port);
        (void)fclose(file);
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)execlp(program(), "redis-server", path, "--sentinel", NULL);
    }
    (void)fprintf(stderr, "conformance: cannot start a Sentinel: %s\n", strerror(errno));
    _exit(127);
}

static void spawn(const struct servers *servers, struct server *server)
{
    server->port = servers->plan.mode == REDIS_CLUSTER ? free_port_of_member() : free_port();
    server->pid = fork();
    if (server->pid < 0) {
        die("fork: %s", strerror(errno));
    }
    if (server->pid == 0 && server == &servers->sentinel) {
        run_sentinel(servers);
    } else if (server->pid == 0) {
        run(servers, server, (unsigned)(server - servers->server));
    }
}

/* The port may be another's, who was quicker. */
static bool is_itself(const struct server *server)
{
    char row[32];
    (void)snprintf(row, sizeof row, "\nprocess_id:%d\r", (int)server->pid);
    redisReply *reply = call(server, "INFO server");
    bool found = reply->str != NULL && strstr(reply->str, row) != NULL;
    freeReplyObject(reply);
    return found;
}

/* Who looks for a key finds it through the millisecond in which it ends. Redis 8 clears keys away as soon as that begins, if it
 * comes by; a leader, who counts 2 ms less, does not notice, but a suite that counts microseconds does. */
static void expire_when_asked(const struct server *server)
{
    freeReplyObject(call(server, "DEBUG SET-ACTIVE-EXPIRE 0"));
}

/* Waits for its first answer; one that lost its port gets another. */
static void greet(const struct servers *servers, struct server *server)
{
    for (int tried = 1, waited_ms = 0; waited_ms < PATIENCE_MS; waited_ms += PAUSE_NS / 1000000) {
        int status;
        if (waitpid(server->pid, &status, WNOHANG) == server->pid) {
            if (tried++ == PORTS_TRIED || (WIFEXITED(status) && WEXITSTATUS(status) == 127)) {
                die("redis-server on port %d ended with status %#x", server->port, (unsigned)status);
            }
            spawn(servers, server);
        }
        server->client = redisConnect("127.0.0.1", server->port);
        if (server->client == NULL) {
            die("out of memory");
        }
        if (server->client->err == 0 && is_itself(server)) {
            return;
        }
        redisFree(server->client);
        server->client = NULL;
        pause_shortly();
    }
    die("redis-server on port %d does not answer", server->port);
}

/* --- clusters --- */

static bool says(const struct server *server, const char *fact)
{
    redisReply *reply = call(server, "CLUSTER INFO");
    bool found = reply->str != NULL && strstr(reply->str, fact) != NULL;
    freeReplyObject(reply);
    return found;
}

static bool is_whole(const struct server *masters, unsigned n)
{
    char known[32];
    (void)snprintf(known, sizeof known, "cluster_known_nodes:%u\r", n);
    bool whole = true;
    for (unsigned i = 0; i < n; i++) {
        whole = whole && says(&masters[i], "cluster_state:ok") && says(&masters[i], known);
    }
    return whole;
}

/* One by one, as servers before 7.0 are told. */
static void give_slots(const struct server *server, unsigned first, unsigned end)
{
    static char digits[SLOTS][sizeof "16383"];
    static const char *words[SLOTS + 2] = {"CLUSTER", "ADDSLOTS"};
    int n = 2;
    for (unsigned slot = first; slot < end; slot++) {
        (void)snprintf(digits[slot], sizeof digits[slot], "%u", (uint16_t)slot);
        words[n++] = digits[slot];
    }
    freeReplyObject(checked(server, "CLUSTER ADDSLOTS", redisCommandArgv(server->client, n, words, NULL)));
}

static void join(const struct server *masters, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        give_slots(&masters[i], SLOTS * i / n, SLOTS * (i + 1) / n);
        freeReplyObject(call(&masters[i], "CLUSTER SET-CONFIG-EPOCH %u", i + 1));
    }
    for (unsigned i = 1; i < n; i++) {
        freeReplyObject(call(&masters[0], "CLUSTER MEET 127.0.0.1 %d", masters[i].port));
    }
}

static void form_clusters(struct servers *servers)
{
    unsigned each = servers->plan.each;
    for (unsigned i = 0; i < servers->plan.nodes; i++) {
        join(&servers->server[i * each], each);
    }
    for (unsigned i = 0, waited_ms = 0; i < servers->plan.nodes;) {
        if (is_whole(&servers->server[i * each], each)) {
            i++;
            continue;
        }
        servers_advance_us(servers, 50 * US_PER_MS); /* they gossip by the clock */
        pause_shortly();
        waited_ms += PAUSE_NS / 1000000;
        if (waited_ms > PATIENCE_MS) {
            die("the servers do not form a cluster");
        }
    }
}

/* --- all --- */

static void name_nodes(struct servers *servers)
{
    const struct servers_plan *plan = &servers->plan;
    for (unsigned i = 0; i < plan->nodes; i++) {
        char *url = servers->url[i];
        int n = snprintf(url, URL_BYTES, "redis://127.0.0.1:%d", servers->server[i * plan->each].port);
        for (unsigned k = 1; k < plan->each; k++) {
            n += snprintf(url + n, URL_BYTES - (size_t)n, "%saddr=127.0.0.1:%d", k == 1 ? "?" : "&",
                          servers->server[i * plan->each + k].port);
        }
        servers->urls[i] = url;
    }
    if (plan->sentinel) {
        (void)snprintf(servers->url[0], URL_BYTES, "redis://127.0.0.1:%d?master_name=main",
                       servers->sentinel.port);
    }
    servers->options = (struct redis_options){
        .mode = plan->mode,
        .layout = plan->layout,
        .urls = servers->urls,
        .n_urls = plan->nodes,
        .prefix = "ela",
        .operation_timeout_ms = 3000,
        .old_servers = plan->old,
    };
}

/* LD_PRELOAD cannot hold a path with a space, so this path refers to a descriptor that stays open. */
static const char *clock_library(void)
{
    static char path[64];
    if (path[0] == '\0') {
        int fd = open(SERVER_CLOCK_LIBRARY, O_RDONLY | O_CLOEXEC);
        if (fd < 0) {
            die("%s: %s", SERVER_CLOCK_LIBRARY, strerror(errno));
        }
        (void)snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)getpid(), fd);
    }
    return path;
}

struct servers *servers_start(const struct servers_plan *plan)
{
    char path[PATH_BYTES + 16];
    struct servers *servers = mem_zalloc(sizeof *servers);
    servers->plan = *plan;
    servers->major = major_version(); /* before the clock is loaded into what we start */
    servers->n = plan->nodes * plan->each;
    if (servers->n > SERVERS_MAX) {
        die("more than %d servers", SERVERS_MAX);
    }
    (void)snprintf(servers->directory, sizeof servers->directory, "%s", DIRECTORY_FORM);
    if (mkdtemp(servers->directory) == NULL) {
        die("%s: %s", servers->directory, strerror(errno));
    }
    (void)snprintf(path, sizeof path, "%s/clock", servers->directory);
    make_clock(servers, path);
    /* Ours has asked for nothing to be loaded any more: this is for the children. */
    if (setenv("LD_PRELOAD", clock_library(), 1) != 0 || setenv(SERVER_CLOCK_VARIABLE, path, 1) != 0) {
        die("out of memory");
    }
    for (unsigned i = 0; i < servers->n; i++) {
        spawn(servers, &servers->server[i]);
    }
    for (unsigned i = 0; i < servers->n; i++) {
        greet(servers, &servers->server[i]);
        expire_when_asked(&servers->server[i]);
    }
    if (plan->sentinel) {
        spawn(servers, &servers->sentinel);
        greet(servers, &servers->sentinel);
    }
    if (plan->mode == REDIS_CLUSTER) {
        form_clusters(servers);
    }
    name_nodes(servers);
    return servers;
}

static int remove_entry(const char *path, const struct stat *stat, int type, struct FTW *ftw)
{
    return remove(path);
}

static void stop(const struct server *server)
{
    redisFree(server->client);
    (void)kill(server->pid, SIGKILL);
    (void)waitpid(server->pid, NULL, 0);
}

void servers_stop(struct servers *servers)
{
    for (unsigned i = 0; i < servers->n; i++) {
        stop(&servers->server[i]);
    }
    if (servers->plan.sentinel) {
        stop(&servers->sentinel);
    }
    (void)munmap(servers->clock, sizeof *servers->clock);
    (void)nftw(servers->directory, remove_entry, FILES_OPEN, FTW_DEPTH | FTW_PHYS);
    mem_free(servers);
}

const struct redis_options *servers_options(const struct servers *servers)
{
    return &servers->options;
}

int servers_port(const struct servers *servers, unsigned index)
{
    return servers->server[index].port;
}

static void tell_all(struct servers *servers, const char *command)
{
    for (unsigned i = 0; i < servers->n; i++) {
        if (redisAppendCommand(servers->server[i].client, command) != REDIS_OK) {
            die("out of memory");
        }
        int done = 0;
        while (done == 0) {
            if (redisBufferWrite(servers->server[i].client, &done) != REDIS_OK) {
                die("port %d: %s", servers->server[i].port, servers->server[i].client->errstr);
            }
        }
    }
    for (unsigned i = 0; i < servers->n; i++) {
        void *reply = NULL;
        if (redisGetReply(servers->server[i].client, &reply) != REDIS_OK) {
            die("port %d: %s", servers->server[i].port, servers->server[i].client->errstr);
        }
        freeReplyObject(reply);
    }
}

void servers_empty(struct servers *servers)
{
    tell_all(servers, "FLUSHALL");
}

void servers_hear(struct servers *servers)
{
    tell_all(servers, "PING");
    if (servers->plan.sentinel) {
        freeReplyObject(call(&servers->sentinel, "PING"));
    }
}

uint64_t servers_calls(struct servers *servers, const char *command)
{
    char row[64];
    uint64_t calls = 0;
    (void)snprintf(row, sizeof row, "cmdstat_%s:calls=", command);
    for (unsigned i = 0; i < servers->n; i++) {
        redisReply *reply = call(&servers->server[i], "INFO commandstats");
        const char *found = reply->str != NULL ? strstr(reply->str, row) : NULL;
        calls += found != NULL ? strtoull(found + strlen(row), NULL, 10) : 0;
        freeReplyObject(reply);
    }
    return calls;
}
