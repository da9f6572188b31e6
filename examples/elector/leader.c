/*
 * Queries the elector sidecar and prints whether this pod is the leader: cc leader.c -o leader -lcurl
 *
 * ELECTOR_GET_URL is the sidecar (default: http://localhost:6060/). POD_NAME defaults to the host name.
 */
#include <curl/curl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct response {
    char text[1024];
    size_t n;
};

static size_t keep(char *bytes, size_t size, size_t n, void *user)
{
    struct response *response = user;
    if (size * n >= sizeof response->text - response->n) {
        return 0; /* abort an oversized response */
    }
    memcpy(response->text + response->n, bytes, size * n);
    response->n += size * n;
    return size * n;
}

static bool leads(const char *url, const char *me)
{
    struct response response = {.n = 0};
    char wanted[300];
    /* Pod names need no JSON escaping, so a substring match is exact. */
    snprintf(wanted, sizeof wanted, "\"name\":\"%s\"", me);
    CURL *curl = curl_easy_init();
    if (curl == NULL) {
        return false;
    }
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, 2L);
    curl_easy_setopt(curl, CURLOPT_FAILONERROR, 1L);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, keep);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &response);
    bool ok = curl_easy_perform(curl) == CURLE_OK;
    curl_easy_cleanup(curl);
    return ok && strstr(response.text, wanted) != NULL;
}

int main(void)
{
    const char *url = getenv("ELECTOR_GET_URL");
    const char *me = getenv("POD_NAME");
    char host[256] = "";
    gethostname(host, sizeof host - 1);
    if (me == NULL || me[0] == '\0') { /* an empty name would match an election without a leader */
        me = host;
    }
    curl_global_init(CURL_GLOBAL_DEFAULT);
    puts(leads(url != NULL ? url : "http://localhost:6060/", me) ? "leader" : "not leader");
    curl_global_cleanup();
    return 0;
}
