#include "kube/timestamp.h"

#include <stdio.h>

void kube_time_format(struct wall t, char out[KUBE_TIME_BYTES])
{
    char text[WALL_TEXT_BYTES];
    wall_format(t, text);
    int64_t us = t.us % 1000000;
    if (us < 0) {
        us += 1000000;
    }
    (void)snprintf(out, KUBE_TIME_BYTES, "%.19s.%06dZ", text, (int)us);
}
