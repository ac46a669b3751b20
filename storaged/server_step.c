#include "storaged/server_step.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/map/pair.h"
#include "common/clock.h"
#include "common/fd_io.h"
#include "common/memory/arena.h"
#include "common/object/policy.h"
#include "common/rpc_address.h"
#include "storaged/replicas/recover.h"
#include "storaged/state/state_file.h"
#include "storaged/state/superblock.h"

static int load_map(const char *data,
                    struct cluster_map **ret_map,
                    struct errmsg *msg)
{
    ProtobufCMessage *message = nullptr;
    struct errmsg why = { "" };
    int rc = state_file_load_in(data, "map", &gabion__cluster_map__descriptor,
                                &message, &why);

    if (rc == 0) {
        rc = cluster_map_decode((Gabion__ClusterMap *)message, ret_map, &why);
        protobuf_c_message_free_unpacked(message, nullptr);
    }
    if (rc != 0) {
        errmsg_set(msg, "%s/map: %s", data,
                   why.text[0] != '\0' ? why.text : err_text(rc));
    }
    return rc;
}

/* ------------------------------------------------------------ cluster.conf */

/* Prefer the cluster's first policy, because nodes take any other for an edit
 * of the file (conf_watch.h). */
static void choose_policy(const char *data,
                          const struct cluster_map *map,
                          char ret_text[POLICY_TEXT_SIZE])
{
    ProtobufCMessage *message = nullptr;

    policy_print(map->policy.k, map->policy.m, ret_text);
    if (state_file_load_in(data, "formation", &gabion__formation__descriptor,
                           &message, &(struct errmsg){ "" }) == 0) {
        const Gabion__ClusterMap *first = ((Gabion__Formation *)message)->map;

        if (first != nullptr && first->policy != nullptr &&
            first->policy->k + first->policy->m <= map->n_nodes) {
            policy_print(first->policy->k, first->policy->m, ret_text);
        }
        protobuf_c_message_free_unpacked(message, nullptr);
    }
}

static int print_cluster(char *const *dirs, bool is_current, struct errmsg *msg)
{
    struct cluster_map *newest = nullptr;
    char policy[POLICY_TEXT_SIZE];
    int rc = 0;

    for (; *dirs != nullptr && rc == 0; dirs++) {
        struct cluster_map *map = nullptr;

        if (load_map(*dirs, &map, msg) != 0) {
            continue;
        }
        if (newest != nullptr && map->id != newest->id) {
            errmsg_set(msg,
                       "%s belongs to another cluster than the disks before it",
                       *dirs);
            rc = -EEXIST;
        } else if (newest == nullptr || map->version > newest->version) {
            cluster_map_unref(newest);
            newest = cluster_map_ref(map);
            choose_policy(*dirs, map, policy);
        }
        cluster_map_unref(map);
    }
    if (newest == nullptr) {
        return -ENOENT;
    }
    if (is_current) {
        policy_print(newest->policy.k, newest->policy.m, policy);
    }
    (void)printf("[cluster]\nid = %016" PRIx64 "\npolicy = %s\n", newest->id,
                 policy);
    for (size_t i = 0; i < newest->n_nodes; i++) {
        (void)printf("\n[node %" PRIu32 "]\naddress = %s\n",
                     newest->nodes[i].id, newest->nodes[i].address);
    }
    cluster_map_unref(newest);
    return fflush(stdout) == 0 ? rc : -EIO;
}

/* ---------------------------------------------------------------- replicas */

static bool is_pair_of_one_host(const struct cluster_map *map)
{
    const struct cluster_shard *shard = map->shards;

    return map->n_shards > 0 && shard->n_replicas == 2 &&
           rpc_address_host_key(
               cluster_map_node(map, shard->replicas[0])->address) ==
               rpc_address_host_key(
                   cluster_map_node(map, shard->replicas[1])->address);
}

int server_step_check_recovery(const struct daemon_options *options,
                               const struct cluster_map *conf,
                               struct errmsg *msg)
{
    struct arena arena = { 0 };
    char *config = arena_strdup(
        &arena, options->cluster != nullptr ? options->cluster : "");
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): safe in glibc */
    const char *directory = dirname(config);
    const char *mark = arena_printf(&arena, "%s/" PAIR_SERVER_MARK, directory);
    struct cluster_map *saved = nullptr;
    bool has_map = load_map(options->data, &saved, &(struct errmsg){ "" }) == 0;
    bool is_refused = options->cluster != nullptr && access(mark, F_OK) == 0 &&
                      is_pair_of_one_host(has_map ? saved : conf);

    if (is_refused) {
        errmsg_set(msg,
                   "this is one of the two disks of a server: start that, and "
                   "run 'gabion disk detach' on the failed disk. If no server "
                   "will use them again, remove %s instead",
                   mark);
    }
    cluster_map_unref(saved);
    arena_close(&arena);
    return is_refused ? -EPERM : 0;
}

