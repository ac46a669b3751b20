#include "ctl/status/top.h"

#include <inttypes.h>
#include <stdint.h>
#include <time.h>

#include "common/clock.h"
#include "ctl/util/newest_map.h"
#include "ctl/util/size_text.h"

#define PERIOD_MS  1000
#define TIMEOUT_MS 3000

/* Move the cursor to the top left corner and clear the screen. */
#define CLEAR "\033[H\033[J"

/* The increase of a counter per second; 0 if it was reset. */
static uint64_t rate(uint64_t before, uint64_t now, double seconds)
{
    return now > before ? (uint64_t)((double)(now - before) / seconds) : 0;
}

/* Totals over the shards that one node leads. */
struct led {
    unsigned n_shards;
    uint64_t commits; /* per second */
};

static struct led sum_led(const struct cluster_status *before,
                          const struct cluster_status *now,
                          uint32_t node,
                          double seconds)
{
    struct led led = { 0 };

    for (size_t i = 0; i < now->n_shards; i++) {
        const struct replica_status *leader = now->shards[i].leader;

        if (leader != NULL && leader->node == node) {
            const struct replica_status *was =
                &before->shards[i].replicas[leader - now->shards[i].replicas];

            led.n_shards++;
            led.commits +=
                was->up ? rate(was->applied, leader->applied, seconds) : 0;
        }
    }
    return led;
}

static void print_node(const struct cluster_status *before,
                       const struct cluster_status *now,
                       size_t i,
                       double seconds,
                       FILE *file)
{
    const struct node_status *was = &before->nodes[i];
    const struct node_status *node = &now->nodes[i];
    bool is_same = was->up && was->instance == node->instance;
    struct led led = sum_led(before, now, node->id, seconds);

    if (!node->up) {
        (void)fprintf(file, "%-5" PRIu32 " down: %s\n", node->id,
                      node->failure.text);
        return;
    }
    (void)fprintf(
        file, "%-5" PRIu32 " %11s/s %11s/s %7u %10" PRIu64 " %11s\n", node->id,
        size_text(is_same ? rate(was->put_bytes, node->put_bytes, seconds) : 0)
            .text,
        size_text(is_same ? rate(was->get_bytes, node->get_bytes, seconds) : 0)
            .text,
        led.n_shards, led.commits, size_text(node->available).text);
}

void top_print(const struct cluster_status *before,
               const struct cluster_status *now,
               double seconds,
               FILE *file)
{
    const struct replica_status *first =
        now->n_shards > 0 ? now->shards[0].leader : NULL;
    uint64_t n_leases = 0;

    (void)fprintf(file, "%-5s %13s %13s %7s %10s %11s\n", "node", "written",
                  "read", "leads", "commits/s", "available");
    for (size_t i = 0; i < now->map->n_nodes; i++) {
        print_node(before, now, i, seconds, file);
    }
    for (size_t i = 0; i < now->n_shards; i++) {
        n_leases +=
            now->shards[i].leader != NULL ? now->shards[i].leader->n_leases : 0;
    }
    /* Shard 0 knows all sessions. */
    (void)fprintf(file, "mounts %" PRIu64 ", leased directories %" PRIu64 "\n",
                  first != NULL ? first->n_sessions : 0, n_leases);
}

int top_show(struct rpc_client *rpc,
             struct cluster_map *map,
             bool once,
             FILE *file)
{
    static const struct timespec pause = { .tv_sec = PERIOD_MS / 1000 };
    struct cluster_map *newest = cluster_map_ref(map);
    struct cluster_status before = { 0 };
    int64_t before_ms = clock_mono_ms();
    int rc = status_collect(rpc, newest, before_ms + TIMEOUT_MS, &before);
    bool is_over = false;

    while (rc == 0 && !is_over) {
        struct cluster_status now;
        int64_t now_ms;

        (void)nanosleep(&pause, NULL);
        rc = newest_map(rpc, &newest);
        now_ms = clock_mono_ms();
        if (rc == 0) {
            rc = status_collect(rpc, newest, now_ms + TIMEOUT_MS, &now);
        }
        if (rc == 0) {
            if (now.map == before.map) { /* else wait for the next */
                (void)fputs(once ? "" : CLEAR, file);
                top_print(&before, &now, (double)(now_ms - before_ms) / 1000,
                          file);
                is_over = fflush(file) != 0 || once;
            }
            status_clear(&before);
            before = now;
            before_ms = now_ms;
        }
    }
    status_clear(&before);
    cluster_map_unref(newest);
    return rc;
}
