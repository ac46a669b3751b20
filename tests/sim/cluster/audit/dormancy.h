/* Dormant sessions (design/metadata.md). No other fault may be active. */
#pragma once

/* A mount with a lock, unsaved data and a removed open file is paused or cut
 * off for longer than its session and `orphan_after`. It must lose nothing, and
 * delay no other client. If one takes the lock, it must lose the lock and the
 * writes under it, and nothing else. */
void dormancy_check(void);

/* Evict the dormant mounts, which may keep removed files. */
void dormancy_evict_all(void);
