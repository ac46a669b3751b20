/* Divides the time of one disk between requests and background work.
 *
 * Requests never wait. Background work proceeds in *turns*, each a long run of
 * I/O that takes a hard disk some tens of milliseconds. A class of work may use
 * all of the disk's time while no more urgent class is active. Otherwise pauses
 * between its turns limit it to its share.
 *
 * A turn is not a lock. Turns may overlap, and their common time is charged
 * once. A turn includes the time that its I/O is queued, so background work
 * slows down further on a saturated disk. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>

/* The most urgent first. */
enum disk_work {
    DISK_REQUEST, /* an application waits for it */
    DISK_REPAIR,
    DISK_DELETE,
    DISK_COMPACT,
    DISK_SCRUB,
    DISK_WORK_KINDS
};

/* The longest pause, so that a stalled turn does not stop its class. */
constexpr int DISK_PAUSE_MS_MAX = 1000;

/* All fields are private. Times are those of `clock_ns`. */
struct disk_scheduler {
    int64_t (*clock_ns)(void);
    _Atomic int64_t active_until_ns[DISK_WORK_KINDS];
    _Atomic uint64_t repair_read_bytes;
    pthread_mutex_t lock;                /* guards what follows */
    int64_t charged_ns[DISK_WORK_KINDS]; /* the end of the last turn */
    int64_t ready_ns[DISK_WORK_KINDS];   /* the end of the pause */
};

struct disk_turn {
    struct disk_scheduler *scheduler; /* borrowed */
    enum disk_work kind;
    int64_t begin_ns;
};

/* `clock_ns` is clock_mono_ns(), except in tests. */
void disk_scheduler_init(struct disk_scheduler *scheduler,
                         int64_t (*clock_ns)(void));
void disk_scheduler_close(struct disk_scheduler *scheduler);

/* Record that an application uses the disk. Takes no lock. */
void disk_scheduler_note_request(struct disk_scheduler *scheduler);

/* Add to the bytes that were read for other nodes' background work; get their
 * sum. These take no lock. */
void disk_scheduler_note_repair_read(struct disk_scheduler *scheduler,
                                     uint64_t bytes);
uint64_t disk_scheduler_repair_reads(const struct disk_scheduler *scheduler);

/* Whether applications have used the disk in the last seconds. */
bool disk_scheduler_has_requests(struct disk_scheduler *scheduler);

/* Milliseconds until the next turn of `kind` is due; 0: now. The step of a
 * worker returns this. */
int64_t disk_scheduler_delay_ms(struct disk_scheduler *scheduler,
                                enum disk_work kind);

/* Begin a turn now, even if it is not due. */
struct disk_turn disk_scheduler_begin(struct disk_scheduler *scheduler,
                                      enum disk_work kind);

/* Sleep until a turn is due, at most DISK_PAUSE_MS_MAX, and begin it. No
 * request may need the calling thread, or a lock that it holds. */
struct disk_turn disk_scheduler_wait(struct disk_scheduler *scheduler,
                                     enum disk_work kind);

/* Charge the time of a turn to its class. A turn holds no resources. */
void disk_scheduler_end(const struct disk_turn *turn);
