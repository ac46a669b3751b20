/* Checks that each object which a shard has borrowed is lent to it
 * (storaged/meta/apply/apply_loan.c). A recovery of either shard can break this
 * rule, and the owner then frees data that clones still refer to.
 *
 * A loan is missing if the borrower uses the object both before and after the
 * owner has reported no loan. The owner is then made to lend the object again,
 * which is always safe. It refuses if the object is no longer live there. Such
 * an object is *abandoned*: its blocks are deleted, or will be. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "ctl/fsck/page_check.h"

/* The state for all pages. The caller zeroes it and sets the pointers. */
struct loan_check {
    struct rpc_client *rpc;   /* borrowed */
    struct cluster_map **map; /* borrowed; replaced by newer maps */
    struct errmsg *msg;       /* borrowed: describes `rc` */
    /* Not 0: some loans were not checked. -EBUSY slots are moving; the errors
     * of object_states_query() */
    int rc;
    bool has_failed[SHARDS_MAX]; /* these owners are not queried again */
    uint64_t n_restored;         /* loans */
    int64_t moves_deadline_ms;   /* see newest_map_await_moves() */
};

/* Check the borrowed objects among the `*n` that `shard` has listed, at most
 * CLASSIFY_OBJECTS_MAX, and remove all but the abandoned ones from the array.
 * The others are in their owners' lists. The shard's own objects stay. */
void loan_check_page(struct loan_check *check,
                     uint32_t shard,
                     struct checked_object *objects,
                     size_t *n);

/* Give DATA_ABANDONED to all bytes of a checked object that are in no worse
 * state. Errors: -ENOMEM */
MUST_CHECK int loan_check_mark_abandoned(struct checked_object *object);
