#include "storaged/node_metrics.h"

#include <inttypes.h>

#include "cluster/map/cluster_space.h"
#include "common/metrics.h"
#include "common/rpc/rpc_metrics.h"

static void write_node(FILE *page, uint32_t node)
{
    char id[12];
    const struct metric_label label = { "node", id };

    (void)snprintf(id, sizeof id, "%" PRIu32, node);
    metric_begin(page, "gabion_node_info", METRIC_GAUGE,
                 "Always 1; the label holds the node's id");
    metric_sample(page, "gabion_node_info", &label, 1, 1);
}

static void write_space(FILE *page, const struct block_store_stats *stats)
{
    metric_write(page, "gabion_space_total_bytes", METRIC_GAUGE,
                 "Size of the filesystem that holds the data directory",
                 (double)stats->total);
    metric_write(page, "gabion_space_available_bytes", METRIC_GAUGE,
                 "Space available for blocks: free space minus the reserve",
                 (double)stats->available);
    metric_write(page, "gabion_space_full", METRIC_GAUGE,
                 "1 while the node has no space for blocks",
                 stats->available < CLUSTER_SPACE_FULL_BYTES);
    metric_write(page, "gabion_space_reserve_bytes", METRIC_GAUGE,
                 "Free space that is reserved and not used for blocks",
                 (double)stats->reserve);
    metric_write(page, "gabion_space_used_bytes", METRIC_GAUGE,
                 "Disk space used by blocks and their index",
                 (double)stats->used);
    metric_write(page, "gabion_blocks", METRIC_GAUGE,
                 "Blocks stored on this node", (double)stats->n_blocks);
    metric_write(page, "gabion_blocks_bytes", METRIC_GAUGE,
                 "Total size of the blocks stored on this node",
                 (double)stats->block_bytes);
}

static void write_counts(FILE *page, const struct block_counts *counts)
{
    metric_write(page, "gabion_blocks_put_total", METRIC_COUNTER,
                 "Blocks written, including by repair", (double)counts->puts);
    metric_write(page, "gabion_blocks_put_bytes_total", METRIC_COUNTER,
                 "Bytes of blocks written", (double)counts->put_bytes);
    metric_write(page, "gabion_blocks_got_total", METRIC_COUNTER,
                 "Reads of blocks or parts of them", (double)counts->gets);
    metric_write(page, "gabion_blocks_got_bytes_total", METRIC_COUNTER,
                 "Bytes of blocks read", (double)counts->get_bytes);
    metric_write(page, "gabion_blocks_deleted_total", METRIC_COUNTER,
                 "Blocks deleted", (double)counts->deletes);
}

static void write_store(FILE *page, struct block_store *store)
{
    struct block_store_stats stats;

    if (block_store_stats(store, &stats) == 0) {
        write_space(page, &stats);
        write_counts(page, &stats.counts);
    }
    metric_write_calls(
        page, "gabion_block_sync_seconds",
        "Duration of block syncs; one sync serves all waiting requests",
        block_store_syncs(store));
}

static void write_errors(FILE *page, const struct scrub_state *scrub)
{
    const struct disk_errors *data = &scrub->errors;
    const struct disk_errors *metadata = &scrub->metadata_errors;

    metric_write(page, "gabion_disk_errors_total", METRIC_COUNTER,
                 "Damaged blocks and bad sectors found on this node's disks",
                 (double)(data->n_total + metadata->n_total));
    metric_write(page, "gabion_disk_recent_errors", METRIC_GAUGE,
                 "Disk errors found since the last 30 days without one",
                 (double)(data->n_recent + metadata->n_recent));
    metric_write(page, "gabion_disk_failing", METRIC_GAUGE,
                 "1 while a disk should be replaced because of its errors",
                 disk_errors_is_failing(data) ||
                     disk_errors_is_failing(metadata));
}

static void write_scrub(FILE *page, struct scrub_service *scrub_service)
{
    struct inventory_stats inventory;
    struct scrub_state scrub;

    scrub_service_get_stats(scrub_service, &scrub, &inventory);
    write_errors(page, &scrub);
    metric_write(page, "gabion_blocks_damaged_unreported", METRIC_GAUGE,
                 "Damaged blocks that their shards have not acknowledged yet",
                 (double)inventory.n_unreported);
    metric_write(page, "gabion_scrub_checked_bytes_total", METRIC_COUNTER,
                 "Bytes of blocks checked by scrubbing",
                 (double)scrub.checked_bytes);
    metric_write(page, "gabion_scrub_damaged_blocks_total", METRIC_COUNTER,
                 "Damaged blocks found by scrubbing", (double)scrub.n_damaged);
    metric_write(page, "gabion_scrub_progress_ratio", METRIC_GAUGE,
                 "Fraction of the blocks that the current scrub has checked; 1 "
                 "if no scrub is running",
                 !scrub.is_running || scrub.done >= scrub.total
                     ? 1
                     : (double)scrub.done / (double)scrub.total);
    metric_write(page, "gabion_scrub_finished_timestamp_seconds", METRIC_GAUGE,
                 "When the last scrub finished; 0: never",
                 (double)scrub.finished_s);
    metric_write(page, "gabion_orphan_blocks_deleted_total", METRIC_COUNTER,
                 "Orphan blocks (never committed by a mount) deleted",
                 (double)inventory.n_orphans);
    metric_write(page, "gabion_orphan_blocks_held", METRIC_GAUGE,
                 "Orphans that the mass-deletion alarm holds back; 0: no alarm",
                 (double)inventory.n_held_orphans);
    metric_write(
        page, "gabion_surplus_blocks_deleted_total", METRIC_COUNTER,
        "Surplus copies deleted of blocks that are assigned to other nodes",
        (double)inventory.n_surplus);
}

void node_metrics_write(const struct node_metrics *metrics, FILE *page)
{
    write_node(page, metrics->node);
    write_store(page, metrics->store);
    metric_write(page, "gabion_repair_restored_bytes_total", METRIC_COUNTER,
                 "Bytes of blocks that this node has restored",
                 (double)restore_service_bytes(metrics->restores));
    write_scrub(page, metrics->scrub_service);
    rpc_metrics_write_server(page, metrics->server);
    rpc_metrics_write_client(page, metrics->rpc);
}
