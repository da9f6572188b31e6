/* Translates store.url (EA_STORE, --store) into the driver and that driver's own settings. */
#pragma once

#include "config/config.h"

/*
 * Sets `driver` and, depending on the store, `redis_urls`, `embedded_path` or `kube_lease_namespace`. The
 * PostgreSQL store reads store_urls.items[0]. Returns EA_CONFIG if one of these is set to a different value.
 */
enum err config_store_apply(struct config *config, struct error *error) EA_MUST_CHECK;

/* Whether `text` is a value without credentials, such as "embedded:/data", that needs no masking. */
bool config_store_is_name(struct str text);
