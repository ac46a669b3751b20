/* Starts, checks and stops the components of a node. The data directory holds:
 *
 *   superblock, lock       superblock.h
 *   formation              formation.h: the cluster's initial members
 *   map                    map_tracker.h: the newest cluster map known
 *   identity.pem           identity_renewer.h: a newer certificate of this node
 *   joins                  join_log.h: used join tokens
 *   blocks/                block_store.h
 *   meta                   a directory, or a link to one: meta_dir.h
 *   meta/index.db          index_place.h: the block index, if `meta` is a link
 *   meta/raft.db           raft_log.h: the log of all replicas
 *   meta/raft.db-redo      redo_log.h: its latest entries
 *   meta/shard-N.db        meta_db.h: one for each replica
 */
#include "storaged/node.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster/time/agreed_time.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/access/admin_recorder.h"
#include "storaged/access/identity_renewer.h"
#include "storaged/access/throttle.h"
#include "storaged/block/block_store.h"
#include "storaged/block/service/block_service.h"
#include "storaged/block/service/restore_service.h"
#include "storaged/cluster_metrics.h"
#include "storaged/cluster_service.h"
#include "storaged/join/formation.h"
#include "storaged/join/registrar.h"
#include "storaged/node_impl.h"
#include "storaged/node_metrics.h"
#include "storaged/node_report.h"
#include "storaged/replicas/metadata.h"
#include "storaged/reuse_guard.h"
#include "storaged/scrub/scrub_service.h"
#include "storaged/state/conf_watch.h"
#include "storaged/state/data_keys.h"
#include "storaged/state/map_tracker.h"
#include "storaged/state/superblock.h"

constexpr int STOP_GRACE_MS = 5000;

int node_new(const struct node_config *config,
             struct node **ret_node,
             struct errmsg *msg)
{
    struct errmsg why = { "" };
    struct node *node;
    int rc;

    if (cluster_map_node(config->map, config->id) == nullptr) {
        errmsg_set(msg, "node %" PRIu32 " is not in the cluster map",
                   config->id);
        return -EINVAL;
    }
    node = calloc(1, sizeof *node);
    if (node == nullptr) {
        errmsg_set(msg, "%s", err_text(ENOMEM));
        return -ENOMEM;
    }
    node->id = config->id;
    node->map = cluster_map_ref(config->map);
    node->identity = identity_ref(config->identity);
    rc = node_parts_new(node, config, &why);
    if (rc != 0) {
        errmsg_set(msg, "%s", why.text[0] != '\0' ? why.text : err_text(rc));
        node_free(node);
        return rc;
    }
    *ret_node = node;
    return 0;
}

/* The map that an earlier run saved may be newer than that of cluster.conf. */
static void set_first_map(struct node *node)
{
    struct cluster_map *map = map_tracker_get(node->maps);

    node_parts_apply_map(node, map);
    cluster_map_unref(map);
}

int node_start(struct node *node, struct errmsg *msg)
{
    enum formation_state state = formation_state(node->formation);
    int rc = metadata_start(node->meta, node->server);

    node->is_started = true;
    if (rc == 0) {
        set_first_map(node);
    }
    if (rc == 0 && state != FORMATION_WAITING) {
        rc = node_parts_open_meta(node, state,
                                  formation_get_list(node->formation), msg);
    }
    if (rc == 0) {
        rc = throttle_start(node->throttle);
    }
    if (rc == 0) {
        rc = admin_recorder_start(node->admins);
    }
    if (rc == 0) {
        rc = rpc_server_start(node->server);
    }
    if (rc == 0) {
        rpc_server_run_long_polls(node->server, node->rpc);
        rc = map_tracker_start(node->maps);
    }
    if (rc == 0) {
        rc = agreed_time_start(node->time);
    }
    if (rc == 0) {
        rc = pace_watch_start(node->pace);
    }
    if (rc == 0) {
        rc = formation_start(node->formation);
    }
    if (rc == 0) {
        rc = scrub_service_start(node->scrub_service);
    }
    if (rc == 0 && node->registrar != nullptr) {
        registrar_start(node->registrar);
    }
    if (rc == 0) {
        rc = identity_renewer_start(node->identities);
    }
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "cannot start: %s", err_text(rc));
    }
    return rc;
}

