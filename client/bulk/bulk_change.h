/* Changes of a live tree. Each function adds one op to a queue, and copies its
 * arguments. The op's own error is reported when the queue submits it.
 *
 * Errors: -ENOMEM; those of op_queue.h, since earlier ops may be submitted */
#pragma once

#include "client/bulk/bulk.h"
#include "client/bulk/op_queue.h"

/* Values of `flags`. */
enum : unsigned {
    BULK_DIRECTORY = 1,           /* the name is that of a directory */
    BULK_MANAGES_RETENTION = 2,   /* as in Op */
    BULK_SETS_PERIOD = 4,         /* as in SetRetention */
    BULK_BYPASSES_GOVERNANCE = 8, /* as in SetRetention */

    /* Another inode of its type is about to get the name that this one loses,
     * so listeners see no deletion. */
    BULK_VACATES = 16,
    /* The published file is unfinished until bulk_note_close(). */
    BULK_IS_OPEN = 32,
};

/* ------------------------------------------------------------------ inodes */

constexpr unsigned BULK_SET_POLICY = 0x040;

struct bulk_attr {
    uint32_t valid; /* BULK_SET_POLICY, and FS_SET_* except for *_NOW */
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    uint32_t policy;
    uint64_t size;
    int64_t time_ns;  /* the atime and the mtime */
    int64_t birth_ns; /* 0: unchanged */
};

MUST_CHECK int bulk_set_attr(struct op_queue *queue,
                             uint64_t ino,
                             struct bulk_attr attr);

/* Call before a change of an existing file's policy is queued. If the file's
 * reservation then needs more space, this claims it and sets the policy at
 * once. `usual` is the default policy. Errors, which do not go to the queue's
 * callback: -ENOSPC; those of the op */
MUST_CHECK int bulk_grow_reservation(const struct op_queue *queue,
                                     const Gabion__Attr *file,
                                     uint32_t policy,
                                     uint32_t usual);

/* Replace the flags of common/file_flags.h. */
MUST_CHECK int bulk_set_flags(struct op_queue *queue,
                              uint64_t ino,
                              uint32_t file_flags);

MUST_CHECK int bulk_set_xattr(struct op_queue *queue,
                              uint64_t ino,
                              ProtobufCBinaryData name,
                              ProtobufCBinaryData value);
MUST_CHECK int bulk_remove_xattr(struct op_queue *queue,
                                 uint64_t ino,
                                 ProtobufCBinaryData name);

/* Replace the annotation, if it is still that of `live`, and with it set `attr`
 * unless that is NULL. Flags: BULK_MANAGES_RETENTION */
MUST_CHECK int bulk_annotate(struct op_queue *queue,
                             const Gabion__InodeInfo *live,
                             ProtobufCBinaryData annotation,
                             const struct bulk_attr *attr,
                             unsigned flags);

/* Have the data of a file moved to one of its tiers. The hot one also makes
 * `now_ns` its atime. */
MUST_CHECK int bulk_move_to_tier(struct op_queue *queue,
                                 uint64_t file,
                                 Gabion__Tier tier,
                                 int64_t now_ns);

/* Change a file's object lock. Flags: BULK_SETS_PERIOD,
 * BULK_BYPASSES_GOVERNANCE */
MUST_CHECK int bulk_set_retention(struct op_queue *queue,
                                  uint64_t file,
                                  Gabion__Retention retention,
                                  unsigned flags);

/* Change the pin of a directory, or the seal of any inode. */
MUST_CHECK int bulk_change_pin(struct op_queue *queue,
                               uint64_t ino,
                               Gabion__PinChange change);

/* End a pin that has been loosened, as with fs_whole_end_pin(). */
MUST_CHECK int bulk_end_pin(struct op_queue *queue,
                            uint64_t directory,
                            uint32_t loose_pin);

MUST_CHECK int bulk_punch_hole(struct op_queue *queue,
                               uint64_t file,
                               uint64_t offset,
                               uint64_t length);

