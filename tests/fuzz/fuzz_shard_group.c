/*
 * The leases of a shard group, as lines of "ELECTION LEADER METADATA". A name that parses has one spelling, and the plan
 * gives every shard to a member.
 */
#include <assert.h>
#include <stdint.h>

#include "core/names.h"
#include "core/shards/plan.h"

#define ROWS_MAX 64

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_name(struct str election, struct arena *arena)
{
    struct shard_name name;
    struct error error = ERROR_NONE;
    if (shard_name_parse(election, &name)) {
        assert(str_eq(shard_name_format(&name, arena), election));
        assert(name_check("election", election, NULL) == EA_OK);
        assert(name.index >= 0 && name.index < (name.is_slot ? SLOTS_MAX : name.shards));
        assert(str_eq(shard_group_next_page(name.group, election, arena), election));
    }
    if (shard_group_check(election, &error) != EA_OK) {
        assert(str_is_utf8(str_of(error.text)) && !str_has_control(str_of(error.text)));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct shard_plan plan;
    struct election_leader rows[ROWS_MAX] = {{.token = 0}};
    struct str text = str_from(data, size);
    struct str line;
    struct arena arena;
    size_t n = 0;
    arena_init(&arena, NULL, 0);
    for (; n < ROWS_MAX && str_split(&text, '\n', &line); n++) {
        (void)str_split(&line, ' ', &rows[n].election);
        (void)str_split(&line, ' ', &rows[n].leader);
        rows[n].metadata = line;
        check_name(rows[n].election, &arena);
    }
    shard_plan_compute(&plan, STR("g"), rows, n);
    for (int i = 0; i < plan.n_shards && plan.n_members > 0; i++) {
        int assignee = plan.shards[i].assignee;
        assert(assignee >= 0 && assignee < SLOTS_MAX && plan.slots[assignee].member == assignee);
    }
    arena_reset(&arena);
    return 0;
}
