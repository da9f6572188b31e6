#include "core/options.h"

#include <inttypes.h>
#include <stdio.h>

size_t strategy_write(const struct strategy *strategy, char out[STRATEGY_TEXT_BYTES])
{
    int n = snprintf(out, STRATEGY_TEXT_BYTES, "%" PRId32 " %" PRId32 " %" PRId32,
                     strategy->fail_back_delay_ms, strategy->min_tenure_ms, strategy->lock_delay_ms);
    return (size_t)n;
}

bool strategy_read(struct str text, struct strategy *out)
{
    int32_t ms[3];
    for (unsigned i = 0; i < 3; i++) {
        struct str digits;
        uint64_t number;
        if (!str_split(&text, ' ', &digits) || !str_to_u64(digits, &number) || number > STRATEGY_MS_MAX) {
            return false;
        }
        ms[i] = (int32_t)number;
    }
    struct strategy strategy = {ms[0], ms[1], ms[2]};
    if (text.p != NULL || !strategy_is_set(&strategy)) {
        return false;
    }
    *out = strategy;
    return true;
}

struct mono strategy_due(const struct strategy *strategy, const struct claim *leader,
                         const struct claim *rival)
{
    if (rival->priority >= leader->priority) {
        return MONO_NEVER;
    }
    return mono_max(mono_add_ms(rival->since, strategy->fail_back_delay_ms),
                    mono_add_ms(leader->since, strategy->min_tenure_ms));
}
