/* A copy of a metadata database in a file of its own, made in small steps while
 * the database is in use.
 *
 * All steps copy the state as of the begin: a read transaction stays open until
 * the copy is ready, so that the write-ahead log cannot be started over
 * meanwhile. The file is checked against checksums of its chunks whenever it is
 * read. It is not durable: whoever is killed leaves it behind, worthless.
 *
 * One thread at a time. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/db/meta_db.h"

/* The chunks that a copy is read and travels in; the last one is shorter. */
#define META_COPY_CHUNK (1u << 20)

struct meta_copy;

struct meta_copy_state {
    uint64_t applied; /* of the copy */
    uint64_t size;    /* bytes; while not ready what is expected */
    uint64_t made;    /* of them, those that are in the file */
    uint32_t total;   /* meta_copy_total() of all chunks, once ready */
    bool is_ready;
};

/* Begin to copy the database to `file`, which is replaced. `db` is borrowed
 * until the copy is ready or freed. Nothing is begun when less than `reserve`
 * bytes of the filesystem would be left, or when the database has not applied
 * the entry `applied_min`. Errors: -ENOSPC; -EREMCHG not applied; -EIO,
 * -EBADMSG, -ENOMEM */
MUST_CHECK int meta_copy_begin(struct meta_db *db,
                               const char *file,
                               uint64_t applied_min,
                               uint64_t reserve,
                               struct meta_copy **ret_copy);

/* Do some milliseconds' work on a copy that is not ready. On failure only
 * meta_copy_free() is left. Errors as above. */
MUST_CHECK int meta_copy_step(struct meta_copy *copy);

void meta_copy_get_state(const struct meta_copy *copy,
                         struct meta_copy_state *ret_state);

/* Read the chunk at `offset`, a multiple of META_COPY_CHUNK below the size, of
 * a copy that is ready. `data` has room for META_COPY_CHUNK. Errors: -EIO;
 * -EBADMSG not what was written */
MUST_CHECK int meta_copy_read(const struct meta_copy *copy,
                              uint64_t offset,
                              uint8_t *data,
                              size_t *ret_size,
                              uint32_t *ret_checksum);

/* Close and remove the file. NULL is allowed. */
void meta_copy_free(struct meta_copy *copy);

/* The checksum of a whole copy: that of the checksums of its chunks (CRC32C),
 * as little-endian numbers. */
uint32_t meta_copy_total(const uint32_t *checksums, size_t n);

/* Whether the filesystem of the file `path`, which need not be there, has room
 * for `size` bytes more and `reserve` besides. Errors: -ENOSPC; -EIO, -ENOMEM
 */
MUST_CHECK int meta_copy_check_room(const char *path,
                                    uint64_t size,
                                    uint64_t reserve);
