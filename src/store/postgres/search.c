/*
 * Searches for another primary while the store's connection waits for a response.
 *
 * A dead host cannot be told from a slow one, so the connection keeps its time limits. Meanwhile every other
 * address is checked on a connection of its own, and host names are resolved again because a failover can
 * change their addresses. The store moves to a server that commits a test write before the current one
 * responds, unless it is a former primary (timeline.c). Any response ends the search.
 */
#include "base/log.h"
#include "store/postgres/internal.h"

/* A working server gets longer to respond, because a search costs each standby a login by every process. */
#define FIRST_CHECK_MS    1000
#define CHECK_INTERVAL_MS 500

/* The lookup of a host's addresses, or the check of one address. */
struct pg_check {
    struct list link;
    struct postgres *pg;
    struct pg_connection connection;
    struct pg_sql sql;
    enum pg_message message;
    bool is_lookup;
    bool is_running;
    bool is_current_server; /* the address leads to the store's server, so it is not checked again */
};

static bool is_waiting(const struct postgres *pg)
{
    const struct pg_connection *c = &pg->connection;
    return c->busy || c->attempt != NULL || c->lookup != NULL;
}

static void end_check(struct pg_check *check)
{
    pg_close(&check->connection);
    check->is_running = false;
}

static void send_check(struct pg_check *check, enum pg_message message)
{
    check->message = message;
    pg_send(&check->connection, check->sql.text.p);
    buf_clear(&check->sql.text);
}

static void move_to(struct pg_check *check)
{
    struct postgres *pg = check->pg;
    end_check(check);
    if (!is_waiting(pg)) {
        return;
    }
    if (pg_is_up(&pg->state)) {
        log_warning("postgres", "PostgreSQL server does not respond; moving to another that accepts writes",
                    LOG_TEXT("from", pg->connection.host->label),
                    LOG_TEXT("to", check->connection.host->label));
    }
    struct pg_failure failure;
    pg_failure_set(&failure, PG_TRANSIENT, "no response, and another server accepts writes");
    pg->search.found = &check->connection;
    pg_fail(&pg->connection, &failure);
}

static void handle_inspection(struct pg_check *check, PGresult *const *results, size_t n)
{
    struct postgres *pg = check->pg;
    struct pg_server server;
    struct pg_failure failure;
    if (!pg_inspect_read(&check->sql, &check->connection, results, n, &server, &failure) ||
        !pg_server_is_primary(&server, true, pg->cas.options.read_only, &failure) ||
        !pg_timeline_admits(pg, &check->connection, &server, &failure)) {
        end_check(check);
    } else if (pg->message != PG_CONNECT && pg->message != PG_INSPECT &&
               strcmp(server.started, pg->server.started) == 0) {
        /* Moving would only repeat a slow message on the same server, perhaps forever. */
        check->is_current_server = true;
        end_check(check);
    } else if (server.has_tables && !pg->cas.options.read_only) {
        pg_sql_add(&check->sql, check->connection.conn, PG_OWN_ROLE "SET LOCAL statement_timeout = 2000;",
                   STR(""));
        pg_probe_add(&check->sql, check->connection.conn, pg->process_id);
        send_check(check, PG_PROBE);
    } else if (server.has_tables || !pg_was_ever_up(&pg->state)) {
        move_to(check);
    } else {
        end_check(check); /* a promoted standby would have the tables */
    }
}

static void on_ready(struct pg_connection *connection, PGresult *const *results, size_t n)
{
    struct pg_check *check = CONTAINER_OF(connection, struct pg_check, connection);
    if (check->message == PG_CONNECT) {
        pg_inspect_build(&check->sql, connection, check->pg->denied_catalogs);
        send_check(check, PG_INSPECT);
    } else if (check->message == PG_INSPECT) {
        handle_inspection(check, results, n);
    } else {
        move_to(check);
    }
}

/* Failures are not reported here, because the store's own connection tries every address in turn. */
static void on_failure(struct pg_connection *connection, const struct pg_failure *failure)
{
    struct pg_check *check = CONTAINER_OF(connection, struct pg_check, connection);
    if (check->message == PG_INSPECT) {
        (void)pg_inspect_omit(&check->pg->denied_catalogs, failure);
    }
    end_check(check);
}

