/* Creates the components of a node, and connects them with callbacks. */
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "cluster/time/agreed_time.h"
#include "common/log.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/access/access.h"
#include "storaged/access/admin_recorder.h"
#include "storaged/access/identity_renewer.h"
#include "storaged/access/throttle.h"
#include "storaged/block/block_store.h"
#include "storaged/block/deletion_window.h"
#include "storaged/block/service/block_service.h"
#include "storaged/block/service/restore_service.h"
#include "storaged/cluster_service.h"
#include "storaged/convert/index_move.h"
#include "storaged/feature_service.h"
#include "storaged/health/data_repair.h"
#include "storaged/join/formation.h"
#include "storaged/join/metadata_lost.h"
#include "storaged/join/registrar.h"
#include "storaged/local_nodes.h"
#include "storaged/machine_id.h"
#include "storaged/node_dirs.h"
#include "storaged/node_impl.h"
#include "storaged/node_report.h"
#include "storaged/replicas/metadata.h"
#include "storaged/reuse_guard.h"
#include "storaged/scrub/db_files.h"
#include "storaged/scrub/scrub_service.h"
#include "storaged/state/conf_watch.h"
#include "storaged/state/data_keys.h"
#include "storaged/state/map_tracker.h"
#include "storaged/state/meta_dir.h"
#include "storaged/state/superblock.h"

constexpr int CORES_PER_POLLER = 4;
constexpr int POLLERS_MAX = 4;

/* Pages of the metadata's log after which it is checkpointed. */
constexpr unsigned META_PAGE_SIZE = 4096;
constexpr unsigned LOG_PAGES_MIN = 256;
constexpr unsigned LOG_PAGES_MAX = 16384;

static int make_blocks(struct node *node,
                       const struct node_config *config,
                       struct errmsg *msg)
{
    struct block_service_options options = {
        .cluster = config->map->id,
        .node = config->id,
        .incarnation = superblock_incarnation(node->superblock)
    };
    int rc = node_dirs_open_store(config, &node->store, msg);

    if (rc != 0) {
        return rc;
    }
    options.store = node->store;
    return block_service_new(&options, &node->blocks);
}

/* restore_options.newest */
static struct cluster_map *newest_map(void *context)
{
    const struct node *node = context;

    return map_tracker_get(node->maps);
}

static int make_restores(struct node *node, const struct node_config *config)
{
    struct restore_options options = { .store = node->store,
                                       .rpc = node->rpc,
                                       .map = config->map,
                                       .keys = data_keys_ring(node->keys),
                                       .newest = newest_map,
                                       .context = node };

    return restore_service_new(&options, &node->restores);
}

static int make_copier(struct node *node)
{
    const struct object_copier_config copier = {
        .objio = restore_service_objio(node->restores),
        .scheduler = block_store_scheduler(node->store),
    };

    return object_copier_new(&copier, &node->copier);
}

/* The address at which other nodes reach this one. */
static const char *node_address(const struct node_config *config)
{
    return cluster_map_node(config->map, config->id)->address;
}

void node_parts_apply_map(void *context, struct cluster_map *map)
{
    struct node *node = context;
    int rc = superblock_require_level(node->superblock, map->feature_level);

    if (rc != 0) {
        log_error("cannot record the cluster's feature level level=%" PRIu32
                  " supported=%u error=\"%s\"",
                  map->feature_level, FEATURE_LEVEL_MAX, err_text(rc));
    }
    rc = restore_service_set_map(node->restores, map);
    if (rc != 0) {
        log_error("cannot apply the cluster map version=%" PRIu64
                  " error=\"%s\"",
                  map->version, err_text(rc));
    }
    data_keys_set_map(node->keys, map);
    metadata_set_map(node->meta, map);
}

/* metadata_config.map_news */
static void offer_map(void *context, struct cluster_map *map)
{
    struct node *node = context;

    map_tracker_offer(node->maps, map);
}

static void forget_history(void *context)
{
    struct node *node = context;

    block_service_forget_history(node->blocks);
}

/* When blocks are refused at the reserve, metadata may still use half of the
 * reserve. The other half is for the logs of operations that free space. */
