#include "transfer/mirror/mirror_plan.h"

#include <fnmatch.h>
#include <sys/param.h>

#include "proto/snapshot/snapshot_rules.h"

#include "transfer/send/send.h"

/* Whether a command has taken the snapshot for its own purposes. */
static bool is_internal(const Gabion__Snapshot *snapshot)
{
    return fnmatch("receive-in-progress*", snapshot->name, 0) == 0 ||
           fnmatch("before-receive-*", snapshot->name, 0) == 0 ||
           fnmatch("diff-[0-9]*-*-*-*[0-9]", snapshot->name, 0) == 0;
}

static const Gabion__Snapshot *find_copy(const struct site *target,
                                         uint64_t origin)
{
    for (size_t i = target->list->n_snapshot; i-- > 0;) {
        if (send_origin(target->list->snapshot[i], target->root) == origin) {
            return target->list->snapshot[i];
        }
    }
    return NULL;
}

struct mirror_plan mirror_plan_make(const struct site *source,
                                    const struct site *target,
                                    const char *hold)
{
    struct mirror_plan plan = { 0 };
    const Gabion__Snapshot *oldest = NULL;
    const Gabion__Snapshot *held = NULL;
    size_t n_waiting = 0;

    for (size_t i = source->list->n_snapshot; i-- > 0;) {
        const Gabion__Snapshot *snapshot = source->list->snapshot[i];

        if (snapshot->directory != source->root || is_internal(snapshot)) {
            continue;
        }
        plan.copy = find_copy(target, send_origin(snapshot, source->root));
        if (plan.copy != NULL) {
            plan.base = snapshot;
            break;
        }
        if (held == NULL && snapshot_has_hold(snapshot, hold)) {
            held = snapshot;
        }
        if (n_waiting++ == 0) {
            plan.next = snapshot;
        }
        oldest = snapshot;
    }
    if (held != NULL) {
        plan.next = held;
    } else if (plan.base != NULL && n_waiting <= MIRROR_BACKLOG_MAX) {
        plan.next = oldest;
    }
    return plan;
}

const Gabion__Snapshot *mirror_plan_recovery_point(
    const Gabion__ListSnapshotsReply *list,
    uint64_t root)
{
    for (size_t i = list->n_snapshot; i-- > 0;) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];

        if (snapshot->directory == root &&
            (snapshot->origin != 0 ||
             snapshot_has_hold(snapshot, MIRROR_HOLD_PREFIX))) {
            return snapshot;
        }
    }
    return NULL;
}

int64_t mirror_plan_taken_ms(const Gabion__Snapshot *snapshot)
{
    return snapshot->origin_ms > 0
               ? MIN(snapshot->origin_ms, snapshot->created_ms)
               : snapshot->created_ms;
}

Gabion__SnapshotSchedule *mirror_plan_find(
    const Gabion__ListSnapshotsReply *list,
    uint64_t root)
{
    for (size_t i = 0; i < list->n_schedule; i++) {
        if (list->schedule[i]->directory == root &&
            list->schedule[i]->mirror != NULL) {
            return list->schedule[i];
        }
    }
    return NULL;
}
