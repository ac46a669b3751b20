#include "cluster/calls/damage_reports.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "proto/stubs.pb-c.h"

constexpr int CALL_MS = 2000;
constexpr int RETRY_MS = 3000;
constexpr int EXPIRY_MS = 60000;

struct report {
    struct rpc_peer *peer; /* borrowed */
    struct block_key key;
    int64_t added_ms;
    int64_t due_ms;
};

struct damage_reports {
    struct rpc_client *rpc; /* borrowed */
    uint64_t cluster;
    struct worker worker;
    pthread_mutex_t lock; /* guards what follows */
    bool has_thread;
    struct report *queue; /* owned: oldest first; only the sender removes */
    size_t n;
    size_t capacity;
};

/* Returns false if the report should be repeated. */
static bool send_report(const struct damage_reports *reports,
                        const struct report *report)
{
    Gabion__BlockKey key = GABION__BLOCK_KEY__INIT;
    Gabion__VerifyBlockRequest request =
        VERIFY_BLOCK_REQUEST(.cluster = reports->cluster, .key = &key);
    struct rpc_call call = { RPC_CALL(rpc_block_verify_block, &request),
                             .lane = RPC_CONTROL,
                             .deadline_ms = clock_mono_ms() + CALL_MS };
    uint8_t id[OBJECT_ID_SIZE];
    int rc;

    object_id_encode(&report->key.object, id);
    key.object = (ProtobufCBinaryData){ sizeof id, id };
    key.stripe = report->key.stripe;
    key.index = report->key.index;
    rc = rpc_call_sync(reports->rpc, report->peer, &call);
    rpc_call_clear(&call);
    return rc != -ETIMEDOUT && rc != -EHOSTUNREACH && rc != -EAGAIN &&
           rc != -ENOMEM;
}

/* Find the report that is due first. Returns false if there is none. */
static bool find_next(struct damage_reports *reports,
                      size_t *ret_index,
                      struct report *ret_report)
{
    LOCK_GUARD(&reports->lock);
    if (reports->n == 0) {
        return false;
    }
    *ret_index = 0;
    for (size_t i = 1; i < reports->n; i++) {
        if (reports->queue[i].due_ms < reports->queue[*ret_index].due_ms) {
            *ret_index = i;
        }
    }
    *ret_report = reports->queue[*ret_index];
    return true;
}

static void remove_report(struct damage_reports *reports, size_t index)
{
    LOCK_GUARD(&reports->lock);
    assert(index < reports->n);
    reports->n--;
    memmove(&reports->queue[index], &reports->queue[index + 1],
            (reports->n - index) * sizeof *reports->queue);
}

/* Let the reports for other nodes go first, and drop the expired ones. */
static void postpone(struct damage_reports *reports,
                     const struct rpc_peer *peer)
{
    LOCK_GUARD(&reports->lock);
    int64_t now_ms = clock_mono_ms();
    size_t n = 0;

    for (size_t i = 0; i < reports->n; i++) {
        struct report report = reports->queue[i];

        if (report.peer == peer) {
            report.due_ms = now_ms + RETRY_MS;
        }
        if (report.due_ms - report.added_ms <= EXPIRY_MS) {
            reports->queue[n++] = report;
        }
    }
    reports->n = n;
}

/* worker_step */
static int64_t send_next(void *context)
{
    struct damage_reports *reports = context;
    struct report report;
    int64_t wait_ms;
    size_t index;

    if (!find_next(reports, &index, &report)) {
        return WORKER_NO_TIMER;
    }
    wait_ms = report.due_ms - clock_mono_ms();
    if (wait_ms > 0) {
        return wait_ms;
    }
    if (send_report(reports, &report)) {
        remove_report(reports, index);
    } else {
        postpone(reports, report.peer);
    }
    return 0;
}

void damage_reports_add(struct damage_reports *reports,
                        struct rpc_peer *peer,
                        const struct block_key *key)
{
    LOCK_GUARD(&reports->lock);
    int64_t now_ms = clock_mono_ms();

    for (size_t i = 0; i < reports->n; i++) {
        if (reports->queue[i].peer == peer &&
            block_key_compare(&reports->queue[i].key, key) == 0) {
            return;
        }
    }
    if (reports->n < DAMAGE_REPORTS_MAX &&
        ARRAY_RESERVE(&reports->queue, &reports->capacity, reports->n + 1) ==
            0) {
        reports->queue[reports->n++] =
            (struct report){ peer, *key, now_ms, now_ms };
    }
    if (!reports->has_thread) {
        reports->has_thread = worker_start(&reports->worker, "damage-reports",
                                           send_next, reports, 0) == 0;
    }
    worker_wake(&reports->worker);
}

int damage_reports_new(struct rpc_client *rpc,
                       uint64_t cluster,
                       struct damage_reports **ret_reports)
{
    struct damage_reports *reports = calloc(1, sizeof *reports);

    if (reports == nullptr) {
        return -ENOMEM;
    }
    reports->rpc = rpc;
    reports->cluster = cluster;
    (void)pthread_mutex_init(&reports->lock, nullptr);
    *ret_reports = reports;
    return 0;
}

void damage_reports_free(struct damage_reports *reports)
{
    int64_t end_ms;

    if (reports == nullptr) {
        return;
    }
    worker_stop(&reports->worker);
    end_ms = clock_mono_ms() + CALL_MS;
    while (send_next(reports) == 0 && clock_mono_ms() < end_ms) {
    }
    (void)pthread_mutex_destroy(&reports->lock);
    free(reports->queue);
    free(reports);
}