static int make_meta(struct node *node,
                     const struct node_config *config,
                     struct errmsg *msg)
{
    struct metadata_config metadata = {
        .node = config->id,
        .incarnation = superblock_incarnation(node->superblock),
        .address = node_address(config),
        .rpc = node->rpc,
        .map = config->map,
        .time = node->time,
        .copier = node->copier,
        .deletions = deletion_window_of(node->store),
        .keys = node->keys,
        .map_news = offer_map,
        .displaced = forget_history,
        .news_context = node
    };
    uint64_t reserve;
    char *dir = nullptr;
    int rc = node_dirs_prepare(config, "meta", &dir, &reserve, msg);

    if (rc == 0) {
        uint64_t log_pages =
            reserve / 4 / META_PAGE_SIZE / config->map->n_shards;

        metadata.dir = dir;
        metadata.raft_memory = config->raft_memory;
        metadata.reserve = reserve / 2;
        metadata.wal_pages_max = log_pages < LOG_PAGES_MIN   ? LOG_PAGES_MIN
                                 : log_pages > LOG_PAGES_MAX ? LOG_PAGES_MAX
                                                             : log_pages;
        rc = metadata_new(&metadata, &node->meta, msg);
    }
    free(dir);
    return rc;
}

int node_parts_open_meta(struct node *node,
                         enum formation_state state,
                         const struct formation_list *list,
                         struct errmsg *msg)
{
    struct metadata_bootstrap_info bootstrap = { .map = list->map,
                                                 .created_ns = list->created_ns,
                                                 .joins = state ==
                                                          FORMATION_JOINING };

    int rc;

    map_tracker_offer(node->maps, list->map);
    rc = metadata_open(node->meta, &bootstrap, msg);
    return rc == 0 ? metadata_lost_write_marker(node->superblock, msg) : rc;
}

/* formation_config.done: on the formation's thread. */
static void on_bootstrapped(void *context,
                            enum formation_state state,
                            const struct formation_list *list)
{
    struct node *node = context;
    struct errmsg msg = { "" };

    if (state == FORMATION_FORMED) {
        clock_keeper_bootstrap(&node->clock, list->created_ns / 1000000);
    }
    node->meta_error = node_parts_open_meta(node, state, list, &msg);
    if (node->meta_error != 0) {
        log_error("cannot open the metadata error=\"%s\"", msg.text);
    }
}

static int make_maps(struct node *node,
                     const struct node_config *config,
                     struct errmsg *msg)
{
    struct map_tracker_config maps = { .dir = config->data,
                                       .node = config->id,
                                       .map = config->map,
                                       .rpc = node->rpc };

    int rc = map_tracker_new(&maps, &node->maps, msg);

    if (rc == 0) {
        map_tracker_listen(node->maps, node_parts_apply_map, node);
        rc = local_nodes_pin(config, node->maps, node->rpc);
    }
    return rc;
}

static int make_scrub_service(struct node *node,
                              const struct node_config *config)
{
    const struct scrub_service_config scrub_service = {
        .store = node->store,
        .blocks = node->blocks,
        .databases = node->databases,
        .rpc = node->rpc,
        .maps = node->maps,
        .cluster = config->map->id,
        .node = config->id,
        .data = config->data,
    };

    return scrub_service_new(&scrub_service, &node->scrub_service);
}

static int make_formation(struct node *node,
                          const struct node_config *config,
                          struct errmsg *msg)
{
    struct formation_config formation = {
        .dir = config->data,
        .node = config->id,
        .incarnation = superblock_incarnation(node->superblock),
        .started_ns = superblock_started_ns(node->superblock),
        .map = config->map,
        .rpc = node->rpc,
        .superblock = node->superblock,
        .done = on_bootstrapped,
        .context = node,
    };

    return formation_new(&formation, &node->formation, msg);
}

/* identity_renewer_config.changed */
static void use_identity(void *context, struct identity *identity)
{
    struct node *node = context;

    rpc_server_set_identity(node->server, identity);
    registrar_identify(node->registrar, identity);
    if (rpc_client_set_identity(node->rpc, identity) != 0) {
        log_warn(
            "some connections to other nodes still use the old certificate");
    }
}

