#include "storaged/node_report.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_space.h"
#include "cluster/map/link_faults.h"
#include "common/crypto/key_version.h"
#include "common/metrics.h"
#include "common/rpc/path/path_watch.h"
#include "common/rpc/rpc_caller.h"
#include "common/rpc/rpc_metrics.h"
#include "common/text/path.h"
#include "proto/services.pb-c.h"
#include "storaged/block/segment/record.h"
#include "storaged/health/disk_meter.h"
#include "storaged/state/data_dir.h"

#define CALLER_EXPIRY "gabion_caller_certificate_expiry_timestamp_seconds"

static struct callers_entry *list_callers(const struct node_report *report,
                                          size_t *ret_n)
{
    struct cluster_map *map = map_tracker_get(report->maps);
    struct callers_entry *list = callers_list(report->callers, map, ret_n);

    cluster_map_unref(map);
    return list;
}

/* A client must not learn the names of the others. */
static void send_with_callers(const struct node_report *report,
                              struct rpc_request *request,
                              const struct role *receiver,
                              Gabion__NodeStatsReply *reply)
{
    size_t n;
    struct callers_entry *list = list_callers(report, &n);
    Gabion__CallerCertificate *messages = calloc(n + 1, sizeof *messages);

    reply->caller = calloc(n + 1, sizeof(Gabion__CallerCertificate *));
    for (size_t i = 0; i < n && messages != nullptr && reply->caller != nullptr;
         i++) {
        if (receiver->kind != ROLE_CLIENT || receiver->id == list[i].role.id) {
            gabion__caller_certificate__init(&messages[i]);
            messages[i].identity = list[i].name;
            messages[i].ends_s = list[i].certificate.ends_s;
            reply->caller[reply->n_caller++] = &messages[i];
        }
    }
    rpc_reply(request, &reply->base, nullptr, 0, 0);
    free(reply->caller);
    free(messages);
    free(list);
}

/* Fill in the statistics of one method of the server that received `request`.
 * Returns `calls`. */
static Gabion__ServedCalls *get_served(const struct rpc_request *request,
                                       const struct rpc_method *method,
                                       Gabion__ServedCalls *calls)
{
    gabion__served_calls__init(calls);
    metric_table_sum(rpc_server_calls(rpc_request_server(request)),
                     path_last_name(method->path), &calls->n, &calls->sum_ns);
    return calls;
}

/* Returns the number of keys. */
static size_t list_keys(const struct node_report *report,
                        protobuf_c_boolean ret_has[KEY_NUMBER_MAX])
{
    struct cluster_map *map = map_tracker_get(report->maps);
    size_t n = map->n_keys;

    assert(n <= KEY_NUMBER_MAX);
    data_keys_list(report->keys, map, ret_has);
    cluster_map_unref(map);
    return n;
}

static void set_damage(const struct node_report *report,
                       Gabion__NodeStatsReply *reply)
{
    struct inventory_stats inventory;
    struct scrub_state scrub;

    scrub_service_get_stats(report->scrub, &scrub, &inventory);
    reply->n_disk_errors = scrub.errors.n_total;
    reply->n_recent_disk_errors = scrub.errors.n_recent;
    reply->disk_is_failing = disk_errors_is_failing(&scrub.errors);
    reply->n_metadata_disk_errors = scrub.metadata_errors.n_total;
    reply->n_recent_metadata_disk_errors = scrub.metadata_errors.n_recent;
    reply->metadata_disk_is_failing =
        disk_errors_is_failing(&scrub.metadata_errors);
    reply->n_recent_disk_outages = disk_outages_count_recent(report->outages);
    reply->n_unreported_damage = inventory.n_unreported;
}

/* The size of the headers is an estimate, because their padding varies. */
static void set_sizes(const struct node_report *report,
                      Gabion__NodeStatsReply *reply)
{
    const struct data_dir_size size = data_dir_measure(report->data_path);
    uint64_t headers = reply->n_blocks * RECORD_ALIGN +
                       reply->block_bytes / CHECKSUM_UNIT * sizeof(uint32_t);
    uint64_t live = reply->block_bytes + headers + size.index;

    reply->metadata_bytes = size.others + size.index + headers;
    reply->dead_bytes = reply->used - MIN(reply->used, live);
}

void node_report_set_disks(struct node_report *report,
                           const char *data,
                           const char *metadata)
{
    (void)snprintf(report->data_path, sizeof report->data_path, "%s", data);
    report->disk_class = disk_meter_class(data);
    report->outages = disk_outages_get(data);
    report->has_fast_metadata =
        metadata != nullptr && disk_meter_class(metadata) == DISK_CLASS_SSD;
}

