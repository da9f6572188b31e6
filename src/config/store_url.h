/* Translates store.url (EA_STORE, --store) into the driver and that driver's own settings. */
#pragma once

#include "config/config.h"

/*
 * Sets `driver` from store.url. For Redis, the embedded store or Kubernetes, it also sets `redis_urls`,
 * `embedded_path` or `kube_lease_namespace`. Returns EA_CONFIG if the user gave one of these settings a value
 * that conflicts with store.url.
 *
 * The PostgreSQL store reads its URL directly from store_urls.items[0].
 */
enum err config_store_apply(struct config *config, struct error *error);

/*
 * Returns true if `text` selects a store by name instead of by URL, such as "embedded:/data". Such a value
 * contains no password to mask.
 */
bool config_store_is_name(struct str text);
