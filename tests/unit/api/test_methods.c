/* methods.def against the contracts beside it: the .proto files and openapi.yaml say the same, field by field. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>
#include <yaml.h>

#include "api/embedded.h"
#include "api/methods.h"
#include "base/mem.h"

/* --- the protos --- */

static bool served(const char *symbol, const char *service)
{
    for (size_t i = 0; i < api_n_grpc_methods; i++) {
        struct str path = api_grpc_methods[i]->path; /* "/service/Method" */
        size_t n = strlen(service);
        if (path.n == strlen(symbol) + 1 && memcmp(path.p + 1, symbol, n) == 0 && path.p[n + 1] == '/' &&
            memcmp(path.p + n + 2, symbol + n + 1, path.n - n - 2) == 0) {
            return true;
        }
    }
    return false;
}

static void every_method_of_the_protos_is_served_and_no_other(void **state)
{
    size_t declared = 0;
    for (size_t i = 0; i < embedded_n_files; i++) {
        const char *service = NULL;
        for (size_t j = 0; j < embedded_files[i].n_symbols; j++) {
            const struct embedded_symbol *symbol = &embedded_files[i].symbols[j];
            if (symbol->kind == SYMBOL_SERVICE) {
                service = symbol->name;
            } else if (service != NULL) { /* services come last in a file, each followed by its methods */
                if (!served(symbol->name, service)) {
                    fail_msg("%s is in the protos but not in methods.def", symbol->name);
                }
                declared++;
            }
        }
    }
    assert_int_equal(declared, api_n_grpc_methods);
}

static void a_method_knows_its_messages(void **state)
{
    for (size_t i = 0; i < METHOD_COUNT; i++) {
        const struct api_method *method = &api_methods[i];
        assert_int_equal(method->id, i);
        assert_int_equal(method->request->magic, PROTOBUF_C__MESSAGE_DESCRIPTOR_MAGIC);
        assert_int_equal(method->response->magic, PROTOBUF_C__MESSAGE_DESCRIPTOR_MAGIC);
        assert_true(method->handle != NULL);
        assert_int_equal(method->path != NULL, method->verb != HTTP_METHOD_OTHER);
    }
}

/* --- the API description --- */

static yaml_node_t *yaml_get(yaml_document_t *document, yaml_node_t *map, const char *key)
{
    assert_int_equal(map->type, YAML_MAPPING_NODE);
    for (yaml_node_pair_t *pair = map->data.mapping.pairs.start; pair < map->data.mapping.pairs.top; pair++) {
        yaml_node_t *name = yaml_document_get_node(document, pair->key);
        if (strcmp((const char *)name->data.scalar.value, key) == 0) {
            return yaml_document_get_node(document, pair->value);
        }
    }
    return NULL;
}

static const char *verb_word(enum http_method method)
{
    static const char *const words[] = {
        [HTTP_METHOD_GET] = "get",     [HTTP_METHOD_POST] = "post",     [HTTP_METHOD_PUT] = "put",
        [HTTP_METHOD_PATCH] = "patch", [HTTP_METHOD_DELETE] = "delete",
    };
    return words[method];
}

static void load(yaml_document_t *document)
{
    yaml_parser_t parser;
    assert_int_equal(yaml_parser_initialize(&parser), 1);
    yaml_parser_set_input_string(&parser, embedded_openapi, embedded_openapi_bytes);
    assert_int_equal(yaml_parser_load(&parser, document), 1);
    yaml_parser_delete(&parser);
}

static void described(yaml_document_t *document, yaml_node_t *paths, const char *path, enum http_method verb)
{
    yaml_node_t *item = path != NULL ? yaml_get(document, paths, path) : NULL;
    if (item == NULL || yaml_get(document, item, verb_word(verb)) == NULL) {
        fail_msg("%s %s is served but not in openapi.yaml", verb_word(verb), path);
    }
}

static bool routed(const char *path, const char *verb)
{
    for (size_t i = 0; i < METHOD_COUNT; i++) {
        const struct api_method *method = &api_methods[i];
        if (method->path != NULL && strcmp(verb_word(method->verb), verb) == 0 &&
            (strcmp(method->path, path) == 0 ||
             (method->short_path != NULL && strcmp(method->short_path, path) == 0))) {
            return true;
        }
    }
    for (size_t i = 0; i < API_PAGES; i++) {
        if (strcmp(verb, "get") == 0 && strcmp(api_pages[i].path, path) == 0) {
            return true;
        }
    }
    return false;
}

static void every_route_is_described(void **state)
{
    yaml_document_t document;
    load(&document);
    yaml_node_t *paths = yaml_get(&document, yaml_document_get_root_node(&document), "paths");
    for (size_t i = 0; i < METHOD_COUNT; i++) {
        const struct api_method *method = &api_methods[i];
        if (method->path != NULL) {
            described(&document, paths, method->path, method->verb);
        }
        if (method->short_path != NULL) {
            described(&document, paths, method->short_path, method->verb);
        }
    }
    for (size_t i = 0; i < API_PAGES; i++) {
        described(&document, paths, api_pages[i].path, HTTP_METHOD_GET);
    }
    yaml_document_delete(&document);
}

