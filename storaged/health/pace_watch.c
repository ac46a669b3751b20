#include "storaged/health/pace_watch.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/metrics.h"
#include "common/rpc/path/path_watch.h"
#include "common/rpc_address.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "proto/stubs.pb-c.h"
#include "storaged/health/pace_peers.h"

constexpr int SAMPLE_MS = 500;

/* A part is avoided at once, but reported only after this time, so that a
 * single stall of a disk raises no alarm. */
constexpr int ALARM_MS = 8000;

/* A neighbour's report ends if it runs, but has not repeated it for so long. */
constexpr int REPORT_MS = 10000;

/* The rest after a test of the link. If the link is slow, or all links are, a
 * multiple of the duration of the test is added. */
constexpr int LINK_REST_MS = 2000;
constexpr int LINK_REST_FACTOR = 3;

/* From these ages on, `echo_ms` is measured again on request, and is void. */
constexpr int ECHO_STALE_MS = 5000;
constexpr int ECHO_VOID_MS = 30000;

/* A slow link stays so for this long while its tests fail. */
constexpr int VERDICT_MS = 60000;

/* In place of the path of a disk, also in GaugeRequest.slow_disk. */
#define LINK_NAME "(link)"

#define SLOW_METRIC "gabion_node_slow"

/* The indexes of `parts`. */
enum {
    OWN_DISK,
    OWN_LINK,
    FIRST_NEIGHBOUR
};

struct part {
    uint32_t node; /* 0: it is not slow */
    int64_t since_ms;
    int64_t noted_ms;
    char path[PACE_WATCH_PATH_SIZE];
};

struct pace_watch {
    struct pace_watch_config config;
    struct own_pace *own; /* borrowed */
    struct buf *ballast;  /* counted */

    struct worker disk_worker;
    struct disk_pace disks[DATA_WATCH_DISKS_MAX]; /* that worker's */
    int64_t sampled_ms;                           /* that worker's */
    int64_t due_ms;                               /* that worker's */

    struct worker link_worker;
    _Atomic bool is_test_requested; /* by a neighbour */
    _Atomic bool is_link_slow;      /* set by that worker */
    int64_t echoed_ms; /* that worker's: the last test with a result */
    int64_t rested_ms; /* that worker's: when it may test again */

    pthread_mutex_t lock; /* guards what follows; taken before the paths' */
    double slowness;      /* of the slowest disk */
    double echo_ms;       /* of the last test, or PACE_UNKNOWN */
    int64_t tested_ms;
    struct part parts[PACE_WATCH_PARTS_MAX];
};

/* -------------------------------------------------------------------- parts */

static void set_part(struct part *part, uint32_t node, ProtobufCBinaryData path)
{
    part->noted_ms = clock_mono_ms();
    part->since_ms = part->node == node ? part->since_ms : part->noted_ms;
    part->node = node;
    (void)snprintf(part->path, sizeof part->path, "%.*s",
                   (int)MIN(path.len, sizeof part->path - 1),
                   path.len > 0 ? (const char *)path.data : "");
}

static void publish(struct pace_watch *watch,
                    size_t index,
                    bool is_slow,
                    ProtobufCBinaryData path)
{
    struct part *parts = watch->parts;

    LOCK_GUARD(&watch->lock);
    set_part(&parts[index], is_slow ? watch->config.node : 0, path);
    watch->own->is_slow =
        parts[OWN_DISK].node != 0 || parts[OWN_LINK].node != 0;
}

/* A new neighbour replaces the one that has reported longest ago. */
static void note_neighbour_locked(struct pace_watch *watch,
                                  const Gabion__GaugeRequest *request)
{
    struct part *found = &watch->parts[FIRST_NEIGHBOUR];

    for (size_t i = FIRST_NEIGHBOUR;
         i < PACE_WATCH_PARTS_MAX && found->node != request->node; i++) {
        struct part *part = &watch->parts[i];

        if (part->node == request->node || part->noted_ms < found->noted_ms) {
            found = part;
        }
    }
    set_part(found, request->node, request->slow_disk);
}

