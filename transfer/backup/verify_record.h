/* Compares a verification with what the command line's cluster, if there is
 * one, has recorded about the location, and reports the result to it. */
#pragma once

#include "transfer/archive/archive.h"
#include "transfer/command/command.h"

struct verify_record {
    const struct tree_call *call;     /* borrowed */
    struct rpc_client *rpc;           /* owned */
    struct cluster_map *map;          /* counted */
    Gabion__ListSnapshotsReply *list; /* owned: the jobs; NULL: no cluster */
    char *address; /* owned: of the store, set by the caller; NULL: unknown */
};

/* Call this before listing the archive, so that a backup which finishes
 * meanwhile is not taken for a missing one. */
void verify_record_init(struct verify_record *record,
                        const struct tree_call *call);
void verify_record_close(struct verify_record *record);

/* archive_expect() for the last backup that was stored at the address.
 * Errors, described in `msg`: -ENOENT it is missing */
MUST_CHECK int verify_record_compare(const struct verify_record *record,
                                     struct archive *archive,
                                     struct errmsg *msg);

struct verify_result {
    struct errmsg failure; /* "": the newest backup is intact */
    uint64_t damaged;   /* manifest_rank() of the newest damaged backup, or 0 */
    uint32_t max_age_s; /* 0: as before */
};

/* After a failure, `archive` may be zeroed. An error only causes a warning. */
void verify_record_report(struct verify_record *record,
                          const struct archive *archive,
                          struct verify_result result);
