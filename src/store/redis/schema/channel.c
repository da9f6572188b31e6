#include "store/redis/schema/channel.h"

#include <string.h>

#define DATABASE_PREFIX "database\t" /* also in history.lua */

const struct str channel_publish_script = STR_INIT("redis.call('PUBLISH', ARGV[1], '" DATABASE_PREFIX
                                                   "' .. ARGV[2]) redis.call('PUBLISH', ARGV[1], ARGV[3])");

bool channel_accepts(struct channel_filter *filter, unsigned database, struct str text)
{
    size_t n = strlen(DATABASE_PREFIX);
    uint64_t named;
    bool is_foreign = filter->skips_next;
    bool is_label =
        str_starts(text, STR(DATABASE_PREFIX)) && str_to_u64(str_from(text.p + n, text.n - n), &named);
    filter->skips_next = is_label && named != database;
    return !is_label && !is_foreign;
}