/* conf_watch_config.first */
static const struct cluster_map *first_map(void *context)
{
    const struct node *node = context;
    const struct formation_list *list = formation_get_list(node->formation);

    return list != nullptr ? list->map : nullptr;
}

/* conf_watch_config.changed */
static void report_conf(void *context, const char *warning)
{
    const struct node *node = context;

    block_service_set_conf_warning(node->blocks, warning);
}

static int watch_conf(struct node *node, const struct node_config *config)
{
    const struct conf_watch_config watch = { config->conf, first_map,
                                             newest_map, report_conf, node };

    return config->conf != nullptr ? conf_watch_start(&watch, &node->conf_watch)
                                   : 0;
}

static int make_identities(struct node *node, const struct node_config *config)
{
    const struct identity_renewer_config identities = {
        .path = config->identity_path,
        .authority = config->authority,
        .dir = config->data,
        .identity = node->identity,
        .maps = node->maps,
        .rpc = node->rpc,
        .expiry = &node->expiry,
        .changed = use_identity,
        .context = node,
    };

    return node->identity != nullptr && config->identity_path != nullptr
               ? identity_renewer_new(&identities, &node->identities)
               : 0;
}

/* Where the node listens. */
static const char *node_listen(const struct node_config *config)
{
    return config->listen != nullptr ? config->listen : node_address(config);
}

static int make_report(struct node *node, const struct node_config *config)
{
    const struct pace_watch_config pace = { node->rpc, node->maps, node->watch,
                                            node->map->id, node->id };
    int rc = callers_new(&node->callers);

    if (rc == 0) {
        rc = pace_watch_new(&pace, &node->pace);
    }
    if (rc == 0) {
        rc = admin_recorder_new(node->rpc, node->maps, &node->admins);
    }
    if (node->identity != nullptr) {
        expiry_set(&node->expiry, node->identity);
    }
    node->report = (struct node_report){ metadata_get_space(node->meta),
                                         &node->expiry,
                                         node->callers,
                                         node->maps,
                                         node->time,
                                         node->rpc,
                                         node->pace,
                                         node->keys,
                                         machine_id(node_listen(config)),
                                         .scrub = node->scrub_service,
                                         .restores = node->restores };
    node_report_set_disks(&node->report, config->data, config->metadata);
    block_service_on_stats(node->blocks, node_report_send, &node->report);
    return rc;
}

/* A second poller costs every small call a wake-up, which pays off only with
 * many cores. */
static unsigned n_pollers(void)
{
    long n = sysconf(_SC_NPROCESSORS_ONLN) / CORES_PER_POLLER;

    return n < 1 ? 1 : n > POLLERS_MAX ? POLLERS_MAX : (unsigned)n;
}

static int make_registrar(struct node *node,
                          const struct node_config *config,
                          struct errmsg *msg)
{
    const struct registrar_config registrar = { .authority = config->authority,
                                                .conf = config->conf,
                                                .keys = config->keys,
                                                .dir = config->data,
                                                .listen = node_listen(config),
                                                .identity = node->identity,
                                                .map = config->map,
                                                .formation = node->formation,
                                                .time = node->time,
                                                .maps = node->maps,
                                                .rpc = node->rpc };

    return config->authority != nullptr
               ? registrar_new(&registrar, &node->registrar, msg)
               : 0;
}

static int make_server(struct node *node,
                       const struct node_config *config,
                       struct errmsg *msg)
{
    const struct rpc_guard guard = { .listen = node_listen(config),
                                     .identity = node->identity,
                                     .admit = access_admit,
                                     .context = &node->access };
    struct rpc_bindings bindings = { .n = 0 };
    int rc;

