#include "transfer/apply/quota_check.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/sorted.h"
#include "common/text/size_text.h"

#include "client/bulk/inspect.h"

/* What the copy adds to the directory, or to one user or group. */
struct demand {
    struct hash_link link;
    Gabion__QuotaKind kind;
    uint64_t id;
    struct quota_amount amount;
};

struct check {
    const struct apply_config *config; /* borrowed */
    struct hash_table demands;         /* owned, by quota key */
};

static int add_demand(struct check *check,
                      Gabion__QuotaKind kind,
                      uint64_t id,
                      const Gabion__Attr *attr)
{
    uint64_t hash = hash_u64(quota_key(kind, id));
    struct demand *demand =
        HASH_ENTRY(hash_table_find(&check->demands, hash), struct demand, link);

    if (demand == nullptr) {
        demand = malloc(sizeof *demand);
        if (demand == nullptr) {
            return -ENOMEM;
        }
        *demand = (struct demand){ .kind = kind, .id = id };
        hash_table_insert(&check->demands, &demand->link, hash);
    }
    demand->amount =
        quota_add(demand->amount, (struct quota_amount){ attr->allocated, 1 });
    return 0;
}

static int count_inode(struct check *check, const Gabion__Attr *attr)
{
    const struct apply_config *config = check->config;
    int rc = add_demand(check, GABION__QUOTA_KIND__QUOTA_USER, attr->uid, attr);

    if (rc == 0) {
        rc =
            add_demand(check, GABION__QUOTA_KIND__QUOTA_GROUP, attr->gid, attr);
    }
    return rc != 0
               ? rc
               : add_demand(check, GABION__QUOTA_KIND__QUOTA_DIRECTORY,
                            config->root != 0 ? config->root : config->parent,
                            attr);
}

/* An inode that cannot be read is left for apply_diff() to report. */
static int count_inodes(struct check *check, const uint64_t *inos, size_t n)
{
    const struct tree *goal = &check->config->diff->trees[DIFF_GOAL];
    struct inspection inodes = { .snapshot = goal->snapshot, .n = n };
    int rc;

    memcpy(inodes.inos, inos, n * sizeof *inos);
    rc = inspect_all(goal->meta, &inodes);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        bool exists = inos[i] == goal->root->ino && check->config->root != 0;

        if (inodes.infos[i]->error == 0 && !exists) {
            rc = count_inode(check, inodes.infos[i]->attr);
        }
    }
    inspect_clear(&inodes);
    return rc;
}

/* Inodes with close numbers are in one shard, and so share requests. */
static int count_tree(struct check *check)
{
    const struct hash_table *inodes = &check->config->diff->inodes;
    uint64_t *inos = calloc(inodes->n_entries, sizeof *inos);
    size_t n = 0;
    int rc = 0;

    if (inos == nullptr) {
        return -ENOMEM;
    }
    HASH_TABLE_FOR_EACH (link, inodes) {
        inos[n++] = HASH_ENTRY(link, struct diff_inode, link)->ino;
    }
    SORT(inos, n, by_u64);
    for (size_t i = 0; rc == 0 && i < n; i += INSPECT_QUERIES_MAX) {
        rc = count_inodes(check, &inos[i], MIN(n - i, INSPECT_QUERIES_MAX));
    }
    free(inos);
    return rc;
}

static void describe(const struct demand *demand, struct errmsg *msg)
{
    char subject[32] = "the destination";

    if (demand->kind != GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
        (void)snprintf(subject, sizeof subject, "%s %" PRIu64,
                       quota_kind_name(demand->kind), demand->id);
    }
    errmsg_set(msg,
               "disk quota exceeded: %s has no room for %s in %" PRIu64
               " files (see gabion quota list)",
               subject, size_text(demand->amount.bytes).text,
               demand->amount.files);
}

static int check_demand(struct client *client,
                        const struct demand *demand,
                        struct errmsg *msg)
{
    int rc = bulk_check_quota(client, demand->kind, demand->id, demand->amount);

    if (rc == -EDQUOT) {
        describe(demand, msg);
    }
    return rc;
}

int quota_check_copy(const struct apply_config *config, struct errmsg *msg)
{
    struct check check = { .config = config };
    int rc = bulk_has_quotas(config->client) ? count_tree(&check) : 0;

    HASH_TABLE_FOR_EACH (link, &check.demands) {
        struct demand *demand = HASH_ENTRY(link, struct demand, link);

        if (rc == 0) {
            rc = check_demand(config->client, demand, msg);
        }
        free(demand);
    }
    hash_table_close(&check.demands);
    return rc;
}
