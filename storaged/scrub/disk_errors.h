/* The count of a disk's *errors*: the blocks that readers, scrub or compaction
 * have found damaged. It is saved in the block index, so it stays with the
 * disk. The bad sectors of databases are errors too, but are saved apart
 * (sector_count.h). Times are in seconds since the epoch. Not thread-safe. */
#pragma once

#include <stdint.h>

#include "storaged/block/block_store.h"
#include "storaged/state/sector_count.h"

/* One bad sector can damage two blocks, and is no reason for either limit. */
/* Of `n_unscrubbed`: scrub the disk now. */
constexpr unsigned DISK_ERRORS_TO_SCRUB = 3;

/* Of `n_recent`: the disk is failing. */
constexpr unsigned DISK_ERRORS_TO_FAIL = 5;

struct disk_errors {
    uint64_t n_total;
    uint64_t n_recent;
    uint64_t n_unscrubbed; /* recent, and since the last scrub at full speed */
    uint64_t last_s;       /* of the latest error */
};

/* Add `n_new` errors, or let old ones expire. Returns whether a count changed.
 */
bool disk_errors_update(struct disk_errors *errors,
                        uint64_t n_new,
                        uint64_t now_s);

/* Add the bad sectors of the databases in the data directory `data` to
 * `*errors`. Those of a separate disk for the metadata are added to
 * `*metadata_errors`. They count as unscrubbed if the latest is from after
 * `scrubbed_s`. */
void disk_errors_add_databases(const char *data,
                               uint64_t scrubbed_s,
                               struct disk_errors *errors,
                               struct disk_errors *metadata_errors);

bool disk_errors_is_failing(const struct disk_errors *errors);

/* Errors: those of block_store_get_variables() */
MUST_CHECK int disk_errors_load(struct block_store *store,
                                struct disk_errors *ret_errors);

/* Errors: those of block_store_set_variables() */
MUST_CHECK int disk_errors_save(struct block_store *store,
                                const struct disk_errors *errors);

/* If `data` has just been copied to its disk, replace `*errors` by a count that
 * only calls for a scrub. Errors: those of disk_errors_save() */
MUST_CHECK int disk_errors_follow_copy(struct block_store *store,
                                       const char *data,
                                       struct disk_errors *errors);
