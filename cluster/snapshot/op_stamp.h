/* A *stamp* shows which client made the last change of an inode. The client
 * moves the times of its ops back by up to 10 ms, so that their last digits are
 * its stamp, and the shards store those times as ctimes. Another client's time
 * has a given stamp with a chance of 1 in 40,000. Pure. */
#pragma once

#include "proto/metadata.pb-c.h"

/* Derive a stamp, which is never 0, from any number. */
uint32_t op_stamp_of(uint64_t seed);

/* Stamp all ops, unless `stamp` is 0. Doing so again changes nothing. */
void op_stamp_apply(Gabion__SubmitRequest *request, uint32_t stamp);

bool op_stamp_matches(int64_t ctime_ns, uint32_t stamp);
