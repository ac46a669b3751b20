/* Returns the free pages of a database to the filesystem, while it is in use.
 *
 * Databases have auto_vacuum=INCREMENTAL from their creation or page_convert(),
 * so a short transaction can move their last pages into free ones. A database
 * that lacks it, or is mostly free, gets one VACUUM, whose duration is
 * proportional to its content. Both are ordinary transactions, so they are
 * atomic and change no row. The file shrinks at the next complete checkpoint.
 */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/sql/meta_sql.h"

/* Content up to this size is rebuilt in memory, within tens of milliseconds. */
constexpr uint64_t FREE_PAGES_SMALL = UINT64_C(8) << 20;

struct free_pages_policy {
    /* Free pages to keep for reuse, in percent of the content. */
    unsigned slack_percent;
    /* The largest content, in bytes, for which the caller can wait for a
     * VACUUM. At least FREE_PAGES_SMALL. */
    uint64_t rebuild_size_max;
};

enum free_pages_result {
    FREE_PAGES_NONE,     /* there are too few to return */
    FREE_PAGES_RELEASED, /* some have been released: call again */
    FREE_PAGES_DEFERRED, /* the policy or a lack of space forbids it now */
};

/* Release free pages in one transaction of the writer `sql`, which has no
 * transaction or statement in progress.
 *
 * Errors, after which the content is unchanged: -EIO, -EBADMSG, -ENOMEM */
MUST_CHECK int free_pages_release(struct meta_sql *sql,
                                  const struct free_pages_policy *policy,
                                  enum free_pages_result *ret_result);
