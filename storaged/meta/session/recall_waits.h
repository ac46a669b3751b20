/* Which replies wait for the recall of shared leases: rule 3 in
 * shared_leases.h. Private to shared_leases.c, which serializes the calls.
 *
 * A session that changes an inode has a *wait* for each holder of a lease on
 * it, until the holder has released the lease or its term has ended. An op
 * changes several inodes atomically, so a session that reads one of them shares
 * all waits of the session that made the change. It records that as a single
 * *inherited* wait, whatever the number of holders.
 *
 * Each wait has a *ticket*, which is a sequence number. No call takes time
 * in proportion to the number of sessions, except of those that are waiting. */
#pragma once

#include <stdint.h>
#include <sys/queue.h>

#include "common/hash_table.h"

struct recall_waits_config {
    int64_t (*mono_ms)(void);
    /* Whether the holder has released the leases recalled up to `number`. */
    bool (*is_released)(void *context, uint64_t holder, uint64_t number);
    void *context; /* borrowed, for is_released */
};

/* The owner may read and increase `commit_seq` and `ticket`. The other members
 * are private. */
struct recall_waits {
    uint64_t commit_seq; /* grows with each commit */
    uint64_t ticket;     /* of the next wait */
    struct recall_waits_config config;
    struct hash_table queues_by_session; /* borrowed: struct wait_queue */
    LIST_HEAD(, wait_queue) queues;      /* owned */
    struct hash_table by_sessions;       /* borrowed: struct wait */
    struct hash_table changes_by_ino;    /* borrowed: struct change */
    STAILQ_HEAD(, change) changes;       /* owned, the oldest first */
    int64_t unknown_ms; /* until then, unrecorded waits may exist (ENOMEM) */
};

void recall_waits_init(struct recall_waits *waits,
                       const struct recall_waits_config *config);

/* Free all waits. The structure can be used again, and keeps its counters. */
void recall_waits_clear(struct recall_waits *waits);

/* Make the session wait until the holder has released the leases recalled up to
 * `number`, at most until `until_ms`. */
void recall_waits_add(struct recall_waits *waits,
                      uint64_t session,
                      uint64_t holder,
                      uint64_t number,
                      int64_t until_ms);

/* Record that the session changes the inode in the current commit, or that the
 * reply to it depends on the inode. */
void recall_waits_change(struct recall_waits *waits,
                         uint64_t session,
                         uint64_t ino);
void recall_waits_observe(struct recall_waits *waits,
                          uint64_t session,
                          uint64_t ino);

/* End the current commit, and free what is no longer needed. */
void recall_waits_commit(struct recall_waits *waits);

/* Whether the session still has a wait with a ticket below `ticket`. */
bool recall_waits_is_waiting(struct recall_waits *waits,
                             uint64_t session,
                             uint64_t ticket);

/* The same for any session. */
bool recall_waits_has_any(struct recall_waits *waits, uint64_t ticket);
