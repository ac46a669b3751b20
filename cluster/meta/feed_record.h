/* What shards and listeners agree on about proto/feed.proto. */
#pragma once

#include <stdint.h>

/* FeedRecord.flags of a RECORD_ENTRY. A RECORD_LINK may have the second. */
enum : unsigned {
    RECORD_IS_NEW = 0x01,     /* the inode has just been created, empty */
    RECORD_IS_RENAMED = 0x02, /* the op changes a second entry */
    RECORD_IS_PUBLISHED = 0x04,

    /* Those of a RECORD_INODE. */
    RECORD_HAS_DATA = 0x08,
    RECORD_HAS_ATTR = 0x10,
    RECORD_IS_CLOSED = 0x20,
};

/* From feature level 6. A RECORD_ENTRY may have any of these:
 *
 * - a command vacates the name, and is about to give it to another inode of the
 *   same type; or that inode gains it;
 * - the file that gains the name is still open for writing, which a RECORD_LINK
 *   may also state;
 * - the directory is sealed, so a conversion is removing its original. A
 *   RECORD_INODE with only this flag reports the sealing of a directory. */
constexpr unsigned RECORD_IS_VACATED = 0x040;
constexpr unsigned RECORD_IS_OPEN = 0x080;
constexpr unsigned RECORD_IS_SEALED = 0x100;

/* Op.feed_flags may have the first two of these, and the following: the op is
 * of a command, which leaves no finished file open. */
constexpr unsigned FEED_OP_OF_COMMAND = 0x200;

/* Set in the tie of a transaction. Other ties are unique only in their shard.
 */
constexpr uint64_t RECORD_TIE_IS_SHARED = UINT64_C(1) << 63;

/* Of a ReadFeedNamesRequest, and of a NoteCloses op. */
constexpr unsigned FEED_INODES_MAX = 4096;
