/* An *archive* is the backups of one directory in a store. A backup's *chain*
 * is what restoring it needs: a full backup, and the increments up to it.
 *
 * Errors, described in `msg`: those of store.h */
#pragma once

#include <stdio.h>

#include "proto/snapshot.pb-c.h"

#include "transfer/archive/manifest.h"

/* The files of a backup that exist. */
enum : unsigned {
    BACKUP_HAS_FOLDER = 1,
    BACKUP_HAS_PARTIAL = 2,
    BACKUP_HAS_MANIFEST = 4,
    BACKUP_HAS_EXPIRED = 8,
};

enum backup_state {
    BACKUP_COMPLETE,
    BACKUP_UNFINISHED,  /* being written, or interrupted */
    BACKUP_DAMAGED,     /* its manifest is unreadable or lost */
    BACKUP_UNAVAILABLE, /* its manifest cannot be read now */
    BACKUP_EXPIRED,     /* its deletion is recorded, and has begun */
};

/* What a verification by this process has found. */
enum backup_finding {
    BACKUP_UNVERIFIED,
    BACKUP_FOUND_INTACT,
    BACKUP_FOUND_DAMAGED,
};

struct backup {
    struct manifest manifest; /* has only the id if it is unreadable */
    enum backup_state state;
    enum backup_finding finding;
    unsigned files;      /* BACKUP_HAS_* */
    struct backup *base; /* borrowed; NULL: none, or it is missing */
    size_t chain_length; /* 0: a manifest of its chain is missing or damaged */
    bool has_all_parts;  /* archive_check_parts() has found them */
    bool is_repaired;    /* its manifest is known despite damage */
};

static inline bool backup_is_finished(const struct backup *backup)
{
    return backup->state != BACKUP_UNFINISHED &&
           backup->state != BACKUP_EXPIRED;
}

struct archive {
    struct store *store;    /* borrowed */
    struct backup *backups; /* owned, oldest first */
    size_t n_backups;
    struct errmsg refusal; /* why the newest unavailable manifest is so */
};

/* Read all manifests. The caller closes the archive also after an error.
 * Errors: also -EPROTONOSUPPORT a backup has a newer format */
MUST_CHECK int archive_init(struct archive *archive,
                            struct store *store,
                            struct errmsg *msg);
void archive_close(struct archive *archive);

/* Update the bases and chains after more backups have become complete. */
void archive_link_chains(struct archive *archive);

/* Print PATH@NAME, and whether it is encrypted. The manifest must be known. */
void backup_print_snapshot(const struct backup *backup, FILE *file);

/* Find the newest finished backup with this id, this snapshot's name, or this
 * text of backup_print_snapshot(); with NULL, the newest of all. It may be
 * damaged or unavailable. Errors: -ENOENT */
MUST_CHECK int archive_find(const struct archive *archive,
                            const char *name,
                            struct backup **ret_backup,
                            struct errmsg *msg);

/* Compare the archive with the manifest_rank() of the last backup that is known
 * to have been finished, or 0. Returns whether it has that backup or a later
 * one. If that backup appears to be unfinished, it becomes a damaged one. */
bool archive_expect(struct archive *archive, uint64_t rank);

/* The newest finished backup whose manifest is readable, or NULL. */
struct backup *archive_newest_complete(const struct archive *archive);

/* The member of a complete chain at `index`, which is 0 for the full backup. */
struct backup *archive_chain_member(struct backup *last, size_t index);

/* Check by a listing that the parts of a backup exist, with their total size.
 * archive_check_chain() does so for its whole chain.
 * Errors: also -EBADMSG; -ENOMEDIUM a member of the chain is unavailable */
MUST_CHECK int archive_check_parts(const struct archive *archive,
                                   struct backup *backup,
                                   struct errmsg *msg);
MUST_CHECK int archive_check_chain(const struct archive *archive,
                                   struct backup *backup,
                                   struct errmsg *msg);

struct archive_pruning {
    size_t n_kept;          /* 0: all */
    uint32_t spared_number; /* backups up to this one are kept too */
    const Gabion__BackupReport *verified; /* borrowed: see archive_damage.h */
                                          /* Results. */
    size_t n_deleted;
    size_t n_spared; /* that only `spared_number` has kept */
};

/* Finish interrupted deletions, and delete the backups that the newest `n_kept`
 * intact ones neither precede nor need, except for the last copies of files
 * that they lack. After an error on one backup, this continues with those that
 * it does not need. Afterwards the archive can only be closed. */
MUST_CHECK int archive_prune(struct archive *archive,
                             struct archive_pruning *pruning,
                             struct errmsg *msg);

/* Delete the unfinished backups that follow all finished ones, as far as the
 * store allows it. */
MUST_CHECK int archive_abandon(const struct archive *archive,
                               struct errmsg *msg);
