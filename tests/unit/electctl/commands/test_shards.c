#include "script.h"

#define LEADS(kind, election) \
    "{'action':'leads','kind':'" kind "','election':'" election "','leader':'a','metadata':'1'}\n"
#define VACANT(kind, group)  LEADS(kind, group ".member-0")
#define HEALTHY(kind, group) VACANT(kind, group) LEADS(kind, group ".0-of-1")
#define SNAPSHOT(events)     "GET */events -> stream " events "{'action':'complete'}"
#define GROUPS               "KIND GROUP MEMBERS SHARDS VACANT\n"

#define SHARD(index, leader, token) "{'election':'g." index "','name':'" leader "','token':'" token "'}"
#define PAGE(rows, next) "GET *prefix=g. -> 200 {'leaders':[" rows "],'next_page_token':'" next "'}"
#define MEMBERS          "MEMBER SLOT COUNT SHARDS NEWEST LEASE\n"
#define LISTED(kind, group, blocked)                                                    \
    "GET /elections/" kind "?*prefix=" group ". -> 200 {'leaders':[{'election':'" group \
    ".0-of-1','name':'a'" blocked "}]}"
#define CHECKPOINTS(rows)        "GET /checkpoints -> 200 {'checkpoints':[" rows "],'next_page_token':''}"
#define STORED(election, leader) "{'kind':'k','election':'" election "','leader':'" leader "','value':'41'}"
#define HOLD_OFF                 ",'blocked':'hold_off'"
/* Fencing tokens that are times. */
#define PAST   "1600000000000000"
#define FUTURE "4000000000000000"

