#include "core/options.h"

#include <inttypes.h>
#include <stdio.h>

size_t election_options_format(const struct election_options *options, char out[ELECTION_OPTIONS_TEXT_BYTES])
{
    int n = snprintf(out, ELECTION_OPTIONS_TEXT_BYTES, "%" PRId32 " %" PRId32 " %" PRId32,
                     options->fail_back_delay_ms, options->min_tenure_ms, options->lock_delay_ms);
    return (size_t)n;
}

bool election_options_parse(struct str text, struct election_options *out)
{
    int32_t ms[3];
    for (unsigned i = 0; i < 3; i++) {
        struct str digits;
        uint64_t number;
        if (!str_split(&text, ' ', &digits) || !str_to_u64(digits, &number) ||
            number > ELECTION_OPTION_MS_MAX) {
            return false;
        }
        ms[i] = (int32_t)number;
    }
    struct election_options options = {ms[0], ms[1], ms[2]};
    if (text.p != NULL || !election_options_are_set(&options)) {
        return false;
    }
    *out = options;
    return true;
}

struct mono preemption_time(const struct election_options *options, const struct seniority *leader,
                            const struct seniority *challenger)
{
    if (challenger->priority >= leader->priority) {
        return MONO_NEVER;
    }
    return mono_max(mono_add_ms(challenger->since, options->fail_back_delay_ms),
                    mono_add_ms(leader->since, options->min_tenure_ms));
}
