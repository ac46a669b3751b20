#include "storaged/meta/jobs/speed.h"

#include "common/clock.h"

/* Speed is measured over one or two of these. */
#define STRETCH_MS 20000

/* What has been done in less time says nothing about speed. */
#define SHORT_MS 1000u

void speed_init(struct speed *speed)
{
    *speed = (struct speed){ .now = { 0 } };
    (void)pthread_mutex_init(&speed->lock, NULL);
}

void speed_close(struct speed *speed)
{
    (void)pthread_mutex_destroy(&speed->lock);
}

void speed_begin(struct speed *speed)
{
    (void)pthread_mutex_lock(&speed->lock);
    speed->now = (struct speed_stretch){ .begin_ms = clock_mono_ms() };
    speed->before = speed->now;
    (void)pthread_mutex_unlock(&speed->lock);
}

void speed_count(struct speed *speed, uint64_t bytes, uint64_t objects)
{
    int64_t now_ms = clock_mono_ms();

    (void)pthread_mutex_lock(&speed->lock);
    if (now_ms - speed->now.begin_ms > STRETCH_MS) {
        speed->before = speed->now;
        speed->now = (struct speed_stretch){ .begin_ms = now_ms };
    }
    speed->now.bytes += bytes;
    speed->now.objects += objects;
    (void)pthread_mutex_unlock(&speed->lock);
}

void speed_get(struct speed *speed,
               uint64_t *ret_bytes_per_s,
               uint64_t *ret_objects_per_hour)
{
    int64_t now_ms = clock_mono_ms();
    struct speed_stretch sum;
    uint64_t ms;

    (void)pthread_mutex_lock(&speed->lock);
    sum = speed->now;
    if (sum.begin_ms - speed->before.begin_ms < 2 * (int64_t)STRETCH_MS) {
        sum.begin_ms = speed->before.begin_ms;
        sum.bytes += speed->before.bytes;
        sum.objects += speed->before.objects;
    }
    (void)pthread_mutex_unlock(&speed->lock);
    ms = (uint64_t)(now_ms - sum.begin_ms);
    ms = ms > SHORT_MS ? ms : SHORT_MS;
    if (now_ms - sum.begin_ms > 3 * (int64_t)STRETCH_MS) {
        sum.bytes = sum.objects = 0; /* long ago */
    }
    *ret_bytes_per_s = sum.bytes * 1000 / ms;
    *ret_objects_per_hour = sum.objects * 3600000 / ms;
}
