/* Copies a metadata database to a separate file, in small steps, while the
 * database is in use.
 *
 * All steps copy the state as of meta_copy_begin(). A read transaction stays
 * open until the copy is ready, so the write-ahead log cannot be reset
 * meanwhile. Every read of the file is verified against the checksums of its
 * chunks. The file is not durable: a crash leaves it behind, unusable.
 *
 * One thread at a time. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/db/meta_db.h"

/* Size of the chunks in which a copy is read and sent; the last one is
 * shorter. */
constexpr unsigned META_COPY_CHUNK = 1u << 20;

struct meta_copy;

struct meta_copy_state {
    uint64_t applied; /* index of the last entry in the copy */
    uint64_t size;    /* bytes; an estimate until the copy is ready */
    uint64_t made;    /* bytes written to the file so far */
    uint32_t total;   /* meta_copy_total() of all chunks, once ready */
    bool is_ready;
};

/* Begin to copy the database to `file`, which is replaced. `db` is borrowed
 * until the copy is ready or freed. Errors: -ENOSPC less than `reserve` bytes
 * would remain free on the filesystem; -EREMCHG the database has not applied
 * the entry `applied_min`; -EIO, -EBADMSG, -ENOMEM */
MUST_CHECK int meta_copy_begin(struct meta_db *db,
                               const char *file,
                               uint64_t applied_min,
                               uint64_t reserve,
                               struct meta_copy **ret_copy);

/* Do a few milliseconds of work on a copy that is not ready. After a failure
 * only meta_copy_free() may be called. Errors: those of meta_copy_begin() */
MUST_CHECK int meta_copy_step(struct meta_copy *copy);

void meta_copy_get_state(const struct meta_copy *copy,
                         struct meta_copy_state *ret_state);

/* Read the chunk at `offset`, a multiple of META_COPY_CHUNK below the size,
 * from a copy that is ready. `data` has room for META_COPY_CHUNK bytes. Errors:
 * -EIO; -EBADMSG checksum mismatch */
MUST_CHECK int meta_copy_read(const struct meta_copy *copy,
                              uint64_t offset,
                              uint8_t *data,
                              size_t *ret_size,
                              uint32_t *ret_checksum);

/* Close and remove the file. NULL is allowed. */
void meta_copy_free(struct meta_copy *copy);

/* The checksum of a whole copy: the CRC32C of its chunks' checksums, encoded as
 * little-endian numbers. */
uint32_t meta_copy_total(const uint32_t *checksums, size_t n);

/* Check that the filesystem of `path`, which need not exist, has room for
 * `size` more bytes plus `reserve`. Errors: -ENOSPC; -EIO, -ENOMEM */
MUST_CHECK int meta_copy_check_space(const char *path,
                                     uint64_t size,
                                     uint64_t reserve);
