/* Disks and quotas that fill up, and writes that fail. */
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#include "cluster/conditions/finders.h"
#include "cluster/health/bottleneck.h"
#include "cluster/health/space_status.h"
#include "cluster/usage/quota.h"

/* Warn if the cluster will be full within this time. */
constexpr int FULL_DAYS_MIN = 14;

constexpr double QUOTA_LAST_SHARE = 0.99;

static void advise_on_space(struct findings *findings)
{
    if (findings->observer.space_advice != nullptr) {
        findings_advise(findings, "%s", findings->observer.space_advice);
    }
    findings_suggest(findings, "on a host, after mounting a new disk on DIR",
                     "gabion disk add DIR");
}

static const char *some(const struct disks_status *disks)
{
    return disks->writes == WRITES_FAIL ? "" : "some ";
}

void find_writes(struct findings *findings)
{
    const struct space_status space = status_space_get(findings->status);

    if (space.data.writes != WRITES_OK && space.data.lacks_space) {
        findings_add(findings, CONDITION_WRITES_LACK_SPACE,
                     "%sfile data cannot be stored", some(&space.data));
        advise_on_space(findings);
    } else if (space.data.writes != WRITES_OK) {
        findings_add(findings, CONDITION_WRITES_LACK_NODES, "%s%s",
                     some(&space.data),
                     condition_table[CONDITION_WRITES_LACK_NODES].text);
    } else if (space.data.is_narrow) {
        findings_add(findings, CONDITION_WRITES_NARROW,
                     "%s: too few nodes %s for its policy",
                     condition_table[CONDITION_WRITES_NARROW].text,
                     space.data.full.n > 0 ? "have space" : "are up");
    }
    if (space.metadata.lacks_space) {
        findings_add(findings, CONDITION_METADATA_LACKS_SPACE,
                     "%sfiles cannot be created or written",
                     some(&space.metadata));
    }
}

/* `percent` is 0 for nodes that are full. */
static void check_set(struct findings *findings,
                      enum condition_id id,
                      const struct node_set *set,
                      unsigned percent,
                      bool is_data)
{
    const char *content = is_data ? "file data" : "metadata";

    if (set->n == 0) {
        return;
    }
    if (percent == 0) {
        findings_add(findings, id, "%s %s full: no space is left for %s",
                     node_set_text(set).text, node_set_choose(set, "is", "are"),
                     content);
    } else {
        findings_add(findings, id, "%s %s less than %u %% free space for %s",
                     node_set_text(set).text,
                     node_set_choose(set, "has", "have"), percent, content);
    }
    if (is_data) {
        advise_on_space(findings);
    }
}

static bool keeps_more_than_is_free(const struct cluster_status *status)
{
    uint64_t kept = 0;
    uint64_t available = 0;
    uint64_t total = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct replica_status *best =
            status_newest_replica(&status->shards[i]);

        kept += best->snapshot_size + best->trash_size;
    }
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        available += status->nodes[i].available;
        total += status->nodes[i].total;
    }
    return kept > available && available < total / 100 * SPACE_LOW_PERCENT;
}

static void check_bottleneck(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    struct cluster_space space = {
        ARENA_NEW(findings->arena, struct node_space, status->map->n_nodes), 0
    };
    struct errmsg warning;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct cluster_node *place = &status->map->nodes[i];
        const struct node_status *node = &status->nodes[i];

        if (place->incarnation != 0 && !place->is_dead && !place->is_draining) {
            space.nodes[space.n++] = (struct node_space){
                .node = place->id,
                .is_known = node->up,
                .filesystem = node->filesystem,
                .total = node->total,
            };
        }
    }
    if (bottleneck_describe(&space, status->map, &warning)) {
        findings_add(findings, CONDITION_BOTTLENECK, "%s", warning.text);
        findings_advise(findings, "%s", "");
    }
}

