/* Shows the progress, rate and remaining time of a transfer. Not thread-safe.
 */
#pragma once

#include "common/terminal/progress.h"

struct meter_amount {
    uint64_t size; /* bytes */
    uint64_t n_files;
};

struct meter_sample {
    struct meter_amount done;
    int64_t time_ms;
};

struct meter {
    struct progress *progress; /* borrowed; may be NULL */
    struct meter_amount total;
    struct meter_amount done;
    struct meter_sample older; /* the rate is that since this moment */
    struct meter_sample newer; /* replaces it when it is old enough */
};

void meter_init(struct meter *meter,
                struct progress *progress,
                struct meter_amount total);

/* Count finished work. Cheap enough for each file. */
void meter_add(struct meter *meter, struct meter_amount amount);

/* Such as "1.0 GiB of 4.0 GiB, 100 MiB/s, 31 s left". */
struct meter_text {
    char text[128];
};
struct meter_text meter_describe(const struct meter *meter, int64_t now_ms);
