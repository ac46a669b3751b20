/* Extents, commits and the metadata interface, shared by the data path and the
 * file layer (client/file/file.h). */
#pragma once

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"
#include "common/op_flags.h"

#include "client/data/extent_map.h"

constexpr unsigned FILE_INLINE_MAX = 16384;

/* A range of a file in a commit. */
struct extent {
    uint64_t offset; /* in the file */
    uint64_t length; /* > 0 */
    uint64_t object_offset;
    uint32_t object;     /* index into the objects of the same list; unused when
                            data is set */
    const uint8_t *data; /* inline bytes, or NULL */
    struct source *source; /* borrowed: of the object, for the cached layout */
};

/* The attributes of a file that describe its data. */
struct file_attr {
    uint64_t size;
    uint64_t allocated; /* bytes covered by extents */
    uint64_t unwritten; /* this and the next four are as in Attr */
    uint64_t reserved;
    uint64_t preallocated_from;
    uint64_t preallocated_to;
    bool preallocated_has_gaps;
    bool is_space_estimated TRANSIENT; /* see file_overlay_attr() */
    int64_t mtime_ns SAVED_AS(mtime_ns);
    int64_t ctime_ns CACHED;
    uint64_t data_version; /* changes whenever the data changes */
    uint64_t attr_version SAVED_AS(attr_version); /* as in Attr */
    bool is_nameless CACHED;
};

/* Attributes set by applications, to be committed with the data. */
struct file_set {
    uint32_t valid; /* SET_ATTR_* */
    uint32_t mode;  /* permissions only */
    uint32_t uid;
    uint32_t gid;
    int64_t atime_ns;
    int64_t mtime_ns SAVED_AS(mtime_ns);
    int64_t ctime_ns;           /* time of the last setattr or write; or 0 */
    int64_t birth_ns TRANSIENT; /* as in SetAttr; mounts never set it */
};

/* Extents per page of a layout: for a random access, and for a page that
 * continues the previous one. */
constexpr unsigned LAYOUT_PAGE_SHORT = 256;
constexpr unsigned LAYOUT_PAGE_LONG = 2048;

/* A page of a file's committed extents. */
struct layout {
    struct file_attr attr;
    struct extent_map extents; /* the owner of the page clears it */
    size_t n_extents; /* that the shard has sent; the map may merge some */
    uint64_t end;     /* of the range that it describes, or UINT64_MAX */
};

/* The state of the file, as known to this mount, on which a write is based. */
struct file_basis {
    bool is_late; /* it has outlived its lease, lock or session: must not
                     replace what other mounts have written since */
    uint64_t data_version; /* UINT64_MAX: unknown */
    uint64_t attr_version;
    int64_t mtime_ns;
};

/* The first and the last change in some pending data (ledger_changes.h). Zeros:
 * there is none, or the client has no ledger. */
struct file_changes {
    uint64_t first;
    uint64_t last;
};

/* New data of one file, to be committed. */
struct file_write {
    uint64_t ino;
    const struct extent *extents; /* in file order, not overlapping */
    size_t n_extents;
    uint64_t end;   /* the file is at least this long afterwards */
    bool sets_size; /* it is exactly that long */
    const struct extent_map *holes;        /* punched first; may be NULL */
    const struct extent_map *preallocated; /* added last; may be NULL */
    int64_t mtime_ns;                      /* 0: unchanged */
    struct file_set set;                   /* except mtime and ctime */
    struct file_basis basis;
    struct file_changes changes;
    bool is_encrypted; /* inline data must be encrypted */
    bool has_default_policy;
    bool is_open; /* as in FileWrite */
};

/* The last write to a file by any client. */
struct file_last_write {
    uint64_t data_version; /* that it has left; 0: not known */
    bool is_own;           /* it was by this mount */
};

/* New data of files of one shard, committed atomically. A commit is durable
 * once the shard has replied. */
struct file_commit {
    const struct object_info *objects; /* new objects used by the extents */
    size_t n_objects;
    const struct file_write *writes;
    size_t n_writes;
    uint64_t op_position; /* namespace changes up to this one are sent first */
    /* Only queue the commit, after `op_position`, and predict its result. For
     * one file that has never been committed. -EAGAIN if that is impossible. */
    bool is_deferred;
    bool is_promised;  /* some of the data has granted space */
    bool destroys;     /* -ECANCELED after more than `n_losses` losses */
    uint64_t n_losses; /* see session_n_data_losses() */
    struct file_last_write
        *ret_last_write; /* borrowed, or NULL: of the first file */
    uint64_t session;    /* send only under this session; 0: the current one */
    /* Borrowed, or NULL. Receives a counted ticket if the commit fails but may
     * have been applied (lost_reply.h). */
    struct commit_ticket **ret_ticket;
    uint64_t id;        /* for commit_ticket_record(); 0: none */
    uint64_t ended_ino; /* as in Op, like the next member */
    uint64_t ended_change;
};

/* One of several commits that share a message. */
struct file_commit_part {
    struct file_commit commit;   /* not deferred */
    struct file_attr *ret_attrs; /* borrowed: one per write */
    int rc;
};

