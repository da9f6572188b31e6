/*
 * Loads libcurl on first use, because it needs about thirty other libraries that users without Kubernetes
 * should not have to install. The function table is process-wide and is never unloaded.
 */
#pragma once

#include <curl/curl.h>

#include "base/error.h"

/* clang-format off */
#define LIBCURL_FUNCTIONS(F) \
    F(easy_cleanup) F(easy_getinfo) F(easy_init) F(easy_reset) F(easy_setopt) F(easy_strerror) F(free) \
    F(global_cleanup) F(global_init) F(multi_add_handle) F(multi_assign) F(multi_cleanup) \
    F(multi_info_read) F(multi_init) F(multi_remove_handle) F(multi_setopt) F(multi_socket_action) \
    F(slist_append) F(slist_free_all) F(url) F(url_cleanup) F(url_get) F(url_set) F(version_info)
/* clang-format on */

/* libcurl.easy_init is curl_easy_init, and so on. Valid after libcurl_load() has succeeded. */
extern struct libcurl {
#define F(name) typeof(curl_##name) *(name);
    LIBCURL_FUNCTIONS(F)
#undef F
} libcurl;

/* Loads the library once. Any thread may call this. */
enum err libcurl_load(struct error *error);

/* The loaded library can be older than the header: RHEL 9 has 7.76, and Ubuntu 22.04 has 7.81. */
bool libcurl_is_at_least(unsigned major, unsigned minor);
