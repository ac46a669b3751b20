/* What segment_set.c and segment_append.c share. The caller of each function
 * holds the set's lock. */
#pragma once

#include "storaged/block/segment_set.h"

/* Make sure that there is an active segment with an open file and room for
 * `size` bytes. Errors: -EAGAIN the lock was released meanwhile, so the caller
 * must start over; those of segment_set_reserve() */
MUST_CHECK int segment_set_prepare_locked(struct segment_set *set,
                                          uint32_t size);

/* Record that a segment with an open file needs a sync. */
void segment_set_mark_dirty_locked(struct segment_set *set,
                                   struct segment *segment);

/* Return the offset below which nothing more will be written to a segment. It
 * is within the file. `*ret_is_idle`, unless NULL, reports that the segment has
 * no reservation and no run. */
uint32_t segment_set_completed_locked(const struct segment_set *set,
                                      const struct segment *segment,
                                      bool *ret_is_idle);
