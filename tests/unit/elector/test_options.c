#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "elector/options.h"

static struct options options;
static struct error error;
static enum options_action action;

/* Words after the program's name, ended by NULL. */
static enum err read_words(char *const *env, ...)
{
    char *argv[16] = {(char[]){"elector"}};
    int argc = 1;
    va_list words;
    va_start(words, env);
    for (char *word = va_arg(words, char *); word != NULL; word = va_arg(words, char *)) {
        argv[argc++] = word;
    }
    va_end(words);
    error = ERROR_NONE;
    return options_read(&options, argc, argv, env, &action, &error);
}

#define REQUIRED "--election=e", "--election-namespace=ns", "--pod-name=p"
#define W(text)  ((char[]){text})

static char *no_env[] = {NULL};

static void what_is_not_given_has_its_default(void **state)
{
    assert_int_equal(read_words(no_env, REQUIRED, NULL), EA_OK);
    assert_int_equal(options.strategy, LEASE_ELECTION_OWNER);
    assert_int_equal(options.lease_duration, 15000000);
    assert_string_equal(options.http.host, "0.0.0.0");
    assert_int_equal(options.http.port, 6060);
    assert_int_equal(options.metrics_address.port, 9090);
    assert_int_equal(options.probe_address.port, 8080);
    assert_int_equal(options.log_format, LOG_FORMAT_TEXT);
    assert_int_equal(options.log_level, LOG_INFO);
}

static void variables_work_and_flags_win(void **state)
{
    char *env[] = {W("ELECTOR_ELECTION=from-env"),
                   W("ELECTOR_ELECTION_NAMESPACE=ns"),
                   W("ELECTOR_HTTP=[::1]:7000"),
                   W("ELECTOR_STRATEGY=renew"),
                   W("ELECTOR_LOG_FORMAT=json"),
                   W("POD_NAME=pod-1"),
                   NULL};
    assert_int_equal(read_words(env, NULL), EA_OK);
    assert_string_equal(options.election, "from-env");
    assert_string_equal(options.http.host, "::1");
    assert_string_equal(options.pod_name, "pod-1");
    assert_int_equal(options.strategy, LEASE_ELECTION_RENEW);
    assert_int_equal(read_words(env, "--election", "other", "--pod-name=pod-2", NULL), EA_OK);
    assert_string_equal(options.election, "other");
    assert_string_equal(options.pod_name, "pod-2");
}

static void an_empty_variable_is_not_set(void **state)
{
    char *env[] = {W("ELECTOR_HTTP="), NULL};
    assert_int_equal(read_words(env, REQUIRED, NULL), EA_OK);
    assert_int_equal(options.http.port, 6060);
}

static void values_are_read_as_the_agents_are(void **state)
{
    char *env[] = {W("ELECTOR_HTTP= 127.0.0.1:7000\n"),
                   W("ELECTOR_ELECTION=\"from-env\""),
                   W("ELECTOR_METRICS_ADDRESS=0"),
                   W("ELECTOR_LOG_LEVEL=Trace"),
                   W("ELECTOR_STRATEGY=Renew\r\n"),
                   W("ELECTOR_HEALTH_FILE=/tmp/well \n"),
                   W("POD_NAME=pod-1\n"),
                   NULL};
    assert_int_equal(read_words(env, "--election-namespace=ns", "--election=", NULL), EA_OK);
    assert_string_equal(options.election, "from-env");
    assert_string_equal(options.pod_name, "pod-1");
    assert_int_equal(options.http.port, 7000);
    assert_string_equal(options.metrics_address.host, "");
    assert_int_equal(options.log_level, LOG_DEBUG);
    assert_int_equal(options.strategy, LEASE_ELECTION_RENEW);
    assert_string_equal(options.health_file, "/tmp/well ");
    assert_string_equal(options.warnings,
                        "ELECTOR_HEALTH_FILE begins or ends with a space, which becomes part of the value\n");
}