static void expire_neighbours_locked(struct pace_watch *watch, int64_t now_ms)
{
    for (size_t i = FIRST_NEIGHBOUR; i < PACE_WATCH_PARTS_MAX; i++) {
        struct part *part = &watch->parts[i];
        bool is_sound;

        if (part->node != 0 && now_ms - part->noted_ms >= REPORT_MS &&
            (path_watch_find(watch->config.rpc, part->node, &is_sound) ==
                 nullptr ||
             is_sound)) {
            *part = (struct part){ 0 };
        }
    }
}

void pace_watch_list(struct pace_watch *watch,
                     bool with_paths,
                     struct slow_parts *ret_parts)
{
    size_t n = 0;

    (void)pthread_mutex_lock(&watch->lock);
    for (size_t i = 0; i < PACE_WATCH_PARTS_MAX; i++) {
        const struct part *part = &watch->parts[i];
        Gabion__SlowPart *message = &ret_parts->messages[n];

        if (part->node != 0 && part->noted_ms - part->since_ms >= ALARM_MS) {
            memcpy(ret_parts->paths[n], part->path, sizeof part->path);
            gabion__slow_part__init(message);
            message->node = part->node;
            message->is_link =
                i == OWN_LINK || strcmp(part->path, LINK_NAME) == 0;
            if (message->is_link) {
                ret_parts->paths[n][0] = '\0';
            }
            message->path.data = (uint8_t *)ret_parts->paths[n];
            message->path.len = with_paths ? strlen(ret_parts->paths[n]) : 0;
            ret_parts->list[n++] = message;
        }
    }
    (void)pthread_mutex_unlock(&watch->lock);
    ret_parts->n = n;
}

static void write_part(FILE *page,
                       const struct cluster_node *node,
                       const char *part,
                       const char *path,
                       bool is_slow)
{
    char host[RPC_TARGET_SIZE_MAX];
    char id[16];
    const struct metric_label labels[] = {
        { "peer", id }, { "host", host }, { "part", part }, { "path", path }
    };

    if (node != nullptr) {
        (void)snprintf(id, sizeof id, "%" PRIu32, node->id);
        rpc_address_host(node->address, host);
        metric_sample(page, SLOW_METRIC, labels, 4, is_slow);
    }
}

void pace_watch_write_metrics(struct pace_watch *watch, FILE *page)
{
    struct cluster_map *map = map_tracker_get(watch->config.maps);
    struct slow_parts parts;

    pace_watch_list(watch, true, &parts);
    metric_begin(page, SLOW_METRIC, METRIC_GAUGE,
                 "1 while a disk or the link of a node is much slower than "
                 "those of the others");
    for (size_t i = 0; i < parts.n; i++) {
        write_part(page, cluster_map_node(map, parts.list[i]->node),
                   parts.list[i]->is_link ? "link" : "disk", parts.paths[i],
                   true);
    }
    if (parts.n == 0) {
        write_part(page, cluster_map_node(map, watch->config.node), "none", "",
                   false);
    }
    cluster_map_unref(map);
}

/* ---------------------------------------------------------------- comparing */

static void handle_gauge(struct rpc_request *rpc, void *context)
{
    const Gabion__GaugeRequest *request =
        (const void *)rpc_request_message(rpc);
    Gabion__GaugeReply reply = GABION__GAUGE_REPLY__INIT;
    struct pace_watch *watch = context;
    int64_t age_ms;

    if (request->cluster != watch->config.cluster) {
        reply.error = ESTALE;
        rpc_reply(rpc, &reply.base, nullptr, 0, 0);
        return;
    }
    (void)pthread_mutex_lock(&watch->lock);
    age_ms = clock_mono_ms() - watch->tested_ms;
    reply.slowness = watch->slowness;
    reply.echo_ms = age_ms < ECHO_VOID_MS ? watch->echo_ms : PACE_UNKNOWN;
    if (request->slow_disk.len > 0) {
        note_neighbour_locked(watch, request);
    }
    (void)pthread_mutex_unlock(&watch->lock);
    if (request->wants_link && age_ms >= ECHO_STALE_MS) {
        watch->is_test_requested = true;
        worker_wake(&watch->link_worker);
    }
    rpc_reply(rpc, &reply.base, request->echo ? watch->ballast : nullptr, 0,
              request->echo ? PACE_ECHO_SIZE : 0);
}

