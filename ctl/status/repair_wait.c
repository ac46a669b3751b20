#include "ctl/status/repair_wait.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <time.h>

#include "cli/admin/newest_map.h"
#include "cluster/calls/routes.h"
#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/terminal/progress.h"
#include "ctl/status/status.h"

/* A conversion that has not advanced for this long is not waited for. */
constexpr int CONVERSION_MS = 15000;

constexpr int STATS_TIMEOUT_MS = 3000;
constexpr int POLL_NS = 500000000;

/* A repair pass that was requested from a leader. */
struct pass_request {
    uint64_t term; /* the leader's term; 0: not requested yet */
    uint64_t pass; /* see RepairReply */
};

struct waiter {
    struct rpc_client *rpc;  /* borrowed */
    struct cluster_map *map; /* counted: the newest */
    bool awaits_new;         /* see struct repair_wait_options */
    struct progress progress;
    struct pass_request requests[SHARDS_MAX];
    uint64_t n_peak; /* most objects to repair since the repair last waited */
    /* The fewest files to rewrite so far, and when rewriting last advanced; 0:
     * no conversion has been seen. */
    uint64_t n_rewrite;
    int64_t advanced_ms;
};

/* ------------------------------------------------------------------- passes */

/* Request a pass, once from each leader. A failed request is retried at the
 * next poll. */
static void request_pass(struct waiter *waiter,
                         const struct shard_status *shard)
{
    struct pass_request *pending = &waiter->requests[shard->id];
    Gabion__RepairReply *reply;

    if (shard->leader == nullptr || shard->leader->term == pending->term) {
        return;
    }
    if (call_repair(TO_SHARD(waiter->rpc, waiter->map, shard->id, nullptr),
                    &REPAIR_REQUEST(), &reply) == 0) {
        *pending = (struct pass_request){ shard->leader->term, reply->pass };
        gabion__repair_reply__free_unpacked(reply, nullptr);
    }
}

/* Whether the shard's leader has finished the requested pass. */
static bool is_pass_done(const struct waiter *waiter,
                         const struct shard_status *shard)
{
    const struct pass_request *pending = &waiter->requests[shard->id];

    return pending->term == shard->leader->term &&
           shard->leader->n_passes >= pending->pass;
}

/* ----------------------------------------------------------------- polling */

/* The first node that is down but not dead; NULL: none. */
static const struct node_status *find_down(const struct cluster_status *status)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (status_is_node_down(status, i)) {
            return &status->nodes[i];
        }
    }
    return nullptr;
}

/* The first node with a new disk whose share of the data the map does not
 * reflect yet; NULL: none. */
static const struct node_status *find_joining(
    const struct waiter *waiter,
    const struct cluster_status *status)
{
    const struct cluster_map *map = status->map;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        bool is_unweighed =
            node->weight_source == GABION__WEIGHT_SOURCE__WEIGHT_PENDING;

        if ((status->nodes[i].up || waiter->awaits_new) && !node->is_dead &&
            !node->is_draining && (node->incarnation == 0 || is_unweighed)) {
            return &status->nodes[i];
        }
    }
    return nullptr;
}

/* Whether all blocks are in place. */
static bool is_finished(const struct waiter *waiter,
                        const struct cluster_status *status,
                        bool now)
{
    uint64_t layout = cluster_map_layout(status->map);

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        if (shard->leader == nullptr || shard->leader->layout != layout ||
            shard->leader->n_repair > shard->leader->n_lost ||
            shard->leader->reply->salvages ||
            shard->leader->reply->searches_outdated ||
            (now && !is_pass_done(waiter, shard))) {
            return false;
        }
    }
    return find_joining(waiter, status) == nullptr &&
           find_down(status) == nullptr && status->repair.n_absent == 0 &&
           status->repair.n_unverified == 0 && status->repair.n_damaged == 0;
}

/* Whether a replica is being built or moved. One on a dead node cannot be while
 * all other nodes have a replica of its shard. */
static bool awaits_replica(const struct cluster_status *status)
{
    size_t n_usable = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        n_usable += status->nodes[i].up && !status->map->nodes[i].is_draining;
    }
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        if (shard->health != HEALTH_GOOD &&
            (shard->n_up < n_usable || shard->n_up == shard->n_replicas)) {
            return true;
        }
    }
    return false;
}

