#include "database.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "store/postgres/libpq.h"

static struct {
    pid_t pid;
    FILE *channel; /* the helper's standard input and output */
    PGconn *conn;
    char url[256];
    unsigned stores;
    struct postgres_options options;
} database;

static void require(bool condition, const char *message)
{
    if (!condition) {
        (void)fprintf(stderr, "test database: %s\n", message);
        exit(EXIT_FAILURE);
    }
}

static void execute(const char *sql)
{
    if (database.conn == NULL) {
        return;
    }
    require(libpq.sendQuery(database.conn, sql), sql);
    for (PGresult *result; (result = libpq.getResult(database.conn)) != NULL; libpq.clear(result)) {
        require(libpq.resultStatus(result) == PGRES_COMMAND_OK, libpq.resultErrorMessage(result));
    }
}

void test_database_start(const char *access)
{
    struct error error = ERROR_NONE;
    int ends[2];
    require(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0, "socketpair failed");
    database.pid = fork();
    if (database.pid == 0) {
        if (dup2(ends[1], STDIN_FILENO) >= 0 && dup2(ends[1], STDOUT_FILENO) >= 0 &&
            chdir(HARNESS_PARENT) == 0) {
            (void)execlp("python3", "python3", "-B", "-m", "harness.postgres", access, NULL);
        }
        _exit(127);
    }
    (void)close(ends[1]);
    database.channel = fdopen(ends[0], "r");
    require(database.channel != NULL && fscanf(database.channel, "%255s", database.url) == 1,
            "the server did not start");
    require(libpq_prepare(database.url, &error) == EA_OK, error.text);
    database.conn =
        libpq.connectdbParams((const char *[]){"dbname", NULL}, (const char *[]){database.url, NULL}, 1);
    execute("CREATE TABLE clock AS SELECT now() AS at;"
            "CREATE FUNCTION clock_timestamp() RETURNS timestamptz LANGUAGE sql AS 'SELECT at FROM clock'");
}

void test_database_stop(void)
{
    if (database.conn != NULL) {
        libpq.finish(database.conn);
        database.conn = NULL;
        (void)fclose(database.channel);
        (void)waitpid(database.pid, NULL, 0);
    }
}

void test_database_advance_us(int64_t us)
{
    char sql[128];
    (void)snprintf(sql, sizeof sql, "UPDATE clock SET at = at + %" PRId64 " * interval '1 us'", us);
    execute(sql);
}

void test_database_settle(void)
{
    execute("BEGIN; LOCK election.bench_records; COMMIT");
}

const struct postgres_options *test_database_options(void)
{
    /* Only the first store creates the tables, which costs more than most tests. */
    if (database.stores++ > 0) {
        execute("DELETE FROM election.bench_records");
    }
    database.options = (struct postgres_options){.url = database.url, .prefix = "bench"};
    return &database.options;
}
