/* Announcing writes to files that the mount does not own.
 *
 * Their data is committed later. If another mount had leased the file by then,
 * that commit would wait for its lease, and this mount's leases for the commit.
 * Two mounts could wait for each other in this way. An announcement recalls
 * such a lease before the write, and keeps a new one from being granted. */
#include "common/clock.h"
#include "common/hash_table.h"

#include "client/lease/leases_internal.h"

/* An announcement lasts 4 s. The rest of that time is for write-back. */
#define RENEW_MS 1500

/* Nothing else makes a write wait for an unreachable shard. */
#define TIMEOUT_MS 2000

#define N_WAYS 4u

/* The inode's slot, or else the one that it is to replace. */
static struct lease_writes *find_locked(struct leases *leases, uint64_t ino)
{
    struct lease_writes *oldest = NULL;

    for (uint64_t i = 0; i < N_WAYS; i++) {
        struct lease_writes *slot =
            &leases->writes[(hash_u64(ino) + i) % LEASE_WRITES_SLOTS];

        if (slot->ino == ino) {
            return slot;
        }
        if (oldest == NULL || slot->until_ms < oldest->until_ms) {
            oldest = slot;
        }
    }
    return oldest;
}

static bool is_announced(struct leases *leases, uint64_t ino)
{
    LOCK_GUARD(&leases->lock);
    const struct lease_writes *slot = find_locked(leases, ino);

    return slot->ino == ino && clock_mono_ms() < slot->until_ms;
}

void leases_announce_write(struct leases *leases, uint64_t ino)
{
    int rc;

    if (leases == NULL || inode_info_of(leases->config.inodes, ino).is_owned ||
        is_announced(leases, ino) || !leases_are_valid(leases) ||
        session_order_reach(leases->config.session,
                            meta_client_shard(leases->config.meta, ino)) !=
            SESSION_REACHES) {
        return;
    }
    rc = meta_client_announce_writes(leases->config.meta, ino,
                                     clock_mono_ms() + TIMEOUT_MS);
    (void)rc; /* the leader then ends a deadlock: lease_waits.h */
    LOCK_GUARD(&leases->lock);
    *find_locked(leases, ino) =
        (struct lease_writes){ ino, clock_mono_ms() + RENEW_MS };
}
