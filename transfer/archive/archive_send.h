/* Adds a snapshot to an archive: finishes an interrupted backup, chooses a
 * base, stores the stream and applies the retention. */
#pragma once

#include "cluster/snapshot/snapshot_client.h"

#include "transfer/archive/archive.h"
#include "transfer/archive/archive_rotation.h"
#include "transfer/send/send.h"

/* All pointers are borrowed. */
struct archive_send_config {
    /* Without a sink. If it has no base, that is the newest usable backup. */
    const struct send_config *send;
    const struct snapshot_client *cluster;
    struct store *store;
    const Gabion__BackupJob *job; /* what the cluster knows of the location */
    const char *hold;             /* the name of the location's holds */
    const Gabion__BackupReport *verified; /* of the location, or NULL */
    size_t part_size;
    size_t n_kept; /* as for archive_prune(); also the longest chain */
    bool is_full;
    bool skips_grace; /* a shorter retention applies at once */
    bool adopts;      /* skip archive_source_check() */
    const Gabion__ListSnapshotsReply *schedules; /* for the mirrors */
    FILE *warnings;
};

struct archive_send_result {
    struct backup_id id; /* set once it is stored, also if retention fails */
    uint64_t source;     /* of the sender */
    int64_t created_ms;
    size_t n_unreadable;
    char base[NAME_MAX + 1]; /* its snapshot; "": a full backup */
    uint64_t size;
    uint64_t sent_size; /* by this call; 0: it was already stored */
    bool has_resumed;
    bool was_set_back; /* the archive has lacked the job's last backup */
    uint64_t others[ARCHIVE_ROTATION_MAX]; /* see archive_rotation_update() */
    size_t n_others;
    struct archive_pruning pruning;
    int64_t spared_until_ms;
};

/* The caller excludes other senders.
 *
 * Errors, described in `msg`: -EEXIST the archive has a newer snapshot; -ENOENT
 * it lacks the given base; -ENOKEY it has another key; those of archive.h,
 * archive_source_check() and send_stream() */
MUST_CHECK int archive_send(const struct archive_send_config *config,
                            struct archive_send_result *ret_result,
                            struct errmsg *msg);
