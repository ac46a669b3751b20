/* The retention that an archive records, so that a shorter one can be taken
 * back (docs/design/stored-backups.md). */
#pragma once

#include "transfer/store/store.h"

#define ARCHIVE_RETENTION_NAME "gabion-retention"

struct archive_retention {
    uint64_t source; /* as in a manifest */
    size_t n_kept;
    /* The backups up to this number are not deleted before that time. */
    uint32_t spared_number;
    int64_t spared_until_ms;
};

/* The retention of one run. */
struct archive_retention_request {
    uint64_t source;
    size_t n_kept;        /* > 0 */
    uint32_t last_number; /* of the backups from before this run, or 0 */
    int64_t now_ms;       /* the cluster's time */
    bool skips_grace;
    int64_t lag_ms; /* of the expiry clock, by which the grace ends */
};

/* Record the request. If it shortens the retention, the earlier backups are
 * spared for RETENTION_GRACE_MS. So they are if the record is missing,
 * unreadable or another source's. The result spares none after that time.
 * Errors, described in `msg`: those of store.h */
MUST_CHECK int archive_retention_update(
    struct store *store,
    const struct archive_retention_request *request,
    struct archive_retention *ret_retention,
    struct errmsg *msg);

/* Record a run that keeps all backups, so that any later retention is shorter.
 * Errors, described in `msg`: those of store.h */
MUST_CHECK int archive_retention_suspend(struct store *store,
                                         struct errmsg *msg);
