/* The client's Prometheus metrics. */
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/metrics.h"
#include "common/rpc/path/path_watch.h"
#include "common/rpc/rpc_metrics.h"
#include "common/tls/expiry.h"

#include "client/cluster/map_watch.h"
#include "client/fs/client.h"

static void write_files(FILE *page, struct file_store *files)
{
    struct file_store_stats stats;

    file_store_get_stats(files, &stats);
    metric_write(page, "gabion_mount_dirty_bytes", METRIC_GAUGE,
                 "Memory used by dirty data that is not yet stored",
                 (double)stats.write_bytes);
    metric_write(page, "gabion_mount_cache_bytes", METRIC_GAUGE,
                 "Memory used by the read cache", (double)stats.read_bytes);
    metric_write(page, "gabion_mount_cache_hits_total", METRIC_COUNTER,
                 "Reads served from the read cache", (double)stats.hits);
    metric_write(page, "gabion_mount_cache_misses_total", METRIC_COUNTER,
                 "Reads that missed the read cache", (double)stats.misses);
    metric_write(page, "gabion_mount_cache_read_bytes_total", METRIC_COUNTER,
                 "Bytes read through the read cache",
                 (double)stats.copied_bytes);
    metric_write(page, "gabion_mount_extents_fetched_total", METRIC_COUNTER,
                 "Extents of open files fetched from the shards",
                 (double)stats.n_extents_fetched);
    metric_write(page, "gabion_mount_write_window", METRIC_GAUGE,
                 "Stripes that may be written at a time", stats.write_window);
    metric_write(page, "gabion_mount_read_window", METRIC_GAUGE,
                 "Stripes that may be read ahead at a time", stats.read_window);
}

static void write_stripes(FILE *page, struct objio *objio)
{
    struct objio_stats stats;

    objio_get_stats(objio, &stats);
    metric_write(page, "gabion_mount_degraded_writes_total", METRIC_COUNTER,
                 "Stripes stored with fewer blocks than their policy specifies",
                 (double)stats.writes_degraded);
    metric_write(page, "gabion_mount_degraded_reads_total", METRIC_COUNTER,
                 "Stripes read by reconstructing a missing or slow block",
                 (double)stats.reads_degraded);
}

static void write_session(FILE *page, struct client *client)
{
    metric_write(page, "gabion_mount_session_alive", METRIC_GAUGE,
                 "1 while the session is alive on all shards",
                 session_alive_until(client->session) > clock_boot_ms());
    metric_write(page, "gabion_mount_sessions_lost_total", METRIC_COUNTER,
                 "Sessions that have expired",
                 (double)__atomic_load_n(&client->n_expired, __ATOMIC_RELAXED));
    metric_write(page, "gabion_mount_leases", METRIC_GAUGE,
                 "Directories under an exclusive lease",
                 (double)name_cache_n_leased(client->names));
    metric_write(page, "gabion_mount_deferred_ops", METRIC_GAUGE,
                 "Metadata changes not yet sent to their shards",
                 (double)session_n_deferred(client->session));
}

void fs_write_metrics(struct client *client, FILE *page)
{
    write_files(page, client->files);
    write_stripes(page, client->objio);
    write_session(page, client);
    agreed_time_write_metrics(map_watch_time(client->watch), page);
    expiry_write_metrics(map_watch_expiry(client->watch),
                         client->config.description.https_ends_s, page);
    rpc_metrics_write_client(page, client->rpc);
    path_watch_write_metrics(client->rpc, page);
}
