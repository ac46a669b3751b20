#include "ctl/dashboard/readings.h"

#include <assert.h>
#include <sys/param.h>

#include "cli/admin/mount_list.h"
#include "cli/output/usage_text.h"
#include "cluster/snapshot/snapshot_client.h"
#include "common/clock.h"
#include "ctl/dashboard/s3_view.h"
#include "ctl/dashboard/sample.h"
#include "ctl/status/accounts_print.h"
#include "ctl/status/status_classes.h"
#include "ctl/status/status_durability.h"
#include "ctl/tree/snapshot.h"
#include "ctl/util/backup_figures.h"

constexpr int TIMEOUT_MS = 3000;
constexpr int SPACE_PERIOD_MS = 10000;

/* The accounts need a scan of all objects. The pause after it is at least this
 * long, and this multiple of its duration. */
constexpr int ACCOUNTS_PAUSE_MS = 15000;
constexpr int ACCOUNTS_PAUSE_FACTOR = 100;

/* The page refers to a command for the rest of a longer list. */
constexpr unsigned ROWS_MAX = 1000;

/* All pointers are borrowed. */
struct query {
    struct rpc_client *rpc;
    struct reading_cache *cache;
    const struct sample *before; /* may be NULL */
    struct sample *sample;
    struct cluster_status *status; /* of the sample */
    bool is_estimate;              /* the result */
    struct errmsg failure;         /* the reason, if there is no result */
};

/* -------------------------------------------------------------------- nodes */

/* A node that does not reply keeps its previous figures. One that has never
 * replied is extrapolated, unless most nodes would be. */
static json_t *read_space(struct query *query)
{
    struct cluster_space *space = &query->cache->space;
    struct sample *sample = query->sample;
    size_t n_known = 0;

    if (sample->mono_ms >= query->cache->space_due_ms ||
        (query->before != nullptr && sample->n_up != query->before->n_up)) {
        if (cluster_space_query(query->rpc, query->status->map, space) != 0) {
            return nullptr;
        }
        query->cache->space_due_ms = sample->mono_ms + SPACE_PERIOD_MS;
    }
    for (size_t i = 0; i < space->n; i++) {
        const struct node_space *node = &space->nodes[i];

        n_known += node->is_known;
        query->is_estimate |=
            !node->is_known || !status_node(query->status, node->node)->up;
    }
    if (n_known == 0 || 2 * n_known < space->n) {
        errmsg_set(&query->failure, "most nodes do not reply");
        return nullptr;
    }
    cluster_space_sum(space, &query->status->map->policy, &sample->total,
                      &sample->available);
    sample->available = MIN(sample->available, sample->total);
    return json_pack("{s:o, s:o}", "total", json_uint(sample->total),
                     "available", json_uint(sample->available));
}

static json_t *read_classes(struct query *query)
{
    json_t *object = json_object();
    json_t *classes;

    for (size_t i = 0; i < query->status->map->n_nodes; i++) {
        query->is_estimate |= status_is_node_down(query->status, i);
    }
    status_classes_put(query->status, &object);
    classes = json_incref(json_object_get(object, "classes"));
    json_decref(object);
    return classes;
}

static json_t *read_durability(struct query *query)
{
    return status_durability_json(query->status, nullptr);
}

/* ------------------------------------------------------------------ shard 0 */

static json_t *read_users(struct query *query)
{
    return s3_view_users(query->status->map);
}

static json_t *read_mounts(struct query *query)
{
    Gabion__ListMountsReply *reply = nullptr;

    if (mount_list_fetch(query->rpc, query->status->map,
                         clock_mono_ms() + TIMEOUT_MS, &reply,
                         &query->failure) != 0) {
        return nullptr;
    }
    query->status->mounts = reply;
    return mount_list_json(reply);
}

static json_t *read_backups(struct query *query)
{
    const struct cluster_status *status = query->status;
    json_t *object;

    if (status->schedules == nullptr &&
        status->shards[0].leader->reply->n_backups > 0) {
        return nullptr;
    }
    object = json_object();
    backup_figures_put(status->schedules, &object);
    mirror_figures_put(status_mirrors(status), &object);
    return object;
}

