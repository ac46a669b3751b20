#include "storaged/meta/jobs/dormant_orphans.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/routes.h"
#include "cluster/map/cluster_space.h"
#include "common/clock.h"
#include "storaged/meta/session/session_dormancy.h"

/* A node is short of space below this part of a disk. */
constexpr unsigned SHORT_PART = 10;

/* So many nodes are queried at a time, in turn. */
constexpr unsigned SAMPLE_MAX = 16;
constexpr int SAMPLE_MS = 3000;

/* The interval and the timeout of the queries to shard 0. */
constexpr int LIST_MS = 30000;
constexpr int CALL_MS = 1000;

static bool is_short(const struct node_space *space)
{
    return space->is_known &&
           (space->available < space->total / SHORT_PART ||
            space->metadata_available < space->metadata_total / SHORT_PART);
}

static void sample_space(struct dormant_orphans *state,
                         const struct shard_job *job,
                         const struct cluster_map *map)
{
    struct node_space nodes[SAMPLE_MAX];
    struct cluster_space sample = { nodes, 0 };

    for (size_t i = 0; i < map->n_nodes && sample.n < SAMPLE_MAX; i++) {
        const struct cluster_node *node =
            &map->nodes[state->next_index++ % map->n_nodes];

        if (!node->is_dead && !node->is_draining) {
            nodes[sample.n++] = (struct node_space){ .node = node->id };
        }
    }
    state->is_space_short = false;
    if (cluster_space_refresh(job->host->rpc, map, &sample) == 0) {
        for (size_t i = 0; i < sample.n; i++) {
            state->is_space_short |= is_short(&nodes[i]);
        }
    }
}

/* After a failure, the sessions stay until the next attempt. */
static void claim_ended(const struct shard_job *job,
                        const struct cluster_map *map)
{
    Gabion__ListMountsReply *list;
    uint64_t *ids;

    if (call_list_mounts(TO_LEADER(job->host->rpc, map, .timeout_ms = CALL_MS),
                         &LIST_MOUNTS_REQUEST(.lists_dormant = true),
                         &list) != 0) {
        return;
    }
    ids = calloc(list->n_mount + 1, sizeof *ids);
    if (ids != nullptr) {
        for (size_t i = 0; i < list->n_mount; i++) {
            ids[i] = list->mount[i]->session;
        }
        sessions_claim_others(job->host->sessions, ids, list->n_mount);
    }
    free(ids);
    gabion__list_mounts_reply__free_unpacked(list, nullptr);
}

/* One query at a time, because the reaper also has to expire sessions. */
static void query(struct dormant_orphans *state, const struct shard_job *job)
{
    struct cluster_map *map;

    if (clock_mono_ms() < state->sample_ms) {
        return;
    }
    map = shard_job_map(job);
    if (shard_number(job->shard) != 0 && clock_mono_ms() >= state->list_ms) {
        claim_ended(job, map);
        state->list_ms = clock_mono_ms() + LIST_MS;
    } else {
        sample_space(state, job, map);
    }
    cluster_map_unref(map);
    state->sample_ms = clock_mono_ms() + SAMPLE_MS;
}

void dormant_orphans_find_needed(struct dormant_orphans *state,
                                 const struct shard_job *job,
                                 struct sessions_orphan *orphans,
                                 size_t n)
{
    struct sessions *sessions = job->host->sessions;
    struct sessions_orphan essential[DORMANT_ORPHANS_MAX];
    bool has_spare = false;

    assert(n <= DORMANT_ORPHANS_MAX);
    memcpy(essential, orphans, n * sizeof *orphans);
    sessions_find_essential(sessions, essential, n);
    sessions_find_needed(sessions, orphans, n);
    for (size_t i = 0; i < n; i++) {
        has_spare |= orphans[i].is_needed && !essential[i].is_needed;
    }
    if (!has_spare) {
        return;
    }
    if (clock_mono_ms() > state->sample_ms + LIST_MS) {
        state->is_space_short = false; /* that sample is outdated */
    }
    query(state, job);
    if (state->is_space_short) {
        sessions_find_essential(sessions, orphans, n);
    }
}
