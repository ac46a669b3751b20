/* The contents of a replication stream (docs/design/stream-format.md).
 *
 * A stream turns a *base* tree, which may be empty, into a *goal* tree:
 *
 *   header | plan | contents of node 0 | contents of node 1 | ... | end
 *
 * The *plan* numbers the inodes that the stream concerns, its *nodes*, and has
 * all changes of names. The *contents* of a node are its attributes, followed
 * by its changed ranges in ascending order. Before its end, a stored stream has
 * the *spare*: a copy of the header and the plan. */
#pragma once

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"

constexpr unsigned STREAM_VERSION = 3;

/* Adds STREAM_LOST, whole nodes, the spare, and the places of frames. */
constexpr unsigned STREAM_VERSION_LOSSES = 2;

constexpr uint32_t STREAM_NAMES_MAX = UINT32_C(1) << 30;
constexpr unsigned STREAM_DEPTH_MAX = 4096; /* of a directory; the root has 0 */
constexpr unsigned STREAM_XATTRS_MAX = 1024;
constexpr unsigned STREAM_CARRIED_MAX = 6u << 20;
constexpr unsigned STREAM_FRAME_MAX = 24u << 20; /* bytes, before compression */

constexpr unsigned STREAM_DIGEST_SIZE = 32;

/* A place in the contents. With offset 0, it is before the node's attributes.
 * All zeros: the start. */
struct stream_position {
    uint32_t node;
    uint64_t offset;
};

/* A snapshot's *origin* identifies its tree in all clusters that have it. */
struct stream_header {
    uint64_t origin;
    uint64_t base_origin;         /* 0: a full stream */
    int64_t created_ms;           /* of the snapshot, in its first cluster */
    struct stream_position start; /* earlier contents are left out */
    uint32_t version;             /* a writer sets this and the next */
    bool is_encrypted;
    char name[NAME_MAX + 1];
    char base_name[NAME_MAX + 1];
    char path[PATH_MAX]; /* at the sender; only for messages */
};

enum stream_side {
    STREAM_BASE,
    STREAM_GOAL,
    STREAM_SIDES
};

/* A name that is removed (only in the base), added (only in the goal) or moved.
 * One that stays is listed only to locate its node. */
struct stream_name {
    /* Borrowed from the plan: a valid path component, or NULL. */
    const char *text[STREAM_SIDES];
    uint32_t parent[STREAM_SIDES]; /* a directory that exists on that side */
    bool stays;
    bool is_replaced; /* the goal may have the base's name for another node */
};

/* Node 0 is the root, which has contents and no name, and is not new. Any other
 * directory has one name. A node has a name in the base unless it is new, and
 * one in the goal if it has contents. New nodes have contents. The entries of a
 * removed directory are all listed. */
struct stream_node {
    const char *target; /* borrowed from the plan: of a new symbolic link */
    uint64_t rdev;      /* of a new device */
    uint32_t type;      /* the bits of S_IFMT */
    uint32_t first_name;
    uint32_t n_names;
    uint16_t depth[STREAM_SIDES]; /* of a directory */
    uint16_t slot;  /* of a new directory at the sender: a hint for its shard */
    bool is_volume; /* at the sender; only for the root and new directories */
    bool is_new;
    bool has_contents;
    bool is_whole; /* it is not new, but its ranges replace all of the file */
    bool is_encrypted; /* announces that of the policy in its contents */
};

struct stream_plan {
    struct stream_node *nodes; /* owned */
    size_t n_nodes;
    struct stream_name *names; /* owned, by node */
    size_t n_names;
    uint64_t numbering; /* equal in plans whose nodes are the same inodes */
    uint64_t data_size; /* of the file data from the header's `start` on */
    bool has_encrypted_files;
    struct stream_texts *texts; /* private */
};

struct stream_xattr {
    ProtobufCBinaryData name; /* without a NUL */
    ProtobufCBinaryData value;
};

/* All attributes of a node. The pointers are borrowed. */
struct stream_inode {
    uint32_t mode; /* permissions only */
    uint32_t uid;
    uint32_t gid;
    uint32_t policy; /* at the sender (common/object/policy.h) */
    uint64_t size;   /* a regular file is cut or extended to this first */
    int64_t mtime_ns;
    int64_t birth_ns;                  /* 0: unknown */
    uint32_t file_flags;               /* see common/file_flags.h */
    const struct stream_xattr *xattrs; /* all, including ACLs */
    size_t n_xattrs;
    /* As portable_clone() returns it for STREAM_CONTENT_VERSION. */
    ProtobufCBinaryData annotation;
    ProtobufCBinaryData carried; /* proto/carried.proto; may be empty */
};

constexpr unsigned STREAM_CONTENT_VERSION = 1;

enum stream_record_kind {
    STREAM_INODE,
    STREAM_DATA,
    STREAM_HOLE,
    /* Replaces or ends the contents of a node: the sender cannot read them, or
     * they are damaged. Its earlier records, and the base's bytes, are void. */
    STREAM_LOST,
    STREAM_END, /* the whole stream has been verified */
};

struct stream_record {
    enum stream_record_kind kind;
    uint32_t node;
    struct stream_inode inode; /* STREAM_INODE */
    /* Data and holes: a range within the size of a regular file, not empty. */
    uint64_t offset;
    uint64_t length;
    const uint8_t *data; /* STREAM_DATA; borrowed */
};

static inline bool stream_is_range(const struct stream_record *record)
{
    return record->kind == STREAM_DATA || record->kind == STREAM_HOLE;
}

/* The state of a sender between two frames, from which another process can
 * append to the same stream. It is printable, and contains no secret. */
struct stream_mark {
    char text[256];
};

/* Where a stream goes. One thread at a time calls it. */
struct stream_sink {
    /* Write all bytes of one frame. Unless `mark` is NULL, the stream can be
     * continued after them. An error is described in `msg`. */
    int (*write)(void *context,
                 const void *data,
                 size_t size,
                 const struct stream_mark *mark,
                 struct errmsg *msg);
    void *context; /* borrowed */
};

/* Where exactly one stream comes from. */
struct stream_source {
    /* Read up to `size` bytes, and none only at the end. An error is described
     * in `msg`. */
    int (*read)(void *context,
                void *data,
                size_t size,
                size_t *ret_size,
                struct errmsg *msg);
    void *context; /* borrowed */
};

/* A stream that is stored in parts, most of which begin with a frame. */
struct stream_storage {
    /* Read exactly `size` bytes, with zeros for those that are destroyed. An
     * error is described in `msg`. */
    int (*read)(void *context,
                uint64_t offset,
                void *data,
                size_t size,
                struct errmsg *msg);
    /* Where the first part at or after `offset` begins, or else `size`. */
    uint64_t (*find_part)(void *context, uint64_t offset);
    void *context; /* borrowed */
    uint64_t size;
};

struct stream_damage {
    uint64_t offset;
    struct errmsg why; /* "": there is none */
};

/* Releases up to 0.5.0 took a byte order mark or a blank in a key file for part
 * of the secret. Such a file has a second, former key, which opens what those
 * releases have written. */
struct stream_key {
    uint8_t bytes[STREAM_DIGEST_SIZE];
    uint8_t former_bytes[STREAM_DIGEST_SIZE];
    bool has_former;
};