/* Takes over the reference to `rows`, which are the first of `n`. */
static json_t *list_json(json_t *rows, size_t n)
{
    return json_pack("{s:o, s:I}", "rows", rows, "count", (json_int_t)n);
}

/* The newest come first. */
static json_t *read_snapshots(struct query *query)
{
    const struct snapshot_client client = { .rpc = query->rpc,
                                            .map = query->status->map,
                                            .timeout_ms = TIMEOUT_MS };
    Gabion__ListSnapshotsReply **list = &query->status->snapshots;
    json_t *rows;
    size_t n;

    if (*list == nullptr &&
        snapshot_client_list(&client, false, list, &query->failure) != 0) {
        return nullptr;
    }
    rows = json_array();
    n = (*list)->n_snapshot;
    for (size_t i = 0; i < MIN(n, ROWS_MAX); i++) {
        const Gabion__Snapshot *snapshot = (*list)->snapshot[n - 1 - i];

        json_append(&rows, snapshot_json(snapshot, snapshot->path, nullptr));
    }
    return list_json(rows, n);
}

/* --------------------------------------------------------------- all shards */

/* A new leader of shard 0 reports zeros until it has read the totals, which
 * takes less than the pause between two samples. */
static bool has_usage(struct query *query)
{
    const struct replica_status *was =
        query->before != nullptr ? query->before->status.shards[0].leader
                                 : nullptr;

    if (query->before != nullptr &&
        (was == nullptr ||
         was->term != query->status->shards[0].leader->term)) {
        errmsg_set(&query->failure, "metadata shard 0 has a new leader");
        return false;
    }
    return query->sample->use.figures != nullptr;
}

static json_t *read_quotas(struct query *query)
{
    const struct space_use *use = &query->sample->use;
    json_t *quotas;

    if (!has_usage(query)) {
        return nullptr;
    }
    quotas =
        list_json(space_use_quotas(use, 0, ROWS_MAX), use->figures->n_quota);
    json_put(&quotas, "warning_share", json_real(QUOTA_WARNING_SHARE));
    return quotas;
}

static json_t *read_largest(struct query *query)
{
    return has_usage(query) ? space_use_largest(&query->sample->use) : nullptr;
}

static json_t *read_buckets(struct query *query)
{
    return s3_view_query_buckets(query->rpc, query->status);
}

static json_t *read_accounts(struct query *query)
{
    struct reading_cache *cache = query->cache;
    const struct objio_policy *policy = &query->status->map->policy;
    const uint64_t *sizes = cache->accounts.sizes;
    int64_t begin_ms = clock_mono_ms();
    int rc;

    if (!cache->is_watched) {
        errmsg_set(&query->failure,
                   "the space is examined only while the page is visible");
        return nullptr;
    }
    rc = space_accounts_query(query->rpc, query->status, TIMEOUT_MS,
                              &cache->accounts);
    cache->accounts_due_ms =
        clock_mono_ms() +
        MAX(ACCOUNTS_PAUSE_MS,
            ACCOUNTS_PAUSE_FACTOR * (clock_mono_ms() - begin_ms));
    (void)usage_describe_error(rc, &query->failure);
    cache->accounts_failure = query->failure;
    if (rc != 0) {
        return nullptr;
    }
    query->is_estimate = cache->accounts.is_estimate;
    return json_pack("{s:o, s:o, s:o}", "lines",
                     accounts_lines_json(&cache->accounts), "snapshots",
                     json_uint(sizes[ACCOUNT_SNAPSHOTS]), "snapshots_for_files",
                     json_uint(sizes[ACCOUNT_SNAPSHOTS] /
                               (policy->k + policy->m) * policy->k));
}

/* ---------------------------------------------------------------- the table */

/* What has to reply, so that a reading is complete. */
enum source {
    ANY_NODE,
    FIRST_SHARD,
    ALL_SHARDS
};

