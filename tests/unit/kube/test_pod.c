/* Whether a pod lives, as the test API server tells of it. */
#include "rig.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "json.h"
#include "kube/pod.h"

struct pod_call {
    struct kube_pod_call call;
    bool done;
};

static void on_pod(struct kube_pod_call *call)
{
    CONTAINER_OF(call, struct pod_call, call)->done = true;
}

static void a_pod_is_over_when_nothing_in_it_will_ever_run(void **state)
{
    static const struct {
        const char *spec;
        const char *status;
        bool terminated;
        int grace_s;
    } rows[] = {
        {"", "'phase': 'Running'", false, 30},
        {", 'terminationGracePeriodSeconds': 5", "'phase': 'Failed', 'reason': 'Evicted'", true, 5},
        {"", "'phase': 'Succeeded', 'containerStatuses': [{'state': {'terminated': {}}}]", true, 30},
        {"", "'phase': 'Failed', 'containerStatuses': [{'state': {'running': {}}}]", false, 30},
    };
    struct rig *rig = *state;
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct pod_call mine = {.done = false};
        mine.call.done = on_pod;
        mine.call.deadline = rig_deadline(rig);
        rig_order(rig,
                  "{'what': 'put', 'object': {'kind': 'Pod', 'apiVersion': 'v1', 'metadata': {'name': 'p', "
                  "'namespace': 'default'}, 'spec': {'containers': [{'name': 'a', 'image': 'a'}]%s}, "
                  "'status': {%s}}}",
                  rows[i].spec, rows[i].status);
        kube_pod_get(rig->kube, &mine.call, "default", "p");
        rig_until(rig, &mine.done);
        assert_int_equal(mine.call.err, EA_OK);
        assert_true(mine.call.uid[0] != '\0');
        assert_false(mine.call.terminating);
        assert_int_equal(mine.call.terminated, rows[i].terminated);
        assert_int_equal(mine.call.grace_us, rows[i].grace_s * INT64_C(1000000));
    }
}

#define WAITING(name, reason) "{'name': '" name "', 'state': {'waiting': {'reason': '" reason "'}}}"
#define RUNNING(name)         "{'name': '" name "', 'state': {'running': {}}}"
#define EXITED(name, code)    "{'name': '" name "', 'state': {'terminated': {'exitCode': " #code "}}}"

