#include "electctl/paging.h"

#include "electctl/output.h"

static void fail(struct ctl_response *response, const char *member, const char *cause)
{
    struct error error;
    (void)error_set(&error, EA_PROTOCOL, "cannot list %s: %s", member, cause);
    output_set_error(response, error.code, str_of(error.text));
}

json_t *paging_list(struct election_request request, const char *member, paging_reader *read, void *user,
                    struct ctl_response *response)
{
    json_t *rows = json_array();
    json_t *tokens = json_object(); /* the page tokens received, which must outlive their responses */
    do {
        read(user, &request, json_array_size(rows));
        if (response->result != EA_OK) {
            break;
        }
        const char *next = response_text(response, "next_page_token");
        if (json_array_extend(rows, json_object_get(response->json, member)) != 0) {
            fail(response, member, "the response is not from an election agent; check --host");
        } else if (json_object_get(tokens, next) != NULL) {
            fail(response, member,
                 "the same page arrived twice; if a proxy is in the path, disable its cache and let it "
                 "forward "
                 "the query string");
        } else {
            (void)json_object_set(tokens, next, json_object_get(response->json, "next_page_token"));
            request.after = str_of(next);
        }
    } while (response->result == EA_OK && request.after.n > 0);
    json_decref(tokens);
    if (response->result != EA_OK) {
        json_decref(rows);
        return NULL;
    }
    return rows;
}
