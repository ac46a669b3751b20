#include "ctl/dashboard/sample.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "cluster/map/link_faults.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"
#include "ctl/status/node_list.h"

constexpr int TIMEOUT_MS = 3000;
constexpr int ELECTION_MS = 1000; /* how long an election may delay a sample */

void sampler_close(struct sampler *sampler)
{
    cluster_map_unref(sampler->map);
    cluster_space_clear(&sampler->cache.space);
    rpc_client_free(sampler->rpc);
}

/* The sampler may run for longer than a certificate is valid. */
static void reload_identity(struct sampler *sampler)
{
    struct identity *identity = nullptr;
    struct errmsg msg = { "out of memory" };
    int rc = identity_load_changed(sampler->identity, &sampler->identity_stamp,
                                   &identity, &msg);

    if (rc == 0) {
        rc = rpc_client_set_identity(sampler->rpc, identity);
        identity_unref(identity);
    }
    if (rc != 0 && rc != -EALREADY && rc != -ENOENT) {
        log_warn("cannot reload the identity file, keeping the current "
                 "identity error=\"%s\"",
                 msg.text);
    }
}

static int update_client(struct sampler *sampler, struct errmsg *msg)
{
    if (sampler->rpc == nullptr) {
        return cluster_client_new(sampler->identity, &sampler->rpc, msg);
    }
    if (sampler->identity != nullptr) {
        reload_identity(sampler);
    }
    return 0;
}

/* ---------------------------------------------------------- the cluster map */

/* Request a newer map than `sampler->map` from one node. Returns NULL if the
 * node has none, or after an error. */
static struct cluster_map *query_newer_map(const struct sampler *sampler,
                                           uint32_t node,
                                           const char *address)
{
    struct node_call call =
        NODE_CALL(sampler->rpc, sampler->map->id, node, address, TIMEOUT_MS);
    struct cluster_map *map = nullptr;
    Gabion__GetMapReply *reply;
    int rc =
        CALL_GET_MAP(to_node(&call), &reply, .protocol = CLUSTER_PROTOCOL,
                     .follows_slots = true, .feature_level = FEATURE_LEVEL_MAX,
                     .known = sampler->map->version);

    if (rc != 0 || reply->map == nullptr ||
        cluster_map_decode(reply->map, &map, nullptr) != 0) {
        map = nullptr;
    }
    gabion__get_map_reply__free_unpacked(reply, nullptr);
    return map;
}

/* Request a newer map from the next node. The nodes that replied last
 * time take turns, because one of them may be cut off from the others. If none
 * replied, their addresses may have changed, and the seeds take turns. */
static struct cluster_map *query_next_node(struct sampler *sampler,
                                           const struct sample *before)
{
    size_t turn = sampler->n_rounds++;

    if (before != nullptr && before->n_up > 0) {
        turn %= before->n_up;
        for (size_t i = 0; i < before->status.map->n_nodes; i++) {
            if (before->status.nodes[i].up && turn-- == 0) {
                return query_newer_map(sampler, before->status.nodes[i].id,
                                       before->status.nodes[i].address);
            }
        }
    }
    return query_newer_map(sampler, RPC_ANY_NODE,
                           sampler->seeds[turn % sampler->n_seeds]);
}

static int update_map(struct sampler *sampler,
                      const struct sample *before,
                      struct errmsg *msg)
{
    struct cluster_map *newer;

    if (sampler->map == nullptr) {
        const struct cluster_query query = {
            .seeds = sampler->seeds,
            .n_seeds = sampler->n_seeds,
            .deadline_ms = clock_mono_ms() + TIMEOUT_MS,
        };

        return cluster_client_get_map(sampler->rpc, &query, &sampler->map, msg);
    }
    newer = query_next_node(sampler, before);
    if (newer != nullptr && newer->version > sampler->map->version) {
        cluster_map_unref(sampler->map);
        sampler->map = cluster_map_ref(newer);
        link_faults_watch(sampler->rpc, newer, 0);
    }
    cluster_map_unref(newer);
    return 0;
}

/* -------------------------------------------------------------------- scrub */

struct scrub_query {
    struct rpc_call call;
    struct sample *sample;    /* borrowed */
    struct node_sample *node; /* borrowed */
    size_t *n_open;           /* borrowed: calls in flight */
};

static void take_scrub(struct rpc_call *call)
{
    const struct scrub_query *query = call->context;
    const Gabion__ScrubReply *reply = (const void *)call->reply;
    struct scrub_progress *sum = &query->sample->scrub;
    uint64_t now_s = (uint64_t)query->sample->time_s;

    --*query->n_open;
    if (call->rc != 0 || reply->error != 0) {
        return;
    }
    query->node->has_scrub = true;
    query->node->n_damaged = reply->n_damaged;
    query->node->scrubbed_s = reply->finished_s;
    if (!reply->running || reply->total == 0) {
        return;
    }
    sum->n_nodes++;
    sum->total += reply->total;
    sum->done += MIN(reply->done, reply->total);
    if (reply->done > 0 && reply->done < reply->total &&
        reply->started_s < now_s) {
        double left_s = (double)(now_s - reply->started_s) *
                        (double)(reply->total - reply->done) /
                        (double)reply->done;

        sum->left_s = MAX(sum->left_s, (uint64_t)MIN(left_s + 1, UINT32_MAX));
    }
}