static void the_application_fails_when_a_container_cannot_run(void **state)
{
    static const struct {
        const char *policy;
        const char *init;
        const char *regular;
        const char *container;
        const char *failing; /* the container that is reported */
    } rows[] = {
        {"Always", "", "", "", ""},
        {"Always", "", RUNNING("app"), "", ""},
        {"Always", "", WAITING("app", "ContainerCreating"), "", ""},
        {"Always", EXITED("migrate", 0), WAITING("app", "PodInitializing"), "", ""},
        {"Always", "", WAITING("app", "ImagePullBackOff"), "", "app"},
        {"Always", "", WAITING("app", "CreateContainerConfigError"), "", "app"},
        {"Always", "", WAITING("app", "CrashLoopBackOff"), "", "app"},
        {"Always", "", EXITED("app", 0), "", "app"},
        {"OnFailure", "", EXITED("app", 0), "", ""},
        {"Never", "", EXITED("app", 1), "", "app"},
        {"Always", EXITED("migrate", 1), WAITING("app", "PodInitializing"), "app", "migrate"},
        {"Always", WAITING("proxy", "CrashLoopBackOff"), RUNNING("app"), "", ""},
        {"Always", "", RUNNING("app") "," EXITED("logs", 1), "", "logs"},
        {"Always", "", RUNNING("app") "," EXITED("logs", 1), "app", ""},
        {"Always", "", RUNNING("app") "," EXITED("logs", 1), "mistyped", "logs"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char text[1024];
        struct kube_application application;
        (void)snprintf(text, sizeof text,
                       "{'spec': {'restartPolicy': '%s', 'containers': [{'name': 'app'}, {'name': 'logs'}]}, "
                       "'status': {'initContainerStatuses': [%s], 'containerStatuses': [%s]}}",
                       rows[i].policy, rows[i].init, rows[i].regular);
        json_t *pod = test_json(text);
        kube_pod_read_application(pod, rows[i].container, &application);
        assert_string_equal(application.container, rows[i].failing);
        assert_int_equal(application.failing, rows[i].failing[0] != '\0');
        assert_int_equal(application.unknown_container, strcmp(rows[i].container, "mistyped") == 0);
        json_decref(pod);
    }
}

#define RULE(operator, codes) \
    "{'action': 'Restart', 'exitCodes': {'operator': '" operator "', 'values': [" codes "]}}"

static void a_completed_container_fails_only_if_it_will_be_restarted(void **state)
{
    static const struct {
        const char *pod_policy;
        const char *policy;
        const char *rules;
        bool failing;
    } rows[] = {
        {"Always", "Never", "", false},
        {"Always", "OnFailure", "", false},
        {"Never", "Always", "", true},
        {"Always", "Never", RULE("In", "42"), false},
        {"Always", "Never", RULE("In", "0, 42"), true},
        {"Always", "Never", RULE("NotIn", "0"), false},
        {"Always", "Never", RULE("In", "42") "," RULE("NotIn", "1"), true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char text[1024];
        struct kube_application application;
        (void)snprintf(
            text, sizeof text,
            "{'spec': {'restartPolicy': '%s', 'containers': [{'name': 'app'}, {'name': 'setup', "
            "'restartPolicy': '%s', 'restartPolicyRules': [%s]}]}, 'status': {'containerStatuses': [%s]}}",
            rows[i].pod_policy, rows[i].policy, rows[i].rules, RUNNING("app") "," EXITED("setup", 0));
        json_t *pod = test_json(text);
        kube_pod_read_application(pod, NULL, &application);
        assert_int_equal(application.failing, rows[i].failing);
        json_decref(pod);
    }
}

static void a_pod_is_stalled_when_its_application_cannot_be_running(void **state)
{
    const char *running = "'running': {}";
    const char *waiting = "'waiting': {'reason': 'PodInitializing'}";
    const char *failing = "'waiting': {'reason': 'CrashLoopBackOff'}";
    const struct {
        const char *setup;
        const char *sidecar;
        const char *application;
        bool stalled;
    } rows[] = {
        {waiting, waiting, waiting, true},  {failing, waiting, waiting, true},
        {running, waiting, waiting, true},  {failing, running, waiting, true},
        {waiting, running, failing, true},  {running, running, waiting, false},
        {waiting, failing, running, false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char text[600];
        (void)snprintf(
            text, sizeof text,
            "{'spec': {'initContainers': [{'name': 'i'}, {'name': 's', 'restartPolicy': 'Always'}]}, "
            "'status': {'initContainerStatuses': [{'name': 'i', 'state': {%s}}, "
            "{'name': 's', 'state': {%s}}], 'containerStatuses': [{'name': 'a', 'state': {%s}}]}}",
            rows[i].setup, rows[i].sidecar, rows[i].application);
        json_t *pod = test_json(text);
        assert_int_equal(kube_pod_is_stalled(pod), rows[i].stalled);
        json_object_del(pod, "status");
        assert_false(kube_pod_is_stalled(pod));
        json_decref(pod);
    }
}

static void the_application_is_starting_while_a_checked_container_waits_without_a_failure(void **state)
{
    const char *running = "'running': {}";
    const char *initializing = "'waiting': {'reason': 'PodInitializing'}";
    const char *creating = "'waiting': {'reason': 'ContainerCreating'}";
    const char *failing = "'waiting': {'reason': 'CrashLoopBackOff'}";
    const struct {
        const char *policy, *setup, *application, *helper, *container;
        bool starting, runs_to_completion;
    } rows[] = {
        {"Always", running, initializing, initializing, NULL, true, false},
        {"Always", failing, initializing, initializing, NULL, false, false},
        {"Always", "", creating, running, NULL, true, false},
        {"Always", "", running, creating, NULL, true, false},
        {"Always", "", running, creating, "a", false, false},
        {"Always", "", failing, creating, NULL, false, false},
        {"", "", running, running, NULL, false, false},
        {"Never", "", creating, running, NULL, true, true},
        {"OnFailure", "", running, running, NULL, false, true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char text[600];
        struct kube_application application;
        (void)snprintf(text, sizeof text,
                       "{'spec': {'restartPolicy': '%s', 'containers': [{'name': 'a'}, {'name': 'h'}]}, "
                       "'status': {'initContainerStatuses': [{'name': 'i', 'state': {%s}}], "
                       "'containerStatuses': [{'name': 'a', 'state': {%s}}, {'name': 'h', 'state': {%s}}]}}",
                       rows[i].policy, rows[i].setup, rows[i].application, rows[i].helper);
        json_t *pod = test_json(text);
        kube_pod_read_application(pod, rows[i].container, &application);
        assert_int_equal(application.starting, rows[i].starting);
        assert_int_equal(application.runs_to_completion, rows[i].runs_to_completion);
        json_decref(pod);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_pod_is_over_when_nothing_in_it_will_ever_run),
        cmocka_unit_test(a_pod_is_stalled_when_its_application_cannot_be_running),
        cmocka_unit_test(the_application_is_starting_while_a_checked_container_waits_without_a_failure),
        cmocka_unit_test(the_application_fails_when_a_container_cannot_run),
        cmocka_unit_test(a_completed_container_fails_only_if_it_will_be_restarted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
