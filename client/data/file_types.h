/* Extents, commits and the interface to the metadata, as the data path and the
 * file layer (client/file/file.h) share them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"

#define FILE_INLINE_MAX 16384u

/* A range of a file, as the shard knows it. */
struct extent {
    uint64_t offset; /* in the file */
    uint64_t length; /* > 0 */
    uint64_t object_offset;
    uint32_t object;     /* index into the objects of the same list; unused when
                            data is set */
    const uint8_t *data; /* inline bytes, or NULL */
};

/* What a file's attributes say about its bytes. */
struct file_attr {
    uint64_t size;
    uint64_t allocated; /* bytes covered by extents */
    int64_t mtime_ns;
    uint64_t data_version; /* changes with each change of the bytes */
};

/* Bits of metadata.proto's SetAttr.valid. */
#define FILE_SET_MODE  1u
#define FILE_SET_UID   2u
#define FILE_SET_GID   4u
#define FILE_SET_ATIME 16u
#define FILE_SET_MTIME 32u

/* Attributes that programs have set, to be committed with the bytes. */
struct file_set {
    uint32_t valid; /* FILE_SET_* */
    uint32_t mode;  /* permissions only */
    uint32_t uid;
    uint32_t gid;
    int64_t atime_ns;
    int64_t mtime_ns;
    int64_t ctime_ns; /* when the last was set or bytes were written; or 0 */
};

/* A list of extents in file order with the objects they name. */
struct layout {
    struct file_attr attr;
    struct extent *extents;
    size_t n_extents;
    struct object_info *objects;
    size_t n_objects;
    bool end;     /* no extents after these */
    void *memory; /* owned: everything above lies here or is freed with it */
    void (*release)(struct layout *layout);
};

/* What written bytes are based on: the file as this mount knew it. */
struct file_basis {
    bool is_late;    /* written before the session was lost: not to replace what
                        others have written since */
    bool must_match; /* -ESTALE unless the file still has data_version */
    uint64_t data_version; /* UINT64_MAX: nothing was known of the file */
    int64_t mtime_ns;
};

/* New bytes of one file, to be committed. */
struct file_write {
    uint64_t ino;
    const struct extent *extents; /* in file order, not overlapping */
    size_t n_extents;
    uint64_t end;        /* the file is at least this long afterwards */
    int64_t mtime_ns;    /* 0: leave it alone */
    struct file_set set; /* but mtime and ctime */
    struct file_basis basis;
    bool is_encrypted; /* inline bytes are to be */
};

/* New bytes of files of one shard, committed together or not at all. A commit
 * that has been answered is durable. */
struct file_commit {
    const struct object_info *objects; /* the new objects that extents name */
    size_t n_objects;
    const struct file_write *writes;
    size_t n_writes;
    uint64_t moment;  /* changes of names up to this one go before it */
    uint64_t session; /* the only one to send it under; 0: the current one */
    /* Borrowed, or NULL. Receives a counted ticket if the commit fails but may
     * have been applied (commit_ticket.h). */
    struct commit_ticket **ret_ticket;
};

/* Whose extents become whose; both of one shard. */
struct file_clone_range {
    uint64_t source; /* inode */
    uint64_t source_offset;
    uint64_t ino; /* may be the source */
    uint64_t offset;
    uint64_t length;
};

/* The metadata side, as this module needs it. All calls block; all return 0 or
 * -errno after their own retries and deadline. */
struct file_meta {
    /* The pool of the inode (common/object_id.h), which is always the same.
     * Files of different pools share neither commits nor objects: a shard
     * counts by itself what refers to an object. */
    uint32_t (*pool)(const struct file_meta *meta, uint64_t ino);
    /* The number of the mount's session. file_store_lose() is called before it
     * changes. Does not wait. */
    uint64_t (*session)(struct file_meta *meta);
    /* The last change of names that programs have made: a moment, see
     * file_order.c. Does not wait, nor do the next two. */
    uint64_t (*now)(struct file_meta *meta);
    /* The latest moment that a commit at the inode's shard may have, if the
     * changes from `first` on are to get there together with it. */
    uint64_t (*reach)(struct file_meta *meta, uint64_t ino, uint64_t first);
    /* The latest change of the inode, up to `last`, that is not at its shard
     * yet; 0: there is none. */
    uint64_t (*last_change)(struct file_meta *meta,
                            uint64_t ino,
                            uint64_t last);
    /* Extents that end after `offset`, a page of them. */
    int (*get_layout)(struct file_meta *meta,
                      uint64_t ino,
                      uint64_t offset,
                      struct layout *ret_layout);
    /* `ret_attrs` are the new attributes, one for each write. */
    int (*commit)(struct file_meta *meta,
                  const struct file_commit *commit,
                  struct file_attr *ret_attrs);
    /* What programs have done before, with whatever file, is at its shard then:
     * due before the changes below. Called without any lock. */
    int (*settle)(struct file_meta *meta);
    /* truncate(2), fallocate(2) as metadata.proto's Allocate says, clone. */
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
    /* A fresh object id for files of the pool, without an RPC. */
    int (*new_object_id)(struct file_meta *meta,
                         uint32_t pool,
                         struct object_id *ret_id);
};
