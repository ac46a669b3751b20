/* `gabion scrub`: showing and starting the nodes' verification of their
 * blocks. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/output/json.h"
#include "cluster/calls/routes.h"
#include "common/terminal/progress.h"
#include "ctl/fsck/scrub_replicas.h"

constexpr int POLL_NS = 500000000;

struct scrub_options {
    bool now;            /* begin a pass and wait for its end */
    bool allow_deletion; /* end the nodes' mass-deletion alarms */
};

/* The result from one node. */
struct report {
    struct errmsg failure;     /* why there is no reply, or "" */
    Gabion__ScrubReply *reply; /* owned; NULL: none */
    struct differing_replicas differing;
};

static void query_node(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       const struct cluster_node *node,
                       const struct scrub_options *options,
                       struct report *report)
{
    int rc;

    gabion__scrub_reply__free_unpacked(report->reply, nullptr);
    *report = (struct report){ .reply = nullptr };
    rc = CALL_SCRUB(TO_NODE(rpc, map->id, node, ROUTE_COMMAND_MS),
                    &report->reply, .begin = options->now,
                    .allow_deletion = options->allow_deletion);
    if (rc != 0) {
        errmsg_set(&report->failure, "%s", err_text(rc));
    }
}

/* Whether the node should be up. */
static bool is_expected(const struct cluster_node *node)
{
    return !node->is_dead && node->incarnation != 0;
}

static unsigned percent(uint64_t done, uint64_t total)
{
    return done >= total ? 100 : (unsigned)(done * 100 / total);
}

/* Wait until no node is running a full-speed pass. */
static void wait_for_end(struct rpc_client *rpc,
                         const struct cluster_map *map,
                         struct report *reports,
                         struct progress *progress)
{
    const struct timespec pause = { .tv_nsec = POLL_NS };
    const struct scrub_options query = { 0 };
    bool is_running = true;

    while (is_running) {
        uint64_t total = 0;
        uint64_t done = 0;
        unsigned n_running = 0;
        struct errmsg words;

        (void)nanosleep(&pause, nullptr);
        for (size_t i = 0; i < map->n_nodes; i++) {
            const Gabion__ScrubReply *reply;

            if (reports[i].reply == nullptr) {
                continue; /* it has not begun */
            }
            query_node(rpc, map, &map->nodes[i], &query, &reports[i]);
            reply = reports[i].reply;
            if (reply != nullptr) {
                total += reply->total;
                done += reply->running ? reply->done : reply->total;
                n_running += reply->running && reply->hurried;
            }
        }
        is_running = n_running > 0;
        errmsg_set(&words, "%u nodes are scrubbing", n_running);
        progress_show(progress, done, total, words.text);
    }
    progress_clear(progress);
}

/* Errors: -EHOSTUNREACH a shard was not compared; -ENOMEM */
static int compare_replicas(struct rpc_client *rpc,
                            const struct cluster_map *map,
                            struct report *reports)
{
    bool *is_up = calloc(map->n_nodes, sizeof *is_up);
    struct differing_replicas *differing =
        calloc(map->n_nodes, sizeof *differing);
    size_t n_skipped = 0;
    int rc = is_up != nullptr && differing != nullptr ? 0 : -ENOMEM;

    for (size_t i = 0; i < map->n_nodes && rc == 0; i++) {
        is_up[i] = reports[i].reply != nullptr;
    }
    if (rc == 0) {
        n_skipped = scrub_replicas(rpc, map, is_up, differing);
    }
    for (size_t i = 0; i < map->n_nodes && rc == 0; i++) {
        reports[i].differing = differing[i];
    }
    free(is_up);
    free(differing);
    if (n_skipped > 0) {
        (void)fprintf(stderr,
                      "gabion: the replicas of %zu of %zu shards were not "
                      "compared: see gabion status\n",
                      n_skipped, map->n_shards);
        return -EHOSTUNREACH;
    }
    return rc;
}

/* ---------------------------------------------------------------- printing */

static const char *format_time(uint64_t seconds, char ret_text[32])
{
    time_t time = (time_t)seconds;
    struct tm parts;

    if (seconds == 0 || localtime_r(&time, &parts) == nullptr ||
        strftime(ret_text, 32, "%Y-%m-%d %H:%M", &parts) == 0) {
        return "never";
    }
    return ret_text;
}

static void print_node(const struct cluster_node *node,
                       const struct report *report,
                       FILE *file)
{
    const Gabion__ScrubReply *reply = report->reply;
    char text[32];

    if (reply == nullptr) {
        (void)fprintf(file, "%-5" PRIu32 " %s%s\n", node->id,
                      is_expected(node) ? "unavailable: " : "",
                      is_expected(node) ? report->failure.text
                      : node->is_dead   ? "dead"
                                        : "not started yet");
        return;
    }
    (void)fprintf(file,
                  "%-5" PRIu32 " %5u %%  %-17s %8" PRIu64 " %9" PRIu64
                  " %9" PRIu64 "\n",
                  node->id,
                  reply->running          ? percent(reply->done, reply->total)
                  : reply->finished_s > 0 ? 100
                                          : 0,
                  format_time(reply->finished_s, text), reply->n_damaged,
                  reply->n_orphans, reply->n_surplus);
}

