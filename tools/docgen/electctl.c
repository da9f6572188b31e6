/* Writes the commands and options of docs/man/electctl.1 from their tables. */
#include "docgen.h"
#include "electctl/command.h"

static void add(struct buf *out, const char *text)
{
    buf_add_str(out, str_of(text));
}

static void options(struct buf *out, const struct option *table)
{
    add(out, ".Bl -tag -width Ds\n");
    for (const struct option *o = table; o->value.key != NULL; o++) {
        struct buf words = BUF_EMPTY;
        add(out, ".It ");
        if (o->letter != '\0') {
            buf_format(out, "Fl %c , ", o->letter);
        }
        add(out, "Fl \\-");
        gen_docs_man_name(out, o->value.key);
        if (o->argument != NULL) {
            buf_format(out, " Ar %s", o->argument);
        }
        if (o->value.variable != NULL) {
            buf_format(out, " , Ev %s", o->value.variable);
        }
        buf_format(&words, "%s.", o->value.help);
        if (o->value.fallback != NULL) {
            buf_format(&words, " The default is %s.", o->value.fallback);
        }
        add(out, "\n");
        gen_docs_man_text(out, buf_str(&words));
        buf_fini(&words);
    }
    add(out, ".El\n");
}

static enum err write_commands(struct buf *out)
{
    add(out, ".Bl -tag -width Ds\n");
    for (const struct command *command = commands; command->name != NULL; command++) {
        struct buf words = BUF_EMPTY;
        buf_format(out, ".It Ic %s", command->name);
        if (command->arguments[0] != '\0') {
            add(out, " Ar ");
            gen_docs_man_name(out, command->arguments);
        }
        buf_format(&words, "%s.%s", command->summary,
                   command_accepts_store(command) ? " Accepts the store options." : "");
        add(out, "\n");
        gen_docs_man_text(out, buf_str(&words));
        buf_fini(&words);
        if (command > commands && command->options == command[-1].options &&
            command->options->value.key != NULL) {
            buf_format(out, "Accepts the same options as\n.Ic %s .\n", command[-1].name);
        } else if (command->options->value.key != NULL) {
            options(out, command->options);
        }
    }
    add(out, ".El\n.Pp\nGlobal options:\n");
    options(out, options_global);
    add(out, ".Pp\nStore options:\n");
    options(out, options_store);
    return EA_OK;
}

int main(int argc, char **argv)
{
    static const struct gen_document none[] = {{NULL, NULL}};
    static const struct gen_document parts[] = {{"man/electctl.1", write_commands}, {NULL, NULL}};
    return gen_docs_main(argc, argv, none, parts);
}
