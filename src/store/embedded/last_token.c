#include "store/embedded/last_token.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#define SLOTS 2

/*
 * One record in the lock file. It uses native byte order. That is safe because a record is used only on the
 * host that wrote it, and only until the next reboot.
 */
struct last_token_slot {
    uint64_t token;
    uint64_t ceiling;
    char boot_id[BOOT_ID_BYTES + 4];
    uint64_t checksum;
};
static_assert(sizeof(struct last_token_slot) == 64, "records don't overlap, and none crosses a page");

static uint64_t compute_checksum(const struct last_token_slot *slot)
{
    return XXH64(slot, offsetof(struct last_token_slot, checksum), 0);
}

void last_token_open(struct last_token *last, int fd, const char boot_id[BOOT_ID_BYTES])
{
    static const char unknown[BOOT_ID_BYTES];
    *last = (struct last_token){.fd = fd};
    memcpy(last->boot_id, boot_id, BOOT_ID_BYTES);
    last->disabled = memcmp(boot_id, unknown, BOOT_ID_BYTES) == 0;
}

uint64_t last_token_read(struct last_token *last, uint64_t ceiling)
{
    struct last_token_slot slots[SLOTS];
    uint64_t token = 0;
    bool found = false;
    for (unsigned i = 0; i < SLOTS && !last->disabled; i++) {
        struct last_token_slot *slot = &slots[i];
        if (pread(last->fd, slot, sizeof *slot, (off_t)(i * sizeof *slot)) != (ssize_t)sizeof *slot ||
            slot->checksum != compute_checksum(slot) ||
            memcmp(slot->boot_id, last->boot_id, BOOT_ID_BYTES) != 0) {
            continue;
        }
        if (slot->token > token) {
            token = slot->token;
        }
        if (slot->ceiling == ceiling) {
            found = true;
            last->slot = i; /* last_token_write() keeps this slot intact when it writes a new ceiling */
            last->ceiling = ceiling;
            last->token = slot->token;
        }
    }
    return found && token < ceiling ? token : ceiling;
}

enum err last_token_write(struct last_token *last, uint64_t token, uint64_t ceiling, struct error *error)
{
    if (last->disabled || (token == last->token && ceiling == last->ceiling)) {
        return EA_OK;
    }
    struct last_token_slot slot = {.token = token, .ceiling = ceiling};
    unsigned at = ceiling == last->ceiling ? last->slot : (last->slot + 1) % SLOTS;
    memcpy(slot.boot_id, last->boot_id, BOOT_ID_BYTES);
    slot.checksum = compute_checksum(&slot);
    if (pwrite(last->fd, &slot, sizeof slot, (off_t)(at * sizeof slot)) == (ssize_t)sizeof slot) {
        last->slot = at;
        last->token = token;
        last->ceiling = ceiling;
        return EA_OK;
    }
    /*
     * The write failed, so empty the file. After a crash, an outdated record could cause a token to be issued
     * twice. Without a record, the next start safely continues from the ceiling in the database.
     */
    if (ftruncate(last->fd, 0) == 0) {
        last->disabled = true;
        return EA_OK;
    }
    return error_set_errno(error, EA_IO, errno, "cannot record the last fencing token in leases.lock");
}
