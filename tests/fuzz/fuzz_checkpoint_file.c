/* The file of `electctl checkpoints import`: a store can accept every row, and a rejection has a reason. */
#include <assert.h>
#include <stdint.h>

#include "electctl/checkpoints/file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf problem = BUF_EMPTY;
    struct error error;
    json_t *rows = checkpoint_file_parse(str_from(data, size), &problem);
    assert(rows != NULL ? problem.n == 0 : strlen(problem.p) > 0);
    for (void *at = json_object_iter(rows); at != NULL; at = json_object_iter_next(rows, at)) {
        const json_t *row = json_object_iter_value(at);
        struct str value = str_of(object_text(row, "value"));
        struct election_options options = checkpoint_options(row);
        assert(name_check_kind(str_of(object_text(row, "kind")), &error) == EA_OK);
        assert(name_check("election", str_of(object_text(row, "election")), &error) == EA_OK);
        assert(value.n <= CHECKPOINT_BYTES_MAX && str_is_utf8(value));
        assert(value.n > 0 || election_options_are_set(&options));
        assert(options.lock_delay_ms >= 0 && options.lock_delay_ms <= ELECTION_OPTION_MS_MAX);
    }
    json_decref(rows);
    buf_fini(&problem);
    return 0;
}
