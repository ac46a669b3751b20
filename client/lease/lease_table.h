/* The exclusive leases of this mount, of all kinds, and their states
 * (docs/design/leases.md):
 *
 *     none ──► taking ──► held ──► recalled ──► returning ──► none
 *
 * A thread that moves a lease to "taking" or "returning" has it to itself until
 * lease_table_settle(). Requests for one inode therefore never cross, and those
 * for different inodes never wait for each other.
 *
 * In-memory only. Thread-safe; its lock is taken after all others. Times are
 * those of clock_mono_ms(). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/meta/byte_set.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/inode/inode.h"

/* What a lease covers, apart from the locks of a file. */
enum lease_kind {
    LEASE_NOTHING,
    LEASE_DIRECTORY,
    LEASE_FILE,
    LEASE_RANGES,
    LEASE_UNUSED /* the shard may have granted it, but it has no local state */
};

/* A lease as granted by its shard. */
struct lease_grant {
    Gabion__Attr attr CACHED;         /* of the inode, when granted */
    inode_stamp request_stamp CACHED; /* taken before the request */
    uint64_t session CACHED;          /* the holder */
};

/* The part of a lease that belongs to the thread that takes or returns it. */
struct lease {
    uint64_t ino SAVED_AS(ino);
    enum lease_kind kind RECOVERED;
    bool has_locks REBUILT;
    /* The shard may still have the lease of its locks. */
    bool had_locks RECOVERED;
    bool is_brief HINT;         /* its turn ends with the first change */
    uint64_t n_changes HINT;    /* counted by lease_table_use() */
    struct inode *inode CACHED; /* counted, to keep a file owned; or NULL */
    /* Owned: of a directory leased ahead; or NULL. */
    struct lease_grant *grant CACHED;
};

struct lease_table;
struct ledger;

/* `root` is the mounted directory. Errors: -ENOMEM */
MUST_CHECK int lease_table_new(uint64_t root,
                               struct ledger *ledger,
                               struct lease_table **ret_table);
void lease_table_free(struct lease_table *table); /* NULL is allowed */

/* Begin to take a lease on the inode, after waiting for a request in progress
 * or for the return that is due. Returns NULL at `deadline_ms` or when out of
 * memory. With a deadline of 0, the inode must have no lease at all. */
struct lease *lease_table_begin_take(struct lease_table *table,
                                     uint64_t ino,
                                     uint32_t shard,
                                     int64_t deadline_ms);

/* Wait as lease_table_begin_take() does. Returns whether the inode still has a
 * lease then, in any state. */
bool lease_table_await_return(struct lease_table *table,
                              uint64_t ino,
                              int64_t deadline_ms);

/* Begin to return the inode's lease. Returns NULL if it has none. */
struct lease *lease_table_begin_return(struct lease_table *table, uint64_t ino);

bool lease_table_is_returning(struct lease_table *table, uint64_t ino);

/* End the taking or the return. `shard` is that of the inode by now. The lease
 * is freed if it covers nothing. Returns whether it has been recalled
 * meanwhile. */
bool lease_table_settle(struct lease_table *table,
                        struct lease *lease,
                        uint32_t shard);

/* A deferred op creates the directory with a lease, or removes it. */
void lease_table_add(struct lease_table *table, uint64_t ino, uint32_t shard);
void lease_table_remove(struct lease_table *table, uint64_t ino);

/* Record a lookup or a change under the inode's lease, if it has one. Returns
 * whether that is the first change under a file lease. */
bool lease_table_use(struct lease_table *table, uint64_t ino, bool is_change);

/* The shard has recalled the lease, of which there may be no record. */
void lease_table_recall(struct lease_table *table,
                        uint64_t ino,
                        uint32_t shard,
                        uint32_t turn_ms);

/* The range leases of one file. The last one must be for the whole file. */
constexpr unsigned LEASE_RANGES_MAX = 64;

/* Add a range lease of the session to a lease that is being taken. Errors:
 * -ENOMEM */
MUST_CHECK int lease_table_add_range(struct lease_table *table,
                                     struct lease *lease,
                                     uint64_t session,
                                     struct byte_set bytes);

/* Forget the ranges of a lease that is being returned, and wait until
 * `deadline_ms` for the writes under them. Returns whether all have ended. */
bool lease_table_end_ranges(struct lease_table *table,
                            struct lease *lease,
                            int64_t deadline_ms);

size_t lease_table_count_ranges(struct lease_table *table,
                                uint64_t ino,
                                uint64_t session);

/* Whether a range lease of the session covers `bytes`, which are one range. */
bool lease_table_covers(struct lease_table *table,
                        uint64_t ino,
                        uint64_t session,
                        struct byte_set bytes);

/* As lease_table_covers(). If so, the caller must end the write. */
bool lease_table_begin_write(struct lease_table *table,
                             uint64_t ino,
                             uint64_t session,
                             struct byte_set bytes);
void lease_table_end_write(struct lease_table *table, uint64_t ino);

constexpr unsigned LEASE_BATCH_MAX = 1024;

/* Leases of one shard, which the caller must return and settle. */
struct lease_batch {
    uint32_t shard;
    size_t n;
    size_t n_recalled; /* the first ones */
    struct lease *leases[LEASE_BATCH_MAX];
};

/* Collect the shard's recalled leases whose turn is over, and idle ones that
 * the other mount probably needs next. Returns when the next turn may end, or
 * INT64_MAX. */
int64_t lease_table_collect_recalled(struct lease_table *table,
                                     uint32_t shard,
                                     struct lease_batch *ret_batch);

/* Collect idle leases; if `needs_room`, at least the least recently used
 * directory. Returns whether any others can become idle. */
bool lease_table_collect_idle(struct lease_table *table,
                              bool needs_room,
                              struct lease_batch *ret_batch);

/* The number of leases from the shard, in any state. */
size_t lease_table_count(struct lease_table *table, uint32_t shard);

/* Call `visit` for each lease, with the table locked.
 * Errors: -EAGAIN one is being taken or returned */
MUST_CHECK int lease_table_visit(struct lease_table *table,
                                 void (*visit)(void *context,
                                               const struct lease *lease),
                                 void *context);
