#include "store/postgres/libpq.h"

#include <dlfcn.h>
#include <pthread.h>

struct libpq libpq;
static struct error load_error;

static void *find(void *library, const char *name)
{
    void *function = library != NULL ? dlsym(library, name) : NULL;
    if (function == NULL && load_error.code == EA_OK) {
        (void)error_set(&load_error, EA_CONFIG,
                        "cannot load the PostgreSQL client library: %.120s; install the package libpq5 "
                        "(libpq on RHEL and Fedora)",
                        dlerror());
    }
    return function;
}

static void load(void)
{
    void *library = dlopen("libpq.so.5", RTLD_NOW | RTLD_LOCAL);
#define F(name) *(void **)&libpq.name = find(library, "PQ" #name);
    LIBPQ_FUNCTIONS(F)
#undef F
    *(void **)&libpq.gssEncInUse = library != NULL ? dlsym(library, "PQgssEncInUse") : NULL;
}

enum err libpq_load(struct error *error)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, load);
    return load_error.code != EA_OK ? error_set(error, EA_CONFIG, "%s", load_error.text) : EA_OK;
}
