/* The state of a file_fake, and the shard that serves its mounts. */
#pragma once

#include <pthread.h>

#include "tests/lib/file_fake.h"
#include "tests/lib/file_nodes.h"

constexpr unsigned INO_MAX = 4096;
constexpr unsigned OBJECTS_MAX = 65536;
constexpr unsigned LAYOUT = 4711;

constexpr unsigned SKIP_EXTENTS_MIN = 256;

struct fake_object {
    struct object_info info;
    uint64_t live;  /* bytes that extents refer to */
    uint32_t shard; /* of the files whose bytes it holds */
    bool is_known;  /* committed and not yet reaped */
};

struct fake_extent {
    uint64_t offset, length, object_offset;
    uint32_t object; /* index into objects; 0: inline */
    uint8_t *data;   /* owned */
};

struct fake_inode {
    struct file_attr attr;
    struct file_set set;         /* latest of each that was committed */
    struct fake_extent *extents; /* ascending */
    size_t n, max;
    bool is_gone;
    const struct file_meta *writer; /* of the last change; only compared */
    uint64_t version_before;        /* that the previous writer has left */
};

/* One mount's view of the shard: object ids are its own. */
struct fake_mount {
    struct file_meta meta; /* first */
    struct file_fake *fake;
    struct file_store *store;
    uint64_t session;
    uint64_t serial; /* atomic */
};

struct file_fake {
    struct file_nodes *nodes; /* owned */
    struct file_fake_config config;
    struct placement *placement;
    struct objio *objio;
    struct fake_mount mounts[2];
    pthread_mutex_t meta_lock; /* guards all that follows */
    struct fake_inode inodes[INO_MAX];
    struct fake_object objects[OBJECTS_MAX];
    uint32_t n_objects;
    unsigned n_failures;
    int failure_rc;
    bool failure_applied;
    int clone_error;
    bool reaping;
    uint64_t now; /* atomic: changes of names so far */
    size_t page;
    struct file_fake_counts counts; /* but for those of the nodes */
};

/* Fill in the `meta` of a struct fake_mount. */
void file_shard_connect(struct file_meta *meta);
