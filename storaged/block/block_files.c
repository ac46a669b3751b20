/* Detects segments of an open store that were removed, replaced or truncated.
 * The store then fails, and recovery determines which blocks are left. */
#include <errno.h>

#include "storaged/block/block_state.h"

/* Segments that one call examines. */
constexpr unsigned SEGMENTS_PER_CHECK = 1024;

int block_store_check_files(struct block_store *store, struct errmsg *msg)
{
    int rc = segment_set_check_files(&store->set, SEGMENTS_PER_CHECK);

    if (rc != 0) {
        block_store_fail(store, "stat", rc);
    }
    rc = __atomic_load_n(&store->failure, __ATOMIC_ACQUIRE);
    if (rc == -ESTALE) {
        errmsg_set(msg, "a segment file was removed, replaced or truncated");
    } else if (rc == -EBADMSG) {
        errmsg_set(msg, "the block index is damaged");
    } else if (rc != 0) {
        errmsg_set(msg, "the block store has failed: %s", err_text(rc));
    }
    return rc;
}