static bool uses_address(const struct pg_connection *c, const struct pg_host *host, const char *address)
{
    return c->host == host && c->address < c->n_addresses && strcmp(c->addresses[c->address], address) == 0;
}

/*
 * Returns a check for the caller to start, or NULL if there is already one for this address. A NULL address
 * stands for the host's lookup.
 */
static struct pg_check *new_check(struct postgres *pg, const struct pg_host *host, const char *address)
{
    struct pg_check *check = NULL;
    for (struct list *at = pg->search.checks.next; at != &pg->search.checks; at = at->next) {
        struct pg_check *other = CONTAINER_OF(at, struct pg_check, link);
        if (!other->is_running && !other->is_current_server) {
            check = other;
        } else if (address == NULL ? other->is_lookup && other->connection.host == host
                                   : !other->is_lookup && uses_address(&other->connection, host, address)) {
            return NULL;
        }
    }
    if (check == NULL) {
        check = mem_zalloc(sizeof *check);
        check->pg = pg;
        list_insert(&pg->search.checks, &check->link);
    }
    check->connection = (struct pg_connection){.loop = pg->cas.loop,
                                               .target = &pg->target,
                                               .connect_ms = pg->connection.connect_ms,
                                               .response_ms = pg->connection.response_ms,
                                               .on_ready = on_ready,
                                               .on_failure = on_failure};
    memcpy(check->sql.prefix, pg->sql.prefix, sizeof check->sql.prefix);
    memcpy(check->sql.schema, pg->sql.schema, sizeof check->sql.schema);
    check->sql.table_oid = pg->sql.table_oid;
    check->message = PG_CONNECT;
    check->is_lookup = address == NULL;
    check->is_running = true;
    return check;
}

static void on_resolved(struct pg_connection *resolved)
{
    struct pg_check *lookup = CONTAINER_OF(resolved, struct pg_check, connection);
    for (size_t i = 0; i < resolved->n_addresses; i++) {
        struct pg_check *check = uses_address(&lookup->pg->connection, resolved->host, resolved->addresses[i])
                                     ? NULL
                                     : new_check(lookup->pg, resolved->host, resolved->addresses[i]);
        if (check != NULL) {
            pg_connect_to(&check->connection, resolved, i);
        }
    }
    end_check(lookup);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct postgres *pg = CONTAINER_OF(timer, struct postgres, search.timer);
    if (!is_waiting(pg)) {
        pg_search_stop(pg);
        return;
    }
    loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), CHECK_INTERVAL_MS));
    for (size_t i = 0; i < pg->target.n_hosts; i++) {
        struct pg_check *lookup = new_check(pg, &pg->target.hosts[i], NULL);
        if (lookup != NULL) {
            lookup->connection.on_resolved = on_resolved;
            pg_connect(&lookup->connection, &pg->target.hosts[i]);
        }
    }
}

void pg_search_init(struct postgres *pg)
{
    list_init(&pg->search.checks);
    pg->search.timer.fire = on_timer;
}

void pg_search_schedule(struct postgres *pg)
{
    if (pg->target.n_hosts > 1 || pg->target.hosts[0].needs_lookup) {
        loop_timer_start(
            pg->cas.loop, &pg->search.timer,
            mono_add_ms(loop_now(pg->cas.loop), pg_is_up(&pg->state) ? FIRST_CHECK_MS : CHECK_INTERVAL_MS));
    }
}

void pg_search_stop(struct postgres *pg)
{
    loop_timer_stop(pg->cas.loop, &pg->search.timer);
    for (struct list *at = pg->search.checks.next; at != &pg->search.checks; at = at->next) {
        struct pg_check *check = CONTAINER_OF(at, struct pg_check, link);
        if (check->is_running) {
            end_check(check);
        }
        check->is_current_server = check->is_current_server && pg->connection.conn != NULL;
    }
}

void pg_search_fini(struct postgres *pg)
{
    pg_search_stop(pg);
    for (struct list *at = pg->search.checks.next; at != &pg->search.checks;) {
        struct pg_check *check = CONTAINER_OF(at, struct pg_check, link);
        at = at->next;
        buf_fini(&check->sql.text);
        mem_free(check);
    }
}
