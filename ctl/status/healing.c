#include "ctl/status/healing.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "common/progress.h"
#include "ctl/status/status.h"
#include "ctl/util/newest_map.h"
#include "ctl/util/shard_ask.h"
#include "proto/metadata.pb-c.h"
#include "proto/validate.h"

#define STATS_TIMEOUT_MS 3000
#define POLL_NS          500000000

/* A pass that a leader has been asked for. */
struct wish {
    uint64_t term; /* that it led in; 0: nobody has been asked */
    uint64_t pass; /* see RepairReply */
};

struct healing {
    struct rpc_client *rpc;  /* borrowed */
    struct cluster_map *map; /* counted: the newest */
    struct progress progress;
    struct wish wishes[SHARDS_MAX];
    uint64_t n_most; /* objects that there have been in repair */
};

/* ------------------------------------------------------------------- wishes */

/* Ask the shard's leader for a pass, unless this one has been. Without an
 * answer it is asked again at the next look. */
static void wish_pass(struct healing *healing, const struct shard_status *shard)
{
    struct wish *wish = &healing->wishes[shard->id];
    Gabion__RepairRequest request = GABION__REPAIR_REQUEST__INIT;
    ProtobufCMessage *reply;

    if (shard->leader == NULL || shard->leader->term == wish->term) {
        return;
    }
    request.cluster = healing->map->id;
    request.shard = shard->id;
    if (shard_ask(healing->rpc, healing->map,
                  &(struct shard_question){ shard->id, "/gabion.Meta/Repair",
                                            &request.base,
                                            &gabion__repair_reply__descriptor },
                  &reply, NULL) == 0) {
        *wish = (struct wish){ shard->leader->term,
                               ((const Gabion__RepairReply *)reply)->pass };
        protobuf_c_message_free_unpacked(reply, NULL);
    }
}

/* Whether the shard's leader has done what it was asked for. */
static bool is_granted(const struct healing *healing,
                       const struct shard_status *shard)
{
    const struct wish *wish = &healing->wishes[shard->id];

    return wish->term == shard->leader->term &&
           shard->leader->n_passes >= wish->pass;
}

/* ------------------------------------------------------------------ judgement
 */

/* The first node that is down and not given up; NULL: none. */
static const struct node_status *find_down(const struct cluster_status *status)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct cluster_node *node = &status->map->nodes[i];

        if (!status->nodes[i].up && !node->is_dead && node->incarnation != 0) {
            return &status->nodes[i];
        }
    }
    return NULL;
}

/* Whether nothing is left to be done. */
static bool is_over(const struct healing *healing,
                    const struct cluster_status *status,
                    bool now)
{
    uint64_t layout = cluster_map_layout(status->map);

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        if (shard->leader == NULL || shard->leader->layout != layout ||
            shard->leader->n_repair > shard->leader->n_lost ||
            (now && !is_granted(healing, shard))) {
            return false;
        }
    }
    return find_down(status) == NULL && status->repair.n_absent == 0 &&
           status->repair.n_unverified == 0;
}

static void show(struct healing *healing, const struct cluster_status *status)
{
    const struct repair_status *repair = &status->repair;
    const struct node_status *down = find_down(status);
    struct errmsg words;

    if (repair->n_objects > healing->n_most) {
        healing->n_most = repair->n_objects;
    }
    if (repair->n_objects > repair->n_lost &&
        (repair->bytes_per_s > 0 || down == NULL)) {
        status_tell_repair(repair, &words);
    } else if (down != NULL) {
        errmsg_set(&words,
                   "waiting for node %" PRIu32
                   " to come back or to be given up "
                   "(gabion node dead %" PRIu32 ")",
                   down->id, down->id);
    } else if (repair->n_wanting > 0) {
        errmsg_set(&words, "waiting for %d more node%s (gabion node add)",
                   repair->n_wanting, repair->n_wanting > 1 ? "s" : "");
    } else {
        errmsg_set(&words, "looking for blocks");
    }
    progress_show(&healing->progress, healing->n_most - repair->n_objects,
                  healing->n_most + 1, words.text);
}

static void print(const struct cluster_status *status, bool json, FILE *file)
{
    if (json) {
        (void)fprintf(file, "{\"whole\":%s,",
                      status->repair.n_objects == 0 ? "true" : "false");
        status_print_repair_json(&status->repair, file);
        (void)fputs("}\n", file);
        return;
    }
    status_print_repair(status, file);
}

/* Look how it is. Errors: -EAGAIN it is not over; those of status_collect() */
static int look(struct healing *healing,
                const struct healing_options *options,
                FILE *file,
                enum healing_result *ret_result)
{
    struct cluster_status status;
    int rc = newest_map(healing->rpc, &healing->map);

    if (rc == 0) {
        rc = status_collect(healing->rpc, healing->map,
                            clock_mono_ms() + STATS_TIMEOUT_MS, &status);
    }
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < status.n_shards && options->now; i++) {
        wish_pass(healing, &status.shards[i]);
    }
    if (is_over(healing, &status, options->now)) {
        progress_clear(&healing->progress);
        print(&status, options->json, file);
        *ret_result =
            status.repair.n_objects == 0 ? HEALING_WHOLE : HEALING_LOST;
    } else {
        show(healing, &status);
        rc = -EAGAIN;
    }
    status_clear(&status);
    return rc;
}

enum healing_result healing_watch(struct rpc_client *rpc,
                                  struct cluster_map *map,
                                  const struct healing_options *options,
                                  FILE *progress,
                                  FILE *file,
                                  struct errmsg *msg)
{
    const struct timespec pause = { .tv_nsec = POLL_NS };
    struct healing healing = { .rpc = rpc, .map = cluster_map_ref(map) };
    enum healing_result result = HEALING_FAILED;
    int rc;

    progress_init(&healing.progress, progress);
    while ((rc = look(&healing, options, file, &result)) == -EAGAIN) {
        (void)nanosleep(&pause, NULL);
    }
    if (rc != 0) {
        progress_clear(&healing.progress);
        errmsg_set(msg, "%s", err_text(rc));
    }
    cluster_map_unref(healing.map);
    return result;
}
