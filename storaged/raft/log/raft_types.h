/* Types shared by the Raft log store, messages and groups: entries, members,
 * snapshot pointers, and a replica's persistent state.
 *
 * A *group* is one shard's set of replicas. A *replica* has a random id that
 * identifies one history of votes and entries. The id is never reused, not even
 * after the replica's disk has been wiped. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/err.h"

constexpr unsigned RAFT_MEMBERS_MAX = 15;
constexpr unsigned RAFT_DATA_MAX = 16u << 20; /* bytes in one entry */

/* Numbered as libraft does; the numbers are on disk and on the wire. */
enum entry_kind {
    ENTRY_OPS = 1, /* for the state machine */
    ENTRY_NOOP,    /* marks the start of a leader's term */
    ENTRY_CHANGE,  /* a new membership, see raft_members.h */
};

struct log_entry {
    uint64_t index; /* from 1 */
    uint64_t term;  /* from 1; never decreases as the index grows */
    enum entry_kind kind;
    uint32_t size; /* of the data; set in an entry_list and by raft_log */
    /* counted reference; immutable; NULL only after entry_list_release() or
     * raft_log_load_outline() */
    struct buf *data;
    /* private to raft_group: serial of the write that stores the entry */
    uint64_t serial;
};

/* Numbered as libraft does. */
enum member_role {
    MEMBER_STANDBY, /* receives the log, has no vote */
    MEMBER_VOTER,
    MEMBER_IDLE, /* receives no log, has no vote: RAFT_SPARE */
};

struct raft_member {
    uint64_t id;   /* of the replica, not 0 */
    uint32_t node; /* the node that hosts it */
    enum member_role role;
};

struct raft_members {
    struct raft_member member[RAFT_MEMBERS_MAX]; /* ids differ */
    size_t n;
};

/* A snapshot is only a pointer: the state machine's own database is durable up
 * to and including `index`. */
struct raft_snapshot_ref {
    uint64_t index; /* 0: there is none */
    uint64_t term;  /* of the entry `index` */
    uint64_t members_index;
    struct raft_members members; /* as of `index`, from entry members_index */
};

/* A replica's persistent state, apart from its state machine. The entries are
 * consecutive. The first has index 1 without a snapshot, and at most
 * snapshot.index + 1 with one. The last, if any, has at least
 * snapshot.index. */
struct raft_saved {
    uint64_t replica;
    uint64_t term; /* 0: nothing has happened yet */
    uint64_t vote; /* replica voted for in `term`, 0: none */
    struct raft_snapshot_ref snapshot;
    /* owned, n_entries; those that have been applied may lack their data */
    struct log_entry *entries;
    size_t n_entries;
};

/* A value for `drop_to` that drops all stored entries. */
constexpr uint64_t RAFT_WHOLE_LOG = UINT64_MAX;

/* A write that a replica requests. Its parts are applied atomically, in the
 * order of the members. A group's writes become durable in serial order. */
struct raft_write {
    uint64_t serial; /* consecutive, from 1 */
    bool has_vote;   /* term and vote change */
    uint64_t term;
    uint64_t vote;
    uint64_t from;                   /* not 0: drop stored entries >= from */
    const struct log_entry *entries; /* then append these; borrowed */
    size_t n_entries;
    const struct raft_snapshot_ref *snapshot; /* not NULL: replace; borrowed */
    uint64_t drop_to; /* with a snapshot: drop entries <= drop_to */
};

/* Validate a loaded state against the rules of struct raft_saved. Returns 0, or
 * -EBADMSG with the reason in `msg`. */
MUST_CHECK int raft_saved_check(const struct raft_saved *saved,
                                struct errmsg *msg);

/* Free entries; zeroes `saved`. */
void raft_saved_close(struct raft_saved *saved);

/* Create the initial state of a replica of a new group: term 1, with the
 * members as entry 1. It is identical on all replicas except for the id. At
 * least one member must be a voter. The caller must write it (raft_log_add())
 * before the group starts.
 * Errors: -EINVAL no voter; -ENOMEM */
MUST_CHECK int raft_saved_bootstrap(uint64_t replica,
                                    const struct raft_members *members,
                                    struct raft_saved *ret_saved);