/* Query the nodes that are up, in parallel. Errors: -ENOMEM */
static int query_scrub(struct rpc_client *rpc, struct sample *sample)
{
    const struct cluster_map *map = sample->status.map;
    struct rpc_queue *queue = rpc_client_thread_queue(rpc);
    struct scrub_query *queries = calloc(map->n_nodes, sizeof *queries);
    Gabion__ScrubRequest request = SCRUB_REQUEST(.cluster = map->id);
    size_t n_open = 0;

    if (queue == nullptr || queries == nullptr) {
        free(queries);
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        struct rpc_peer *peer;

        if (sample->status.nodes[i].up &&
            rpc_client_node(rpc, map->nodes[i].id, map->nodes[i].address,
                            &peer) == 0) {
            queries[i] = (struct scrub_query){
                .call = { RPC_CALL(rpc_block_scrub, &request),
                          .lane = RPC_CONTROL,
                          .deadline_ms = clock_mono_ms() + TIMEOUT_MS,
                          .done = take_scrub, .context = &queries[i] },
                .sample = sample,
                .node = &sample->nodes[i],
                .n_open = &n_open,
            };
            n_open++;
            rpc_call_start(queue, peer, &queries[i].call);
        }
    }
    while (n_open > 0) {
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        rpc_call_clear(&queries[i].call);
    }
    free(queries);
    return 0;
}

/* ------------------------------------------------------------------ samples */

static void describe_nodes(struct sample *sample, const struct sample *before)
{
    for (size_t i = 0; i < sample->status.map->n_nodes; i++) {
        const struct node_status *status = &sample->status.nodes[i];
        const struct node_sample *was = sample_find_node(before, status->id);
        struct node_sample *node = &sample->nodes[i];

        if (was != nullptr) {
            *node = *was;
        }
        node->has_scrub = false;
        rpc_address_host(status->address, node->host);
        if (status->reply != nullptr && status->reply->data_path.len > 0) {
            (void)snprintf(node->path, sizeof node->path, "%.*s",
                           (int)status->reply->data_path.len,
                           (const char *)status->reply->data_path.data);
        }
        node->state = node_state(&sample->status, i);
        if (before != nullptr &&
            (was == nullptr || strcmp(was->state, node->state) != 0)) {
            node->since_s = sample->time_s;
        }
        sample->n_up += status->up;
    }
}

static void follow_repair(struct sample *sample, const struct sample *before)
{
    double seconds = 0;

    if (before != nullptr) {
        sample->repair = before->repair;
        seconds = (double)(sample->mono_ms - before->mono_ms) / 1000;
    }
    repair_progress_update(&sample->repair, &sample->status, seconds);
}

static int fill(struct sampler *sampler,
                const struct sample *before,
                struct sample *sample)
{
    int rc = status_collect_stable(sampler->rpc, sampler->map, TIMEOUT_MS,
                                   ELECTION_MS, &sample->status);

    if (rc != 0) {
        memset(&sample->status, 0, sizeof sample->status);
        return rc;
    }
    status_fetch_schedules(&sample->status, sampler->rpc, TIMEOUT_MS);
    sample->time_s = clock_real_ns() / 1000000000;
    sample->mono_ms = clock_mono_ms();
    sample->nodes = calloc(sampler->map->n_nodes, sizeof *sample->nodes);
    if (sample->nodes == nullptr) {
        return -ENOMEM;
    }
    describe_nodes(sample, before);
    follow_repair(sample, before);
    sample->use = space_use_query(sampler->rpc, &sample->status);
    sample->status.quotas = sample->use.figures;
    readings_take(sampler->rpc, &sampler->cache, before, sample);
    return query_scrub(sampler->rpc, sample);
}

int sample_take(struct sampler *sampler,
                const struct sample *before,
                struct sample **ret_sample,
                struct errmsg *msg)
{
    struct sample *sample;
    int rc = update_client(sampler, msg);

    if (rc == 0) {
        rc = update_map(sampler, before, msg);
    }
    if (rc != 0) {
        return rc;
    }
    sample = calloc(1, sizeof *sample);
    rc = sample != nullptr ? fill(sampler, before, sample) : -ENOMEM;
    if (rc != 0) {
        errmsg_set(msg, "cannot query the nodes: %s", err_text(rc));
        sample_free(sample);
        return rc;
    }
    *ret_sample = sample;
    return 0;
}

void sample_free(struct sample *sample)
{
    if (sample != nullptr) {
        status_clear(&sample->status);
        space_use_close(&sample->use);
        for (size_t i = 0; i < READING_KINDS; i++) {
            json_decref(sample->readings[i].value);
        }
        free(sample->nodes);
        free(sample);
    }
}

const struct node_sample *sample_find_node(const struct sample *sample,
                                           uint32_t id)
{
    const struct cluster_node *node =
        sample != nullptr ? cluster_map_node(sample->status.map, id) : nullptr;

    return node != nullptr ? &sample->nodes[node - sample->status.map->nodes]
                           : nullptr;
}

bool sample_is_rebalancing(const struct sample *sample)
{
    const struct repair_status *repair = &sample->status.repair;

    return repair->margin >= repair->margin_max;
}