static void show(struct waiter *waiter, const struct cluster_status *status)
{
    const struct repair_status *repair = &status->repair;
    const struct node_status *down = find_down(status);
    const struct node_status *joining = find_joining(waiter, status);
    struct errmsg words;

    waiter->n_peak = status_find_obstacle(repair) == OBSTACLE_NONE
                         ? MAX(waiter->n_peak, repair->n_objects)
                         : repair->n_objects;
    if (repair->n_objects > repair->n_lost &&
        (repair->bytes_per_s > 0 || down == nullptr)) {
        status_describe_repair(repair, &words);
    } else if (down != nullptr) {
        errmsg_set(
            &words,
            "waiting for node %" PRIu32
            " to return or to be declared dead (gabion node dead %" PRIu32 ")",
            down->id, down->id);
    } else if (joining != nullptr && !joining->up) {
        errmsg_set(&words,
                   "waiting for node %" PRIu32
                   " to start or to be removed (gabion node remove %" PRIu32
                   ")",
                   joining->id, joining->id);
    } else if (repair->n_nodes_needed > 0) {
        errmsg_set(&words, "waiting for %d more node%s (gabion node add)",
                   repair->n_nodes_needed,
                   repair->n_nodes_needed > 1 ? "s" : "");
    } else if (joining != nullptr) {
        errmsg_set(&words,
                   "waiting for node %" PRIu32 " to get its share of the data",
                   joining->id);
    } else if (awaits_replica(status)) {
        errmsg_set(&words, "waiting for metadata replicas");
    } else if (waiter->advanced_ms != 0) {
        errmsg_set(&words, "converting files to their policy");
    } else {
        errmsg_set(&words, "checking block locations");
    }
    progress_show(&waiter->progress, waiter->n_peak - repair->n_objects,
                  waiter->n_peak + 1, words.text);
}

static void print(const struct cluster_status *status, bool json, FILE *file)
{
    if (json) {
        json_t *object =
            json_pack("{s:b}", "whole", status->repair.n_objects == 0);

        status_put_repair(status, &object);
        json_print(object, file);
        return;
    }
    status_print_repair(status, file);
}

/* People replace the next disk when `gabion repair` succeeds. */
static enum repair_wait_result conclude(
    const struct cluster_status *status,
    const struct repair_wait_options *options,
    struct errmsg *msg)
{
    struct errmsg reasons;

    if (status->repair.n_objects > 0) {
        return REPAIR_WAIT_LOST;
    }
    if (!options->needs_redundancy || status->redundancy == HEALTH_GOOD) {
        return REPAIR_WAIT_DONE;
    }
    status_describe_health(status, &reasons);
    errmsg_set(msg,
               "repair cannot restore full redundancy: %s; see gabion status",
               reasons.text);
    return REPAIR_WAIT_REDUCED;
}

/* Whether files with too little redundancy are being converted, as after a disk
 * has become a mirror. Other files stay in the same queue until they are idle.
 */
static bool awaits_conversion(struct waiter *waiter,
                              const struct repair_status *repair)
{
    if (repair->outdated_policy == 0 || repair->n_rewrite == 0) {
        return false;
    }
    if (waiter->advanced_ms == 0 || repair->n_rewrite < waiter->n_rewrite ||
        repair->rewrite_bytes_per_s > 0) {
        waiter->n_rewrite = repair->n_rewrite;
        waiter->advanced_ms = clock_mono_ms();
    }
    return clock_mono_ms() < waiter->advanced_ms + CONVERSION_MS;
}

/* Check the state once. Errors: -EAGAIN repair is not finished; those of
 * status_collect() */
static int poll_once(struct waiter *waiter,
                     const struct repair_wait_options *options,
                     FILE *file,
                     enum repair_wait_result *ret_result,
                     struct errmsg *msg)
{
    struct cluster_status status;
    int rc = newest_map(waiter->rpc, &waiter->map);

    if (rc == 0) {
        rc = status_collect(waiter->rpc, waiter->map,
                            clock_mono_ms() + STATS_TIMEOUT_MS, &status);
    }
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < status.n_shards && options->now; i++) {
        request_pass(waiter, &status.shards[i]);
    }
    if (is_finished(waiter, &status, options->now) &&
        !awaits_replica(&status) &&
        !(options->needs_redundancy &&
          awaits_conversion(waiter, &status.repair))) {
        progress_clear(&waiter->progress);
        print(&status, options->json, file);
        *ret_result = conclude(&status, options, msg);
    } else {
        show(waiter, &status);
        rc = -EAGAIN;
    }
    status_clear(&status);
    return rc;
}

enum repair_wait_result repair_wait(struct rpc_client *rpc,
                                    struct cluster_map *map,
                                    const struct repair_wait_options *options,
                                    FILE *progress,
                                    FILE *file,
                                    struct errmsg *msg)
{
    const struct timespec pause = { .tv_nsec = POLL_NS };
    struct waiter waiter = { .rpc = rpc,
                             .map = cluster_map_ref(map),
                             .awaits_new = options->awaits_new };
    enum repair_wait_result result = REPAIR_WAIT_FAILED;
    int rc;

    progress_init(&waiter.progress, progress);
    while ((rc = poll_once(&waiter, options, file, &result, msg)) == -EAGAIN) {
        (void)nanosleep(&pause, nullptr);
    }
    if (rc != 0) {
        progress_clear(&waiter.progress);
        errmsg_set(msg, "%s", err_text(rc));
    }
    cluster_map_unref(waiter.map);
    return result;
}
