#include "core/options.h"

#include <inttypes.h>
#include <stdio.h>

size_t election_options_format(const struct election_options *strategy, char out[ELECTION_OPTIONS_TEXT_BYTES])
{
    int n = snprintf(out, ELECTION_OPTIONS_TEXT_BYTES, "%" PRId32 " %" PRId32 " %" PRId32,
                     strategy->fail_back_delay_ms, strategy->min_tenure_ms, strategy->lock_delay_ms);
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
    struct election_options strategy = {ms[0], ms[1], ms[2]};
    if (text.p != NULL || !election_options_are_set(&strategy)) {
        return false;
    }
    *out = strategy;
    return true;
}

struct mono preemption_time(const struct election_options *strategy, const struct seniority *leader,
                            const struct seniority *rival)
{
    if (rival->priority >= leader->priority) {
        return MONO_NEVER;
    }
    return mono_max(mono_add_ms(rival->since, strategy->fail_back_delay_ms),
                    mono_add_ms(leader->since, strategy->min_tenure_ms));
}
