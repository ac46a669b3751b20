#include "storaged/membership/reconciler.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cluster/map/id_list.h"
#include "common/log.h"
#include "common/thread/worker.h"
#include "storaged/membership/group_step.h"
#include "storaged/raft/log/raft_members.h"

constexpr int IDLE_MS = 1000; /* poll interval */
constexpr int BUSY_MS = 20;   /* after a step */
constexpr int WAIT_MS = 200;  /* when a step is not possible now */

/* A member that lags by more entries does not keep up. */
constexpr unsigned LAG_MAX = 256;

struct reconciler {
    struct reconciler_config config;
    struct worker worker;
};

/* The input and result of take_step(), which runs on the Raft thread. */
struct attempt {
    struct reconciler *reconciler;
    const struct cluster_shard *shard;
    bool is_up[15];         /* by place in the map's list */
    uint64_t complete[15];  /* the same: a standby that may vote, or 0 */
    struct group_step step; /* what has been chosen */
};

/* ------------------------------------------------------ on the raft thread */

static void assess_member(const struct raft_group *group,
                          const struct raft_group_status *status,
                          struct attempt *attempt,
                          size_t place,
                          struct group_view *facts)
{
    const struct reconciler_config *config = &attempt->reconciler->config;
    const struct raft_member *member = &status->members.member[place];
    uint64_t match = 0;

    if (member->id == status->replica) {
        facts->is_caught_up[place] = true;
        return;
    }
    facts->is_caught_up[place] =
        config->is_up(config->context, member->node) &&
        raft_group_get_match(group, member->id, &match) == 0 && match > 0 &&
        match + LAG_MAX >= status->last &&
        (member->role == MEMBER_VOTER ||
         id_list_has64(attempt->complete, attempt->shard->n_replicas,
                       member->id));
}

static int perform(struct raft_group *group,
                   uint64_t now_ms,
                   const struct group_step *step)
{
    const struct raft_member *member = &step->member;
    uint64_t index;
    uint64_t term;

    switch (step->kind) {
    case GROUP_STEP_ADD:
    case GROUP_STEP_PROMOTE:
        return raft_group_set_member(group, now_ms, member, &index, &term);
    case GROUP_STEP_REMOVE:
        return raft_group_remove_member(group, now_ms, member->id, &index,
                                        &term);
    case GROUP_STEP_TRANSFER:
        return raft_group_transfer(group, now_ms, member->id);
    case GROUP_STEP_NONE:
        break;
    }
    return -EBUSY;
}

/* raft_node_function. Errors: -EBUSY nothing can be done now, and those of the
 * steps */
static int take_step(struct raft_group *group, uint64_t now_ms, void *context)
{
    struct attempt *attempt = context;
    struct raft_group_status status;
    struct group_view facts = { 0 };

    raft_group_get_status(group, &status);
    if (!status.can_change_members || raft_group_is_transferring(group)) {
        return -EBUSY;
    }
    facts.self = status.replica;
    facts.members = status.members;
    for (size_t i = 0; i < attempt->shard->n_replicas; i++) {
        facts.is_up[i] = attempt->is_up[i];
    }
    for (size_t i = 0; i < status.members.n; i++) {
        assess_member(group, &status, attempt, i, &facts);
    }
    attempt->step = group_step_next(&facts, attempt->shard);
    return perform(group, now_ms, &attempt->step);
}

/* -------------------------------------------------------------- the thread */

static void log_step(const struct attempt *attempt)
{
    static const char *const names[] = {
        [GROUP_STEP_ADD] = "add",
        [GROUP_STEP_PROMOTE] = "promote",
        [GROUP_STEP_REMOVE] = "remove",
        [GROUP_STEP_TRANSFER] = "hand over",
    };

    log_info("changing the members of a metadata shard shard=%" PRIu32
             " step=\"%s\" replica=%016" PRIx64 " node=%" PRIu32,
             attempt->shard->id, names[attempt->step.kind],
             attempt->step.member.id, attempt->step.member.node);
}

/* Whether the replica at `place` is a standby that has applied the log. If it
 * voted earlier, an old replica could be deleted while the new one's database
 * may still fail for lack of space. */
static bool is_complete_standby(const struct attempt *attempt,
                                const struct raft_view *view,
                                size_t place)
{
    const struct reconciler_config *config = &attempt->reconciler->config;
    const struct raft_member *member =
        raft_members_find(&view->members, attempt->shard->replica_ids[place]);

    return member != nullptr && member->role != MEMBER_VOTER &&
           attempt->is_up[place] &&
           !config->is_catching_up(config->context, member->node,
                                   attempt->shard->id);
}

/* Take a group's next step, if this node leads it and it differs from the map.
 * Returns the delay until the next check. */
static int64_t reconcile(struct reconciler *reconciler,
                         const struct cluster_shard *shard)
{
    const struct reconciler_config *config = &reconciler->config;
    struct attempt attempt = { .reconciler = reconciler, .shard = shard };
    struct raft_view view;
    int rc;

    if (!cluster_shard_has_ids(shard) ||
        raft_node_view(config->raft, shard->id, &view) != 0 ||
        !view.is_leader || group_step_is_done(&view.members, shard) ||
        config->recovered(config->context, shard->id) == view.replica) {
        return IDLE_MS;
    }
    for (size_t i = 0; i < shard->n_replicas; i++) {
        attempt.is_up[i] = shard->replicas[i] == config->node ||
                           config->is_up(config->context, shard->replicas[i]);
        attempt.complete[i] =
            is_complete_standby(&attempt, &view, i) ? shard->replica_ids[i] : 0;
    }
    rc = raft_node_call(config->raft, shard->id, take_step, &attempt);
    if (rc == 0) {
        log_step(&attempt);
        return BUSY_MS;
    }
    if (rc != -EBUSY && rc != -EAGAIN && rc != -ENOENT && rc != -ECANCELED) {
        log_warn("cannot change the members of a metadata shard shard=%" PRIu32
                 " error=\"%s\"",
                 shard->id, err_text(rc));
        return IDLE_MS;
    }
    return WAIT_MS;
}

/* worker_step */
static int64_t reconcile_all(void *context)
{
    struct reconciler *reconciler = context;
    struct cluster_map *map =
        reconciler->config.map(reconciler->config.context);
    int64_t wait_ms = IDLE_MS;

    for (size_t i = 0; i < map->n_shards; i++) {
        int64_t next_ms = reconcile(reconciler, &map->shards[i]);

        wait_ms = next_ms < wait_ms ? next_ms : wait_ms;
    }
    cluster_map_unref(map);
    return wait_ms;
}

/* --------------------------------------------------------------- life cycle */

int reconciler_new(const struct reconciler_config *config,
                   struct reconciler **ret_reconciler)
{
    struct reconciler *reconciler = calloc(1, sizeof *reconciler);
    int rc;

    if (reconciler == nullptr) {
        return -ENOMEM;
    }
    reconciler->config = *config;
    rc = worker_start_shared(&reconciler->worker, "reconciler", reconcile_all,
                             reconciler, BUSY_MS);
    if (rc != 0) {
        free(reconciler);
        return rc;
    }
    *ret_reconciler = reconciler;
    return 0;
}

void reconciler_free(struct reconciler *reconciler)
{
    if (reconciler != nullptr) {
        worker_stop(&reconciler->worker);
        free(reconciler);
    }
}

void reconciler_wake(struct reconciler *reconciler)
{
    worker_wake(&reconciler->worker);
}
