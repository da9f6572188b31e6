/* Looks up store drivers by name. Separate from store.c so that libelection does not link every driver. */
#include "base/buf.h"
#include "base/mem.h"
#include "store/driver.h"

#define STORE(name) extern const struct store_ops store_##name##_ops;
#include "store/stores.def"
#undef STORE

static const struct {
    const char *name;
    const struct store_ops *ops;
} stores[] = {
#define STORE(name) {#name, &store_##name##_ops},
#include "store/stores.def"
#undef STORE
};

/*
 * Returns the driver with this name. If there is none, returns NULL and sets an error that lists the valid
 * names.
 */
static const struct store_ops *find_driver(const char *driver, struct error *error)
{
    for (size_t i = 0; i < ARRAY_LENGTH(stores); i++) {
        if (str_eq(str_of(stores[i].name), str_of(driver))) {
            return stores[i].ops;
        }
    }
    char escaped[64];
    struct buf names = BUF_EMPTY;
    for (size_t i = 0; i < ARRAY_LENGTH(stores); i++) {
        buf_format(&names, "%s%s", i > 0 ? ", " : "", stores[i].name);
    }
    (void)str_escape(str_of(driver), escaped, sizeof escaped);
    (void)error_set(error, EA_CONFIG, "unknown store \"%s\"; valid stores: %.*s", escaped,
                    STR_ARG(buf_str(&names)));
    buf_fini(&names);
    return NULL;
}

void *store_settings(const char *driver, const struct config *config, struct arena *arena)
{
    const struct store_ops *ops = find_driver(driver, NULL);
    return ops != NULL && ops->settings != NULL ? ops->settings(config, arena) : NULL;
}

enum err store_open(struct store **out, const struct store_options *options, struct error *error)
{
    const struct store_ops *ops = find_driver(options->driver, error);
    return ops != NULL ? store_open_driver(out, ops, options, error) : EA_CONFIG;
}

enum err store_check(const struct store_options *options, struct error *error)
{
    const struct store_ops *ops = find_driver(options->driver, error);
    if (ops == NULL) {
        return EA_CONFIG;
    }
    return ops->check != NULL ? ops->check(options, error) : EA_OK;
}
