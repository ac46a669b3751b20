/* Adds a snapshot to an archive: finishes an interrupted backup, chooses a
 * base, stores the stream and applies the retention. */
#pragma once

#include "proto/snapshot/snapshot_client.h"

#include "transfer/archive/archive.h"
#include "transfer/send/send.h"

/* All pointers are borrowed. */
struct archive_send_config {
    /* Without a sink. If it has no base, that is the newest usable backup. */
    const struct send_config *send;
    const struct snapshot_client *cluster;
    struct store *store;
    size_t part_size;
    size_t n_kept; /* as for archive_prune(); also the longest chain */
    bool is_full;
    FILE *warnings;
};

struct archive_send_result {
    struct backup_id id;
    char base[NAME_MAX + 1]; /* its snapshot; "": a full backup */
    uint64_t size;
    uint64_t sent_size; /* by this call; 0: it was already stored */
    bool has_resumed;
    size_t n_deleted;
};

/* Errors, described in `msg`: -EBUSY another sender is at work; -EEXIST the
 * archive has another directory or a newer snapshot; -ENOENT it lacks the given
 * base; -ENOKEY it has another key; those of archive.h and send_stream() */
MUST_CHECK int archive_send(const struct archive_send_config *config,
                            struct archive_send_result *ret_result,
                            struct errmsg *msg);
