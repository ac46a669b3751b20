/* Brings a recovered shard 0 ahead of the history that it has lost.
 *
 * `gabion recover` knows only one replica, which may have missed any number of
 * changes, including an earlier recovery. The rest of the cluster remembers
 * them: nodes ignore maps up to the version that they have, and shards refuse
 * sessions that are numbered far below those that they have seen.
 *
 * A replica whose counters have ever skipped ahead therefore queries each node
 * and each shard once, when it first leads after its node has started. It
 * repeats the queries that fail. No progress is stored, so a crash or a change
 * of leader does no harm. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "cluster/meta/session_number.h"
#include "common/clock.h"
#include "common/random.h"
#include "storaged/membership/client_numbers.h"
#include "storaged/membership/map_edit.h"
#include "storaged/meta/db/meta_restore.h"
#include "storaged/meta/planner/planner_internal.h"
#include "storaged/meta/query/meta_read_mounts.h"

constexpr int CALL_MS = 1000;

/* The version of a map that comes from cluster.conf. */
constexpr int CONF_VERSION = 1;

/* How long new sessions wait for shards that do not reply. */
constexpr int DELAY_MS = 5000;

/* The pause between attempts after that time. */
constexpr int RETRY_MS = 2000;

/* For this long after a recovery, a node's map with a higher version describes
 * the cluster better than the recovered one. Later it is only superseded. */
constexpr int ADOPT_MS = 600000;

/* A map that is further ahead is from a restore, of which this shard's database
 * is no part. */
constexpr uint64_t MISSED_VERSIONS_MAX = UINT64_C(1) << 16;

/* ------------------------------------------------------------- cluster map */

/* Whether a node's map is from the lost history, and supersedes `own`. */
static bool is_ahead(const struct cluster_map *other,
                     const Gabion__ClusterMap *own)
{
    const Gabion__Shard *shard = own->shard[0];

    if (other->version != own->version) {
        return other->version > own->version &&
               other->version - own->version <= MISSED_VERSIONS_MAX;
    }
    return shard->n_replica_id > 0 &&
           memcmp(shard->replica_id, other->shards[0].replica_ids,
                  shard->n_replica_id * sizeof *shard->replica_id) != 0;
}

static void drop_removed_replicas(Gabion__Shard *shard,
                                  const struct cluster_map *map)
{
    size_t n = 0;

    for (size_t i = 0; i < shard->n_replica_id; i++) {
        if (cluster_map_node(map, shard->replica[i]) != nullptr) {
            shard->replica[n] = shard->replica[i];
            shard->replica_id[n++] = shard->replica_id[i];
        }
    }
    shard->n_replica = shard->n_replica_id = n;
}

/* Give `map` the content of `other`, except for its version and the replicas of
 * recovered shards. Errors: -ENOMEM */
static int adopt(const struct planner_recovery *recovery,
                 Gabion__ClusterMap *map,
                 const struct cluster_map *other)
{
    const Gabion__ClusterMap own = *map;
    uint64_t latest_session = client_numbers_latest_session(map);
    Gabion__ClusterMap *copy = cluster_map_encode(other);

    if (copy == nullptr) {
        return -ENOMEM;
    }
    *map = *copy;
    *copy = own;
    for (size_t i = 0; i < MIN(map->n_shard, own.n_shard); i++) {
        Gabion__Shard *shard = own.shard[i];

        if (i == 0 || recovery->is_reclaimed[i]) {
            copy->shard[i] = map->shard[i];
            map->shard[i] = shard;
            drop_removed_replicas(shard, other);
        }
    }
    gabion__cluster_map__free_unpacked(copy, nullptr);
    map->feature_level = MAX(map->feature_level, own.feature_level);
    map->version = own.version;
    /* Sessions may have been opened since the recovery, anywhere above its
     * skip. */
    client_numbers_restart(map, MAX(latest_session, SESSION_SKIP_MIN + 1));
    return 0;
}