void pace_watch_bind(struct pace_watch *watch, struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_PACE_WATCH, watch);
}

static struct pace_peers find_peers(struct pace_watch *watch, bool is_for_link)
{
    struct cluster_map *map = map_tracker_get(watch->config.maps);
    struct pace_peers peers = {
        .rpc = watch->config.rpc,
        .is_for_link = is_for_link,
        .request = GAUGE_REQUEST(.cluster = watch->config.cluster,
                                 .node = watch->config.node),
    };

    pace_peers_choose(&peers, map, watch->config.node);
    cluster_map_unref(map);
    return peers;
}

static ProtobufCBinaryData path_of(struct disk_meter *meter)
{
    return (ProtobufCBinaryData){ strlen(meter->path), (uint8_t *)meter->path };
}

/* Returns whether the disk is slow. The time by which this step is late does
 * not count: the process was paused, or lacked a processor. */
static bool check_disk(struct pace_watch *watch,
                       struct disk_meter *meter,
                       struct disk_pace *pace,
                       int64_t now_ms)
{
    struct disk_sample sample =
        disk_meter_sample(meter, now_ms - watch->sampled_ms);
    double late_ms = (double)MAX(now_ms - watch->due_ms, 0);
    bool was_slow = pace->state == DISK_PACE_SLOW;
    double others = PACE_UNKNOWN;
    bool is_slow;

    sample.busy_ms = MAX(sample.busy_ms - late_ms, 0);
    if (pace_rules_add_sample(pace, sample, now_ms)) {
        struct pace_peers peers = find_peers(watch, false);

        if (was_slow) {
            peers.request.slow_disk = path_of(meter);
        }
        others = pace_peers_median(&peers);
        pace_rules_compare_disk(pace, others, now_ms);
    }
    is_slow = pace->state == DISK_PACE_SLOW;
    if (is_slow && !was_slow) {
        log_warn("slow disk path=%s slowness=%.1f others=%.1f", meter->path,
                 pace->slowness, others);
    } else if (was_slow && !is_slow) {
        log_info("disk is no longer slow path=%s", meter->path);
    }
    meter->wants_large_probes = pace->wants_test;
    return is_slow;
}

/* Behind its queue, this node may reply too late for status. */
static void report_link(struct pace_watch *watch)
{
    struct pace_peers peers = find_peers(watch, false);
    uint8_t name[] = LINK_NAME;

    peers.request.slow_disk = (ProtobufCBinaryData){ sizeof name - 1, name };
    (void)pace_peers_median(&peers);
}

/* A worker_step. */
static int64_t check_disks(void *context)
{
    struct pace_watch *watch = context;
    ProtobufCBinaryData path = { 0, nullptr };
    int64_t now_ms = clock_mono_ms();
    double slowness = 0;

    for (size_t i = 0; i < DATA_WATCH_DISKS_MAX; i++) {
        struct disk_meter *meter = data_watch_meter(watch->config.disks, i);

        if (meter != nullptr &&
            check_disk(watch, meter, &watch->disks[i], now_ms)) {
            path = path_of(meter);
        }
        slowness = MAX(slowness, watch->disks[i].slowness);
    }
    publish(watch, OWN_DISK, path.len > 0, path);
    (void)pthread_mutex_lock(&watch->lock);
    watch->slowness = slowness;
    expire_neighbours_locked(watch, now_ms);
    (void)pthread_mutex_unlock(&watch->lock);
    if (watch->is_link_slow && path.len == 0) {
        report_link(watch);
    }
    if (watch->own->is_suspected) {
        worker_wake(&watch->link_worker);
    }
    watch->sampled_ms = now_ms;
    watch->due_ms = clock_mono_ms() + SAMPLE_MS;
    return SAMPLE_MS;
}

/* A test that only another node has requested prompts no further ones. The
 * peers are chosen twice, because slow echoes may reveal lost packets. */
