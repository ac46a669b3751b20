/* The directory of one journal (ledger_journal.h), with its file `control`.
 *
 * That file describes the mount, and has the number below which all changes are
 * known to be settled. Every process of the mount holds a shared lock on it. A
 * journal without such a lock *waits*, and can be claimed for a replay. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/ledger/handover_marks.h"
#include "client/ledger/saved.h"

/* The beginning of the names of segments, and of other files with data. */
#define JOURNAL_LOG_PREFIX  "log-"
#define JOURNAL_DATA_PREFIX "data-"

struct journal_dir {
    int fd REBUILT;                      /* owned */
    int control REBUILT;                 /* owned */
    Gabion__SavedJournal *about REBUILT; /* in `arena`; with its present path */
    uint32_t about_checksum REBUILT;
    uint64_t settled REBUILT;
    bool has_gap REBUILT; /* an unsettled change may lack a record */
    struct arena arena REBUILT;
};

/* Create a directory in `folder`, and lock it as a mount's.
 * Errors: those of mkdir(2), open(2) and write(2) */
MUST_CHECK int journal_dir_create(const char *folder,
                                  const Gabion__SavedJournal *about,
                                  struct journal_dir *ret_dir);

/* Open one without a lock. Errors: -EBADMSG its `control` is missing or
 * incomplete; -EPROTO it has a later format; -EPERM another user owns it; those
 * of open(2) */
MUST_CHECK int journal_dir_open(const char *path, struct journal_dir *ret_dir);
void journal_dir_close(struct journal_dir *dir);

/* Lock it as a mount's. Errors: -EBUSY it has been claimed */
MUST_CHECK int journal_dir_use(const struct journal_dir *dir);

/* Wait for any other replay, lock it, and read `control` again.
 * Errors: -EBUSY a mount has it; -ENOENT it has been removed; -EBADMSG */
MUST_CHECK int journal_dir_claim(struct journal_dir *dir);

/* Write `settled` and `has_gap`. With `is_durable`, wait for the disk.
 * Errors: those of write(2) and fdatasync(2) */
MUST_CHECK int journal_dir_store(const struct journal_dir *dir,
                                 bool is_durable);

/* Whether the directory at `path` has a segment, and so may have changes. */
bool journal_dir_has_segments(const char *path);

/* Delete the directory at `path` with its files. */
void journal_dir_remove(const char *path);

/* Call `visit` for each journal in `folder` that no mount has, with the result
 * of journal_dir_open(). `dir` is NULL after an error. */
typedef void journal_visitor(void *context,
                             const char *path,
                             const struct journal_dir *dir,
                             int rc);
void journal_dir_visit(const char *folder,
                       journal_visitor *visit,
                       void *context);
