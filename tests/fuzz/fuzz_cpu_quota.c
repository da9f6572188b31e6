/* The files of a control group. A group's path is absolute, which cpu_quota_read() relies on. */
#include <assert.h>
#include <stdint.h>

#include "config/cpu_quota.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str path;
    bool is_v2;
    (void)cpu_quota_parse(str_from(data, size));
    if (cpu_quota_parse_group(str_from(data, size), &path, &is_v2)) {
        assert(path.n > 0 && path.n <= size && path.p[0] == '/');
    }
    return 0;
}
