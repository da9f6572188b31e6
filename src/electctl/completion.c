/* Shell completion from the table of commands. The shell scripts call `electctl completion words`. */
#include "electctl/command.h"

#include <string.h>

#include "config/value.h"

/* The result of parsing the words that the user has typed so far. */
struct completion_state {
    const struct command *command;       /* NULL until the command's name is complete */
    const char *group;                   /* first word of a two-word command, or NULL */
    int n_args;                          /* positional arguments after the command's name */
    const struct option *pending_option; /* the option whose value is being typed, or NULL */
    bool options_ended;
    bool is_help; /* `help` was typed, so a command's name follows */
    const char *prefix;
};

static void add_match(struct buf *out, const struct completion_state *state, const char *word, size_t n,
                      const char *description)
{
    if (strncmp(word, state->prefix, strlen(state->prefix)) == 0 && strlen(state->prefix) <= n) {
        buf_add(out, word, n);
        buf_format(out, "\t%s\n", description);
    }
}

/* --- parsing the typed words --- */

static const struct option *find_option(const struct option *table, const char *word)
{
    for (const struct option *o = table; o->value.key != NULL; o++) {
        if (word[1] == '-' ? strcmp(word + 2, o->value.key) == 0 : word[1] == o->letter && word[2] == '\0') {
            return o;
        }
    }
    return NULL;
}

static const struct option *option_of(const struct completion_state *state, const char *word)
{
    const struct option *option = state->command != NULL ? find_option(state->command->options, word) : NULL;
    if (option == NULL) {
        option = find_option(options_store, word);
    }
    return option != NULL ? option : find_option(options_global, word);
}

static bool is_group(const char *word)
{
    for (const struct command *c = commands; c->name != NULL; c++) {
        if (command_is_in_group(c, word)) {
            return true;
        }
    }
    return false;
}

static void read_word(struct completion_state *state, char *word)
{
    int used = 0;
    if (state->pending_option != NULL) {
        state->pending_option = NULL;
    } else if (word[0] == '-' && word[1] != '\0' && !state->options_ended) {
        const struct option *option = option_of(state, word);
        state->options_ended = strcmp(word, "--") == 0;
        state->pending_option = option != NULL && option->value.type != CONFIG_TYPE_BOOL ? option : NULL;
    } else if (state->command != NULL) {
        state->n_args++;
    } else if (state->group != NULL) {
        state->command = command_find((char *const[]){(char *)state->group, word, NULL}, &used);
    } else if (is_group(word)) {
        state->group = word;
    } else {
        state->command = command_find((char *const[]){word, NULL}, &used);
        if (state->command != NULL && state->command->run == command_help) {
            state->command = NULL;
            state->is_help = true;
        }
    }
}

/* --- listing the matches --- */

static void complete_command(struct buf *out, const struct completion_state *state)
{
    const char *group = "";
    for (const struct command *c = commands; c->name != NULL; c++) {
        const char *space = strchr(c->name, ' ');
        size_t n = space != NULL ? (size_t)(space - c->name) : strlen(c->name);
        if (state->group != NULL) {
            if (space != NULL && command_is_in_group(c, state->group)) {
                add_match(out, state, space + 1, strlen(space + 1), c->summary);
            }
        } else if (space == NULL) {
            add_match(out, state, c->name, n, c->summary);
        } else if (strncmp(group, c->name, n + 1) != 0) { /* list each group only once */
            add_match(out, state, c->name, n, "...");
            group = c->name;
        }
    }
}

static void complete_option(struct buf *out, const struct completion_state *state, const struct option *table)
{
    for (const struct option *o = table; o->value.key != NULL; o++) {
        struct buf name = BUF_EMPTY;
        buf_format(&name, "--%s", o->value.key);
        buf_add(&name, "", 1);
        add_match(out, state, name.p, name.n - 1, o->value.help);
        buf_fini(&name);
    }
}

/* Completes an argument whose usage text lists literal choices, such as "active|standby [normal]". */
static void complete_argument(struct buf *out, const struct completion_state *state)
{
    struct str rest = str_of(state->command->arguments);
    struct str argument = {NULL, 0};
    for (int i = 0; i <= state->n_args; i++) {
        if (!str_split(&rest, ' ', &argument)) {
            return;
        }
    }
    while (argument.n > 0 && (argument.p[0] == '[' || argument.p[argument.n - 1] == ']')) {
        argument = argument.p[0] == '[' ? (struct str){argument.p + 1, argument.n - 1}
                                        : (struct str){argument.p, argument.n - 1};
    }
    bool is_word = argument.n > 0 && argument.p[0] >= 'a' && argument.p[0] <= 'z';
    for (struct str word; is_word && str_split(&argument, '|', &word);) {
        add_match(out, state, word.p, word.n, "");
    }
}

