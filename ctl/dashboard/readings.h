/* The figures of the page that the cluster cannot report at all times. A
 * *reading* keeps the last value of one, and records how far it can be trusted.
 * The page shows each as current, estimated, old or unknown, so that a failed
 * query never looks like an empty result.
 *
 * Not thread-safe. */
#pragma once

#include "cli/output/json.h"
#include "cluster/health/space_accounts.h"
#include "cluster/map/cluster_space.h"

struct sample;

enum reading_kind {
    READING_SPACE,
    READING_CLASSES,
    READING_DURABILITY,
    READING_USERS,
    READING_MOUNTS,
    READING_BACKUPS,
    READING_SNAPSHOTS,
    READING_QUOTAS,
    READING_LARGEST,
    READING_BUCKETS,
    READING_ACCOUNTS,
    READING_KINDS
};

struct reading {
    json_t *value;  /* counted; NULL: unknown */
    int64_t time_s; /* of the sample that obtained it */
    bool is_estimate;
    struct errmsg failure; /* why it is old or unknown; "": it is current */
};

/* The results of the queries that are not repeated for each sample. The caller
 * zeroes it, and releases `space`. */
struct reading_cache {
    struct cluster_space space;
    struct space_accounts accounts;
    struct errmsg accounts_failure;        /* of the last scan; "": none */
    int64_t space_due_ms, accounts_due_ms; /* clock_mono_ms() */
    bool is_watched; /* set by the caller: a browser shows the page */
};

/* Set the readings of `sample`, and the members that hold the same figures:
 * `total`, `available`, `status.mounts` and `status.accounts`, which is
 * borrowed from `cache`. `before` is the previous sample, or NULL. */
void readings_take(struct rpc_client *rpc,
                   struct reading_cache *cache,
                   const struct sample *before,
                   struct sample *sample);

/* Add each value under its name, and the object "readings", which has the time,
 * the failure and whether it is an estimate under the same name. */
void readings_put(const struct sample *sample, json_t **view);
