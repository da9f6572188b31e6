#include "store/embedded/database.h"

#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <lmdb.h>

#include "base/mem.h"

/* Limits of LMDB's memory map. The map reserves only address space, and the file grows as it is written. */
#define MAP_BYTES_MIN ((size_t)64 * 1024 * 1024)
#define MAP_BYTES_MAX ((size_t)1024 * 1024 * 1024 * 1024)
#define FILE_MODE     0600

struct database {
    MDB_env *env; /* NULL after a failed write, until the next write reopens it */
    MDB_dbi dbi;
    size_t map_bytes;
    bool sync;
    char path[4096];
};

struct database_txn {
    MDB_txn *txn;
    MDB_dbi dbi;
    int error_code; /* the LMDB error code or errno of the failed operation */
};

static enum err fail(const struct database *db, struct error *error, const char *action, int code)
{
    switch (code) {
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
        return error_set(error, EA_FULL, "cannot %s %s: %s", action, db->path, mdb_strerror(code));
    case EIO: /* LMDB also reports a partial write as EIO */
        return error_set(error, EA_FULL, "cannot %s %s: %s, or the disk is full", action, db->path,
                         mdb_strerror(code));
    default:
        return error_set(error, EA_IO, "cannot %s %s: %s", action, db->path, mdb_strerror(code));
    }
}

static int open_env(struct database *db)
{
    unsigned flags = MDB_NOSUBDIR | MDB_NOLOCK | MDB_NOTLS | MDB_NORDAHEAD | (db->sync ? 0 : MDB_NOSYNC);
    MDB_txn *txn = NULL;
    int code = mdb_env_create(&db->env);
    if (code != 0) {
        db->env = NULL;
        return code;
    }
    code = mdb_env_set_mapsize(db->env, db->map_bytes);
    if (code == 0) {
        code = mdb_env_open(db->env, db->path, flags, FILE_MODE);
    }
    if (code == 0) {
        code = mdb_txn_begin(db->env, NULL, MDB_RDONLY, &txn);
    }
    if (code == 0) {
        code = mdb_dbi_open(txn, NULL, 0, &db->dbi);
        mdb_txn_abort(txn);
    }
    if (code != 0) {
        mdb_env_close(db->env);
        db->env = NULL;
    }
    return code;
}

enum err database_new(struct database **out, const char *path, size_t bytes, bool sync, struct error *error)
{
    struct database *db = mem_zalloc(sizeof *db);
    enum err err = EA_OK;
    int n = snprintf(db->path, sizeof db->path, "%s", path);
    db->sync = sync;
    db->map_bytes = MAP_BYTES_MIN;
    while (db->map_bytes < bytes && db->map_bytes < MAP_BYTES_MAX) {
        db->map_bytes *= 2;
    }
    if (n < 0 || (size_t)n >= sizeof db->path) {
        err = error_set(error, EA_CONFIG, "the path of the database is too long");
        goto out;
    }
    /* `path` is never the live database. Any file at that path was left by an interrupted startup. */
    (void)unlink(path);
    int code = open_env(db);
    if (code != 0) {
        err = fail(db, error, "create", code);
        goto out;
    }
    *out = db;
    db = NULL;
out:
    mem_free(db);
    return err;
}

void database_free(struct database *db)
{
    if (db != NULL && db->env != NULL) {
        mdb_env_close(db->env);
    }
    mem_free(db);
}

void database_renamed(struct database *db, const char *path)
{
    (void)snprintf(db->path, sizeof db->path, "%s", path);
}

/*
 * Reopens the LMDB environment if a failure closed it. Fails if the file is missing, because opening a
 * missing file would make LMDB silently create an empty database.
 */
static int reopen_env(struct database *db)
{
    if (db->env != NULL) {
        return 0;
    }
    return access(db->path, F_OK) == 0 ? open_env(db) : errno;
}

/*
 * Attempts the transaction once. Returns 0 or an LMDB error code. MDB_MAP_FULL means that a larger map would
 * help.
 */
