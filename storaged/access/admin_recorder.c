#include "storaged/access/admin_recorder.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/routes.h"
#include "cluster/map/cluster_admins.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "storaged/state/map_tracker.h"

constexpr unsigned WAITING_MAX = 64;
constexpr int CALL_MS = 3000;
constexpr int RETRY_MS = 1000;
constexpr int PAUSE_MS = 200; /* between calls, for the new map to arrive */

struct admin_recorder {
    struct rpc_client *rpc;   /* borrowed */
    struct map_tracker *maps; /* borrowed */
    struct worker worker;
    pthread_mutex_t lock;                      /* guards what follows */
    struct cluster_admin waiting[WAITING_MAX]; /* only the worker removes any */
    size_t n_waiting;
};

static bool is_missing(const struct cluster_map *map,
                       const char *name,
                       const char *serial)
{
    return map->n_admins < CLUSTER_ADMINS_MAX &&
           cluster_admins_find(map, name, serial) == nullptr;
}

static void enqueue(struct admin_recorder *recorder,
                    const char *name,
                    const struct certificate *certificate)
{
    struct cluster_admin admin = { .certificate = *certificate };

    (void)snprintf(admin.name, sizeof admin.name, "%s", name);
    LOCK_GUARD(&recorder->lock);
    for (size_t i = 0; i < recorder->n_waiting; i++) {
        if (strcmp(recorder->waiting[i].certificate.serial,
                   certificate->serial) == 0) {
            return;
        }
    }
    if (recorder->n_waiting < WAITING_MAX) {
        recorder->waiting[recorder->n_waiting++] = admin;
        worker_wake(&recorder->worker);
    }
}

void admin_recorder_note(struct admin_recorder *recorder,
                         const char *name,
                         const struct certificate *certificate)
{
    struct cluster_map *map = map_tracker_get(recorder->maps);

    if (is_missing(map, name, certificate->serial)) {
        enqueue(recorder, name, certificate);
    }
    cluster_map_unref(map);
}

/* leader_call.should_abort */
static bool should_abort(void *context)
{
    return worker_is_stopping(context);
}

static int call_leader(struct admin_recorder *recorder,
                       const struct cluster_map *map,
                       struct cluster_admin *admin)
{
    Gabion__ChangeIdentity change = GABION__CHANGE_IDENTITY__INIT;
    Gabion__AdminIdentity identity = cluster_admins_message(admin);
    struct stub_route leader =
        TO_LEADER(recorder->rpc, map, .timeout_ms = CALL_MS,
                  .should_abort = should_abort, .context = &recorder->worker);

    change.action = GABION__IDENTITY_ACTION__IDENTITY_RECORD;
    change.identity = &identity;
    return CALL_ADMINISTER(
        leader, nullptr, .body_case = GABION__ADMINISTER_REQUEST__BODY_IDENTITY,
        .identity = &change);
}

static int record(struct admin_recorder *recorder, struct cluster_admin *admin)
{
    struct cluster_map *map = map_tracker_get(recorder->maps);
    int rc = 0;

    if (is_missing(map, admin->name, admin->certificate.serial)) {
        rc = call_leader(recorder, map, admin);
    }
    cluster_map_unref(map);
    return rc;
}

static bool get_first(struct admin_recorder *recorder,
                      struct cluster_admin *ret_admin)
{
    LOCK_GUARD(&recorder->lock);
    *ret_admin = recorder->waiting[0];
    return recorder->n_waiting > 0;
}

/* worker_step */
static int64_t step(void *context)
{
    struct admin_recorder *recorder = context;
    struct cluster_admin admin;

    if (!get_first(recorder, &admin)) {
        return WORKER_NO_TIMER;
    }
    if (record(recorder, &admin) != 0) {
        return RETRY_MS;
    }
    LOCK_GUARD(&recorder->lock);
    recorder->waiting[0] = recorder->waiting[--recorder->n_waiting];
    return 0;
}

int admin_recorder_new(struct rpc_client *rpc,
                       struct map_tracker *maps,
                       struct admin_recorder **ret_recorder)
{
    struct admin_recorder *recorder = calloc(1, sizeof *recorder);

    if (recorder == nullptr) {
        return -ENOMEM;
    }
    recorder->rpc = rpc;
    recorder->maps = maps;
    (void)pthread_mutex_init(&recorder->lock, nullptr);
    *ret_recorder = recorder;
    return 0;
}

void admin_recorder_free(struct admin_recorder *recorder)
{
    if (recorder != nullptr) {
        (void)pthread_mutex_destroy(&recorder->lock);
        free(recorder);
    }
}

int admin_recorder_start(struct admin_recorder *recorder)
{
    return worker_start_shared(&recorder->worker, "admins", step, recorder,
                               PAUSE_MS);
}

void admin_recorder_stop(struct admin_recorder *recorder)
{
    worker_stop(&recorder->worker);
}