/* The source and destination of a clone. Both must be in the same realm. */
struct file_clone_range {
    uint64_t source; /* inode */
    uint64_t source_offset;
    uint64_t ino; /* destination inode; may equal `source` */
    uint64_t offset;
    uint64_t length;
};

/* Where a file was when it was closed, and whose it was. */
struct file_origin {
    uint64_t parent;
    uint32_t uid;
    uint32_t gid;
    uint32_t policy SAVED_AS(policy);
    char name[NAME_MAX + 1];
};

/* The room for new objects of one policy, in bytes of file data. */
struct file_room {
    uint64_t total; /* this and the next two are as in struct cluster_room */
    uint64_t available;
    uint64_t object_size;
    uint64_t working_size; /* as in MakeRoomReply */
    /* 0 until an unreachable shard may have kept space from being freed. Then
     * how long a call of the mount waits for one; INT64_MAX: without end. */
    int64_t timeout_ms;
};

/* Whether waiting will bring more room. */
enum file_outlook {
    OUTLOOK_NONE,
    OUTLOOK_GARBAGE,  /* perhaps, and then within a moment */
    OUTLOOK_CLEANING, /* a shard is emptying objects */
};

struct inline_position;

/* The metadata operations that the file layer needs. Calls block, and return 0
 * or -errno after their own retries and deadline. */
struct file_meta {
    struct unsaved *unsaved REBUILT; /* borrowed; may be NULL */
    struct ledger *ledger REBUILT;   /* borrowed; may be NULL */
    /* The inode's pool (common/object_id.h), which never changes. Files of
     * different pools share neither commits nor objects, because each shard
     * counts the references to its objects independently. */
    uint32_t (*pool)(const struct file_meta *meta, uint64_t ino);

    /* Fetch a page of at most `limit` extents that end after `offset`. */
    int (*get_layout)(struct file_meta *meta,
                      uint64_t ino,
                      uint64_t offset,
                      uint32_t limit,
                      struct layout *ret_layout);
    /* Commit new data. `ret_attrs` receives the new attributes, one per
     * write. */
    int (*commit)(struct file_meta *meta,
                  const struct file_commit *commit,
                  struct file_attr *ret_attrs);
    /* As commit(), for commits of one shard that have different places among
     * the namespace changes, in that order. The changes up to `op_position` are
     * sent with them. Each succeeds or fails on its own. */
    void (*commit_parts)(struct file_meta *meta,
                         struct file_commit_part *parts,
                         size_t n,
                         uint64_t op_position);
    /* Commit an object without extents, which makes it garbage. Flushes
     * nothing, and waits briefly. May be NULL.
     * Errors: -EAGAIN the shard has not replied; those of the op */
    int (*give_up)(struct file_meta *meta, const struct object_info *object);
    /* PackFileRequest of metadata.proto. Flushes nothing, and waits briefly. */
    int (*pack)(struct file_meta *meta, uint64_t ino, uint64_t end);
    /* truncate(2), fallocate(2) (see Allocate in metadata.proto) and clone.
     * session_flush_all() must precede them, with no lock held. */
    int (*set_size)(struct file_meta *meta,
                    uint64_t ino,
                    uint64_t size,
                    int64_t mtime_ns,
                    struct file_attr *ret_attr);
    int (*allocate)(struct file_meta *meta,
                    uint64_t ino,
                    uint64_t offset,
                    uint64_t length,
                    unsigned how,
                    struct file_attr *ret_attr);
    int (*clone)(struct file_meta *meta,
                 const struct file_clone_range *range,
                 uint64_t *ret_length,
                 struct file_attr *ret_attr);
    /* Written data of the inode has been discarded, but the kernel may have it
     * cached. Does not wait; the file's lock is held. May be NULL. */
    void (*discarded)(struct file_meta *meta, uint64_t ino);
    /* Create the empty file NAME.conflict-INO beside the original. Flushes
     * nothing. May be NULL if file_set_origin() is never called. */
    int (*create_conflict)(struct file_meta *meta,
                           const struct file_origin *origin,
                           uint64_t *ret_ino);
    /* inline_encrypt() for the inode. May be NULL if `ledger` has no journal.
     */
    int (*encrypt)(struct file_meta *meta,
                   uint64_t ino,
                   const uint8_t *from,
                   size_t length,
                   uint8_t *to,
                   struct inline_position *ret_place);
    /* Query the nodes briefly, and update the first three members of `*room`.
     * This and the next may both be NULL. */
    int (*measure_room)(struct file_meta *meta,
                        const struct objio_policy *policy,
                        struct file_room *room);
    /* meta_reclaim(), which updates the other members. */
    enum file_outlook (*reclaim)(struct file_meta *meta,
                                 uint32_t disk_class,
                                 uint64_t wanted,
                                 struct file_room *room);
    /* Allocate an object id for files of the pool, without an RPC. */
    void (*new_object_id)(struct file_meta *meta,
                          uint32_t pool,
                          struct object_id *ret_id);
};
