/* The events for the keys below a directory that the current change has moved.
 * Private to gateway/events/. Paths begin with the bucket. Errors are those of
 * delivery.h. */
#pragma once

#include "gateway/events/delivery.h"

/* Report each object that was in or below the directory at that time as deleted
 * from below `old_path`, and as created below `path`. Either is NULL if it is
 * outside the buckets. */
MUST_CHECK int moved_tree_announce(struct delivery *delivery,
                                   uint64_t directory,
                                   const char *old_path,
                                   const char *path);

/* The change is a command's removal of a file whose name it will fill again. */
MUST_CHECK int moved_tree_note_vacancy(struct delivery *delivery);

/* The change gives its path to an inode. */
void moved_tree_end_vacancy(struct delivery *delivery);
