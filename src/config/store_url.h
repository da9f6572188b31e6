/* Translates store.url (EA_STORE, --store) into the driver and that driver's own settings. */
#pragma once

#include "config/config.h"

/*
 * Derives `driver` from store.url and, depending on the store, also `redis_urls`, `embedded_path` or
 * `kube_lease_namespace`. Returns EA_CONFIG if the user set one of those to a conflicting value. The
 * PostgreSQL store needs no derived setting, because it reads store_urls.items[0].
 */
enum err config_store_apply(struct config *config, struct error *error) EA_MUST_CHECK;

/*
 * Returns true if `text` selects a store by name instead of by URL, such as "embedded:/data". Such a value
 * contains no password to mask.
 */
bool config_store_is_name(struct str text);