/* Report to listeners that a file is complete. Without any, this adds no op. */
MUST_CHECK int bulk_note_close(struct op_queue *queue, uint64_t file);

/* A range at the same offset in two files of one realm. */
struct bulk_clone {
    uint64_t source; /* in a snapshot */
    uint64_t ino;
    uint32_t policy; /* of `ino`; the shard re-encodes data of another */
    uint64_t offset;
    uint64_t length;
};

/* Share the start of the range, as far as the source's `layout` describes it,
 * and reduce its length to that. The layout has at most LOAN_OBJECTS_MAX
 * extents, and can be used once. Errors, also of the op: -ERR_MUST_COPY */
MUST_CHECK int bulk_clone(struct op_queue *queue,
                          const Gabion__GetLayoutReply *layout,
                          struct bulk_clone *range);

/* Have the shard `owner` lend at most LOAN_OBJECTS_MAX objects to another
 * shard. The op is submitted at once. Errors: also -ERR_MUST_COPY an object is
 * gone, and none has been lent */
MUST_CHECK int bulk_lend(struct op_queue *queue,
                         uint32_t owner,
                         uint32_t borrower,
                         ProtobufCBinaryData *ids,
                         size_t n);

/* ------------------------------------------------------------------- names */

struct bulk_owner {
    uint32_t uid, gid, mode;
};

struct bulk_new_inode {
    uint32_t type;
    uint32_t realm;
    unsigned slot;
    uint64_t rdev;
    const char *target; /* borrowed; "" except for a symbolic link */
    const struct bulk_owner *owner; /* borrowed; NULL: only root has access */
};

/* Create an inode under a free name. */
MUST_CHECK int bulk_create(struct op_queue *queue,
                           struct fs_name name,
                           const struct bulk_new_inode *inode,
                           uint64_t *ret_ino);
MUST_CHECK int bulk_link(struct op_queue *queue,
                         uint64_t ino,
                         struct fs_name name);

/* Take an entry out of the trash, and give its inode a free name. */
MUST_CHECK int bulk_restore(struct op_queue *queue,
                            const Gabion__TrashEntry *entry,
                            struct fs_name name);

/* `from` is a name of `ino`. `how` is RENAME_NOREPLACE or RENAME_EXCHANGE. */
MUST_CHECK int bulk_rename(struct op_queue *queue,
                           uint64_t ino,
                           struct fs_name from,
                           struct fs_name to,
                           unsigned how);

/* As bulk_rename() with RENAME_NOREPLACE. Flags: BULK_VACATES */
MUST_CHECK int bulk_park(struct op_queue *queue,
                         uint64_t ino,
                         struct fs_name from,
                         struct fs_name to,
                         unsigned flags);

/* Remove a name if it refers to `ino`; 0: to any inode.
 * Flags: BULK_DIRECTORY, BULK_MANAGES_RETENTION, BULK_VACATES */
MUST_CHECK int bulk_remove(struct op_queue *queue,
                           uint64_t ino,
                           struct fs_name name,
                           unsigned flags);

/* A new file without a name. The shard frees it if it is closed, or the program
 * dies, before it is published. Zeroed at first, and closed also after an
 * error. */
struct bulk_draft {
    uint64_t ino;
    struct inode *hold; /* private */
};

MUST_CHECK int bulk_draft_create(struct op_queue *queue,
                                 uint64_t directory,
                                 uint32_t policy,
                                 struct bulk_draft *draft);
void bulk_draft_close(struct bulk_draft *draft);

/* All pointers are borrowed. */
struct bulk_publication {
    uint64_t ino;
    struct fs_name to;
    struct fs_name from; /* is removed, unless it is zeroed */
    uint64_t occupant;   /* the file that has the name `to`; 0: none */
    unsigned flags;      /* BULK_MANAGES_RETENTION, BULK_IS_OPEN */
    Gabion__FileProperties *properties; /* of a draft; NULL: `ino` has a name */
};

/* Give a name to a regular file, atomically in place of another file. */
MUST_CHECK int bulk_publish(struct op_queue *queue,
                            const struct bulk_publication *publication);