void node_report_send(void *context,
                      struct rpc_request *request,
                      Gabion__NodeStatsReply *reply)
{
    const Gabion__NodeStatsRequest *message =
        (const void *)rpc_request_message(request);
    struct node_report *report = context;
    struct space_usage usage;
    struct rpc_caller caller;
    Gabion__ServedCalls served[4];
    struct link_faults faults;
    struct slow_parts slow;
    struct rebuild_work rebuilt;
    protobuf_c_boolean has_key[KEY_NUMBER_MAX];
    bool has_role;

    if (agreed_time_get(report->time, &reply->agreed_ns) != 0) {
        reply->agreed_ns = 0;
    }
    reply->expiry_ns = agreed_time_get_clock(report->time).time_ms * 1000000;
    if (message->clock_only) {
        rpc_reply(request, &reply->base, nullptr, 0, 0);
        return;
    }
    set_damage(report, reply);
    reply->disk_class = report->disk_class;
    reply->fast_metadata = report->has_fast_metadata;
    rebuilt = restore_service_rebuilt(report->restores);
    reply->rebuild_bytes = rebuilt.bytes;
    reply->rebuild_ms = rebuilt.ms;
    reply->puts = get_served(request, &rpc_block_put_block, &served[0]);
    reply->gets = get_served(request, &rpc_block_get_block, &served[1]);
    reply->syncs = get_served(request, &rpc_block_sync_blocks, &served[2]);
    reply->submits = get_served(request, &rpc_meta_submit, &served[3]);
    if (meta_space_measure(report->space, &usage,
                           &reply->metadata_filesystem) == 0) {
        reply->metadata_total = usage.total;
        reply->metadata_available = usage.available;
    }
    reply->certificate_ends_s = report->expiry->certificate_ends_s;
    reply->authority_ends_s = report->expiry->authority_ends_s;
    reply->renewal_fails = report->expiry->renewal_fails;
    if (message->callers) {
        link_faults_get(report->rpc, LINK_FAULTS_MAX, &faults);
        reply->link_fault = faults.list;
        reply->n_link_fault = faults.n;
        reply->machine = report->machine;
        set_sizes(report, reply);
        reply->has_key = has_key;
        reply->n_has_key = list_keys(report, has_key);
    }
    has_role = rpc_request_caller(request, &caller) == 0;
    if (message->callers && (!has_role || caller.role.kind != ROLE_CLIENT)) {
        reply->data_path.data = (uint8_t *)report->data_path;
        reply->data_path.len = strlen(report->data_path);
    }
    pace_watch_list(report->pace, reply->data_path.len > 0, &slow);
    reply->slow_part = slow.list;
    reply->n_slow_part = slow.n;
    if (message->callers && has_role) {
        send_with_callers(report, request, &caller.role, reply);
    } else {
        rpc_reply(request, &reply->base, nullptr, 0, 0);
    }
    reply->has_key = nullptr;
    reply->link_fault = nullptr;
    reply->slow_part = nullptr;
}

static void write_space(struct meta_space *space, FILE *page)
{
    struct space_usage usage;
    uint64_t filesystem;

    if (meta_space_measure(space, &usage, &filesystem) != 0) {
        return;
    }
    metric_write(page, "gabion_metadata_space_total_bytes", METRIC_GAUGE,
                 "Size of the filesystem that holds the metadata",
                 (double)usage.total);
    metric_write(page, "gabion_metadata_space_available_bytes", METRIC_GAUGE,
                 "Space available for new metadata", (double)usage.available);
    metric_write(page, "gabion_metadata_space_full", METRIC_GAUGE,
                 "1 while the node has no space for new metadata",
                 usage.available < CLUSTER_SPACE_FULL_BYTES);
}

void node_report_write_metrics(const struct node_report *report, FILE *page)
{
    size_t n;
    struct callers_entry *list = list_callers(report, &n);

    write_space(report->space, page);
    agreed_time_write_metrics(report->time, page);
    path_watch_write_metrics(report->rpc, page);
    pace_watch_write_metrics(report->pace, page);
    expiry_write_metrics(report->expiry, 0, page);
    metric_begin(page, CALLER_EXPIRY, METRIC_GAUGE,
                 "When the certificate expires that a client or an "
                 "administrator has last presented");
    for (size_t i = 0; i < n; i++) {
        const struct metric_label label = { "identity", list[i].name };

        metric_sample(page, CALLER_EXPIRY, &label, 1,
                      (double)list[i].certificate.ends_s);
    }
    free(list);
}