struct target {
    const struct cluster_map *map; /* borrowed: of another node */
    bool *is_passed;               /* borrowed: set by edit_advance() */
};

/* planner_edit; the context is a struct target. */
static int edit_advance(struct planner *planner,
                        Gabion__ClusterMap *map,
                        const void *context,
                        struct errmsg *)
{
    const struct target *target = context;

    *target->is_passed = !is_ahead(target->map, map);
    if (*target->is_passed) {
        return -EALREADY;
    }
    map->version++;
    return clock_mono_ms() < planner->recovery.adopts_until_ms
               ? adopt(&planner->recovery, map, target->map)
               : 0;
}

/* SetMap advances by one version, so each missed version takes one op. */
static int pass_node(struct planner *planner,
                     const struct cluster_map *map,
                     const struct cluster_node *node)
{
    static struct log_limit limit;
    struct cluster_map *other = nullptr;
    struct errmsg msg = { "" };
    bool is_done = false;
    uint64_t n_dropped;
    int rc = cluster_client_get_newer(planner->job.host->rpc, node, map->id,
                                      CONF_VERSION, &other);

    while (rc == 0 && !is_done) {
        rc = worker_is_stopping(&planner->job.worker)
                 ? -ECANCELED
                 : planner_change(planner, edit_advance,
                                  &(struct target){ other, &is_done }, &msg);
    }
    if (rc == -EINVAL && log_limit_allow(&limit, 60000, &n_dropped)) {
        log_warn("cannot adopt the newer cluster map of a node, will retry "
                 "node=%" PRIu32 " error=\"%s\"",
                 node->id, msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    cluster_map_unref(other);
    return rc == -EALREADY ? 0 : rc;
}

/* Just after its start, this node may not know yet which others are up. */
static bool may_reply(const struct planner *planner, uint32_t node)
{
    const struct planner_recovery *recovery = &planner->recovery;

    return planner_nodes_is_up(planner, node) ||
           (recovery->adopts_until_ms != 0 &&
            clock_mono_ms() - recovery->began_ms < DELAY_MS);
}

/* Returns whether all nodes are done. */
static bool pass_nodes(struct planner *planner, const struct cluster_map *map)
{
    uint8_t *has_node = planner->recovery.has_node;
    bool is_done = true;

    for (size_t i = 0; i < map->n_nodes; i++) {
        uint16_t id = (uint16_t)map->nodes[i].id;
        uint8_t bit = (uint8_t)(1u << id % 8);

        if ((has_node[id / 8] & bit) != 0 ||
            (may_reply(planner, id) &&
             pass_node(planner, map, &map->nodes[i]) == 0)) {
            has_node[id / 8] |= bit;
        } else {
            is_done = false;
        }
    }
    return is_done;
}

/* --------------------------------------------------------- session numbers */

static int read_next_session(struct planner *planner, uint64_t *ret_number)
{
    return SHARD_QUERY(planner->job.shard, meta_read_next_session, ret_number);
}

static int run_next_op(struct planner *planner, Gabion__Op *op)
{
    int error = 0;
    int rc;

    op->sequence++;
    op->now_ns = clock_real_ns();
    rc = shard_run(planner->job.shard, op, &error);
    return rc != 0 ? rc : -error;
}

/* Open and close a session far above `highest`, because the shard continues
 * from there. If the leader changes in between, that session expires. */
static int skip_sessions(struct planner *planner, uint64_t highest)
{
    Gabion__CloseSession closing = GABION__CLOSE_SESSION__INIT;
    Gabion__OpenSession opening;
    Gabion__Op op = GABION__OP__INIT;
    char host[] = "gabion-storaged";
    int rc;

    gabion__open_session__init(&opening);
    opening.host = host;
    opening.nonce = random_id();
    op.session =
        session_number_from(meta_skip_sessions(highest, opening.nonce), 0);
    op.body_case = GABION__OP__BODY_OPEN_SESSION;
    op.open_session = &opening;
    rc = op.session != 0 ? run_next_op(planner, &op) : -EOVERFLOW;
    if (rc != 0) {
        return rc;
    }
    log_info(
        "session numbers advanced past those of another shard highest=%" PRIx64
        " session=%" PRIx64,
        highest, op.session);
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &closing;
    return run_next_op(planner, &op);
}

/* The counter is read last, so it exceeds every number that it has assigned. */
static int pass_shard(struct planner *planner,
                      const struct cluster_map *map,
                      uint32_t shard)
{
    Gabion__ListMountsReply *reply;
    uint64_t highest;
    uint64_t next = 0;
    int rc = call_list_mounts(TO_LEADER(planner->job.host->rpc, map,
                                        .shard = shard, .timeout_ms = CALL_MS),
                              &LIST_MOUNTS_REQUEST(), &reply);

    if (rc != 0) {
        return rc;
    }
    highest = reply->highest_session;
    gabion__list_mounts_reply__free_unpacked(reply, nullptr);
    rc = read_next_session(planner, &next);
    return rc == 0 && highest >= next ? skip_sessions(planner, highest) : rc;
}

/* Returns whether all shards are done. A failure ends the attempt, because
 * requests wait for this thread. The next attempt begins with the next shard.
 */
static bool pass_shards(struct planner *planner, const struct cluster_map *map)
{
    struct planner_recovery *recovery = &planner->recovery;

    for (size_t i = 0; i < map->n_shards; i++) {
        uint32_t shard = recovery->next_shard++ % (uint32_t)map->n_shards;

        if (shard != 0 && !recovery->has_shard[shard] &&
            pass_shard(planner, map, shard) != 0) {
            return false;
        }
        recovery->has_shard[shard] = true;
    }
    return true;
}

/* ------------------------------------------------------------ entry points */

/* Call `step` with the stored map, which the step before may have changed. */
static bool with_map(struct planner *planner,
                     bool (*step)(struct planner *, const struct cluster_map *))
{
    struct cluster_map *map = nullptr;
    bool is_done = planner_read_map(planner, &map) == 0 && step(planner, map);

    cluster_map_unref(map);
    return is_done;
}

/* Whether the map lacks this replica, as it does just after its recovery. */
static bool is_unlisted(struct planner *planner, const struct cluster_map *map)
{
    struct raft_view view;

    return shard_view(planner->job.shard, &view) == 0 &&
           cluster_shard_replica_on(&map->shards[0], planner->job.host->node) !=
               view.replica;
}

static bool may_be_recovered(struct planner *planner)
{
    uint64_t next = 0;

    return (read_next_session(planner, &next) != 0 || next >= SESSION_SKIP_MIN);
}

void planner_recovery_run(struct planner *planner)
{
    struct planner_recovery *recovery = &planner->recovery;
    bool has_nodes = true;
    bool has_shards = true;
    bool is_late;

    if (clock_mono_ms() < recovery->due_ms || planner->job.host->term == 0) {
        return;
    }
    if (recovery->began_ms == 0) {
        recovery->began_ms = clock_mono_ms();
        if (with_map(planner, is_unlisted)) {
            recovery->adopts_until_ms = recovery->began_ms + ADOPT_MS;
        }
    }
    if (may_be_recovered(planner)) {
        has_nodes = with_map(planner, pass_nodes);
        has_shards = with_map(planner, pass_shards);
    }
    is_late = clock_mono_ms() - recovery->began_ms >= DELAY_MS;
    if (has_shards || is_late) {
        atomic_store(&recovery->allows_sessions, true);
    }
    if (has_nodes && has_shards) {
        recovery->due_ms = INT64_MAX;
    } else if (is_late) {
        recovery->due_ms = clock_mono_ms() + RETRY_MS;
    }
}

bool planner_delays_sessions(struct planner *planner)
{
    if (atomic_load(&planner->recovery.allows_sessions) ||
        !may_be_recovered(planner)) {
        return false;
    }
    worker_wake(&planner->job.worker);
    return true;
}