static int write_once(struct database *db, enum err (*fill)(struct database_txn *txn, void *arg), void *arg)
{
    struct database_txn txn = {.dbi = db->dbi};
    int code = mdb_txn_begin(db->env, NULL, 0, &txn.txn);
    if (code != 0) {
        return code;
    }
    if (fill(&txn, arg) != EA_OK) {
        mdb_txn_abort(txn.txn);
        /* `fill` can fail only in database_put() or database_delete(), and both set error_code. */
        assert(txn.error_code != 0);
        return txn.error_code;
    }
    return mdb_txn_commit(txn.txn);
}

static void close_env(struct database *db)
{
    mdb_env_close(db->env);
    db->env = NULL;
}

enum err database_write(struct database *db, enum err (*fill)(struct database_txn *txn, void *arg), void *arg,
                        struct error *error)
{
    int code = reopen_env(db);
    if (code == 0) {
        code = write_once(db, fill, arg);
    }
    while (code == MDB_MAP_FULL && db->map_bytes < MAP_BYTES_MAX) {
        code = mdb_env_set_mapsize(db->env, db->map_bytes * 2);
        if (code == 0) {
            db->map_bytes *= 2;
            code = write_once(db, fill, arg);
        }
    }
    if (code == 0) {
        return EA_OK;
    }
    enum err err = fail(db, error, "write", code);
    if (db->env != NULL) {
        /* A failed write can leave LMDB's in-memory state inconsistent, so discard it. */
        close_env(db);
    }
    return err;
}

static enum err check_result(struct database_txn *txn, int code)
{
    if (code == 0) {
        return EA_OK;
    }
    txn->error_code = code;
    return EA_IO;
}

static MDB_val val_of(struct str s)
{
    return (MDB_val){.mv_size = s.n, .mv_data = (void *)s.p};
}

enum err database_put(struct database_txn *txn, struct str key, struct str value)
{
    MDB_val k = val_of(key);
    MDB_val v = val_of(value);
    return check_result(txn, mdb_put(txn->txn, txn->dbi, &k, &v, 0));
}

enum err database_delete(struct database_txn *txn, struct str key)
{
    MDB_val k = val_of(key);
    int code = mdb_del(txn->txn, txn->dbi, &k, NULL);
    return check_result(txn, code == MDB_NOTFOUND ? 0 : code);
}

enum err database_sync(struct database *db, struct error *error)
{
    int code = reopen_env(db);
    if (code == 0) {
        code = mdb_env_sync(db->env, 1);
    }
    return code == 0 ? EA_OK : fail(db, error, "sync", code);
}

void database_set_sync(struct database *db, bool sync)
{
    db->sync = sync;
    if (db->env != NULL) {
        (void)mdb_env_set_flags(db->env, MDB_NOSYNC, !sync);
    }
}

enum err database_for_each(struct database *db,
                           enum err (*visit)(void *arg, struct str key, struct str value,
                                             struct error *error),
                           void *arg, struct error *error)
{
    MDB_txn *txn = NULL;
    MDB_cursor *cursor = NULL;
    enum err err = EA_OK;
    int code = mdb_txn_begin(db->env, NULL, MDB_RDONLY, &txn);
    if (code == 0) {
        code = mdb_cursor_open(txn, db->dbi, &cursor);
    }
    while (code == 0 && err == EA_OK) {
        MDB_val k;
        MDB_val v;
        code = mdb_cursor_get(cursor, &k, &v, MDB_NEXT);
        if (code == 0) {
            err = visit(arg, (struct str){k.mv_data, k.mv_size}, (struct str){v.mv_data, v.mv_size}, error);
        }
    }
    if (err == EA_OK && code != MDB_NOTFOUND) {
        err = fail(db, error, "read", code);
    }
    if (cursor != NULL) {
        mdb_cursor_close(cursor);
    }
    if (txn != NULL) {
        mdb_txn_abort(txn);
    }
    return err;
}
