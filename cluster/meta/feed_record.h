/* What shards and listeners agree on about proto/feed.proto. */
#pragma once

#include <stdint.h>

/* FeedRecord.flags of a RECORD_ENTRY. A RECORD_LINK may have the second. */
#define RECORD_IS_NEW       0x01u /* the inode has just been created, empty */
#define RECORD_IS_RENAMED   0x02u /* the op changes a second entry */
#define RECORD_IS_PUBLISHED 0x04u

/* Those of a RECORD_INODE. */
#define RECORD_HAS_DATA  0x08u
#define RECORD_HAS_ATTR  0x10u
#define RECORD_IS_CLOSED 0x20u

/* Set in the tie of a transaction. Other ties are unique only in their shard.
 */
#define RECORD_TIE_IS_SHARED (UINT64_C(1) << 63)

/* Of a ReadFeedNamesRequest, and of a NoteCloses op. */
#define FEED_INODES_MAX 4096u
