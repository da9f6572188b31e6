#include "electctl/run/zone.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"

#define SHOWN_BYTES 80

/* A regular expression for a POSIX time zone rule (see tzset(3)), such as CET-1CEST,M3.5.0,M10.5.0/3. */
#define RULE_NAME "([A-Za-z]{3,}|<[-+A-Za-z0-9]{3,}>)"
#define RULE_TIME "[-+]?[0-9]+(:[0-9]+(:[0-9]+)?)?"
#define RULE_DATE ",(J?[0-9]+|M[0-9]+\\.[1-5]\\.[0-6])(/" RULE_TIME ")?"
#define RULE      "^" RULE_NAME RULE_TIME "(" RULE_NAME "(" RULE_TIME ")?(" RULE_DATE RULE_DATE ")?)?$"

static const char *zone_directory(void)
{
    const char *directory = getenv("TZDIR");
    return directory != NULL && directory[0] != '\0' ? directory : "/usr/share/zoneinfo";
}

static bool needs_no_file(const char *name)
{
    static const char *const defaults[] = {"", "UTC", "GMT", "Etc/UTC", "Etc/GMT", "/etc/localtime"};
    regex_t rule;
    for (size_t i = 0; i < ARRAY_LENGTH(defaults); i++) {
        if (strcmp(name, defaults[i]) == 0) {
            return true;
        }
    }
    if (regcomp(&rule, RULE, REG_EXTENDED | REG_NOSUB) != 0) {
        return false;
    }
    bool matches = regexec(&rule, name, 0, NULL, 0) == 0;
    regfree(&rule);
    return matches;
}

enum err zone_check(const char *name, struct error *error)
{
    char path[PATH_MAX];
    char magic[4];
    char shown[SHOWN_BYTES];
    if (name == NULL) {
        name = "";
    } else if (name[0] == ':') {
        name++;
    }
    if (needs_no_file(name)) {
        return EA_OK;
    }
    (void)snprintf(path, sizeof path, "%s/%s", name[0] == '/' ? "" : zone_directory(), name);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    const char *cause = fd < 0 ? strerror(errno) : "not a zone file";
    bool valid = fd >= 0 && pread(fd, magic, sizeof magic, 0) == sizeof magic &&
                 memcmp(magic, "TZif", sizeof magic) == 0;
    if (fd >= 0) {
        (void)close(fd);
    }
    (void)str_escape(str_of(name), shown, sizeof shown);
    return valid ? EA_OK
                 : error_set(error, EA_CONFIG,
                             "cannot load time zone \"%s\": %s; check the name, and install tzdata", shown,
                             cause);
}

bool zone_has_ambiguous_sign(const char *name)
{
    if ((strncmp(name, "GMT", 3) != 0 && strncmp(name, "UTC", 3) != 0) ||
        (name[3] != '+' && name[3] != '-')) {
        return false;
    }
    const char *offset = name + 4;
    return offset[strspn(offset, "0123456789:")] == '\0' && offset[strspn(offset, "0:")] != '\0';
}

void zone_call(const char *name, void (*function)(void *arg), void *arg)
{
    char zone[PATH_MAX];
    char directory[PATH_MAX];
    char *replacement[] = {zone, directory, NULL};
    char **original = environ;
    /*
     * Temporarily replace the whole environment instead of calling setenv(). setenv() would move the
     * variables, and rename_process() uses their original address to find the end of the command line.
     */
    if (name != NULL) {
        (void)snprintf(zone, sizeof zone, "TZ=%s", name);
        (void)snprintf(directory, sizeof directory, "TZDIR=%s", zone_directory());
        environ = replacement;
    }
    tzset();
    function(arg);
    environ = original;
    tzset();
}
