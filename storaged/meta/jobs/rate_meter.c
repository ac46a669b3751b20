#include "storaged/meta/jobs/rate_meter.h"

#include "common/clock.h"
#include "common/thread/lock_guard.h"

/* Speed is measured over one or two of these. */
constexpr int STRETCH_MS = 20000;

/* What has been done in less time says nothing about speed. */
constexpr unsigned SHORT_MS = 1000;

void rate_meter_init(struct rate_meter *rate_meter)
{
    *rate_meter = (struct rate_meter){ .now = { 0 } };
    (void)pthread_mutex_init(&rate_meter->lock, nullptr);
}

void rate_meter_close(struct rate_meter *rate_meter)
{
    (void)pthread_mutex_destroy(&rate_meter->lock);
}

void rate_meter_begin(struct rate_meter *rate_meter)
{
    LOCK_GUARD(&rate_meter->lock);
    rate_meter->now = (struct rate_interval){ .begin_ms = clock_mono_ms() };
    rate_meter->before = rate_meter->now;
}

void rate_meter_count(struct rate_meter *rate_meter,
                      uint64_t bytes,
                      uint64_t objects)
{
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&rate_meter->lock);
    if (now_ms - rate_meter->now.begin_ms > STRETCH_MS) {
        rate_meter->before = rate_meter->now;
        rate_meter->now = (struct rate_interval){ .begin_ms = now_ms };
    }
    rate_meter->now.bytes += bytes;
    rate_meter->now.objects += objects;
}

void rate_meter_get(struct rate_meter *rate_meter,
                    uint64_t *ret_bytes_per_s,
                    uint64_t *ret_objects_per_hour)
{
    int64_t now_ms = clock_mono_ms();
    struct rate_interval sum;
    uint64_t ms;

    (void)pthread_mutex_lock(&rate_meter->lock);
    sum = rate_meter->now;
    if (sum.begin_ms - rate_meter->before.begin_ms < 2 * (int64_t)STRETCH_MS) {
        sum.begin_ms = rate_meter->before.begin_ms;
        sum.bytes += rate_meter->before.bytes;
        sum.objects += rate_meter->before.objects;
    }
    (void)pthread_mutex_unlock(&rate_meter->lock);
    ms = (uint64_t)(now_ms - sum.begin_ms);
    ms = ms > SHORT_MS ? ms : SHORT_MS;
    if (now_ms - sum.begin_ms > 3 * (int64_t)STRETCH_MS) {
        sum.bytes = sum.objects = 0; /* long ago */
    }
    *ret_bytes_per_s = sum.bytes * 1000 / ms;
    *ret_objects_per_hour = sum.objects * 3600000 / ms;
}