static void log_levels_have_the_agents_aliases(void **state)
{
    assert_int_equal(read_words(no_env, REQUIRED, "--log-level=WARN", NULL), EA_OK);
    assert_int_equal(options.log_level, LOG_WARNING);
    assert_int_equal(read_words(no_env, REQUIRED, "--log-level=dpanic", NULL), EA_OK);
    assert_int_equal(options.log_level, LOG_PANIC);
}

static void misspelt_variables_are_warned_of_and_those_of_others_are_not(void **state)
{
    char *env[] = {W("ELECTOR_STRATGY=renew"),
                   W("ELECTOR_GET_URL=http://localhost:6060/"),
                   W("ELECTOR_PORT=tcp://10.0.0.1:80"),
                   W("ELECTOR_PORT_80_TCP_ADDR=10.0.0.1"),
                   W("ELECTOR_SERVICE_HOST=10.0.0.1"),
                   W("ELECTOR_XYZ=1"),
                   W("ELECTOR_EMPTY="),
                   NULL};
    assert_int_equal(read_words(env, REQUIRED, NULL), EA_OK);
    assert_string_equal(options.warnings, "unknown variable ELECTOR_STRATGY; did you mean ELECTOR_STRATEGY?\n"
                                          "unknown variable ELECTOR_XYZ\n");
}

static void what_platforms_inject_leaves_an_application_its_ports(void **state)
{
    assert_int_equal(
        read_words(no_env, REQUIRED, "--http=localhost:4040", "--probe-address=0.0.0.0:4041", NULL), EA_OK);
    assert_string_equal(options.http.host, "localhost");
    assert_int_equal(options.probe_address.port, 4041);
    assert_int_equal(options.metrics_address.port, 29090);
    assert_false(options.metrics_address_given);
}

static void without_a_pod_name_the_host_has_one(void **state)
{
    assert_int_equal(read_words(no_env, "--election=e", "--election-namespace=n", NULL), EA_OK);
    assert_true(options.pod_name[0] != '\0');
}

static void help_and_version_need_nothing_else(void **state)
{
    assert_int_equal(read_words(no_env, "--help", NULL), EA_OK);
    assert_int_equal(action, OPTIONS_HELP);
    assert_int_equal(read_words(no_env, "--version", NULL), EA_OK);
    assert_int_equal(action, OPTIONS_VERSION);
    struct buf text = BUF_EMPTY;
    options_help(&text);
    buf_add(&text, "", 1);
    assert_non_null(strstr(text.p, "ELECTOR_ELECTION_NAMESPACE"));
    assert_non_null(strstr(text.p, "(default: 0.0.0.0:6060)"));
    buf_fini(&text);
}

static void refused(const char *word, const char *words)
{
    assert_int_equal(read_words(no_env, REQUIRED, word, NULL), EA_CONFIG);
    if (strstr(error.text, words) == NULL) {
        fail_msg("%s: said \"%s\", want \"%s\"", word, error.text, words);
    }
}

static void what_is_wrong_is_named_with_what_would_be_right(void **state)
{
    refused("--htp=x:1", "did you mean --http?");
    refused("--zzzzzzzz=x", "see --help");
    refused("election", "begin with --");
    refused("--http", "requires a value");
    refused("--http=6060", "expected host:port");
    refused("--http=:70000", "expected host:port");
    refused("--http=::1:80", "brackets");
    refused("--strategy=best", "expected owner or renew");
    refused("--log-level=loud", "debug, info");
    refused("--lease-duration=1500ms", "whole seconds");
    refused("--lease-duration=1s", "from 2s");
    refused("--election=Upper", "lower-case letters");
    refused("--election=a..b", "lower-case letters");
    refused("--election=-a", "lower-case letters");
    refused("--election=a b", "1 to 253");
    refused("--http=http://127.0.0.1:6060", "host:port without a scheme");
    refused("--http=0", "cannot be disabled");
    refused("--health-file=a\nb", "control characters");
    refused("--health-file=/x", "require --strategy=renew");
    refused("--backend=agent", "--agent=host:port");
    refused("--backend=redis", "expected kubernetes or agent");
    refused("--agent=a:1", "--backend=agent");
}

