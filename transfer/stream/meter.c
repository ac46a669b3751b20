#include "transfer/stream/meter.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/text/size_text.h"

/* A file takes about as long as this many bytes. */
constexpr unsigned FILE_WEIGHT = 16384;

/* The rate is the average over one to two such periods. */
constexpr int PERIOD_MS = 8000;

constexpr double LEFT_S_MAX = 1e9;

static uint64_t work_of(struct meter_amount amount)
{
    return amount.size + amount.n_files * FILE_WEIGHT;
}

void meter_init(struct meter *meter,
                struct progress *progress,
                struct meter_amount total)
{
    *meter = (struct meter){ .progress = progress,
                             .total = total,
                             .older.time_ms = clock_mono_ms() };
    meter->newer = meter->older;
}

struct meter_text meter_describe(const struct meter *meter, int64_t now_ms)
{
    double elapsed_s = (double)MAX(now_ms - meter->older.time_ms, 1) / 1000;
    double done = (double)work_of(meter->done);
    double recent = MAX(done - (double)work_of(meter->older.done), 1);
    uint64_t recent_size = meter->done.size - meter->older.done.size;
    double left = MAX((double)work_of(meter->total) - done, 0);
    double left_s = MIN(elapsed_s * left / recent, LEFT_S_MAX);
    const char *unit = "s";
    struct meter_text text;

    if (left_s >= 3 * 3600) {
        unit = "h";
        left_s /= 3600;
    } else if (left_s >= 3 * 60) {
        unit = "min";
        left_s /= 60;
    }
    (void)snprintf(
        text.text, sizeof text.text, "%s of %s, %s/s, %" PRIu32 " %s left",
        size_text(meter->done.size).text, size_text(meter->total.size).text,
        size_text((uint64_t)((double)recent_size / elapsed_s)).text,
        (uint32_t)left_s, unit);
    return text;
}

void meter_add(struct meter *meter, struct meter_amount amount)
{
    int64_t now_ms = clock_mono_ms();

    meter->done.size += amount.size;
    meter->done.n_files += amount.n_files;
    if (now_ms - meter->newer.time_ms >= PERIOD_MS) {
        meter->older = meter->newer;
        meter->newer = (struct meter_sample){ meter->done, now_ms };
    }
    if (meter->progress != nullptr && meter->progress->file != nullptr &&
        now_ms >= meter->progress->next_ms) {
        progress_show(meter->progress, work_of(meter->done),
                      work_of(meter->total),
                      meter_describe(meter, now_ms).text);
    }
}