int node_port(const struct node *node)
{
    return rpc_server_port(node->server);
}

void node_write_metrics(struct node *node, FILE *page)
{
    const struct node_metrics metrics = { .node = node->id,
                                          .store = node->store,
                                          .restores = node->restores,
                                          .scrub_service = node->scrub_service,
                                          .server = node->server,
                                          .rpc = node->rpc };

    node_metrics_write(&metrics, page);
    node_report_write_metrics(&node->report, page);
    metadata_write_metrics(node->meta, page);
}

void node_write_cluster_metrics(struct node *node, FILE *page)
{
    cluster_metrics_write(&node->health, &node->report, node->id, page);
}

enum data_fault node_check(struct node *node, struct errmsg *msg)
{
    enum data_fault fault = data_watch_check(node->watch, msg);

    if (fault == DATA_FAULT_NONE &&
        db_scrubber_needs_restart(node->databases)) {
        errmsg_set(msg, "the Raft log or the block index is damaged");
        fault = DATA_FAULT_DAMAGE;
    } else if (fault == DATA_FAULT_NONE && node->meta_error != 0) {
        errmsg_set(msg, "cannot open the metadata: %s",
                   err_text(node->meta_error));
        fault = DATA_FAULT_SPORADIC;
    } else if (fault == DATA_FAULT_NONE) {
        clock_keeper_save(&node->clock, false);
    }
    return fault;
}

int node_check_certificate(struct node *node, struct errmsg *msg)
{
    int64_t now_ns;

    if (!node->expiry.renewal_fails ||
        agreed_time_get(node->time, &now_ns) != 0 ||
        now_ns / 1000000000 <= node->expiry.certificate_ends_s) {
        return 0;
    }
    errmsg_set(msg,
               "the certificate has expired, because its renewal failed: join "
               "this machine again, with a token from 'gabion node token "
               "%" PRIu32 "'",
               node->id);
    return -EKEYEXPIRED;
}

void node_stop(struct node *node)
{
    if (!node->is_started) {
        return;
    }
    node->is_started = false;
    throttle_stop(node->throttle);
    reuse_guard_stop(node->reuse);
    admin_recorder_stop(node->admins);
    identity_renewer_stop(node->identities);
    registrar_stop(node->registrar);
    scrub_service_stop(node->scrub_service);
    restore_service_stop(node->restores);
    object_copier_stop(node->copier);
    formation_stop(node->formation);
    metadata_close(node->meta);
    pace_watch_stop(node->pace);
    agreed_time_stop(node->time);
    clock_keeper_save(&node->clock, true);
    map_tracker_stop(node->maps);
    rpc_server_stop(node->server, STOP_GRACE_MS);
}

void node_free(struct node *node)
{
    if (node == nullptr) {
        return;
    }
    assert(!node->is_started);
    conf_watch_stop(node->conf_watch);
    rpc_server_free(node->server);
    reuse_guard_free(node->reuse);
    admin_recorder_free(node->admins);
    callers_free(node->callers);
    pace_watch_free(node->pace);
    data_watch_free(node->watch);
    throttle_free(node->throttle);
    identity_renewer_free(node->identities);
    registrar_free(node->registrar);
    scrub_service_free(node->scrub_service);
    cluster_service_free(node->cluster);
    map_tracker_free(node->maps);
    formation_free(node->formation);
    metadata_free(node->meta);
    object_copier_free(node->copier);
    restore_service_free(node->restores);
    data_keys_free(node->keys);
    agreed_time_free(node->time);
    rpc_client_free(node->rpc);
    block_service_free(node->blocks);
    block_store_close(node->store);
    db_scrubber_free(node->databases);
    superblock_close(node->superblock);
    identity_unref(node->identity);
    cluster_map_unref(node->map);
    free(node);
}
