/* The MD5 of a file that was not uploaded with one, computed on demand.
 *
 * It is stored in the file's annotation with the inode and content version that
 * it is valid for, so a write needs no invalidation. That changes neither the
 * ETag, the version id nor a time, and no diff or copy shows it.
 *
 * Nothing is stored for a small file, which is cheaper to read again, or for an
 * encrypted one, whose bytes could be guessed from their MD5. Those, and the
 * files that refuse changes, have only this gateway's cache. */
#pragma once

#include <stdint.h>

#include "gateway/store/object.h"

/* The MD5 of a file of up to this size is not stored. */
constexpr unsigned FILE_MD5_SMALL_SIZE = 128u << 10;

/* Get the MD5 of a regular file of object_open(), in DIGEST_MD5_SIZE bytes.
 * Reading stops at `deadline_ms` of clock_mono_ms(), but makes some progress.
 *
 * Errors: -EAGAIN the deadline has passed, and the next call continues; those
 *         of fs_reader_read() */
MUST_CHECK int file_md5_get(const struct s3_request *request,
                            const struct object *object,
                            int64_t deadline_ms,
                            uint8_t *ret_md5);