static struct link_sample test_link(struct pace_watch *watch)
{
    struct pace_peers peers = find_peers(watch, true);
    bool is_suspected = atomic_exchange(&watch->own->is_suspected, false) ||
                        watch->is_link_slow;
    struct link_sample sample;

    peers.request.wants_link = is_suspected;
    sample = pace_peers_test_link(&peers, watch->ballast);
    (void)pthread_mutex_lock(&watch->lock);
    watch->echo_ms = sample.echo_ms;
    watch->tested_ms = clock_mono_ms();
    watch->is_test_requested = false;
    (void)pthread_mutex_unlock(&watch->lock);
    if (pace_rules_is_echo_poor(&sample)) {
        peers = find_peers(watch, true);
        peers.request.wants_link = is_suspected;
        sample.distance_ms = peers.distance_us / 1e3;
        sample.others_ms = pace_peers_median(&peers);
    }
    return sample;
}

/* A worker_step. */
static int64_t check_link(void *context)
{
    struct pace_watch *watch = context;
    int64_t begin_ms = clock_mono_ms();
    bool was_slow = watch->is_link_slow;
    struct link_sample sample;
    int64_t end_ms;

    if (!was_slow && !watch->own->is_suspected && !watch->is_test_requested) {
        return WORKER_NO_TIMER;
    }
    if (begin_ms < watch->rested_ms) {
        return watch->rested_ms - begin_ms;
    }
    sample = test_link(watch);
    watch->echoed_ms = sample.echo_ms >= 0 ? begin_ms : watch->echoed_ms;
    watch->is_link_slow = pace_rules_is_link_slow(
        &sample, was_slow && begin_ms - watch->echoed_ms < VERDICT_MS);
    if (watch->is_link_slow && !was_slow) {
        log_warn("slow network link echo_ms=%.0f others_ms=%.0f",
                 sample.echo_ms, sample.others_ms);
    } else if (was_slow && !watch->is_link_slow) {
        log_info("network link is no longer slow");
    }
    publish(watch, OWN_LINK, watch->is_link_slow,
            (ProtobufCBinaryData){ 0, nullptr });
    end_ms = clock_mono_ms();
    watch->rested_ms = end_ms + LINK_REST_MS;
    if (watch->is_link_slow || sample.echo_ms < 2 * sample.others_ms) {
        watch->rested_ms += LINK_REST_FACTOR * (end_ms - begin_ms);
    }
    return watch->is_link_slow ? LINK_REST_MS : WORKER_NO_TIMER;
}

/* --------------------------------------------------------------- life cycle */

int pace_watch_new(const struct pace_watch_config *config,
                   struct pace_watch **ret_watch)
{
    struct pace_watch *watch = calloc(1, sizeof *watch);

    if (watch == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&watch->lock, nullptr);
    watch->config = *config;
    watch->echo_ms = PACE_UNKNOWN;
    watch->own = path_watch_own_pace(config->rpc);
    watch->ballast = buf_new(PACE_ECHO_SIZE);
    if (watch->own == nullptr || watch->ballast == nullptr) {
        pace_watch_free(watch);
        return -ENOMEM;
    }
    memset(watch->ballast->data, 0, PACE_ECHO_SIZE);
    *ret_watch = watch;
    return 0;
}

int pace_watch_start(struct pace_watch *watch)
{
    int rc;

    watch->sampled_ms = watch->due_ms = clock_mono_ms();
    rc = worker_start_shared(&watch->link_worker, "link-pace", check_link,
                             watch, 0);
    return rc != 0 ? rc
                   : worker_start_shared(&watch->disk_worker, "disk-pace",
                                         check_disks, watch, 0);
}

void pace_watch_stop(struct pace_watch *watch)
{
    worker_stop(&watch->disk_worker);
    worker_stop(&watch->link_worker);
}

void pace_watch_free(struct pace_watch *watch)
{
    if (watch != nullptr) {
        buf_unref(watch->ballast);
        (void)pthread_mutex_destroy(&watch->lock);
        free(watch);
    }
}
