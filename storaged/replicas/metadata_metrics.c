/* Prometheus metrics of a node's metadata: the Raft state of each replica, and
 * the content of the shards that this node leads. A sum over all nodes thus
 * counts each shard once. */
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "cluster/snapshot/backup_job.h"
#include "common/metrics.h"
#include "storaged/meta/snapshot/catalog.h"
#include "storaged/meta/usage/quota_metrics.h"
#include "storaged/meta/usage/usage_service.h"
#include "storaged/replicas/metadata_internal.h"

/* A replica, for one page. */
struct figures {
    char shard[12]; /* its number, as text */
    uint64_t leads;
    uint64_t term;
    uint64_t committed;
    uint64_t applied;
    Gabion__ShardStatsReply *stats; /* owned; NULL: it does not lead, or its
                                       database cannot be read now */
};

struct page_figures {
    struct figures replicas[META_SHARDS_MAX];
    size_t n;
    Gabion__ListSnapshotsReply *backups; /* owned, or NULL */
    Gabion__ListQuotasReply *quotas; /* owned; NULL unless it leads shard 0 */
};

/* A uint64_t somewhere in a struct. */
struct column {
    const char *name;
    const char *help;
    size_t offset;
};

#define OF_REPLICA(member) offsetof(struct figures, member)

static const struct column replica_columns[] = {
    { "gabion_raft_leader", "1 if the replica leads its shard",
      OF_REPLICA(leads) },
    { "gabion_raft_term", "Raft term, which increases with each election",
      OF_REPLICA(term) },
    { "gabion_raft_committed_index",
      "Last log entry that the replica knows to be committed",
      OF_REPLICA(committed) },
    { "gabion_raft_applied_index",
      "Last log entry applied to the replica's database", OF_REPLICA(applied) },
};

#define OF_SHARD(member) offsetof(Gabion__ShardStatsReply, member)

static const struct column shard_columns[] = {
    { "gabion_shard_inodes", "Inodes in the shard", OF_SHARD(n_inodes) },
    { "gabion_shard_objects", "Objects that hold the data of the shard's files",
      OF_SHARD(n_objects) },
    { "gabion_shard_garbage_objects", "Objects pending deletion",
      OF_SHARD(n_garbage) },
    { "gabion_shard_trash_bytes", "File data that only the trash keeps",
      OF_SHARD(trash_size) },
    { "gabion_shard_trash_entries", "Removed names in the trash",
      OF_SHARD(trash_entries) },
    { "gabion_shard_kept_bytes",
      "Uncompressed size, with parity, of objects that only a backup needs",
      OF_SHARD(kept_size) },
    { "gabion_shard_sessions", "Mount sessions open on the shard",
      OF_SHARD(n_sessions) },
    { "gabion_shard_snapshot_bytes",
      "Overwritten and deleted file data that snapshots keep",
      OF_SHARD(snapshot_size) },
    { "gabion_shard_leases", "Exclusive leases held by mounts",
      OF_SHARD(n_leases) },
    { "gabion_shard_repair_objects",
      "Objects queued for repair, whose blocks may be missing or misplaced",
      OF_SHARD(n_repair) },
    { "gabion_shard_endangered_objects",
      "Objects queued for repair that cannot lose another block",
      OF_SHARD(n_endangered) },
    { "gabion_shard_lost_objects",
      "Objects that have lost too many blocks to be read", OF_SHARD(n_lost) },
    { "gabion_shard_narrow_bytes",
      "File data that has a narrower code than its policy, and awaits "
      "conversion",
      OF_SHARD(narrow_size) },
};

/* For meta_router_visit(). */
static void collect(void *context, struct meta_service *service)
{
    struct page_figures *all = context;
    struct figures *figures = &all->replicas[all->n];
    struct shard *shard = meta_service_shard(service);
    struct raft_view view;

    if (shard_view(shard, &view) != 0) {
        return; /* it is being started again */
    }
    *figures = (struct figures){ .leads = view.is_leader,
                                 .term = view.term,
                                 .committed = view.committed,
                                 .applied = shard_applied(shard) };
    (void)snprintf(figures->shard, sizeof figures->shard, "%" PRIu32,
                   shard_number(shard));
    if (view.is_leader &&
        meta_service_get_stats(service, &figures->stats) != 0) {
        figures->stats = nullptr;
    }
    if (all->quotas == nullptr) {
        all->quotas = usage_service_figures(meta_service_usage(service));
    }
    if (figures->stats != nullptr && figures->stats->n_backups > 0 &&
        catalog_list_backups(shard, &all->backups) != 0) {
        all->backups = nullptr;
    }
    all->n++;
}

