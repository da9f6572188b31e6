#include "store/kubernetes/lease_record.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "kube/lease_sharing.h"

#define MS_PER_S 1000
#define US_PER_S INT64_C(1000000)

/*
 * The Unix time of 2020-01-01. The first fencing token of a new Lease is based on the seconds since then, so
 * that tokens do not start again from 1 if a Lease is deleted.
 */
#define TOKEN_ORIGIN_S INT64_C(1577836800)

static_assert(KUBE_VERSION_BYTES == CAS_VERSION_BYTES, "versions are copied whole");
static_assert(KUBE_UID_BYTES == CAS_VERSION_BYTES, "uids are copied whole");
static_assert(KUBE_NAME_BYTES_MAX == NAME_BYTES_MAX, "holders are copied whole");

static int64_t token_floor(struct wall wall, bool record_exists)
{
    int64_t seconds = wall.us / US_PER_S - TOKEN_ORIGIN_S;
    return !record_exists && seconds < LEASE_TOKEN_MAX ? seconds : 0;
}

const struct cas_format lease_format = {
    .granularity_ms = MS_PER_S, .token_max = LEASE_TOKEN_MAX, .token_floor = token_floor};

static bool is_token_of(const struct kube_lease *lease, struct str digits)
{
    uint64_t token;
    return str_to_u64(digits, &token) && token == (uint64_t)lease->transitions;
}

static enum election_action read_last(const struct kube_lease *lease)
{
    struct str annotation = kube_lease_annotation(lease, LEASE_LAST_ANNOTATION);
    struct str action;
    return str_split(&annotation, ' ', &action) && is_token_of(lease, annotation) ? cas_action_parse(action)
                                                                                  : ACTION_COUNT;
}

static struct str read_metadata(const struct kube_lease *lease)
{
    struct str annotation = kube_lease_annotation(lease, LEASE_METADATA_ANNOTATION);
    struct str token;
    bool valid = str_split(&annotation, ' ', &token) && is_token_of(lease, token) &&
                 annotation.n <= METADATA_BYTES_MAX;
    return valid ? annotation : STR("");
}

/* An earlier release keeps the annotation when it grants a new lease, so the token must match. */
static uint64_t read_position(const struct kube_lease *lease)
{
    struct str annotation = kube_lease_annotation(lease, LEASE_POSITION_ANNOTATION);
    struct str token;
    uint64_t position;
    bool valid =
        str_split(&annotation, ' ', &token) && is_token_of(lease, token) && str_to_u64(annotation, &position);
    return valid ? position : 0;
}

void lease_to_record(const struct kube_lease *lease, struct cas_record *out)
{
    struct error ignored;
    struct str checkpoint = kube_lease_annotation(lease, LEASE_CHECKPOINT_ANNOTATION);
    *out = (struct cas_record){
        .token = lease->transitions,
        .duration_ms = (int64_t)lease->duration_s * MS_PER_S,
        .term_ms = lease->duration_s <= INT32_MAX / MS_PER_S ? lease->duration_s * MS_PER_S : INT32_MAX,
        .acquired = lease->acquired,
        .renewed = lease->renewed,
        .last = read_last(lease),
        .metadata = read_metadata(lease),
        .checkpoint = checkpoint.n <= CHECKPOINT_BYTES_MAX ? checkpoint : STR(""),
        .position = read_position(lease),
        .extra = json_pack("{s:O*, s:O*}", "meta", lease->meta, "rest", lease->rest),
    };
    memcpy(out->version, lease->version, sizeof out->version);
    memcpy(out->uid, lease->uid, sizeof out->uid);
    memcpy(out->holder, lease->holder, sizeof out->holder);
    if (!election_options_parse(kube_lease_annotation(lease, LEASE_OPTIONS_ANNOTATION), &out->options)) {
        out->options = (struct election_options){0};
    }
    /* A Lease is never deleted, so the options of a campaign last as long as an operator's. */
    out->keeps_options = election_options_are_set(&out->options);
    if (out->holder[0] != '\0' && name_check("holder", str_of(out->holder), &ignored) != EA_OK) {
        out->invalid = "the Lease's holderIdentity is not a valid candidate name; correct it";
    }
}

/* Sets the annotation to `text`, or removes it if that is empty. Clears `text`. */
static void annotate(struct kube_lease *lease, const char *key, struct buf *text)
{
    kube_lease_remove_annotation(lease, key);
    if (text->n > 0) {
        kube_lease_annotate(lease, key, buf_str(text));
    }
    buf_clear(text);
}

static void write_annotations(const struct cas_record *record, struct kube_lease *lease)
{
    struct buf text = BUF_EMPTY;
    if (record->last != ACTION_COUNT) {
        buf_format(&text, "%s %" PRId64, election_action_name(record->last), record->token);
        annotate(lease, LEASE_LAST_ANNOTATION, &text);
        kube_lease_protect_holder(lease);
    }
    if (election_options_are_set(&record->options)) {
        char options[ELECTION_OPTIONS_TEXT_BYTES];
        buf_add(&text, options, election_options_format(&record->options, options));
    }
    annotate(lease, LEASE_OPTIONS_ANNOTATION, &text);
    if (record->metadata.n > 0) {
        buf_format(&text, "%" PRId64 " ", record->token);
        buf_add_str(&text, record->metadata);
    }
    annotate(lease, LEASE_METADATA_ANNOTATION, &text);
    buf_add_str(&text, record->checkpoint);
    annotate(lease, LEASE_CHECKPOINT_ANNOTATION, &text);
    if (record->position != 0) {
        buf_format(&text, "%" PRId64 " %" PRIu64, record->token, record->position);
    }
    annotate(lease, LEASE_POSITION_ANNOTATION, &text);
    buf_fini(&text);
}

void lease_from_record(const struct cas_record *record, const struct election_id *id, const char *ns,
                       struct kube_lease *out)
{
    struct str kind = str_from(id->kind, id->kind_bytes);
    struct str election = str_from(id->election, id->election_bytes);
    *out = (struct kube_lease){
        .duration_s = (int32_t)(record->duration_ms / MS_PER_S),
        .transitions = record->token,
        .acquired = record->acquired,
        .renewed = record->renewed,
        .meta = json_deep_copy(json_object_get(record->extra, "meta")),
        .rest = json_deep_copy(json_object_get(record->extra, "rest")),
    };
    (void)snprintf(out->ns, sizeof out->ns, "%s", ns);
    memcpy(out->version, record->version, sizeof out->version);
    memcpy(out->uid, record->uid, sizeof out->uid);
    memcpy(out->holder, record->holder, sizeof out->holder);
    if (!lease_name_write(kind, election, out->name)) {
        kube_lease_annotate(out, LEASE_KIND_ANNOTATION, kind);
        kube_lease_annotate(out, LEASE_ELECTION_ANNOTATION, election);
    }
    if (record->holder[0] != '\0' && record->last != read_last(out)) {
        /*
         * The Lease has a new leader. Remove any pod from its ownerReferences, or Kubernetes would delete the
         * Lease together with the former holder's pod.
         */
        kube_lease_set_owner(out, NULL, NULL);
    }
    write_annotations(record, out);
}
