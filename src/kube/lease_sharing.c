#include "kube/lease_sharing.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "kube/timestamp.h"

#define MARGIN_S 1
/*
 * The annotation that marks a stored duration as including MARGIN_S. Its value holds the duration without the
 * margin, and the Lease's renewTime. Example: "15s from 2026-01-01T12:00:00.123456Z".
 */
#define MARGIN_ANNOTATION "election-agent/holder-counts-on"
#define MARGIN_BYTES      64
/*
 * The leaseDurationSeconds of a Lease that does not expire. The field cannot be omitted, because other
 * programs would treat the Lease as expired.
 */
#define UNLIMITED_S INT32_MAX
/*
 * The annotation that holds the leaseTransitions, acquireTime and holderIdentity of the last lease that an
 * agent or a sidecar granted and has not ended. Example: "7 2026-01-01T12:00:00.123456Z web-1".
 */
#define HOLDER_ANNOTATION "election-agent/holder"
/*
 * The leaseDurationSeconds of a Lease that client-go has released. Our leases are longer because of the
 * margin, so an operator who removes only holderIdentity still ends the lease.
 */
#define CLIENT_GO_RELEASED_S 1

/* --- the one-second margin on the duration --- */

static void margin_text(const struct kube_lease *lease, char out[MARGIN_BYTES])
{
    char time[KUBE_TIME_BYTES];
    kube_time_format(lease->renewed, time);
    (void)snprintf(out, MARGIN_BYTES, "%ds from %s", (int)lease->duration_s, time);
}

/*
 * Reverses add_margin() by subtracting MARGIN_S from the duration. MARGIN_ANNOTATION must match the Lease's
 * duration and renewTime. A mismatch means that another program wrote the Lease last and added no margin, so
 * the duration stays unchanged.
 */
static void remove_margin(struct kube_lease *lease)
{
    char text[MARGIN_BYTES];
    if (lease->duration_s == UNLIMITED_S) {
        lease->duration_s = 0;
    } else if (lease->duration_s > MARGIN_S) {
        lease->duration_s -= MARGIN_S;
        margin_text(lease, text);
        if (!str_eq(kube_lease_annotation(lease, MARGIN_ANNOTATION), str_of(text))) {
            lease->duration_s += MARGIN_S;
        }
    }
}

/* Adds MARGIN_S to the duration, and records that in an annotation. */
static void add_margin(struct kube_lease *lease)
{
    char text[MARGIN_BYTES];
    if (lease->holder[0] == '\0') {
        kube_lease_remove_annotation(lease, MARGIN_ANNOTATION);
    } else if (lease->duration_s == 0) {
        lease->duration_s = UNLIMITED_S;
    } else if (lease->duration_s < UNLIMITED_S - MARGIN_S) {
        margin_text(lease, text);
        kube_lease_annotate(lease, MARGIN_ANNOTATION, str_of(text));
        lease->duration_s += MARGIN_S;
    }
}

/* --- late releases by client-go --- */

void kube_lease_protect_holder(struct kube_lease *lease)
{
    char time[KUBE_TIME_BYTES];
    struct buf text = BUF_EMPTY;
    kube_time_format(lease->acquired, time);
    buf_format(&text, "%" PRId64 " %s %s", lease->transitions, time, lease->holder);
    kube_lease_annotate(lease, HOLDER_ANNOTATION, buf_str(&text));
    buf_fini(&text);
}

/*
 * Reads the duration and time of our last renewal. Returns false if there is none. A stored Lease can have
 * HOLDER_ANNOTATION without MARGIN_ANNOTATION.
 */
static bool read_last_renewal(const struct kube_lease *lease, uint64_t *duration_s, struct wall *renewed)
{
    struct str rest = kube_lease_annotation(lease, MARGIN_ANNOTATION);
    struct str seconds;
    struct str word;
    return str_split(&rest, 's', &seconds) && str_to_u64(seconds, duration_s) && *duration_s > 0 &&
           *duration_s < UNLIMITED_S && str_split(&rest, ' ', &word) && str_split(&rest, ' ', &word) &&
           wall_parse(rest, renewed);
}

/*
 * Undoes a release by client-go of a lease that it did not hold. An election by client-go increments
 * leaseTransitions, so the annotation does not match when client-go releases its own lease.
 */
static void restore_holder(struct kube_lease *lease)
{
    struct str holder = kube_lease_annotation(lease, HOLDER_ANNOTATION);
    struct str word;
    uint64_t token;
    struct wall acquired;
    if (!str_split(&holder, ' ', &word) || !str_to_u64(word, &token) ||
        token != (uint64_t)lease->transitions || !str_split(&holder, ' ', &word) ||
        !wall_parse(word, &acquired) || holder.n == 0 || holder.n >= sizeof lease->holder ||
        memchr(holder.p, '\0', holder.n) != NULL) {
        return;
    }
    uint64_t duration_s = 0; /* A Lease that a pod owns is never renewed. */
    struct wall renewed = {0};
    if (kube_lease_owner(lease).n == 0 && !read_last_renewal(lease, &duration_s, &renewed)) {
        return;
    }
    memcpy(lease->holder, holder.p, holder.n);
    lease->holder[holder.n] = '\0';
    lease->duration_s = (int32_t)duration_s;
    lease->acquired = acquired;
    lease->renewed = renewed;
}

void kube_lease_adjust_after_read(struct kube_lease *lease)
{
    if (lease->holder[0] == '\0' && lease->duration_s == CLIENT_GO_RELEASED_S) {
        restore_holder(lease);
    } else {
        remove_margin(lease);
    }
}

void kube_lease_adjust_before_write(struct kube_lease *lease)
{
    if (lease->holder[0] == '\0') {
        kube_lease_remove_annotation(lease, HOLDER_ANNOTATION);
    }
    add_margin(lease);
}
