/* An agent's metrics, as electctl doctor reads them: whatever stands there, labels end and values are numbers. */
#include <assert.h>
#include <math.h>
#include <stdint.h>

#include "electctl/doctor/metrics_parser.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const labels[] = {"node", "state", "version", ""};
    struct str text = str_from(data, size);
    struct str rest = text;
    struct sample sample;
    char label[SAMPLE_LABEL_BYTES];
    while (metrics_parser_next(&rest, "up", &sample)) {
        assert(!isnan(sample.value));
        assert(sample.labels.n == 0 ||
               (sample.labels.p >= text.p && sample.labels.p + sample.labels.n < text.p + text.n));
        for (unsigned i = 0; i < 4; i++) {
            assert(strlen(metrics_parser_label(&sample, labels[i], label)) < sizeof label);
        }
    }
    return 0;
}
