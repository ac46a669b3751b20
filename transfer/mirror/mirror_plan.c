#include "transfer/mirror/mirror_plan.h"

#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/snapshot/snapshot_rules.h"
#include "common/mix64.h"

#include "transfer/send/send.h"

/* Whether a command has taken the snapshot for its own purposes. */
static bool is_internal(const Gabion__Snapshot *snapshot)
{
    return fnmatch("receive-in-progress*", snapshot->name, 0) == 0 ||
           fnmatch("before-receive-*", snapshot->name, 0) == 0 ||
           fnmatch("converting-[0-9]*-*-*-*[0-9]", snapshot->name, 0) == 0 ||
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
    return nullptr;
}

struct mirror_plan mirror_plan_make(const struct site *source,
                                    const struct site *target,
                                    const char *hold)
{
    struct mirror_plan plan = { 0 };
    const Gabion__Snapshot *oldest = nullptr;
    const Gabion__Snapshot *held = nullptr;
    size_t n_waiting = 0;

    for (size_t i = source->list->n_snapshot; i-- > 0;) {
        const Gabion__Snapshot *snapshot = source->list->snapshot[i];

        if (snapshot->directory != source->root || is_internal(snapshot)) {
            continue;
        }
        plan.copy = find_copy(target, send_origin(snapshot, source->root));
        if (plan.copy != nullptr) {
            plan.base = snapshot;
            break;
        }
        if (held == nullptr && snapshot_has_hold(snapshot, hold)) {
            held = snapshot;
        }
        if (n_waiting++ == 0) {
            plan.next = plan.newest = snapshot;
        }
        oldest = snapshot;
    }
    if (held != nullptr) {
        plan.next = held;
    } else if (plan.base != nullptr && n_waiting <= MIRROR_BACKLOG_MAX) {
        plan.next = oldest;
    }
    return plan;
}

void mirror_plan_step_back(struct mirror_plan *plan,
                           const struct site *source,
                           const struct site *target)
{
    Gabion__ListSnapshotsReply list = *source->list;
    const struct site older = { .root = source->root, .list = &list };
    struct mirror_plan found;

    while (list.n_snapshot > 0 &&
           list.snapshot[--list.n_snapshot] != plan->base) {
    }
    found = mirror_plan_make(&older, target, MIRROR_HOLD_PREFIX);
    plan->base = found.base;
    plan->copy = found.copy;
}

struct mirror_hold mirror_plan_hold(const struct site *source,
                                    const struct site *target)
{
    struct mirror_hold hold;

    (void)snprintf(hold.name, sizeof hold.name,
                   MIRROR_HOLD_PREFIX "%016" PRIx64,
                   mix64(source->map->id + source->root) ^
                       mix64(target->map->id + target->root));
    return hold;
}

/* A successor, as after a rollback, is the same directory. */
static bool is_same_source(const char *hold,
                           const struct site *source,
                           const struct site *target)
{
    struct site earlier = { .map = source->map };
    bool is_same = strcmp(mirror_plan_hold(source, target).name, hold) == 0;

    for (size_t i = 0; !is_same && i < source->list->n_snapshot; i++) {
        earlier.root = source->list->snapshot[i]->directory;
        is_same = snapshot_owner(source->list->snapshot[i]) == source->root &&
                  strcmp(mirror_plan_hold(&earlier, target).name, hold) == 0;
    }
    return is_same;
}

int mirror_plan_check(const struct mirror_plan *plan,
                      const Gabion__Mirror *mirror,
                      const struct site *source,
                      const struct site *target,
                      struct errmsg *msg)
{
    if (plan->base == nullptr &&
        !is_same_source(mirror->hold, source, target)) {
        errmsg_set(msg,
                   "another directory has replaced %s at the source: to follow "
                   "it, repeat gabion mirror add with --force",
                   mirror->path);
        return -ESTALE;
    }
    if (plan->base == nullptr && plan->next == nullptr) {
        errmsg_set(msg,
                   "the source has no snapshot of %s: run gabion snapshot "
                   "schedule there",
                   mirror->path);
        return -ENOENT;
    }
    return 0;
}

/* An outage must not cost the progress of a long transfer. */
bool mirror_plan_retry(struct mirror_retry *retry,
                       const struct mirror_plan *plan,
                       const struct stream_token *token,
                       int rc)
{
    enum mirror_way other = MIRROR_IN_ORDER;

    if (rc == 0 || rc == -EALREADY || rc == -EBUSY) {
        *retry = (struct mirror_retry){ 0 }; /* or another service is at work */
        return true;
    }
    if (plan->next != plan->newest) {
        other = MIRROR_NEWEST;
    } else if (plan->base != nullptr && (rc == -EUCLEAN || rc == -EPERM)) {
        other = MIRROR_IN_FULL;
    }
    if (other <= retry->way || rc == -ECANCELED || rc == -EINTR ||
        rc == -EHOSTUNREACH || rc == -ETIMEDOUT) {
        return false;
    }
    if (retry->has_failed &&
        (token->next.node != retry->position.node
             ? token->next.node < retry->position.node
             : token->next.offset <= retry->position.offset)) {
        *retry = (struct mirror_retry){ .way = other };
    } else {
        retry->has_failed = true;
        retry->position = token->next;
    }
    return true;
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
    return nullptr;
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
    Gabion__SnapshotSchedule *found = snapshot_find_schedule(list, root);

    return found != nullptr && found->mirror != nullptr ? found : nullptr;
}
