#include "gateway/auth/digest_lane.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

constexpr long LANES_MAX = 4;

/* MD5 takes some milliseconds for a full ring, which bridges the time for which
 * a busy machine lets the first thread wait. */
constexpr size_t RING_SIZE = (size_t)2 << 20;

/* Each thread wakes the other only for this many bytes. */
constexpr size_t STEP_SIZE = (size_t)256 << 10;

struct digest_lane {
    struct digest *digest; /* borrowed */
    struct worker worker;
    uint64_t n_added;     /* only the first thread uses it */
    pthread_mutex_t lock; /* guards the two counters below */
    pthread_cond_t hashed;
    uint64_t n_offered; /* the bytes that the worker may hash: whole steps */
    uint64_t n_hashed;
    uint8_t ring[RING_SIZE];
};

static pthread_once_t lanes_once = PTHREAD_ONCE_INIT;
static _Atomic long n_free_lanes;

/* An upload with a lane occupies two processors. */
static void count_lanes(void)
{
    long n = sysconf(_SC_NPROCESSORS_ONLN) / 2;

    n_free_lanes = MIN(n, LANES_MAX);
}

/* A worker_step. */
static int64_t hash_step(void *context)
{
    struct digest_lane *lane = context;

    LOCK_GUARD(&lane->lock);
    while (lane->n_hashed < lane->n_offered) {
        const uint8_t *step = lane->ring + lane->n_hashed % RING_SIZE;

        (void)pthread_mutex_unlock(&lane->lock);
        digest_update(lane->digest, step, STEP_SIZE);
        (void)pthread_mutex_lock(&lane->lock);
        lane->n_hashed += STEP_SIZE;
        (void)pthread_cond_signal(&lane->hashed);
    }
    return WORKER_NO_TIMER;
}

/* Offer the complete steps, and wait until at most `left_max` of their bytes
 * are left to hash. */
static void offer(struct digest_lane *lane, size_t left_max)
{
    LOCK_GUARD(&lane->lock);
    lane->n_offered = lane->n_added - lane->n_added % STEP_SIZE;
    assert(lane->n_offered - lane->n_hashed <= RING_SIZE);
    worker_wake(&lane->worker);
    while (lane->n_offered - lane->n_hashed > left_max) {
        (void)pthread_cond_wait(&lane->hashed, &lane->lock);
    }
}

void digest_lane_update(struct digest_lane *lane, const void *data, size_t size)
{
    for (const uint8_t *next = data; size > 0;) {
        size_t n = MIN(size, STEP_SIZE - lane->n_added % STEP_SIZE);

        memcpy(lane->ring + lane->n_added % RING_SIZE, next, n);
        lane->n_added += n;
        next += n;
        size -= n;
        if (lane->n_added % STEP_SIZE == 0) {
            offer(lane, RING_SIZE - STEP_SIZE);
        }
    }
}

struct digest_lane *digest_lane_new(struct digest *digest)
{
    struct digest_lane *lane;

    (void)pthread_once(&lanes_once, count_lanes);
    lane = n_free_lanes-- > 0 ? malloc(sizeof *lane) : nullptr;
    if (lane == nullptr) {
        n_free_lanes++;
        return nullptr;
    }
    memset(lane, 0, offsetof(struct digest_lane, ring));
    lane->digest = digest;
    (void)pthread_mutex_init(&lane->lock, nullptr);
    (void)pthread_cond_init(&lane->hashed, nullptr);
    if (worker_start(&lane->worker, "digest", hash_step, lane, 0) != 0) {
        digest_lane_free(lane);
        return nullptr;
    }
    return lane;
}

void digest_lane_free(struct digest_lane *lane)
{
    if (lane == nullptr) {
        return;
    }
    offer(lane, 0);
    worker_stop(&lane->worker);
    digest_update(lane->digest, lane->ring + lane->n_hashed % RING_SIZE,
                  (size_t)(lane->n_added - lane->n_hashed));
    (void)pthread_cond_destroy(&lane->hashed);
    (void)pthread_mutex_destroy(&lane->lock);
    free(lane);
    n_free_lanes++;
}
