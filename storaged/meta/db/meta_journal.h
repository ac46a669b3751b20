/* The *marks* of the mounts' journals (JournalMarks in metadata.proto).
 *
 *   journal(client, id)                  the marks of one journal
 *   journal_file(client, id, last, ino)  the file's data is done up to `last`;
 *                                        such a row goes once that is settled
 *   journal_lost(client)                 the latest writer whose journal has
 *                                        made room for another
 *
 * Marks do not age, and stay in their shard when slots move. Only their number
 * is limited, separately for each confined client. All functions need a
 * transaction and FEATURE_LEVEL_JOURNALS, and may fail with -ENOMEM and the
 * errors of SQLite. */
#pragma once

#include "common/err.h"
#include "storaged/meta/db/meta_db_internal.h"

constexpr int META_JOURNALS_MAX = 16384;      /* those that were used last */
constexpr int META_JOURNAL_FILES_MAX = 16384; /* rows of each */

/* A copy of a row of `journal`. */
struct meta_journal {
    uint32_t client;
    uint64_t id; /* 0: the struct is unused */
    uint64_t writer;
    uint64_t settled;
    uint64_t last_op;
    uint64_t cancelled;
    uint64_t forgotten; /* marks of changes up to this one may be missing */
    uint64_t n_files;
    bool is_replayed; /* a replay has applied a change */
    uint64_t pruned;  /* no row of a file is below this number */
    bool is_stored;   /* the table has the journal */
    bool is_lost;     /* it does not, but it may once have had it */
    bool is_changed;  /* meta_journal_store() has work to do */
};

/* Fill in the rest from `client`, `id` and `writer`. */
MUST_CHECK int meta_journal_load(struct meta_db *db,
                                 struct meta_journal *journal);

/* Write the changes, and enforce the limits. */
MUST_CHECK int meta_journal_store(struct meta_db *db,
                                  struct meta_journal *journal);

/* Record that the file's data is done up to the change `last`. */
MUST_CHECK int meta_journal_add_file(struct meta_db *db,
                                     struct meta_journal *journal,
                                     uint64_t ino,
                                     uint64_t last);

/* Check that it is. Errors: -ENOENT no mark shows that */
MUST_CHECK int meta_journal_find_file(struct meta_db *db,
                                      const struct meta_journal *journal,
                                      uint64_t ino,
                                      uint64_t last);

/* Add each file once to `marks`, in ascending order. */
MUST_CHECK int meta_journal_list_files(struct meta_db *db,
                                       const struct meta_journal *journal,
                                       Gabion__JournalMarks *marks);
