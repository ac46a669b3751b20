#include "storaged/node_metrics.h"

#include <inttypes.h>

#include "common/metrics.h"
#include "common/rpc/rpc_metrics.h"

static void write_node(FILE *page, uint32_t node)
{
    char id[12];
    const struct metric_label label = { "node", id };

    (void)snprintf(id, sizeof id, "%" PRIu32, node);
    metric_begin(page, "gabion_node_info", METRIC_GAUGE,
                 "1, with the node's id");
    metric_sample(page, "gabion_node_info", &label, 1, 1);
}

static void write_space(FILE *page, const struct block_store_stats *stats)
{
    metric_write(page, "gabion_space_total_bytes", METRIC_GAUGE,
                 "Size of the filesystem below the data directory",
                 (double)stats->total);
    metric_write(page, "gabion_space_available_bytes", METRIC_GAUGE,
                 "What blocks may still take: free space less the reserve",
                 (double)stats->available);
    metric_write(page, "gabion_space_reserve_bytes", METRIC_GAUGE,
                 "Free space that blocks leave", (double)stats->reserve);
    metric_write(page, "gabion_space_used_bytes", METRIC_GAUGE,
                 "What blocks and their index take on the disk",
                 (double)stats->used);
    metric_write(page, "gabion_blocks", METRIC_GAUGE, "Blocks here",
                 (double)stats->n_blocks);
    metric_write(page, "gabion_blocks_bytes", METRIC_GAUGE,
                 "Lengths of these blocks", (double)stats->block_bytes);
}

static void write_counts(FILE *page, const struct block_counts *counts)
{
    metric_write(page, "gabion_blocks_put_total", METRIC_COUNTER,
                 "Blocks stored, repair's included", (double)counts->puts);
    metric_write(page, "gabion_blocks_put_bytes_total", METRIC_COUNTER,
                 "Bytes of blocks stored", (double)counts->put_bytes);
    metric_write(page, "gabion_blocks_got_total", METRIC_COUNTER,
                 "Reads of blocks or parts of them", (double)counts->gets);
    metric_write(page, "gabion_blocks_got_bytes_total", METRIC_COUNTER,
                 "Bytes read", (double)counts->get_bytes);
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
    metric_write_calls(page, "gabion_block_sync_seconds",
                       "Syncs of blocks, each for all who waited",
                       block_store_syncs(store));
}

static void write_care(FILE *page, struct caretaker *caretaker)
{
    struct inventory_stats inventory;
    struct scrub_state scrub;

    caretaker_get_stats(caretaker, &scrub, &inventory);
    metric_write(page, "gabion_scrub_checked_bytes_total", METRIC_COUNTER,
                 "Bytes of blocks checked by scrubbing",
                 (double)scrub.checked_bytes);
    metric_write(page, "gabion_scrub_damaged_blocks_total", METRIC_COUNTER,
                 "Damaged blocks found by it", (double)scrub.n_damaged);
    metric_write(page, "gabion_scrub_progress_ratio", METRIC_GAUGE,
                 "Part of the blocks that the present pass has checked; 1 when "
                 "none is under way",
                 !scrub.is_running || scrub.done >= scrub.total
                     ? 1
                     : (double)scrub.done / (double)scrub.total);
    metric_write(page, "gabion_scrub_finished_timestamp_seconds", METRIC_GAUGE,
                 "When a pass last came to its end; 0: never",
                 (double)scrub.finished_s);
    metric_write(page, "gabion_orphan_blocks_deleted_total", METRIC_COUNTER,
                 "Blocks deleted that no mount had committed",
                 (double)inventory.n_orphans);
    metric_write(page, "gabion_orphan_blocks_held", METRIC_GAUGE,
                 "Orphans that the mass-deletion alarm holds back; 0: no alarm",
                 (double)inventory.n_held_orphans);
    metric_write(page, "gabion_surplus_blocks_deleted_total", METRIC_COUNTER,
                 "Copies deleted that belong to other nodes",
                 (double)inventory.n_surplus);
}

void node_metrics_write(const struct node_metrics *metrics, FILE *page)
{
    write_node(page, metrics->node);
    write_store(page, metrics->store);
    metric_write(page, "gabion_repair_restored_bytes_total", METRIC_COUNTER,
                 "Bytes of blocks that this node has restored",
                 (double)restore_service_bytes(metrics->restores));
    write_care(page, metrics->caretaker);
    rpc_metrics_write_server(page, metrics->server);
    rpc_metrics_write_client(page, metrics->rpc);
}
