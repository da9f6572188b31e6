#include "kube/client/libcurl.h"

#include <dlfcn.h>
#include <pthread.h>

#include "kube/kube.h"

struct libcurl libcurl;
static struct error load_error;
static unsigned loaded_version;

static void *find(void *library, const char *name)
{
    void *function = library != NULL ? dlsym(library, name) : NULL;
    if (function == NULL && load_error.code == EA_OK) {
        (void)error_set(&load_error, EA_CONFIG,
                        "cannot load libcurl, which Kubernetes access requires: %.100s; install the package "
                        "libcurl4 (libcurl on RHEL and Fedora)",
                        dlerror());
    }
    return function;
}

static void load(void)
{
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
#define F(name) *(void **)&libcurl.name = find(library, "curl_" #name);
    LIBCURL_FUNCTIONS(F)
#undef F
    if (load_error.code != EA_OK) {
        return;
    }
    const curl_version_info_data *info = libcurl.version_info(CURLVERSION_FIRST);
    loaded_version = info->version_num;
    if (!libcurl_is_at_least(7, 76)) {
        (void)error_set(&load_error, EA_CONFIG,
                        "cannot load libcurl, which Kubernetes access requires: version 7.76 or later is "
                        "required, got %.32s",
                        info->version);
    }
}

enum err libcurl_load(struct error *error)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, load);
    return load_error.code != EA_OK ? error_set(error, EA_CONFIG, "%s", load_error.text) : EA_OK;
}

bool libcurl_is_at_least(unsigned major, unsigned minor)
{
    return loaded_version >= CURL_VERSION_BITS(major, minor, 0U);
}

const char *kube_library_error(void)
{
    return load_error.code != EA_OK ? load_error.text : NULL;
}
