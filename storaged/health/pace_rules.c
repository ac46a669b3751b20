/*   SOUND ──▶ SUSPECT ──▶ SLOW     a step for each sample as an outlier
 *     ▲──────────┴─────────┘       other disks are as slow, or it has recovered
 *
 * A disk that is avoided is idle, and may then seem sound. So each relapse
 * doubles the time for which it has to. */
#include "storaged/health/pace_rules.h"

#include <sys/param.h>

#include "common/thread/backoff.h"

constexpr double SEEK_MS = 8.0;
constexpr double DISK_BYTES_PER_MS = 200e3;

/* By these factors a part becomes an outlier, and stays one. */
constexpr double DISK_FACTOR = 3.0;
constexpr double LINK_FACTOR = 4.0;
constexpr double STAYING_FACTOR = 2.0;

/* More than a drive needs to flush its cache. */
constexpr double EXCESS_MS = 1400.0;

/* For requests that complete in the next sample. */
constexpr double SLACK_MS = 50.0;

/* A disk that is this busy and slow is tested, until it passes. */
constexpr double TEST_BUSY_MS = 100.0;
constexpr double TEST_SLOWNESS = 1.5;
constexpr int TEST_REST_MS = 6000;
constexpr unsigned TESTS_FAILED = 3;

constexpr int HOLD_MS_MIN = 6000;
constexpr int HOLD_MS_MAX = 300000;
constexpr int RELAPSE_MS = 30000;

/* An echo takes 9 ms at 1 Gbit/s, and 84 ms at 100 Mbit/s. The windows of TCP
 * and HTTP/2 also need round trips to open, in each direction. */
constexpr double ECHO_SOUND_MS = 40.0;
constexpr int ECHO_ROUND_TRIPS = 20;

/* More than a link of 100 Mbit/s carries in both directions together. */
constexpr double BUSY_BYTES_PER_MS = 40e3;

double pace_rules_work_ms(double n_requests, double bytes)
{
    return n_requests * SEEK_MS + bytes / DISK_BYTES_PER_MS;
}

static void acquit(struct disk_pace *pace)
{
    pace->state = DISK_PACE_SOUND;
    pace->excess_ms = 0;
}

/* In small requests, the seeks hide a low transfer rate. */
static void add_test(struct disk_pace *pace,
                     struct disk_sample sample,
                     int64_t now_ms)
{
    if (sample.tested >= DISK_FACTOR) {
        pace->tested = sample.tested;
        pace->n_failed = MIN(pace->n_failed + 1, TESTS_FAILED);
    } else if (sample.tested > 0) {
        pace->tested = 0;
        pace->n_failed = 0;
        pace->wants_test = false;
        pace->rested_ms = now_ms + TEST_REST_MS;
    }
    pace->slowness = MAX(pace->slowness, pace->tested);
    pace->wants_test |=
        pace->state == DISK_PACE_SLOW || pace->n_failed > 0 ||
        (now_ms >= pace->rested_ms && sample.busy_ms >= TEST_BUSY_MS &&
         pace->slowness >= TEST_SLOWNESS);
}

bool pace_rules_add_sample(struct disk_pace *pace,
                           struct disk_sample sample,
                           int64_t now_ms)
{
    if (sample.busy_ms > 0 || sample.work_ms > 0) {
        pace->slowness =
            (pace->slowness + sample.busy_ms / MAX(sample.work_ms, SEEK_MS)) /
            2;
    }
    add_test(pace, sample, now_ms);
    if (pace->state != DISK_PACE_SLOW) {
        pace->excess_ms =
            MAX(pace->excess_ms + sample.busy_ms - DISK_FACTOR * sample.work_ms,
                pace->n_failed == TESTS_FAILED ? EXCESS_MS : 0);
        if (pace->excess_ms < EXCESS_MS) {
            pace->state = DISK_PACE_SOUND;
        }
    } else if (pace->n_failed > 0 ||
               sample.busy_ms > STAYING_FACTOR * sample.work_ms + SLACK_MS) {
        pace->bad_ms = now_ms;
    } else if (now_ms - pace->bad_ms >= pace->hold_ms) {
        acquit(pace);
    }
    return pace->excess_ms >= EXCESS_MS;
}

void pace_rules_compare_disk(struct disk_pace *pace,
                             double others,
                             int64_t now_ms)
{
    if (pace->state == DISK_PACE_SLOW) {
        if (others >= DISK_FACTOR && pace->slowness < STAYING_FACTOR * others) {
            acquit(pace);
        }
    } else if (others < 0 || pace->slowness < DISK_FACTOR * MAX(others, 1)) {
        acquit(pace);
    } else if (pace->state == DISK_PACE_SOUND) {
        pace->state = DISK_PACE_SUSPECT;
    } else {
        bool is_relapse = pace->hold_ms > 0 &&
                          now_ms - pace->bad_ms < pace->hold_ms + RELAPSE_MS;

        pace->state = DISK_PACE_SLOW;
        pace->hold_ms = backoff_next(is_relapse ? pace->hold_ms : 0,
                                     HOLD_MS_MIN, HOLD_MS_MAX);
        pace->bad_ms = now_ms;
    }
}

bool pace_rules_is_echo_poor(const struct link_sample *sample)
{
    return sample->echo_ms >=
           ECHO_SOUND_MS + ECHO_ROUND_TRIPS * sample->distance_ms;
}

/* A link is merely busy if it moves half as much as the others' echoes do. */
bool pace_rules_is_link_slow(const struct link_sample *sample, bool was_slow)
{
    double factor = was_slow ? STAYING_FACTOR : LINK_FACTOR;

    if (sample->echo_ms < 0) {
        return was_slow;
    }
    if (!pace_rules_is_echo_poor(sample) ||
        sample->bytes_per_ms >= BUSY_BYTES_PER_MS) {
        return false;
    }
    if (sample->others_ms < 0) {
        return was_slow;
    }
    return sample->echo_ms >=
               factor * MAX(sample->others_ms, sample->local_ms) &&
           sample->bytes_per_ms * sample->others_ms < PACE_ECHO_SIZE;
}