static void print(const struct cluster_map *map,
                  const struct report *reports,
                  FILE *file)
{
    (void)fprintf(file, "%-5s %7s  %-17s %8s %9s %9s\n", "node", "checked",
                  "last complete", "damaged", "orphans", "surplus");
    for (size_t i = 0; i < map->n_nodes; i++) {
        print_node(&map->nodes[i], &reports[i], file);
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        for (unsigned shard = 0; shard < map->n_shards; shard++) {
            if (reports[i].differing.has_shard[shard]) {
                (void)fprintf(
                    file,
                    "node %" PRIu32
                    ": its replica of shard %u differs from the others\n",
                    map->nodes[i].id, shard);
            }
        }
    }
}

static void print_alarms(const struct cluster_map *map,
                         const struct report *reports,
                         bool are_released,
                         FILE *file)
{
    for (size_t i = 0; i < map->n_nodes; i++) {
        const Gabion__ScrubReply *reply = reports[i].reply;

        if (reply != nullptr && reply->n_held_orphans > 0) {
            (void)fprintf(file,
                          "node %" PRIu32 ": mass-deletion alarm: %" PRIu64
                          " orphaned blocks %s\n",
                          map->nodes[i].id, reply->n_held_orphans,
                          are_released ? "will now be deleted"
                                       : "are kept, see gabion scrub --help");
        }
    }
}

static json_t *node_json(uint32_t id, const struct report *report)
{
    const Gabion__ScrubReply *reply = report->reply;
    json_t *object = json_pack("{s:o}", "id", json_uint(id));

    if (reply == nullptr) {
        json_put(&object, "error", json_text(report->failure.text));
        return object;
    }
    json_put(&object, "running", json_boolean(reply->running));
    json_put(&object, "total", json_uint(reply->total));
    json_put(&object, "done", json_uint(reply->done));
    json_put(&object, "started", json_uint(reply->started_s));
    json_put(&object, "finished", json_uint(reply->finished_s));
    json_put(&object, "damaged", json_uint(reply->n_damaged));
    json_put(&object, "orphans", json_uint(reply->n_orphans));
    json_put(&object, "surplus", json_uint(reply->n_surplus));
    json_put(&object, "held_orphans", json_uint(reply->n_held_orphans));
    json_put(&object, "differing_replicas", json_uint(report->differing.n));
    return object;
}

static void print_json(const struct cluster_map *map,
                       const struct report *reports,
                       FILE *file)
{
    json_t *nodes = json_array();

    for (size_t i = 0; i < map->n_nodes; i++) {
        json_append(&nodes, node_json(map->nodes[i].id, &reports[i]));
    }
    json_print(json_pack("{s:o}", "nodes", nodes), file);
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    const struct scrub_options options = {
        tree_call_has(call, "now"), tree_call_has(call, "allow-deletion")
    };
    const struct cluster_map *map = call->map;
    struct report *reports = calloc(map->n_nodes, sizeof *reports);
    int result = TREE_EXIT_SUCCESS;
    struct progress shown;

    if (reports == nullptr) {
        errmsg_set(msg, "%s", err_text(ENOMEM));
        return -EHOSTUNREACH;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        query_node(call->rpc, map, &map->nodes[i], &options, &reports[i]);
    }
    if (options.now) {
        progress_init(&shown, call->progress);
        wait_for_end(call->rpc, map, reports, &shown);
        if (compare_replicas(call->rpc, map, reports) != 0) {
            result = TREE_EXIT_CRITICAL;
        }
    }
    if (call->json) {
        print_json(map, reports, call->file);
    } else {
        print(map, reports, call->file);
        print_alarms(map, reports, options.allow_deletion, call->file);
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        const Gabion__ScrubReply *reply = reports[i].reply;

        if (reply == nullptr) {
            result = is_expected(&map->nodes[i]) ? TREE_EXIT_CRITICAL : result;
        } else if ((reply->n_damaged > 0 || reports[i].differing.n > 0) &&
                   result == TREE_EXIT_SUCCESS) {
            result = TREE_EXIT_FAILURE;
        }
        gabion__scrub_reply__free_unpacked(reports[i].reply, nullptr);
    }
    free(reports);
    return result;
}

/* clang-format off */
static const char help[] =
    "gabion scrub [--now] [--allow-deletion] [--json]\n"
    "\n"
    "Show the progress and results of each node's scrub. Nodes verify the checksums\n"
    "of all their blocks automatically, once per `scrub_period` (gabion config).\n"
    "\n"
    "Columns:\n"
    "  damaged  corrupt blocks, which the cluster rebuilds\n"
    "  orphans  deleted blocks that no file has ever used\n"
    "  surplus  deleted copies of blocks that have moved to another node\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --now            scrub at full speed, compare the replicas of each metadata\n"
    "                   shard, and wait; progress is shown on standard error\n"
    "  --allow-deletion\n"
    "                   clear a mass-deletion alarm. A node keeps its orphans if they\n"
    "                   exceed 5 % of its blocks, in case metadata was lost. Check\n"
    "                   that no files are missing before you use this option\n" JSON_OPTION
    "\n"
    "Exit status: 0 clean; 1 damage found and being repaired; 2 a node or a shard is\n"
    "unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion scrub --now --cluster host1 || gabion repair --cluster host1\n";
/* clang-format on */

const struct tree_group scrub_group = {
    .name = "scrub",
    .summary = "show or start the nodes' checksum verification",
    .help = help,
    .command = { .options = { "now", "allow-deletion" }, .run = run },
};