static void the_list_of_groups_fails_if_a_shard_is_vacant(void **state)
{
    static const struct script_row rows[] = {
        {"elect shards", {SNAPSHOT(""), CHECKPOINTS("")}, 0, GROUPS},
        {"elect shards",
         {SNAPSHOT(LEADS("k", "plain") LEADS("k", "memberless.0-of-2")), CHECKPOINTS("")},
         0,
         GROUPS},
        {"elect shards",
         {SNAPSHOT(HEALTHY("k", "g")), LISTED("k", "g", ""), CHECKPOINTS("")},
         0,
         GROUPS "k g 1 1 0\n"},
        {"elect shards",
         {SNAPSHOT(HEALTHY("k", "g")), LISTED("k", "g", HOLD_OFF), CHECKPOINTS("")},
         1,
         GROUPS "k g 1 1 1\n"},
        {"elect shards", {SNAPSHOT(HEALTHY("k", "g")), "GET -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"elect shards",
         {SNAPSHOT(HEALTHY("k", "h") VACANT("k", "g")), LISTED("k", "h", ""), CHECKPOINTS("")},
         1,
         GROUPS "k g 1 1 1\nk h 1 1 0\n"},
        {"elect shards",
         {SNAPSHOT(VACANT("l", "g") HEALTHY("k", "g")), LISTED("k", "g", ""), CHECKPOINTS("")},
         1,
         GROUPS "k g 1 1 0\nl g 1 1 1\n"},
        {"elect shards --kind k",
         {SNAPSHOT(VACANT("l", "g") HEALTHY("k", "g")), LISTED("k", "g", ""), CHECKPOINTS("")},
         0,
         GROUPS "k g 1 1 0\n"},
        {"elect shards --kind * -o json",
         {SNAPSHOT(VACANT("k", "g")), CHECKPOINTS("")},
         1,
         "{'groups':[{'kind':'k','group':'g','shards':1,'member_count':1,'vacant_count':1}]}\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void only_one_complete_snapshot_is_used(void **state)
{
    static const struct script_row rows[] = {
        {"elect shards",
         {SNAPSHOT(HEALTHY("k", "g") "{'action':'lagged'}\n" VACANT("k", "g")), CHECKPOINTS("")},
         1,
         GROUPS "k g 1 1 1\n"},
        {"elect shards",
         {SNAPSHOT("{'action':'unknown'}\n") "\n" VACANT("k", "g"), CHECKPOINTS("")},
         0,
         GROUPS},
        {"elect shards", {"GET -> events {'action':'complete'}", CHECKPOINTS("")}, 0, GROUPS},
        {"elect shards",
         {SNAPSHOT("{'action':'error','message':'no quorum'}\n")},
         3,
         "electctl: no quorum\n"},
        {"elect shards", {"GET -> events " HEALTHY("k", "g")}, 3, "electctl: *event stream ended*"},
        {"elect shards", {"GET -> 200 {}"}, 3, "electctl: *"},
        {"elect shards", {"GET -> " DENIED}, 2, "electctl: denied\n"},
        {"elect shards --host ftp://@", {0}, 2, "electctl: *"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void groups_with_only_checkpoints_are_listed_as_stopped(void **state)
{
    static const struct script_row rows[] = {
        {"elect shards",
         {SNAPSHOT(""), CHECKPOINTS(STORED("g.0-of-2", ""))},
         0,
         GROUPS "k g 0 2 2 (stopped)\n"},
        {"elect shards -o json",
         {SNAPSHOT(""), CHECKPOINTS(STORED("g.0-of-4", "") "," STORED("g.1-of-2", ""))},
         0,
         "{'groups':[],'stopped':[{'kind':'k','group':'g','shards':4}]}\n"},
        {"elect shards",
         {SNAPSHOT(""), CHECKPOINTS(STORED("g.0-of-2", "a") "," STORED("g.1-of-2", ""))},
         0,
         GROUPS},
        {"elect shards",
         {SNAPSHOT(""), CHECKPOINTS(STORED("g", "") "," STORED("g.member-0", ""))},
         0,
         GROUPS},
        {"elect shards",
         {SNAPSHOT(VACANT("k", "g")), CHECKPOINTS(STORED("g.0-of-2", ""))},
         1,
         GROUPS "k g 1 1 1\n"},
        {"elect shards --kind k",
         {SNAPSHOT(""), "GET /checkpoints?*kind=k -> " UNAVAILABLE},
         0,
         GROUPS "electctl: warning: stopped groups are omitted*: no quorum\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_group_is_read_from_all_pages(void **state)
{
    static const struct script_row rows[] = {
        {"elect shards g", {LISTED("default", "g", HOLD_OFF)}, 1, MEMBERS "(vacant) - 1 0 -\n"},
        {"elect shards g", {PAGE("", "")}, 1, "*has no members and no shard leaders\n"},
        {"elect shards g",
         {PAGE(SHARD("0-of-2", "a", PAST), "x"), PAGE(SHARD("1-of-2", "a", PAST), "")},
         0,
         MEMBERS "a - 2 0-1 * min\n"},
        {"elect shards g",
         {PAGE(SHARD("0-of-1", "a", PAST), "x"), PAGE(SHARD("0-of-1", "a", PAST), "x")},
         3,
         "electctl: *the same page arrived twice*"},
        {"elect shards g",
         {PAGE(SHARD("0-of-2", "a", PAST), "x"), "GET -> " UNAVAILABLE},
         3,
         "electctl: no quorum\n"},
        {"elect shards g",
         {PAGE(SHARD("1-of-4", "a", PAST), "")},
         1,
         MEMBERS "a - 1 1 * min\n(vacant) - 3 0,2-3 -\n"},
        {"elect shards g",
         {PAGE("{'election':'g.member-0','name':'a','metadata':'1'}", "")},
         1,
         MEMBERS "a g.member-0 0 - -\n(vacant) - 1 0 -\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void the_age_of_a_lease_comes_from_its_token_or_a_request(void **state)
{
    static const struct script_row rows[] = {
        {"elect shards g -o json",
         {PAGE(SHARD("0-of-2", "a", FUTURE) "," SHARD("1-of-2", "a", PAST), "")},
         0,
         "*'newest_lease_age':0}*"},
        {"elect shards g -o json",
         {PAGE(SHARD("0-of-2", "a", PAST) "," SHARD("1-of-2", "a", FUTURE), "")},
         0,
         "*'newest_lease_age':0}*"},
        {"elect shards g",
         {PAGE(SHARD("0-of-1", "a", "4294967295"), ""),
          "GET */g.0-of-1 -> 200 {'elected_at':'2020-01-01T00:00:00Z'}"},
         0,
         MEMBERS "a - 1 0 * min\n"},
        {"elect shards g",
         {PAGE(SHARD("0-of-1", "a", "18446744073709551615"), ""), "GET -> 200 {}"},
         0,
         MEMBERS "a - 1 0 -\n"},
        {"elect shards g",
         {PAGE(SHARD("0-of-2", "a", "1") "," SHARD("1-of-2", "a", PAST), ""), "GET -> " NOT_FOUND},
         0,
         MEMBERS "a - 2 0-1 -\n"},
        {"elect shards g",
         {PAGE(SHARD("0-of-2", "a", "1") "," SHARD("1-of-2", "b", "1"), ""), "GET -> " NOT_FOUND,
          "GET -> " NOT_FOUND},
         0,
         MEMBERS "a - 1 0 -\nb - 1 1 -\n"},
        {"elect shards g",
         {PAGE(SHARD("0-of-2", "a", "1") "," SHARD("1-of-2", "b", "1"), ""), "GET -> " UNAVAILABLE},
         0,
         MEMBERS "a - 1 0 -\nb - 1 1 -\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_list_of_groups_fails_if_a_shard_is_vacant),
        cmocka_unit_test(only_one_complete_snapshot_is_used),
        cmocka_unit_test(groups_with_only_checkpoints_are_listed_as_stopped),
        cmocka_unit_test(a_group_is_read_from_all_pages),
        cmocka_unit_test(the_age_of_a_lease_comes_from_its_token_or_a_request),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
