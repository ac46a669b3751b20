/* Merges the properties that an inode has in a snapshot with the present ones
 * at its destination, by the rules of cluster/meta/property_table.h. Pure
 * functions.
 */
#pragma once

#include "cluster/meta/property_table.h"

#include "transfer/apply/properties.h"

/* The merge for one regular file or directory. */
struct protections {
    enum property_operation at;
    /* Borrowed, or NULL: the live inode that is changed or replaced. */
    const Gabion__InodeInfo *present;
    bool is_same_inode; /* `present` is the inode of the snapshot */
    bool is_in_place;   /* `present` gets the result, and is not replaced */
    uint32_t inherited_policy; /* that a new inode would get there */
    uint32_t default_policy;   /* of the cluster; not 0 */

    /* The outcome; false at first. */
    bool is_kept[PROPERTIES]; /* the result differs from the snapshot */
    bool
        revives_bucket; /* it has the snapshot's settings, for lack of others */
};

/* The resulting storage policy, given that of the snapshot. */
uint32_t protections_merge_policy(struct protections *merge, uint32_t wanted);

/* Turn the snapshot's properties into the result. Errors: -ENOMEM */
MUST_CHECK int protections_merge(struct protections *merge,
                                 struct properties *wanted);
