/* Late writes: data of a lost session (FileWrite.is_late). */
#pragma once

#include <stdint.h>

/* As FileWrite.known_mtime_ns: the file's mtime proves nothing, because the
 * mount replays an op that sets it. From feature level 2, the shard then
 * refuses the write if the data version has changed at all. */
constexpr int64_t LATE_MTIME_UNRELIABLE = INT64_MIN;
