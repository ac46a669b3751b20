/* The deletions that the scan of a moved directory misses. Private to
 * gateway/events/. All functions are about the delivery's current change. Paths
 * begin with the bucket. Errors are those of delivery.h. */
#pragma once

#include "gateway/events/delivery.h"

/* The change has moved a directory, which has just been scanned. */
MUST_CHECK int former_keys_note_move(struct delivery *delivery,
                                     const char *old_path,
                                     const char *path);

/* The changed inode leaves `path`. Report the deletion of the keys that it had
 * before the noted moves of the directories above it. */
MUST_CHECK int former_keys_send(struct delivery *delivery, const char *path);

/* After the scan of a directory that has left the buckets, or was a bucket:
 * report the keys that have left it since the change as deleted too. */
MUST_CHECK int former_keys_send_departed(struct delivery *delivery,
                                         const char *old_path);

/* The change is a command's removal of a file whose name it will fill again. */
MUST_CHECK int former_keys_note_vacancy(struct delivery *delivery);

/* The change gives its path to an inode. */
void former_keys_end_vacancy(struct delivery *delivery);

/* Report the vacant keys below a moved directory as deleted. */
MUST_CHECK int former_keys_send_vacant(struct delivery *delivery,
                                       const char *old_path);
