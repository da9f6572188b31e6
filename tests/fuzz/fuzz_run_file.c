/* The reference to a run file. This process has no such file, so no reference may be accepted. */
#include <assert.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#include "api/service/run_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char reference[RUN_FILE_REFERENCE_BYTES];
    int n = size < sizeof reference ? (int)size : (int)sizeof reference;
    (void)snprintf(reference, sizeof reference, "%.*s", n, (const char *)data);
    (void)run_file_pid(reference);
    /* Only this process's descriptors are opened. */
    if (snprintf(reference, sizeof reference, "%d:%.*s", getpid(), n, (const char *)data) > 0) {
        assert(run_file_pid(reference) == (uint64_t)getpid());
        assert(run_file_check(reference) != EA_OK);
    }
    return 0;
}
