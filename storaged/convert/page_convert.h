/* Adds page checksums to databases that a release without them has written.
 *
 * Such a release can use a database with trailers, but does not update them. So
 * checksums prove nothing about a file that it may have written since. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/feature.h"

/* Whether a superblock of this level keeps such releases out. */
static inline bool page_convert_is_protected(uint32_t feature_level)
{
    return feature_level >= FEATURE_LEVEL_INTEGRITY;
}

/* Make every page of the database `path`, which is not open, carry a valid
 * checksum. A database without trailers is rewritten, which needs room for a
 * second copy. Its content is first verified by SQLite's integrity_check.
 *
 * With `is_protected`, no release without checksums can have written a database
 * that has trailers, and such a database is left alone. Otherwise checksums
 * that do not match are replaced, again after an integrity_check, and the seal
 * is removed. A database whose seal marks it as damaged is always left alone.
 *
 * After a crash or an error the content is unchanged, and the call can be
 * repeated. Errors: -ENOENT; -EBADMSG it is damaged; -ENOSPC, -EIO, -ENOMEM */
MUST_CHECK int page_convert(const char *path, bool is_protected);

/* page_convert() for a private copy of a shard database of unknown origin. The
 * copy is protected if it has a format that only releases with checksums open.
 */
MUST_CHECK int page_convert_shard_copy(const char *path);