/*
 * Appends one line of the form "match\tdescription" for each possible completion. `args` are the words after
 * "electctl". The last one is being typed and may be empty. If nothing matches, the shell offers file names.
 */
static void complete(char *const *args, struct buf *out)
{
    struct completion_state state = {.prefix = ""};
    for (; args[0] != NULL && args[1] != NULL; args++) {
        read_word(&state, args[0]);
    }
    state.prefix = args[0] != NULL ? args[0] : "";
    if (state.pending_option != NULL) {
        for (const struct config_choice *w = state.pending_option->value.choices;
             w != NULL && w->name != NULL; w++) {
            if (!w->alias) {
                add_match(out, &state, w->name, strlen(w->name), "");
            }
        }
    } else if (state.options_ended) {
        return;
    } else if (state.prefix[0] == '-') {
        if (state.command != NULL) {
            complete_option(out, &state, state.command->options);
        }
        if (state.command != NULL && command_accepts_store(state.command)) {
            complete_option(out, &state, options_store);
        }
        complete_option(out, &state, options_global);
    } else if (state.command == NULL) {
        complete_command(out, &state);
    } else if (!state.is_help) {
        complete_argument(out, &state);
    }
}

/* --- shell scripts --- */

static const char bash[] =
    "# bash completion for electctl; `electctl completion bash` prints it.\n"
    "_electctl()\n"
    "{\n"
    "    local cur=${COMP_WORDS[COMP_CWORD]} words=(\"${COMP_WORDS[@]:1:COMP_CWORD}\")\n"
    "    local IFS=$'\\n'\n"
    "    COMPREPLY=($(\"${COMP_WORDS[0]}\" completion words -- \"${words[@]}\" 2>/dev/null | cut -f1))\n"
    "}\n"
    "complete -o default -F _electctl electctl\n";

static const char zsh[] =
    "#compdef electctl\n"
    "# zsh completion for electctl; `electctl completion zsh` prints it.\n"
    "_electctl()\n"
    "{\n"
    "    local -a found\n"
    "    found=(${(f)\"$(${words[1]} completion words -- \"${(@)words[2,CURRENT]}\" 2>/dev/null | "
    "sed 's/:/\\\\:/g; s/\\t/:/; s/:$//')\"})\n"
    "    if (( ${#found} )); then\n"
    "        _describe electctl found\n"
    "    else\n"
    "        _default\n"
    "    fi\n"
    "}\n"
    "if [ \"$funcstack[1]\" = _electctl ]; then\n"
    "    _electctl \"$@\"\n"
    "else\n"
    "    compdef _electctl electctl\n"
    "fi\n";

static const char fish[] =
    "# fish completion for electctl; `electctl completion fish` prints it.\n"
    "function __electctl\n"
    "    set -l words (commandline -opc) (commandline -ct)\n"
    "    $words[1] completion words -- $words[2..-1] 2>/dev/null\n"
    "end\n"
    "complete -c electctl -n 'not contains -- -- (commandline -opc)' -f -a '(__electctl)'\n";

int command_completion(const struct invocation *invocation)
{
    static const struct {
        const char *name;
        const char *script;
    } shells[] = {{"bash", bash}, {"zsh", zsh}, {"fish", fish}};
    struct buf text = BUF_EMPTY;
    if (strcmp(invocation->args[0], "words") == 0) {
        complete(invocation->args + 1, &text);
        return command_print(&text, OUTCOME_SUCCESS);
    }
    for (size_t i = 0; i < sizeof shells / sizeof shells[0]; i++) {
        if (strcmp(invocation->args[0], shells[i].name) == 0) {
            buf_add_str(&text, str_of(shells[i].script));
            return command_print(&text, OUTCOME_SUCCESS);
        }
    }
    struct error error;
    (void)error_set_str(&error, EA_CONFIG, "unsupported shell (expected bash, zsh or fish)",
                        str_of(invocation->args[0]));
    return command_fail(&error);
}
