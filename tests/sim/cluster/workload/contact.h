/* For how long each client was cut off from a shard, as its heartbeats show.
 * The history of faults cannot decide that: in most runs some fault is active
 * all the time, and would excuse every loss. */
#pragma once

#include "tests/sim/cluster/mount/mount.h"

/* The current process has the result of a heartbeat. */
void contact_note(unsigned shard, int64_t sent_ns, bool is_accepted);

/* Whether the client may have been without its session, and so its leases and
 * locks, at some time since `from_ns` (durability.md, "Conflicts after a
 * pause"; clients.md, "Evicting a mount"). */
bool contact_may_have_expired(const struct mount *mount, int64_t from_ns);

/* Whether it may have stopped waiting for a shard (consistency.md, "Handing
 * work to another machine"). */
bool contact_may_have_skipped(const struct mount *mount, int64_t from_ns);