static void every_described_route_is_served(void **state)
{
    yaml_document_t document;
    load(&document);
    yaml_node_t *paths = yaml_get(&document, yaml_document_get_root_node(&document), "paths");
    for (yaml_node_pair_t *pair = paths->data.mapping.pairs.start; pair < paths->data.mapping.pairs.top;
         pair++) {
        const char *path = (const char *)yaml_document_get_node(&document, pair->key)->data.scalar.value;
        yaml_node_t *item = yaml_document_get_node(&document, pair->value);
        for (yaml_node_pair_t *verb = item->data.mapping.pairs.start; verb < item->data.mapping.pairs.top;
             verb++) {
            const char *word = (const char *)yaml_document_get_node(&document, verb->key)->data.scalar.value;
            if (!routed(path, word)) {
                fail_msg("%s %s is in openapi.yaml but not served", word, path);
            }
        }
    }
    yaml_document_delete(&document);
}

/* Where "#/a/b" leads. */
static yaml_node_t *follow(yaml_document_t *document, const char *ref)
{
    struct str rest = str_of(ref + 2);
    struct str part;
    yaml_node_t *at = yaml_document_get_root_node(document);
    while (str_split(&rest, '/', &part)) {
        char key[64];
        snprintf(key, sizeof key, "%.*s", STR_ARG(part));
        at = yaml_get(document, at, key);
        if (at == NULL) {
            fail_msg("%s leads nowhere", ref);
        }
    }
    return at;
}

/* The references below `node` all lead somewhere. */
static void follow_refs(yaml_document_t *document, yaml_node_t *node, unsigned *seen)
{
    if (node->type == YAML_SEQUENCE_NODE) {
        for (yaml_node_item_t *i = node->data.sequence.items.start; i < node->data.sequence.items.top; i++) {
            follow_refs(document, yaml_document_get_node(document, *i), seen);
        }
        return;
    }
    if (node->type != YAML_MAPPING_NODE) {
        return;
    }
    yaml_node_t *ref = yaml_get(document, node, "$ref");
    if (ref != NULL) {
        follow(document, (const char *)ref->data.scalar.value);
        (*seen)++;
    }
    for (yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top;
         pair++) {
        follow_refs(document, yaml_document_get_node(document, pair->value), seen);
    }
}

static void every_reference_in_the_description_leads_somewhere(void **state)
{
    yaml_document_t document;
    load(&document);
    unsigned seen = 0;
    follow_refs(&document, yaml_document_get_root_node(&document), &seen);
    assert_true(seen > 50);
    yaml_document_delete(&document);
}

/* --- fields --- */

/* The node's member, behind references of both. The test fails if there is none. */
static yaml_node_t *need(yaml_document_t *document, yaml_node_t *node, const char *key, const char *what)
{
    yaml_node_t *found = yaml_get(document, node, key);
    if (found == NULL) {
        fail_msg("openapi.yaml: %s has no %s", what, key);
    }
    yaml_node_t *ref = found->type == YAML_MAPPING_NODE ? yaml_get(document, found, "$ref") : NULL;
    return ref != NULL ? follow(document, (const char *)ref->data.scalar.value) : found;
}

static const char *type_word(const ProtobufCFieldDescriptor *field)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_UINT64:
        return "string";
    case PROTOBUF_C_TYPE_BOOL:
        return "boolean";
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_INT64:
        return "integer";
    case PROTOBUF_C_TYPE_MESSAGE:
        return "object";
    default:
        fail_msg("%s has a type that JSON answers do not have", field->name);
        return "";
    }
}

static void schema_fits(yaml_document_t *document, yaml_node_t *schema,
                        const ProtobufCMessageDescriptor *type, const char *value, uint64_t without);

static void type_fits(yaml_document_t *document, yaml_node_t *schema, const ProtobufCFieldDescriptor *field)
{
    const char *type = (const char *)need(document, schema, "type", field->name)->data.scalar.value;
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        assert_string_equal(type, "array");
        schema = need(document, schema, "items", field->name);
        type = (const char *)need(document, schema, "type", field->name)->data.scalar.value;
    }
    if (strcmp(type, type_word(field)) != 0) {
        fail_msg("openapi.yaml: %s is no %s", field->name, type_word(field));
    }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        schema_fits(document, schema, field->descriptor, "value", 0);
    }
}

/* The schema has the message's fields and no others, but for those whose bits are in `without`. `value`: what the
 * field of this name is called; NULL: left out. */
