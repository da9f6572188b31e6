/* The commands that read elections, pods and the agents' state, or change their settings. */
#include "script.h"

#define INFO       "GET /elections/default/e -> "
#define CHECKPOINT "GET /elections/default/e/checkpoint -> "
#define RECORD                                                                                             \
    "200 "                                                                                                 \
    "{'value':'{\\'invoked_at\\':\\'2020-01-01T00:00:00.000Z\\',\\'finished_at\\':\\'2020-01-01T00:00:01." \
    "000Z\\',\\'host\\':\\'h\\',\\'candidate\\':\\'h.1\\'}'}"
#define PAGE(election, next) \
    "200 {'leaders':[{'election':'" election "','name':'n','token':'7'}],'next_page_token':'" next "'}"

static void a_failure_has_an_exit_status_and_a_cause(void **state)
{
    static const struct script_row rows[] = {
        {"elect leader e", {"GET -> " NOT_FOUND}, 1, "electctl: not found\n"},
        {"elect leader e", {"GET -> 404 <html>"}, 3, "*not from an election agent (HTTP 404)\n"},
        {"elect leader e", {"GET -> 200 []"}, 3, "*not from an election agent (HTTP 200)\n"},
        {"elect leader e", {"GET -> 401"}, 2, "*access denied (HTTP 401)*"},
        {"elect leader e", {"GET -> 403"}, 2, "*access denied (HTTP 403)*"},
        {"elect leader e -o json", {"GET -> 403"}, 2, "{'message':'access denied*'}\n"},
        {"elect leader e", {"GET -> 500 {'message':'internal'}"}, 3, "electctl: internal\n"},
        {"elect leader e --host ftp://@", {0}, 2, "electctl: *"},
        {"elect leaders --host ftp://@", {0}, 2, "electctl: *"},
        {"jobs --host ftp://@", {0}, 2, "electctl: *"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_list_is_printed_whole_or_not_at_all(void **state)
{
    static const struct script_row rows[] = {
        {"elect leaders k",
         {"GET /elections/k? -> " PAGE("a", "a"), "GET *page_token=a -> " PAGE("b", "")},
         0,
         "ELECTION LEADER TOKEN\na n 7\nb n 7\n"},
        {"elect leaders",
         {"GET -> " PAGE("a", "a"), "GET -> " PAGE("a", "a")},
         3,
         "electctl: cannot list leaders: the same page arrived twice*"},
        {"elect leaders",
         {"GET -> " PAGE("a", "a"), "GET -> " PAGE("b", "b"), "GET -> " PAGE("a", "a")},
         3,
         "*the same page arrived twice*"},
        {"elect leaders", {"GET -> 200 {}"}, 3, "*not from an election agent*"},
        {"elect leaders", {"GET -> " PAGE("a", "a"), "GET -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"elect leaders",
         {"GET -> 200 {'leaders':[{'metadata':'m'},{}]}"},
         0,
         "ELECTION LEADER TOKEN METADATA\n m\n\n"},
        {"jobs -o json",
         {"GET -> 200 {'jobs':[{'state':'ok'}],'next_page_token':'a'}",
          "GET *page_token=a -> 200 {'jobs':[{'state':'failed'}]}"},
         1,
         "{'jobs':[{'state':'ok'},{'state':'failed'}]}\n"},
        {"jobs -o json",
         {"GET -> 200 {'jobs':[{'state':'ok'}],'next_page_token':'a'}",
          "GET -> 200 {'jobs':[{'state':'ok'}],'next_page_token':'a'}"},
         3,
         "{'code':'PROTOCOL',*the same page arrived twice*"},
        {"jobs",
         {"GET -> 200 {'jobs':[{'state':'ok'}],'next_page_token':'a'}", "GET -> " UNAVAILABLE},
         3,
         "electctl: no quorum\n"},
        {"jobs", {"GET -> 404 <html>"}, 3, "*not from an election agent*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void info_combines_the_election_and_its_job_record(void **state)
{
    static const struct script_row rows[] = {
        {"elect info e", {INFO UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"elect info e", {INFO NOT_FOUND, CHECKPOINT NOT_FOUND}, 1, "electctl: election not found*"},
        {"elect info e",
         {INFO NOT_FOUND, CHECKPOINT "200 {'value':'offset 42'}"},
         0,
         "*checkpoint offset 42\n"},
        {"elect info e -o json", {INFO NOT_FOUND, CHECKPOINT NOT_FOUND}, 1, "{'code':'NOT_FOUND',*"},
        {"elect info e",
         {INFO NOT_FOUND, CHECKPOINT RECORD},
         0,
         "election e\nkind default\nleader none\n*last success 2020-* ago)\n*"},
        {"elect info e", {INFO "200 {'leader':'a'}", CHECKPOINT RECORD}, 0, "*leader a\n*last success*"},
        {"elect info e", {INFO "200 {}", CHECKPOINT UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"elect info e",
         {INFO "200 {'blocked':'hold_off'}", CHECKPOINT UNAVAILABLE},
         0,
         "*blocked by hold-off*"},
        {"elect info e",
         {INFO "200 {'lock_delay':2000}", CHECKPOINT DENIED},
         0,
         "*leader none\nlock_delay 2.0 s\n"},
        {"elect info e",
         {INFO "200 "
               "{'candidates':[{'name':'a','last_seen':'2999-01-01T00:00:00Z','leading':true},{'name':'b','"
               "last_seen':'never'}]}",
          CHECKPOINT NOT_FOUND},
         0,
         "*\na 0 just now leads\nb 0 never\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void options_that_are_not_given_keep_their_values(void **state)
{
    static const struct script_row rows[] = {
        {"elect options e", {INFO NOT_FOUND}, 0, "fail_back_delay 0\nmin_tenure 0\nlock_delay 0\n"},
        {"elect options e --lock-delay 0 -o json",
         {INFO "200 {'min_tenure':5,'lock_delay':6}", "PUT */options *'min_tenure':5 -> 200 {}"},
         0,
         "{'fail_back_delay':0,'min_tenure':5,'lock_delay':0}\n"},
        {"elect options e --lock-delay 1s", {INFO UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"elect options e --lock-delay 1s",
         {INFO NOT_FOUND, "PUT *'lock_delay':1000 -> " DENIED},
         2,
         "electctl: denied\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void pods_are_selected_by_deployment_or_name(void **state)
{
    static const struct script_row rows[] = {
        {"elect pods ns", {0}, 2, "*missing argument*"},
        {"elect pods ns -", {0}, 2, "*missing argument*"},
        {"elect pods ns - p -o json", {"GET /kube/ns/-/pods?pod_name=p -> 200 {}"}, 0, "{}\n"},
        {"elect pods ns d", {"GET /kube/ns/d/pods -> " NOT_FOUND}, 1, "electctl: not found\n"},
        {"elect pods ns d",
         {"GET -> 200 "
          "{'items':[{'name':'a','status':{'podReady':true}},{'name':'b'},{'name':'c','status':{'podReady':"
          "true,'terminating':true}}]}"},
         0,
         "*\na ready 0\nb not ready 0\nc terminating 0\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void the_state_is_validated_set_and_read_back(void **state)
{
    static const struct script_row rows[] = {
        {"control status",
         {"GET /status -> 200 {'state':'active','mode':'normal','active_zone':'z','store_id':'1'}"},
         0,
         "state active\nmode normal\nactive zone z\nstore ID 1\n"},
        {"control set-status standby normal",
         {"PUT /status {'state':'standby','mode':'normal'} -> 200 {}",
          "GET /status -> 200 {'state':'standby','mode':'normal'}"},
         0,
         "state standby\nmode normal\n"},
        {"control set-status standby", {"PUT -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"control set-status standby --name n", {0}, 2, "*--name: requires --store*"},
        {"control set-status off --store redis://@", {0}, 2, "*must be active or standby\n"},
        {"control set-status active orphan --store redis://@", {0}, 2, "*must be normal or omitted*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void the_active_zone_is_text_or_json(void **state)
{
    static const struct script_row rows[] = {
        {"control active-zone @", {"GET /  -> 200 east\n"}, 0, "east\n"},
        {"control active-zone http://@/zone", {"GET /zone -> 200 'east'"}, 0, "east\n"},
        {"control active-zone @ -o json", {"GET -> 200 ['east','west']"}, 0, "{'active_zone':'east'}\n"},
        {"control active-zone @", {"GET -> 200"}, 3, "*contains no zone (HTTP 200)\n"},
        {"control active-zone @", {"GET -> 200 []"}, 3, "*contains no zone*"},
        {"control active-zone @", {"GET -> 200 \xff"}, 3, "*contains no zone*"},
        {"control active-zone @", {"GET -> 200 two\nlines"}, 3, "*contains no zone*"},
        {"control active-zone @", {"GET -> 500 east"}, 3, "*contains no zone (HTTP 500)\n"},
        {"control active-zone @", {"GET -> garbage"}, 3, "*check that --host*"},
        {"control active-zone @/#", {0}, 2, "*expected http://HOST*"},
        {"control active-zone @/\t", {0}, 2, "*expected http://HOST*"},
        {"control active-zone ftp://@", {0}, 2, "electctl: *"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_watch_reconnects_only_after_it_has_started(void **state)
{
    static const struct script_row rows[] = {
        {"watch e", {"GET -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"watch e", {"GET -> 200 {}"}, 3, "electctl: *"},
        {"watch e", {"GET -> events"}, 3, "electctl: *"},
        {"watch e --host ftp://@", {0}, 2, "electctl: *"},
        {"watch e",
         {"GET -> events {'action':'vacant'}", "GET -> " UNAVAILABLE, "GET -> " DENIED},
         2,
         " no leader\nelectctl: *event stream ended; reconnecting\nelectctl: denied\n"},
        {"watch e -o json",
         {"GET -> events malformed\n{'action':'error','message':'m'}\n{}", "GET -> " DENIED},
         2,
         "{'action':'error','message':'m'}\n{}\n{'message':'denied'}\nelectctl: m; reconnecting\nelectctl: "
         "reconnected\n*"},
        {"watch --kind *",
         {"GET -> events "
          "malformed\n{'action':'unknown'}\n{'action':'lagged'}\n{'action':'leads','kind':'k','election':'e',"
          "'leader':'a','token':'7','metadata':'m'}",
          "GET -> " DENIED},
         2,
         " changes were missed; the current state follows\n k/e a leads, token 7, metadata m\nelectctl: *"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failure_has_an_exit_status_and_a_cause),
        cmocka_unit_test(a_list_is_printed_whole_or_not_at_all),
        cmocka_unit_test(info_combines_the_election_and_its_job_record),
        cmocka_unit_test(options_that_are_not_given_keep_their_values),
        cmocka_unit_test(pods_are_selected_by_deployment_or_name),
        cmocka_unit_test(the_state_is_validated_set_and_read_back),
        cmocka_unit_test(the_active_zone_is_text_or_json),
        cmocka_unit_test(a_watch_reconnects_only_after_it_has_started),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
