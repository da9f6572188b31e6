/* The lists in the manual pages, in mdoc(7). The pages' own words stand in docs/man. */
#include <ctype.h>
#include <string.h>

#include "base/mem.h"
#include "config/row.h"
#include "config/show.h"
#include "config/value.h"
#include "docgen.h"

static void add(struct buf *out, const char *text)
{
    buf_add_str(out, str_of(text));
}

enum err gen_docs_man_elector(struct buf *out)
{
    static const struct {
        const char *flag;
        const char *fallback;
        const char *argument;
        const char *help;
    } flags[] = {
#define O(type, member, flag, fallback, argument, help) {flag, fallback, argument, help},
#include "elector/options.def"
#undef O
    };
    add(out, ".Bl -tag -width Ds\n");
    for (size_t i = 0; i < ARRAY_LENGTH(flags); i++) {
        add(out, ".It Fl \\-");
        gen_docs_man_name(out, flags[i].flag);
        buf_format(out, " Ns = Ns Ar %s , Ev ELECTOR_", flags[i].argument);
        for (const char *p = flags[i].flag; *p != '\0'; p++) {
            buf_add(out, (char[]){*p == '-' ? '_' : (char)toupper((unsigned char)*p)}, 1);
        }
        struct buf words = BUF_EMPTY;
        add(&words, flags[i].help);
        if (flags[i].fallback != NULL) {
            buf_format(&words, " The default is %s.", flags[i].fallback);
        }
        add(out, "\n");
        gen_docs_man_text(out, buf_str(&words));
        buf_fini(&words);
    }
    add(out, ".El\n");
    return EA_OK;
}

static void setting(struct buf *out, const struct config_row *row)
{
    struct buf words = BUF_EMPTY;
    struct buf fallback = BUF_EMPTY;
    buf_format(out, ".It Ic %s , Ev %s\n", row->key, row->variable);
    gen_docs_man_text(out, str_of(row->help));
    config_format_default(row, &fallback);
    add(&words, "Accepts ");
    config_value_expected(row, &words);
    if (fallback.n > 0) {
        buf_format(&words, "; default: %.*s", STR_ARG(buf_str(&fallback)));
    }
    add(&words, (row->flags & CONFIG_RELOADABLE) != 0 ? "; reloaded on SIGHUP." : ".");
    gen_docs_man_text(out, buf_str(&words));
    buf_fini(&words);
    buf_fini(&fallback);
}

enum err gen_docs_man_settings(struct buf *out)
{
    const struct config_group *group = NULL;
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        if (config_group_of(&config_rows[i]) != group) {
            add(out, group != NULL ? ".El\n" : "");
            group = config_group_of(&config_rows[i]);
            buf_format(out, ".Ss %s\n", group->title);
            gen_docs_man_text(out, str_of(group->text));
            add(out, ".Bl -tag -width Ds\n");
        }
        setting(out, &config_rows[i]);
    }
    add(out, ".El\n");
    return EA_OK;
}