static void schema_fits(yaml_document_t *document, yaml_node_t *schema,
                        const ProtobufCMessageDescriptor *type, const char *value, uint64_t without)
{
    yaml_node_t *properties = need(document, schema, "properties", type->short_name);
    ptrdiff_t fields = 0;
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        const char *name = strcmp(field->name, "value") == 0 ? value : field->name;
        if (name != NULL && (without >> i & 1) == 0) {
            type_fits(document, need(document, properties, name, type->short_name), field);
            fields++;
        }
    }
    if (properties->data.mapping.pairs.top - properties->data.mapping.pairs.start != fields) {
        fail_msg("openapi.yaml: the schema of %s has a field that the message has not", type->short_name);
    }
}

static yaml_node_t *schema_of(yaml_document_t *document, yaml_node_t *holder, const char *type,
                              const char *what)
{
    yaml_node_t *json = need(document, need(document, holder, "content", what), type, what);
    return need(document, json, "schema", what);
}

static void answer_fits(yaml_document_t *document, yaml_node_t *operation, const struct api_method *method)
{
    const char *name = method->name.p;
    yaml_node_t *good = need(document, need(document, operation, "responses", name), "200", name);
    yaml_node_t *schema =
        schema_of(document, good,
                  method->format == RESPONSE_EVENTS || method->format == RESPONSE_BIDI ? "text/event-stream"
                                                                                       : "application/json",
                  name);
    if (method->format == RESPONSE_NOTHING) {
        assert_null(yaml_get(document, schema, "properties"));
        return;
    }
    schema_fits(document, schema, method->response,
                method->format == RESPONSE_LEADER  ? "leader"
                : method->format == RESPONSE_LEASE ? NULL
                                                   : "value",
                0);
}

/* Whether the operation itself (what stands beside it some generators overlook) has the parameter. */
static bool has_parameter(yaml_document_t *document, yaml_node_t *operation, const char *name, const char *in)
{
    yaml_node_t *list = yaml_get(document, operation, "parameters");
    for (yaml_node_item_t *i = list != NULL ? list->data.sequence.items.start : NULL;
         list != NULL && i < list->data.sequence.items.top; i++) {
        yaml_node_t *at = yaml_document_get_node(document, *i);
        yaml_node_t *ref = yaml_get(document, at, "$ref");
        at = ref != NULL ? follow(document, (const char *)ref->data.scalar.value) : at;
        if (strcmp((const char *)need(document, at, "name", name)->data.scalar.value, name) == 0 &&
            strcmp((const char *)need(document, at, "in", name)->data.scalar.value, in) == 0) {
            return true;
        }
    }
    return false;
}

static void question_fits(yaml_document_t *document, const char *path, yaml_node_t *operation,
                          const struct api_method *method)
{
    uint64_t from_path = 0;
    for (unsigned i = 0; i < method->request->n_fields; i++) {
        const char *name = method->request->fields[i].name;
        char parameter[64];
        snprintf(parameter, sizeof parameter, "{%s}", name);
        const char *in = strstr(path, parameter) != NULL ? "path" : "query";
        if (strstr(method->path, parameter) != NULL) {
            from_path |= UINT64_C(1) << i;
        }
        bool wanted = strcmp(in, "path") == 0 ||
                      ((method->verb == HTTP_METHOD_GET || method->verb == HTTP_METHOD_DELETE) &&
                       (from_path >> i & 1) == 0);
        if (has_parameter(document, operation, name, in) != wanted) {
            fail_msg("openapi.yaml: %s %s: %s is %s", verb_word(method->verb), path, name,
                     wanted ? "missing" : "no parameter there");
        }
    }
    if (method->verb != HTTP_METHOD_GET) {
        yaml_node_t *body = need(document, operation, "requestBody", path);
        schema_fits(document, schema_of(document, body, "application/json", path), method->request, "value",
                    from_path);
    }
}

static void what_is_described_has_the_fields_of_the_messages(void **state)
{
    yaml_document_t document;
    load(&document);
    yaml_node_t *paths = yaml_get(&document, yaml_document_get_root_node(&document), "paths");
    for (size_t i = 0; i < METHOD_COUNT; i++) {
        const struct api_method *method = &api_methods[i];
        const char *both[] = {method->path, method->short_path};
        for (size_t j = 0; j < 2; j++) {
            if (both[j] != NULL) {
                yaml_node_t *item = need(&document, paths, both[j], "paths");
                yaml_node_t *operation = need(&document, item, verb_word(method->verb), both[j]);
                question_fits(&document, both[j], operation, method);
                answer_fits(&document, operation, method);
            }
        }
    }
    yaml_document_delete(&document);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_method_of_the_protos_is_served_and_no_other),
        cmocka_unit_test(a_method_knows_its_messages),
        cmocka_unit_test(every_route_is_described),
        cmocka_unit_test(every_described_route_is_served),
        cmocka_unit_test(every_reference_in_the_description_leads_somewhere),
        cmocka_unit_test(what_is_described_has_the_fields_of_the_messages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
