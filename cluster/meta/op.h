/* What cluster/meta/op_table.h declares about a metadata op, as far as several
 * layers need it. Pure. */
#pragma once

#include "proto/metadata.pb-c.h"

enum op_trait {
    /* The origins of the op. */
    OP_BY_CLIENT = 1 << 0,      /* implied by a row in OP_CLIENT_ROWS */
    OP_BY_LEADER = 1 << 1,      /* without a session; must be idempotent */
    OP_BY_COORDINATOR = 1 << 2, /* in place of a client's op, in its session */
    OP_BY_PEER = 1 << 3,        /* another shard sends it to the leader */

    OP_TXN = 1 << 4,       /* is a phase of two-phase commit */
    OP_ORPHANS = 1 << 5,   /* may leave orphans, so it wakes the reaper */
    OP_FREES = 1 << 6,     /* may leave garbage, so it wakes the collector */
    OP_UNMETERED = 1 << 7, /* no rate limit: a delay would block others */

    /* The attributes in its result get no shared lease, because clients do not
     * cache them or they belong to other shards. */
    OP_UNCACHED = 1 << 8,

    /* Changes attributes or a range of its home inode. A mount refuses the op
     * after it has lost a lock on that file. */
    OP_EDITS = 1 << 9,

    /* Comes in long runs that change the same few directories, whose updates
     * are merged. Of the rows of rare_rows.h, it may insert only cuts, extras
     * and trash entries. */
    OP_MERGES = 1 << 10,

    OP_LEASES = 1 << 11, /* takes or ends leases for which sessions queue */
};

enum op_permission {
    OP_FOR_NODES,      /* internal and unknown ops */
    OP_FOR_UNCONFINED, /* as OP_FOR_WRITERS, but not for confined clients */
    OP_FOR_WRITERS,    /* not for read-only clients, nor in a mirror's target */
    OP_FOR_READERS,    /* for every client */
};

/* What happens if an op that has been applied is sent in another session. */
enum op_repeat {
    REPEAT_HARMS,      /* it may undo what others have done since */
    REPEAT_HARMLESS,   /* it changes nothing, and may fail with any error */
    REPEAT_RECOGNIZED, /* it fails with EEXIST */
};

/* The failure of a deferred op that loses nothing: lost_reply_is_no_loss(). */
enum op_excuse {
    EXCUSE_NONE,
    EXCUSE_GONE,    /* the inode or xattr no longer exists */
    EXCUSE_NAMED,   /* the inode has the name already */
    EXCUSE_REMOVED, /* the name is gone */
};

/* How a client treats an op that it has to send again. */
struct op_replay {
    enum op_repeat repeat;
    enum op_excuse excuse;
    bool may_lose_data; /* if it is refused after its call has returned */
    int moved_error;    /* if its slot has moved; 0: send it to the new shard */
};

struct op_replay op_replay(const Gabion__Op *op);

/* Whether the op has one of the `traits`. An unknown op has none. */
bool op_has(const Gabion__Op *op, unsigned traits);

/* Whether another shard may send the op. */
bool op_is_of_peer(const Gabion__Op *op);

enum op_permission op_permission(const Gabion__Op *op);

/* The inode that determines the op's shard; 0 if there is none or several. */
uint64_t op_home(const Gabion__Op *op);

/* The inodes on which a client needs the op's permission. */
size_t op_n_inodes(const Gabion__Op *op);
uint64_t op_inode(const Gabion__Op *op, size_t i);

/* The name that the op changes in its home directory, or NULL. The other inode
 * of such an op is the one that it names, or a rename's new parent; or 0. */
const ProtobufCBinaryData *op_entry_name(const Gabion__Op *op);
uint64_t op_other_inode(const Gabion__Op *op);

/* The data version that a Link or Rename requires of its file; otherwise 0. */
uint64_t op_required_version(const Gabion__Op *op);

/* The feature level that an op with Op.cross_shard needs for that, in all its
 * shards and in the one that receives it. */
uint32_t op_cross_shard_level(const Gabion__Op *op);
