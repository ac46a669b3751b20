/* The events for inodes and buckets as they are now. Private to
 * gateway/events/. Paths begin with the bucket. Errors are those of delivery.h.
 */
#pragma once

#include "gateway/events/delivery.h"

/* Report the creation of the object at `path`, if `info` is one. */
MUST_CHECK int announce_object(struct delivery *delivery,
                               const char *path,
                               const struct fs_info *info);

/* Report the file at `path` when it is closed, or has been quiet for long. This
 * needs a current change. */
MUST_CHECK int announce_when_closed(struct delivery *delivery,
                                    const char *path,
                                    uint64_t ino);

/* Whether a file has been changed and not closed. The open changes outlast a
 * restart, unlike what the feed remembers. */
bool announce_awaits_close(const struct delivery *delivery, uint64_t ino);

/* Report a deletion without a version. */
MUST_CHECK int announce_deletion(struct delivery *delivery, const char *path);

/* Make up for a gap: report the current objects of all subscribers that have
 * changed or moved since about `delivery->complete_ns`. */
MUST_CHECK int announce_changed(struct delivery *delivery);