/* `replicas` stands for all those in the data directory `data`. */
typedef int step_fn(const char *data,
                    const struct recover *replicas,
                    struct errmsg *msg);

static int check_complete(const char *data,
                          const struct recover *replicas,
                          struct errmsg *msg)
{
    struct cluster_map *map = nullptr;
    int rc = load_map(data, &map, msg);

    if (rc == 0) {
        rc = recover_check_lossless(replicas, map, msg);
    }
    cluster_map_unref(map);
    return rc;
}

/* After a crash, the decision may be older than a loss of the replicas. */
static int take_over(const char *data,
                     const struct recover *replicas,
                     struct errmsg *msg)
{
    int rc = check_complete(data, replicas, msg);

    return rc != 0 ? rc : recover_run(replicas, msg);
}

static int retire_metadata(const char *data,
                           const struct recover *replicas,
                           struct errmsg *msg)
{
    struct arena arena = { 0 };
    const char *meta = replicas->dir;
    const char *aside = arena_printf(&arena, "%s/meta-outdated-%" PRId64, data,
                                     clock_real_ns());
    int rc = rename(meta, aside) == 0 || errno == ENOENT ? fd_sync_parent(meta)
                                                         : -errno;

    if (rc != 0) {
        errmsg_set(msg, "cannot move %s aside: %s", meta, err_text(rc));
    }
    arena_close(&arena);
    return rc;
}

/* The superblock keeps out a running node, and the disk of another cluster.
 * `witness` is for a takeover with a third member. For the check, it is that
 * node's data directory. For the takeover itself, only its presence counts. */
static int run_on_node(step_fn *step,
                       const char *config,
                       const char *witness,
                       struct errmsg *msg)
{
    struct superblock *superblock = nullptr;
    struct cluster_map *conf = nullptr;
    struct daemon_options options;
    struct arena arena = { 0 };
    int rc = daemon_options_read(config, &options, msg);

    if (rc == 0) {
        rc = cluster_map_load(options.cluster, &conf, msg);
    }
    if (rc == 0) {
        rc = superblock_open(options.data, conf->id, options.id, &superblock,
                             msg);
    }
    if (rc == 0) {
        const struct recover replicas = {
            .dir = arena_printf(&arena, "%s/meta", options.data),
            .cluster = conf->id,
            .node = options.id,
            .shards = "all",
            .file = stdout,
            .is_lossless = true,
            .was_witnessed = witness != nullptr && step == take_over,
            .witness_dir = witness != nullptr && step == check_complete
                               ? arena_printf(&arena, "%s/meta", witness)
                               : nullptr,
        };

        rc = step(options.data, &replicas, msg);
    }
    arena_close(&arena);
    superblock_close(superblock);
    cluster_map_unref(conf);
    daemon_options_clear(&options);
    return rc;
}

int server_step_main(int argc, char *const *argv)
{
    struct errmsg msg = { "" };
    int rc = -EINVAL;

    if (argc >= 3 && strcmp(argv[1], "print-cluster") == 0) {
        rc = print_cluster(argv + 2, false, &msg);
    } else if (argc >= 3 && strcmp(argv[1], "print-current") == 0) {
        rc = print_cluster(argv + 2, true, &msg);
    } else if (argc >= 3 && strcmp(argv[1], "check-complete") == 0) {
        rc = run_on_node(check_complete, argv[2], argv[3], &msg);
    } else if (argc >= 3 && strcmp(argv[1], "take-over") == 0) {
        rc = run_on_node(take_over, argv[2], argv[3], &msg);
    } else if (argc >= 3 && strcmp(argv[1], "retire-metadata") == 0) {
        rc = run_on_node(retire_metadata, argv[2], argv[3], &msg);
    } else {
        errmsg_set(&msg, "--server-step is for use by gabion server");
    }
    if (rc != 0) {
        (void)fprintf(stderr, "%s\n",
                      msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    return rc == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
