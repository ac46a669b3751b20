#include "storaged/block/disk_scheduler.h"

#include <assert.h>
#include <poll.h>
#include <sys/param.h>

#include "common/thread/lock_guard.h"

constexpr int64_t MS = 1000000;

/* A class counts as active for this long after it has used the disk. */
constexpr int64_t ACTIVE_NS = 250 * MS;

/* For this long after that, further requests are to be expected. */
constexpr int64_t RECENT_NS = 2000 * MS;

static const int64_t share_percent[DISK_WORK_KINDS] = {
    [DISK_REPAIR] = 80,
    [DISK_DELETE] = 20,
    [DISK_COMPACT] = 25,
    [DISK_SCRUB] = 10,
};

void disk_scheduler_init(struct disk_scheduler *scheduler,
                         int64_t (*clock_ns)(void))
{
    *scheduler = (struct disk_scheduler){ .clock_ns = clock_ns };
    (void)pthread_mutex_init(&scheduler->lock, nullptr);
}

void disk_scheduler_close(struct disk_scheduler *scheduler)
{
    (void)pthread_mutex_destroy(&scheduler->lock);
}

void disk_scheduler_note_repair_read(struct disk_scheduler *scheduler,
                                     uint64_t bytes)
{
    scheduler->repair_read_bytes += bytes;
}

uint64_t disk_scheduler_repair_reads(const struct disk_scheduler *scheduler)
{
    return scheduler->repair_read_bytes;
}

/* Returns the current time. */
static int64_t note_active(struct disk_scheduler *scheduler,
                           enum disk_work kind)
{
    int64_t now_ns = scheduler->clock_ns();

    scheduler->active_until_ns[kind] = now_ns + ACTIVE_NS;
    return now_ns;
}

void disk_scheduler_note_request(struct disk_scheduler *scheduler)
{
    (void)note_active(scheduler, DISK_REQUEST);
}

bool disk_scheduler_has_requests(struct disk_scheduler *scheduler)
{
    return scheduler->active_until_ns[DISK_REQUEST] + RECENT_NS >
           scheduler->clock_ns();
}

int64_t disk_scheduler_delay_ms(struct disk_scheduler *scheduler,
                                enum disk_work kind)
{
    int64_t now_ns = scheduler->clock_ns();

    LOCK_GUARD(&scheduler->lock);
    return MAX(scheduler->ready_ns[kind] - now_ns, 0) / MS;
}

struct disk_turn disk_scheduler_begin(struct disk_scheduler *scheduler,
                                      enum disk_work kind)
{
    assert(kind > DISK_REQUEST && kind < DISK_WORK_KINDS);
    return (struct disk_turn){ scheduler, kind, note_active(scheduler, kind) };
}

struct disk_turn disk_scheduler_wait(struct disk_scheduler *scheduler,
                                     enum disk_work kind)
{
    int64_t delay_ms = disk_scheduler_delay_ms(scheduler, kind);

    if (delay_ms > 0) {
        (void)poll(nullptr, 0, (int)delay_ms);
    }
    return disk_scheduler_begin(scheduler, kind);
}

/* Whether a more urgent class was active at any time of the turn. */
static bool has_competed(const struct disk_turn *turn)
{
    for (unsigned other = 0; other < turn->kind; other++) {
        if (turn->scheduler->active_until_ns[other] > turn->begin_ns) {
            return true;
        }
    }
    return false;
}

void disk_scheduler_end(const struct disk_turn *turn)
{
    struct disk_scheduler *scheduler = turn->scheduler;
    int64_t *ready_ns = &scheduler->ready_ns[turn->kind];
    int64_t from_ns;
    int64_t now_ns;

    LOCK_GUARD(&scheduler->lock);
    now_ns = note_active(scheduler, turn->kind);
    from_ns = MAX(turn->begin_ns, scheduler->charged_ns[turn->kind]);
    scheduler->charged_ns[turn->kind] = now_ns;
    if (has_competed(turn)) {
        *ready_ns = MAX(*ready_ns, from_ns) +
                    (now_ns - from_ns) * 100 / share_percent[turn->kind];
        *ready_ns = MIN(*ready_ns, now_ns + DISK_PAUSE_MS_MAX * MS);
    }
}
