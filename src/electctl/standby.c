#include "electctl/standby.h"

#include "base/mem.h"

void standby_record(json_t *states, struct str name, struct str text, uint64_t version)
{
    char *key = mem_text(name);
    if (version > (uint64_t)json_integer_value(json_object_get(json_object_get(states, key), "version"))) {
        (void)json_object_set_new(
            states, key,
            json_pack("{s:I,s:b}", "version", (json_int_t)version, "standby", str_eq(text, STR("standby"))));
    }
    mem_free(key);
}

json_t *standby_names(json_t *states)
{
    json_t *names = json_array();
    const char *name;
    json_t *state;
    json_object_foreach(states, name, state)
    {
        if (json_is_true(json_object_get(state, "standby"))) {
            (void)json_array_append_new(names, json_string(name));
        }
    }
    return names;
}

const char *standby_describe(const json_t *name, char out[STANDBY_TEXT_BYTES])
{
    const char *text = json_is_string(name) ? json_string_value(name) : "";
    (void)snprintf(
        out, STANDBY_TEXT_BYTES,
        "agents named \"%s\" are in standby and grant no leases; to activate them, run electctl control "
        "set-status active --name '%s' on this store",
        text, text);
    return out;
}

void standby_add_rows(struct output_table *table, const struct ctl_response *response)
{
    const json_t *names = json_object_get(response->json, "standby");
    char text[STANDBY_TEXT_BYTES];
    for (size_t i = 0; i < json_array_size(names); i++) {
        output_table_add(table, STYLE_FAINT, "standby");
        output_table_add(table, STYLE_BAD, standby_describe(json_array_get(names, i), text));
    }
}
