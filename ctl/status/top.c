#include "ctl/status/top.h"

#include <inttypes.h>
#include <stdint.h>
#include <sys/param.h>
#include <time.h>

#include "cli/admin/mount_list.h"
#include "cli/admin/newest_map.h"
#include "common/clock.h"
#include "common/sorted.h"
#include "common/text/size_text.h"
#include "ctl/status/activity.h"

constexpr int PERIOD_MS = 1000;
constexpr int TIMEOUT_MS = 3000;

constexpr unsigned CLIENTS_MAX = 5;

/* In the ranking of clients, an operation counts as this many bytes. */
constexpr int OP_BYTES = 16384;

/* Move the cursor to the top left corner and clear the screen. */
#define CLEAR "\033[H\033[J"

/* -------------------------------------------------------------------- nodes */

static uint64_t rate(uint64_t n, double seconds)
{
    return (uint64_t)((double)n / seconds);
}

static void print_latencies(const struct activity *activity, FILE *file)
{
    for (enum latency_kind kind = 0; kind < LATENCY_KINDS; kind++) {
        double ms = activity_latency_ms(activity, kind);

        if (ms < 0) {
            (void)fprintf(file, " %7s", "-");
        } else {
            (void)fprintf(file, " %7.*f", ms < 10 ? 2 : ms < 100 ? 1 : 0, ms);
        }
    }
}

static void print_node(const struct cluster_status *before,
                       const struct cluster_status *now,
                       size_t i,
                       double seconds,
                       FILE *file)
{
    const struct node_status *node = &now->nodes[i];
    struct activity activity = activity_of_node(before, now, i);

    if (!node->up) {
        (void)fprintf(file, "%-5" PRIu32 " down: %s\n", node->id,
                      node->failure.text);
        return;
    }
    (void)fprintf(file, "%-5" PRIu32 " %9s/s %9s/s %5u %9" PRIu64 " %9s",
                  node->id, size_text(rate(activity.put_bytes, seconds)).text,
                  size_text(rate(activity.get_bytes, seconds)).text,
                  activity.n_shards, rate(activity.n_commits, seconds),
                  size_text(node->available).text);
    print_latencies(&activity, file);
    (void)fputc('\n', file);
}

void top_print(const struct cluster_status *before,
               const struct cluster_status *now,
               double seconds,
               FILE *file)
{
    const struct replica_status *first =
        now->n_shards > 0 ? now->shards[0].leader : nullptr;
    uint64_t n_leases = 0;

    (void)fprintf(file, "%-5s %11s %11s %5s %9s %9s %7s %7s %7s %7s\n", "node",
                  "written", "read", "leads", "commits/s", "available",
                  "put-ms", "get-ms", "sync-ms", "meta-ms");
    for (size_t i = 0; i < now->map->n_nodes; i++) {
        print_node(before, now, i, seconds, file);
    }
    for (size_t i = 0; i < now->n_shards; i++) {
        n_leases += now->shards[i].leader != nullptr
                        ? now->shards[i].leader->n_leases
                        : 0;
    }
    /* Shard 0 knows all sessions. */
    (void)fprintf(file, "mounts %" PRIu64 ", leased directories %" PRIu64 "\n",
                  first != nullptr ? first->n_sessions : 0, n_leases);
}

/* ------------------------------------------------------------------ clients */

static double load_of(const Gabion__MountInfo *mount)
{
    const Gabion__MountReport *report = mount->report;

    return (double)report->ops_per_s * OP_BYTES +
           (double)report->read_bytes_per_s +
           (double)report->written_bytes_per_s;
}

DEFINE_ORDER(by_load, Gabion__MountInfo *, mount, -load_of(*mount));

void top_print_clients(Gabion__ListMountsReply *list, FILE *file)
{
    Gabion__ListMountsReply busiest = *list;

    if (list->n_mount == 0) {
        return;
    }
    SORT(list->mount, list->n_mount, by_load);
    busiest.n_mount = MIN(list->n_mount, CLIENTS_MAX);
    (void)fputs("\nbusiest clients:\n", file);
    mount_list_print(&busiest, file);
}

/* ---------------------------------------------------------------- the screen
 */

/* The clients are queried first, so that the screen is not blank meanwhile. */
static void show(struct rpc_client *rpc,
                 const struct cluster_status samples[2],
                 double seconds,
                 bool once,
                 FILE *file)
{
    Gabion__ListMountsReply *clients = nullptr;
    struct errmsg why = { "shard 0 has no leader" };

    if (samples[1].shards[0].leader != nullptr &&
        mount_list_fetch(rpc, samples[1].map, clock_mono_ms() + TIMEOUT_MS,
                         &clients, &why) != 0) {
        clients = nullptr;
    }
    (void)fputs(once ? "" : CLEAR, file);
    top_print(&samples[0], &samples[1], seconds, file);
    if (clients != nullptr) {
        top_print_clients(clients, file);
        gabion__list_mounts_reply__free_unpacked(clients, nullptr);
    } else {
        (void)fprintf(file, "\nbusiest clients: not known: %s\n", why.text);
    }
}

int top_show(struct rpc_client *rpc,
             struct cluster_map *map,
             bool once,
             FILE *file)
{
    static const struct timespec pause = { .tv_sec = PERIOD_MS / 1000 };
    struct cluster_map *newest = cluster_map_ref(map);
    struct cluster_status samples[2] = { { 0 } }; /* the older one first */
    int64_t before_ms = clock_mono_ms();
    int rc = status_collect(rpc, newest, before_ms + TIMEOUT_MS, &samples[0]);
    bool is_over = false;

    while (rc == 0 && !is_over) {
        int64_t now_ms;

        (void)nanosleep(&pause, nullptr);
        rc = newest_map(rpc, &newest);
        now_ms = clock_mono_ms();
        if (rc == 0) {
            rc = status_collect(rpc, newest, now_ms + TIMEOUT_MS, &samples[1]);
        }
        if (rc == 0) {
            show(rpc, samples, (double)(now_ms - before_ms) / 1000, once, file);
            is_over = fflush(file) != 0 || once;
            status_clear(&samples[0]);
            samples[0] = samples[1];
            before_ms = now_ms;
        }
    }
    status_clear(&samples[0]);
    cluster_map_unref(newest);
    return rc;
}
