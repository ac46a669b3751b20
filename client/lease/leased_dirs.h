/* The directories that this mount has leased, with their entries.
 *
 * While the mount holds the lease, no other mount reads or changes a
 * directory's names. A namespace change is complete once it is recorded here
 * and deferred (session_defer()). leased_dirs_lock() makes these two steps
 * atomic and excludes a concurrent release of the lease.
 *
 * The names that a directory had before the lease are *scanned* on demand, a
 * page at a time in the order of their cookies. Up to LEASED_DIR_NAMES_MAX are
 * *loaded* into the table, and the rest only into a filter:
 *
 *   cookie 0 ─── in the table ─── loaded ─── in the filter ─── scanned ─── end
 *
 * Names created under the lease are always in the table. So once the scan has
 * reached the end, a name that is in neither place does not exist. When
 * removals make room, loading continues. Other names are looked up one by one,
 * and the latest answers are kept (name_answers.h).
 *
 * In-memory only: no function waits for the network. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/lease/name_answers.h"

/* Limit on the total number of names in all directories. */
#define LEASED_NAMES_MAX 262144u

/* The names in a page of a scan: the most that ReadDir returns. */
#define LEASED_PAGE_NAMES 4096u

/* A directory with this many names in the table loads no more. */
#define LEASED_DIR_NAMES_MAX (LEASED_NAMES_MAX / 2)

struct leased_dirs;

/* Errors: -ENOMEM */
MUST_CHECK int leased_dirs_new(struct leased_dirs **ret_dirs);
void leased_dirs_free(struct leased_dirs *dirs); /* NULL is allowed */

/* All functions below require this lock, which must be held only briefly. */
void leased_dirs_lock(struct leased_dirs *dirs);
void leased_dirs_unlock(struct leased_dirs *dirs);

/* Add a newly leased directory, with no names. Errors: -EEXIST it is already in
 * the table; -ENOMEM */
MUST_CHECK int leased_dirs_add(struct leased_dirs *dirs, uint64_t ino);

/* As leased_dirs_add(), for a directory that has `n_names` at its shard. */
MUST_CHECK int leased_dirs_add_unscanned(struct leased_dirs *dirs,
                                         uint64_t ino,
                                         uint64_t n_names);

/* Remove the directory and its names. `gone`, unless NULL, is called for each
 * inode that had a name in it. Returns whether the directory was in the
 * table. */
bool leased_dirs_remove(struct leased_dirs *dirs,
                        uint64_t ino,
                        void (*gone)(void *context, uint64_t ino),
                        void *context);

/* Remove all directories. */
void leased_dirs_clear(struct leased_dirs *dirs);

size_t leased_dirs_n_dirs(const struct leased_dirs *dirs);

/* The directory that was added first; 0 if the table is empty. */
uint64_t leased_dirs_oldest(const struct leased_dirs *dirs);

/* The next directory after `ino`, in order of addition, that leased_dirs_find()
 * has not searched since `before_ms` (clock_mono_ms()); 0 if there is none.
 * `ino` must be in the table, or 0 to start at the oldest. */
uint64_t leased_dirs_next_idle(const struct leased_dirs *dirs,
                               uint64_t ino,
                               int64_t before_ms);

bool leased_dirs_has(const struct leased_dirs *dirs, uint64_t ino);

/* The number of names in the table: of one directory, which must be in the
 * table (count), and of all (total). The total also counts filters, as the
 * number of names that would take as much memory. */
size_t leased_dirs_count(const struct leased_dirs *dirs, uint64_t ino);
size_t leased_dirs_total(const struct leased_dirs *dirs);

/* Whether the directory and all its names are in the table. */
bool leased_dirs_is_complete(const struct leased_dirs *dirs, uint64_t ino);

/* Look up a name. Errors: -ENOENT no such name; -EREMOTE the directory is not
 * in the table, or the name may be one that has not been loaded */
MUST_CHECK int leased_dirs_find(const struct leased_dirs *dirs,
                                uint64_t parent,
                                const char *name,
                                struct leased_name *ret_name);

/* Add or replace a name. The directory must be in the table. Errors: -ENOMEM */
MUST_CHECK int leased_dirs_put(struct leased_dirs *dirs,
                               uint64_t parent,
                               const char *name,
                               const struct leased_name *what);

/* Remove the name if it exists. */
void leased_dirs_unlink(struct leased_dirs *dirs,
                        uint64_t parent,
                        const char *name);

/* The next page to fetch from a directory's shard. */
struct leased_scan {
    uint64_t ino;
    uint64_t after;   /* cookie before its first entry */
    uint64_t version; /* private */
};

/* Choose the page. Returns false if no page would help, or if the directory is
 * not in the table. */
bool leased_dirs_plan_scan(const struct leased_dirs *dirs,
                           uint64_t ino,
                           struct leased_scan *ret_scan);

/* Add the page, which must reflect all changes made before
 * leased_dirs_plan_scan(). It is ignored if it may be out of date, and the same
 * page is planned again if memory runs out. */
void leased_dirs_add_page(struct leased_dirs *dirs,
                          const struct leased_scan *scan,
                          const Gabion__ReadDirReply *page);

/* Whether single lookups have cost so much that the next page is worth it. */
bool leased_dirs_should_scan(const struct leased_dirs *dirs, uint64_t ino);

/* The value to pass to leased_dirs_add_answer() for a lookup that starts now; 0
 * if the directory is not in the table. */
uint64_t leased_dirs_version(const struct leased_dirs *dirs, uint64_t ino);

/* Add the shard's answer to a lookup. It must reflect the removals made before
 * `version` was read; names that were added need not be in it. Returns false if
 * it may be out of date. Sets `answer->lease`. */
bool leased_dirs_add_answer(struct leased_dirs *dirs,
                            uint64_t ino,
                            uint64_t version,
                            struct name_answer *answer);

/* Record that the attributes of a name's inode are needed. Returns the name's
 * cookie if the previous such names came shortly before it in the listing, and
 * otherwise 0. */
uint64_t leased_dirs_note_stat(struct leased_dirs *dirs,
                               uint64_t parent,
                               const char *name);