static void names_of_kubernetes_are_taken(void **state)
{
    assert_int_equal(read_words(no_env, REQUIRED, "--election=my-app--x.v1.0", NULL), EA_OK);
    assert_string_equal(options.election, "my-app--x.v1.0");
}

static void a_health_url_is_plain_http(void **state)
{
    assert_int_equal(read_words(no_env, REQUIRED, "--strategy=renew", "--health-url=https://x/", NULL),
                     EA_CONFIG);
    assert_int_equal(read_words(no_env, REQUIRED, "--strategy=renew", "--health-url=http://x/", NULL), EA_OK);
}

#define AT_AGENT "--backend=agent", "--agent=a:1,b"

static void at_an_agent_names_are_freer_and_a_leader_renews(void **state)
{
    assert_int_equal(read_words(no_env, "--election=Nightly backup", "--pod-name=My_Mac", AT_AGENT, NULL),
                     EA_OK);
    assert_string_equal(options.election, "Nightly backup");
    assert_string_equal(options.pod_name, "My_Mac");
    assert_string_equal(options.agent, "a:1,b");
    assert_string_equal(options.election_namespace, "");
    assert_int_equal(options.strategy, LEASE_ELECTION_RENEW);
    assert_string_equal(options.warnings, "");
    assert_int_equal(read_words(no_env, "--election=e", "--health-file=/x", "--kubeconfig=x", AT_AGENT, NULL),
                     EA_OK);
    assert_non_null(strstr(options.warnings, "--kubeconfig is ignored"));
}

static void what_does_not_fit_an_agent_is_refused(void **state)
{
    static const struct {
        const char *word;
        const char *words;
    } rows[] = {
        {"--strategy=owner", "requires --backend=kubernetes"},
        {"--election-namespace=a b", "the election's kind"},
        {"--election=", "--election=NAME"},
        {"--agent=", "--agent=host:port"},
        {"--election=a\nb", "without control characters"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(read_words(no_env, "--election=e", AT_AGENT, rows[i].word, NULL), EA_CONFIG);
        if (strstr(error.text, rows[i].words) == NULL) {
            fail_msg("%s: said \"%s\"", rows[i].word, error.text);
        }
    }
    char name[300] = "--pod-name=";
    memset(name + strlen(name), 'a', 237);
    assert_int_equal(read_words(no_env, "--election=e", AT_AGENT, name, NULL), EA_CONFIG);
    assert_non_null(strstr(error.text, "at most 236 bytes"));
    name[strlen(name) - 1] = '\0';
    assert_int_equal(read_words(no_env, "--election=e", AT_AGENT, name, NULL), EA_OK);
}

static void the_election_and_its_namespace_are_required(void **state)
{
    assert_int_equal(read_words(no_env, "--election=e", NULL), EA_CONFIG);
    assert_non_null(strstr(error.text, "--election-namespace"));
    assert_int_equal(read_words(no_env, "--election-namespace=e", NULL), EA_CONFIG);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_not_given_has_its_default),
        cmocka_unit_test(variables_work_and_flags_win),
        cmocka_unit_test(an_empty_variable_is_not_set),
        cmocka_unit_test(values_are_read_as_the_agents_are),
        cmocka_unit_test(log_levels_have_the_agents_aliases),
        cmocka_unit_test(misspelt_variables_are_warned_of_and_those_of_others_are_not),
        cmocka_unit_test(what_platforms_inject_leaves_an_application_its_ports),
        cmocka_unit_test(without_a_pod_name_the_host_has_one),
        cmocka_unit_test(help_and_version_need_nothing_else),
        cmocka_unit_test(what_is_wrong_is_named_with_what_would_be_right),
        cmocka_unit_test(names_of_kubernetes_are_taken),
        cmocka_unit_test(a_health_url_is_plain_http),
        cmocka_unit_test(at_an_agent_names_are_freer_and_a_leader_renews),
        cmocka_unit_test(what_does_not_fit_an_agent_is_refused),
        cmocka_unit_test(the_election_and_its_namespace_are_required),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