    node->features =
        (struct feature_service){ config->map->id, node->superblock };
    feature_service_bind(&node->features, &bindings);
    clock_keeper_bind(&node->clock, &bindings);
    pace_watch_bind(node->pace, &bindings);
    block_service_bind(node->blocks, &bindings);
    restore_service_bind(node->restores, &bindings);
    cluster_service_bind(node->cluster, &bindings);
    scrub_service_bind(node->scrub_service, &bindings);
    metadata_bind(node->meta, &bindings);
    formation_bind(node->formation, &bindings);
    if (node->registrar != nullptr) {
        registrar_bind(node->registrar, &bindings);
    }
    rc = reuse_guard_new(node->maps, node->rpc, &bindings, &node->reuse);
    if (rc != 0) {
        return rc;
    }
    node->access.callers = node->callers;
    node->access.admins = node->admins;
    node->access.time = node->time;
    node->access.maps = node->maps;
    node->access.throttle = node->throttle;
    for (size_t i = 0; node->identity != nullptr && i < bindings.n; i++) {
        access_wrap_method(&node->access, &bindings.items[i],
                           &node->wrappers[i]);
    }
    return rpc_server_new(&guard, bindings.items, bindings.n, n_pollers(),
                          &node->server, msg);
}

static int make_client(struct node *node)
{
    int rc = rpc_client_new(false, &node->rpc);
    const struct agreed_time_config time = { node->rpc, node->id, newest_map,
                                             node };

    if (rc == 0) {
        rc = agreed_time_new(&time, &node->time);
    }
    return rc == 0 ? rpc_client_set_identity(node->rpc, node->identity) : rc;
}

static int check_databases(struct node *node,
                           const struct node_config *config,
                           struct errmsg *msg)
{
    int rc;

    /* This start has not changed any database yet. */
    clock_keeper_create(config->data, db_files_changed_ms(config->data));
    rc = db_files_convert(config->data, node->superblock, msg);
    if (rc == 0) {
        rc = db_files_check_log(config->data, node->superblock, config->map,
                                config->id, msg);
    }
    if (rc == 0) {
        rc = metadata_lost_check(node->superblock, msg);
    }
    if (rc == 0) {
        rc = index_move(config->data, msg);
    }
    return rc != 0 ? rc : db_scrubber_new(config->data, &node->databases);
}

int node_parts_new(struct node *node,
                   const struct node_config *config,
                   struct errmsg *msg)
{
    int rc = data_repair_open(config->data, config->map->id, config->id,
                              &node->superblock, msg);

    if (rc == 0 && config->metadata != nullptr) {
        rc = meta_dir_link(config->data, config->metadata, config->id, msg);
    }
    if (rc == 0) {
        rc = check_databases(node, config, msg);
    }
    if (rc == 0) {
        rc = make_blocks(node, config, msg);
    }
    if (rc == 0) {
        rc = make_client(node);
    }
    if (rc == 0) {
        clock_keeper_init(&node->clock, config->data, config->map->id,
                          node->time);
        rc = data_keys_new(config->id, config->keys, config->map, &node->keys);
    }
    if (rc == 0 && config->local_nodes != nullptr) {
        data_keys_begin_sealing(node->keys);
    }
    if (rc == 0) {
        rc = make_restores(node, config);
    }
    if (rc == 0) {
        rc = make_copier(node);
    }
    if (rc == 0) {
        rc = make_meta(node, config, msg);
    }
    if (rc == 0) {
        rc = make_formation(node, config, msg);
    }
    if (rc == 0) {
        rc = make_maps(node, config, msg);
    }
    if (rc == 0) {
        rc = cluster_service_new(config->map->id, node->maps, node->keys,
                                 &node->cluster);
    }
    if (rc == 0) {
        rc = make_scrub_service(node, config);
    }
    if (rc == 0) {
        rc = make_registrar(node, config, msg);
    }
    if (rc == 0) {
        rc = make_identities(node, config);
    }
    if (rc == 0) {
        rc = watch_conf(node, config);
    }
    if (rc == 0) {
        rc = throttle_new(&node->throttle);
    }
    if (rc == 0) {
        rc = data_watch_new(config->data, node->superblock, node->store,
                            &node->watch);
    }
    if (rc == 0) {
        rc = make_report(node, config);
    }
    if (rc == 0) {
        rc = make_server(node, config, msg);
    }
    return rc;
}
