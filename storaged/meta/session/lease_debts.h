/* Which replies wait for the recall of shared leases: rule 3 in
 * shared_leases.h. Private to shared_leases.c, which serializes the calls.
 *
 * A session that changes an inode has a *debt* for each holder of a lease on
 * it, until the holder has released the lease or its term has ended. An op
 * changes several inodes atomically, so a session that reads one of them waits
 * for all debts of the session that made the change. It records that as a
 * single *inherited* debt, whatever the number of holders.
 *
 * Each debt has a *ticket*, which grows from debt to debt. No call takes time
 * in proportion to the number of sessions, except of those that are in debt. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/hash_table.h"

struct lease_debts_config {
    int64_t (*mono_ms)(void);
    /* Whether the holder has released the leases recalled up to `number`. */
    bool (*is_released)(void *context, uint64_t holder, uint64_t number);
    void *context; /* borrowed, for is_released */
};

/* The owner may read and increase `commit_seq` and `ticket`. The other members
 * are private. */
struct lease_debts {
    uint64_t commit_seq; /* grows with each commit */
    uint64_t ticket;     /* of the next debt */
    struct lease_debts_config config;
    struct hash_table queues_by_session; /* borrowed: struct wait_queue */
    LIST_HEAD(, wait_queue) queues;      /* owned */
    struct hash_table by_sessions;       /* borrowed: struct debt */
    struct hash_table changes_by_ino;    /* borrowed: struct change */
    STAILQ_HEAD(, change) changes;       /* owned, the oldest first */
    int64_t unknown_ms; /* until then, unrecorded debts may exist (ENOMEM) */
};

void lease_debts_init(struct lease_debts *debts,
                      const struct lease_debts_config *config);

/* Free all debts. The structure can be used again, and keeps its counters. */
void lease_debts_clear(struct lease_debts *debts);

/* Make the session wait until the holder has released the leases recalled up to
 * `number`, at most until `until_ms`. */
void lease_debts_add(struct lease_debts *debts,
                     uint64_t session,
                     uint64_t holder,
                     uint64_t number,
                     int64_t until_ms);

/* Record that the session changes the inode in the current commit, or that the
 * reply to it depends on the inode. */
void lease_debts_change(struct lease_debts *debts,
                        uint64_t session,
                        uint64_t ino);
void lease_debts_observe(struct lease_debts *debts,
                         uint64_t session,
                         uint64_t ino);

/* End the current commit, and free what is no longer needed. */
void lease_debts_commit(struct lease_debts *debts);

/* Whether the session still has a debt with a ticket below `ticket`. */
bool lease_debts_is_waiting(struct lease_debts *debts,
                            uint64_t session,
                            uint64_t ticket);
