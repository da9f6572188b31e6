#include "electctl/completion.h"

#include <string.h>

#include "config/value.h"
#include "electctl/command.h"

/* Typed so far. */
struct typed {
    const struct command *command; /* NULL: not known yet */
    const char *first;             /* of a command of two words, of which one is there */
    int n_words;                   /* behind the command's name */
    const struct option *wants;    /* the value of this option is being typed */
    bool behind_dashes;
    bool helps; /* `help` was typed: the name of a command follows */
    const char *last;
};

static void offer(struct buf *out, const struct typed *typed, const char *word, size_t n, const char *what)
{
    if (strncmp(word, typed->last, strlen(typed->last)) == 0 && strlen(typed->last) <= n) {
        buf_add(out, word, n);
        buf_format(out, "\t%s\n", what);
    }
}

/* --- reading what is there --- */

static const struct option *find_option(const struct option *table, const char *word)
{
    for (const struct option *o = table; o->value.key != NULL; o++) {
        if (word[1] == '-' ? strcmp(word + 2, o->value.key) == 0 : word[1] == o->letter && word[2] == '\0') {
            return o;
        }
    }
    return NULL;
}

static const struct option *option_of(const struct typed *typed, const char *word)
{
    const struct option *own = typed->command != NULL ? find_option(typed->command->options, word) : NULL;
    own = own != NULL ? own : find_option(options_store, word);
    return own != NULL ? own : find_option(options_shared, word);
}

static bool is_group(const char *word)
{
    size_t n = strlen(word);
    for (const struct command *c = commands; c->name != NULL; c++) {
        if (strncmp(c->name, word, n) == 0 && c->name[n] == ' ') {
            return true;
        }
    }
    return false;
}

static void read_word(struct typed *typed, char *word)
{
    int used = 0;
    if (typed->wants != NULL) {
        typed->wants = NULL;
    } else if (word[0] == '-' && word[1] != '\0' && !typed->behind_dashes) {
        const struct option *option = option_of(typed, word);
        typed->behind_dashes = strcmp(word, "--") == 0;
        typed->wants = option != NULL && option->value.type != CONFIG_TYPE_BOOL ? option : NULL;
    } else if (typed->command != NULL) {
        typed->n_words++;
    } else if (typed->first != NULL) {
        typed->command = command_find((char *const[]){(char *)typed->first, word, NULL}, &used);
    } else if (is_group(word)) {
        typed->first = word;
    } else {
        typed->command = command_find((char *const[]){word, NULL}, &used);
        if (typed->command != NULL && typed->command->run == command_help) {
            typed->command = NULL;
            typed->helps = true;
        }
    }
}

/* --- offering --- */

static void offer_commands(struct buf *out, const struct typed *typed)
{
    size_t skip = typed->first != NULL ? strlen(typed->first) + 1 : 0;
    const char *group = "";
    for (const struct command *c = commands; c->name != NULL; c++) {
        const char *space = strchr(c->name, ' ');
        size_t n = space != NULL ? (size_t)(space - c->name) : strlen(c->name);
        if (skip > 0) {
            if (space != NULL && skip == n + 1 && strncmp(c->name, typed->first, n) == 0) {
                offer(out, typed, space + 1, strlen(space + 1), c->summary);
            }
        } else if (space == NULL) {
            offer(out, typed, c->name, n, c->summary);
        } else if (strncmp(group, c->name, n + 1) != 0) { /* once for all of its commands */
            offer(out, typed, c->name, n, "...");
            group = c->name;
        }
    }
}

static void offer_options(struct buf *out, const struct typed *typed, const struct option *table)
{
    for (const struct option *o = table; o->value.key != NULL; o++) {
        struct buf name = BUF_EMPTY;
        buf_format(&name, "--%s", o->value.key);
        buf_add(&name, "", 1);
        offer(out, typed, name.p, name.n - 1, o->value.help);
        buf_fini(&name);
    }
}

/* Words that the table of commands has between bars: "active|standby [normal]" */
static void offer_argument(struct buf *out, const struct typed *typed)
{
    struct str rest = str_of(typed->command->arguments);
    struct str argument = {NULL, 0};
    for (int i = 0; i <= typed->n_words; i++) {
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
        offer(out, typed, word.p, word.n, "");
    }
}

void completion_add(char *const *words, struct buf *out)
{
    struct typed typed = {.last = ""};
    for (; words[0] != NULL && words[1] != NULL; words++) {
        read_word(&typed, words[0]);
    }
    typed.last = words[0] != NULL ? words[0] : "";
    if (typed.wants != NULL) {
        for (const struct config_word *w = typed.wants->value.words; w != NULL && w->word != NULL; w++) {
            if (!w->alias) {
                offer(out, &typed, w->word, strlen(w->word), "");
            }
        }
    } else if (typed.behind_dashes) {
        return;
    } else if (typed.last[0] == '-') {
        if (typed.command != NULL) {
            offer_options(out, &typed, typed.command->options);
        }
        if (typed.command != NULL && typed.command->store) {
            offer_options(out, &typed, options_store);
        }
        offer_options(out, &typed, options_shared);
    } else if (typed.command == NULL) {
        offer_commands(out, &typed);
    } else if (!typed.helps) {
        offer_argument(out, &typed);
    }
}

/* --- shells --- */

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

int command_completion(const struct call *call)
{
    static const struct {
        const char *name;
        const char *script;
    } shells[] = {{"bash", bash}, {"zsh", zsh}, {"fish", fish}};
    struct buf text = BUF_EMPTY;
    if (strcmp(call->words[0], "words") == 0) {
        completion_add(call->words + 1, &text);
        return command_print(&text, OUTCOME_YES);
    }
    for (size_t i = 0; i < sizeof shells / sizeof shells[0]; i++) {
        if (strcmp(call->words[0], shells[i].name) == 0) {
            buf_add_str(&text, str_of(shells[i].script));
            return command_print(&text, OUTCOME_YES);
        }
    }
    struct error error;
    (void)error_set_str(&error, EA_CONFIG, "unsupported shell (expected bash, zsh or fish)",
                        str_of(call->words[0]));
    return command_fail(&error);
}