void find_space(struct findings *findings)
{
    const struct space_status space = status_space_get(findings->status);
    double days = findings->observer.days_left;

    check_set(findings, CONDITION_DISK_FULL, &space.data.full, 0, true);
    check_set(findings, CONDITION_DISK_NEARLY_FULL, &space.data.very_low,
              SPACE_VERY_LOW_PERCENT, true);
    check_set(findings, CONDITION_DISK_LOW, &space.data.low, SPACE_LOW_PERCENT,
              true);
    check_set(findings, CONDITION_METADATA_DISK_FULL, &space.metadata.full, 0,
              false);
    check_set(findings, CONDITION_METADATA_DISK_NEARLY_FULL,
              &space.metadata.very_low, SPACE_VERY_LOW_PERCENT, false);
    check_set(findings, CONDITION_METADATA_DISK_LOW, &space.metadata.low,
              SPACE_LOW_PERCENT, false);
    if (space.has_kept_data && space.data.full.n + space.data.very_low.n > 0) {
        findings_add_plain(findings, CONDITION_SPACE_KEPT_FOR_BACKUP);
    }
    if (keeps_more_than_is_free(findings->status)) {
        findings_add_plain(findings, CONDITION_SPACE_KEPT);
    }
    if (days > 0 && days < FULL_DAYS_MIN && space.health != HEALTH_AT_RISK) {
        findings_add(findings, CONDITION_FILLING_UP,
                     "at the current rate, the cluster is full within %u day%s",
                     (unsigned)days + 1, days < 1 ? "" : "s");
        advise_on_space(findings);
    }
    check_bottleneck(findings);
}

/* ------------------------------------------------------------------- quotas */

/* One limit of a quota. */
struct limit {
    const Gabion__Quota *quota; /* borrowed */
    enum condition_id id;
    double share;
};

static int fullest_first(const void *a, const void *b)
{
    const struct limit *x = a;
    const struct limit *y = b;

    return (x->share < y->share) - (x->share > y->share);
}

static struct errmsg name_quota(const struct findings *findings,
                                const Gabion__Quota *quota)
{
    struct errmsg name;

    if (quota->path.len > 0) {
        errmsg_set(&name, "%.*s", (int)quota->path.len,
                   (const char *)quota->path.data);
    } else if (quota->kind != GABION__QUOTA_KIND__QUOTA_DIRECTORY &&
               findings->observer.name_owner != nullptr) {
        name = findings->observer.name_owner(quota);
    } else {
        errmsg_set(&name, "%" PRIu64, quota->id);
    }
    return name;
}

/* Notifications ignore figures, so a full quota needs other words. A write can
 * be refused just below the limit. */
static const char *consequence_of(double share)
{
    return share >= 1                  ? ", so writes fail"
           : share >= QUOTA_LAST_SHARE ? ", so writes may fail"
                                       : "";
}

void find_quotas(struct findings *findings)
{
    const Gabion__ListQuotasReply *list = findings->status->quotas;
    size_t n_limits = list != nullptr ? 2 * list->n_quota : 0;
    struct limit *limits =
        ARENA_NEW(findings->arena, struct limit, n_limits + 1);
    size_t n = 0;

    for (size_t i = 0; i < n_limits; i++) {
        const Gabion__Quota *quota = list->quota[i / 2];
        bool is_bytes = i % 2 == 0;
        uint64_t max = is_bytes ? quota->bytes_max : quota->files_max;
        double used = (double)(is_bytes ? quota->bytes : quota->files);

        if (max != 0 && used / (double)max >= QUOTA_WARNING_SHARE) {
            limits[n++] = (struct limit){ quota,
                                          is_bytes ? CONDITION_QUOTA_BYTES
                                                   : CONDITION_QUOTA_FILES,
                                          used / (double)max };
        }
    }
    qsort(limits, n, sizeof *limits, fullest_first);
    for (size_t i = 0; i < n; i++) {
        findings_add(findings, limits[i].id,
                     "the %s %s uses %s of its quota of %s%s",
                     quota_kind_name(limits[i].quota->kind),
                     name_quota(findings, limits[i].quota).text,
                     arena_printf(findings->arena, "%.0f%%",
                                  floor(100 * limits[i].share + 1e-9)),
                     limits[i].id == CONDITION_QUOTA_BYTES ? "bytes" : "files",
                     consequence_of(limits[i].share));
    }
}