static const struct kind {
    const char *name;
    enum source source;
    json_t *(*read)(struct query *query); /* returns NULL on failure */
} kinds[READING_KINDS] = {
    [READING_SPACE] = { "space", ANY_NODE, read_space },
    [READING_CLASSES] = { "classes", ANY_NODE, read_classes },
    [READING_DURABILITY] = { "durability", FIRST_SHARD, read_durability },
    [READING_USERS] = { "s3_users", FIRST_SHARD, read_users },
    [READING_MOUNTS] = { "mounts", FIRST_SHARD, read_mounts },
    [READING_BACKUPS] = { "backups", FIRST_SHARD, read_backups },
    [READING_SNAPSHOTS] = { "snapshots", FIRST_SHARD, read_snapshots },
    [READING_QUOTAS] = { "quotas", ALL_SHARDS, read_quotas },
    [READING_LARGEST] = { "largest", ALL_SHARDS, read_largest },
    [READING_BUCKETS] = { "buckets", ALL_SHARDS, read_buckets },
    [READING_ACCOUNTS] = { "accounts", ALL_SHARDS, read_accounts },
};

static bool can_read(struct query *query, enum source source)
{
    const size_t n_shards[] = {
        [FIRST_SHARD] = 1, [ALL_SHARDS] = query->status->n_shards
    };

    if (query->sample->n_up == 0) {
        errmsg_set(&query->failure, "no node replies");
        return false;
    }
    for (size_t i = 0; i < n_shards[source]; i++) {
        if (query->status->shards[i].leader == nullptr) {
            errmsg_set(&query->failure, "metadata shard %zu has no leader", i);
            return false;
        }
    }
    return true;
}

static void update(struct query query, enum reading_kind kind)
{
    struct reading *reading = &query.sample->readings[kind];
    json_t *value = nullptr;

    if (query.before != nullptr) {
        *reading = query.before->readings[kind];
        (void)json_incref(reading->value);
    }
    if (can_read(&query, kinds[kind].source)) {
        if (kind == READING_ACCOUNTS && query.before != nullptr &&
            query.sample->mono_ms < query.cache->accounts_due_ms) {
            reading->failure = query.cache->accounts_failure;
            return;
        }
        value = kinds[kind].read(&query);
    }
    if (value != nullptr) {
        json_decref(reading->value);
        *reading = (struct reading){ .value = value,
                                     .time_s = query.sample->time_s,
                                     .is_estimate = query.is_estimate };
    } else if (query.failure.text[0] != '\0') {
        reading->failure = query.failure;
    } else {
        errmsg_set(&reading->failure, "the query has failed");
    }
    assert(reading->value != nullptr || reading->failure.text[0] != '\0');
}

void readings_take(struct rpc_client *rpc,
                   struct reading_cache *cache,
                   const struct sample *before,
                   struct sample *sample)
{
    const struct query query = { .rpc = rpc,
                                 .cache = cache,
                                 .before = before,
                                 .sample = sample,
                                 .status = &sample->status };

    for (enum reading_kind kind = 0; kind < READING_KINDS; kind++) {
        update(query, kind);
    }
    if (sample->readings[READING_ACCOUNTS].failure.text[0] == '\0') {
        sample->status.accounts = &cache->accounts;
    }
}

void readings_put(const struct sample *sample, json_t **view)
{
    json_t *readings = json_object();

    for (enum reading_kind kind = 0; kind < READING_KINDS; kind++) {
        const struct reading *reading = &sample->readings[kind];

        json_put(view, kinds[kind].name,
                 reading->value != nullptr ? json_incref(reading->value)
                                           : json_null());
        json_put(&readings, kinds[kind].name,
                 json_pack("{s:I, s:o, s:b}", "time",
                           (json_int_t)reading->time_s, "failure",
                           json_text(reading->failure.text), "is_estimate",
                           reading->is_estimate));
    }
    json_put(view, "readings", readings);
}