static void write_column(FILE *page,
                         const struct page_figures *all,
                         const struct column *column,
                         bool of_shard)
{
    metric_begin(page, column->name, METRIC_GAUGE, column->help);
    for (size_t i = 0; i < all->n; i++) {
        const struct figures *figures = &all->replicas[i];
        const struct metric_label label = { "shard", figures->shard };
        const void *row =
            of_shard ? (const void *)figures->stats : (const void *)figures;

        if (row != nullptr) {
            uint64_t value;

            memcpy(&value, (const char *)row + column->offset, sizeof value);
            metric_sample(page, column->name, &label, 1, (double)value);
        }
    }
}

/* Only the leader of shard 0 has samples. */
static void write_catalog(FILE *page, const struct page_figures *all)
{
    static const struct {
        struct column column;
        double unit;
    } gauges[] = {
        { { "gabion_snapshots", "Snapshots of directories",
            OF_SHARD(n_snapshots) },
          1 },
        { { "gabion_snapshot_newest_timestamp_seconds",
            "When the newest snapshot was taken",
            OF_SHARD(newest_snapshot_ms) },
          1000 },
        { { "gabion_snapshot_schedules", "Snapshot schedules",
            OF_SHARD(n_schedules) },
          1 },
        { { "gabion_snapshot_schedules_missed",
            "Schedules whose latest snapshot has failed or is overdue",
            OF_SHARD(n_missed_schedules) },
          1 },
        { { "gabion_mirrors", "Directories that mirror another cluster",
            OF_SHARD(n_mirrors) },
          1 },
        { { "gabion_mirrors_late",
            "Mirrors whose recovery point exceeds its maximum age",
            OF_SHARD(n_late_mirrors) },
          1 },
        { { "gabion_mirror_recovery_point_age_seconds",
            "Age of the oldest recovery point", OF_SHARD(mirror_age_ms) },
          1000 },
    };
    const struct figures *first = &all->replicas[0];

    for (size_t i = 0; i < sizeof gauges / sizeof *gauges; i++) {
        const struct column *column = &gauges[i].column;

        metric_begin(page, column->name, METRIC_GAUGE, column->help);
        if (first->stats != nullptr && strcmp(first->shard, "0") == 0) {
            uint64_t value;

            memcpy(&value, (const char *)first->stats + column->offset,
                   sizeof value);
            metric_sample(page, column->name, nullptr, 0,
                          (double)value / gauges[i].unit);
        }
    }
}

/* Every local user can read the metrics, so they have no path or location. */
static void write_backups(FILE *page, const Gabion__ListSnapshotsReply *list)
{
    static const char *const gauges[][2] = {
        { "gabion_backup_age_seconds",
          "Age of the newest stored snapshot, or of the last verification" },
        { "gabion_backup_late", "Whether that age exceeds its maximum" },
        { "gabion_backup_failed", "Whether the last attempt has failed" },
    };

    for (size_t i = 0; i < sizeof gauges / sizeof *gauges; i++) {
        metric_begin(page, gauges[i][0], METRIC_GAUGE, gauges[i][1]);
        for (size_t j = 0; list != nullptr && j < 2 * list->n_backup; j++) {
            const Gabion__BackupJob *job = list->backup[j / 2];
            const Gabion__BackupReport *report =
                j % 2 == 0 ? job->stored : job->verified;
            char number[24];
            const struct metric_label labels[] = {
                { "backup", number },
                { "command", report == job->stored ? "send" : "verify" },
            };
            const double values[] = {
                (double)backup_job_age_ms(job, report, list->now_ms) / 1000,
                backup_job_is_late(job, report, list->now_ms),
                *report->failure != '\0',
            };

            (void)snprintf(number, sizeof number, "%zu", j / 2 + 1);
            metric_sample(page, gauges[i][0], labels, 2, values[i]);
        }
    }
}

void metadata_write_metrics(struct metadata *metadata, FILE *page)
{
    struct raft_node *raft = __atomic_load_n(&metadata->raft, __ATOMIC_ACQUIRE);
    struct page_figures all = { .n = 0 };

    meta_router_visit(metadata->router, collect, &all);
    for (size_t i = 0; i < sizeof replica_columns / sizeof *replica_columns;
         i++) {
        write_column(page, &all, &replica_columns[i], false);
    }
    for (size_t i = 0; i < sizeof shard_columns / sizeof *shard_columns; i++) {
        write_column(page, &all, &shard_columns[i], true);
    }
    write_catalog(page, &all);
    write_backups(page, all.backups);
    gabion__list_snapshots_reply__free_unpacked(all.backups, nullptr);
    for (size_t i = 0; i < all.n; i++) {
        gabion__shard_stats_reply__free_unpacked(all.replicas[i].stats,
                                                 nullptr);
    }
    quota_metrics_write(all.quotas, page);
    gabion__list_quotas_reply__free_unpacked(all.quotas, nullptr);
    if (raft != nullptr) {
        metric_write_calls(
            page, "gabion_raft_log_sync_seconds",
            "Duration of writes to the Raft log, including the sync",
            raft_node_syncs(raft));
    }
}
