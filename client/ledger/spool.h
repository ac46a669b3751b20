/* The mapped files of a journal: its segments, and the buffers of stripes.
 *
 * New pages of a file cost far more than a copy, so files are used again. That
 * destroys what they had, so a file is reused or deleted only after the disk
 * has a number of settled changes above all that it concerns (J2). A file is
 * deleted before Linux would write it back, and so normally never reaches the
 * disk.
 *
 * Thread-safe. No other lock is taken while the spool's is held. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"
#include "common/hash_table.h"

#include "client/ledger/handover_marks.h"

/* The bound on all files of a journal. */
constexpr size_t SPOOL_SIZE_MAX = (size_t)1 << 30;

/* Only a file of up to this size can be found by an address inside it. */
constexpr size_t SPOOL_SHARED_SIZE = (size_t)4 << 20;

enum spool_kind {
    SPOOL_LOG,
    SPOOL_DATA
};

struct spool;

struct spool_file {
    uint8_t *bytes REBUILT; /* owned: the mapping */
    size_t size REBUILT;
    uint64_t number REBUILT; /* in its name */
    enum spool_kind kind REBUILT;

    /* Private. */
    struct spool *spool REBUILT; /* borrowed */
    unsigned refs REBUILT;
    uint64_t last_change REBUILT; /* the highest that it concerns */
    int64_t created_ms HINT;
    int64_t released_ms HINT;
    struct hash_link by_address;
    TAILQ_ENTRY(spool_file) link; /* while it has no reference */
};

/* Map the files that the directory has already. They concern no change above
 * `last_change`. `dir` is borrowed. Errors: -ENOMEM; those of open(2) */
MUST_CHECK int spool_new(int dir,
                         uint64_t last_change,
                         struct spool **ret_spool);

/* Unmap the files, and leave them on the disk. NULL is allowed. */
void spool_free(struct spool *spool);

/* Take a file with one reference. Errors: -EDQUOT the spool has reached its
 * bound; those of open(2), fallocate(2) and mmap(2), for a second afterwards */
MUST_CHECK int spool_take(struct spool *spool,
                          enum spool_kind kind,
                          size_t size,
                          struct spool_file **ret_file);

/* Add a reference for a record of change `change` or an earlier one, or with 0
 * for a part of its memory. */
void spool_hold(struct spool_file *file, uint64_t change);
void spool_release(struct spool_file *file); /* NULL is allowed */

/* The file that is mapped at this address, or NULL. */
struct spool_file *spool_find(struct spool *spool, const uint8_t *bytes);

/* The file after `file`, or the first for NULL; NULL at the end. Only while no
 * other thread uses the spool. */
struct spool_file *spool_next(struct spool *spool,
                              const struct spool_file *file);

/* Whether more files would become free if the disk had this number. */
bool spool_awaits(struct spool *spool, uint64_t settled);

/* The disk has this number. */
void spool_set_settled(struct spool *spool, uint64_t settled);

/* Whether a file is so old that it should be released, and deleted. */
bool spool_is_old(const struct spool_file *file);

/* Delete the free files that are old or have been unused for so long. Returns
 * whether any file remains. */
bool spool_trim(struct spool *spool, int64_t unused_ms);

/* The bytes in all files, and in those that are not free. */
size_t spool_size(struct spool *spool);
size_t spool_busy_size(const struct spool *spool);
