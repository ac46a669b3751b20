/* Filesystems, their files and their names. Nothing here waits. The structs
 * last until the run ends, so a thread may keep a pointer while it waits. */
#pragma once

#include <limits.h>
#include <sys/stat.h>

#include "tests/sim/cluster/disk/device.h"

/* A filesystem. */
struct volume {
    struct disk *disk;  /* borrowed */
    struct vnode *root; /* owned */
    LIST_HEAD(, vnode) vnodes;
    uint64_t id;
    uint64_t n_created;
    uint64_t n_allocated;   /* pages */
    struct change *journal; /* owned: uncommitted changes, the newest first */
    uint64_t
        synced; /* the version up to which all names are kept: see kept.h */
    struct timer writeback;
};

struct entry {
    struct vnode *vnode; /* counted */
    struct entry *next;  /* owned */
    uint64_t version;    /* of the disk, since when the name exists */
    char name[];
};

/* A file of any type. */
struct vnode {
    struct volume *volume; /* borrowed */
    struct vnode *parent;  /* borrowed: the directory of its latest name */
    char *name;            /* owned: its latest one, or NULL */
    ino_t ino;
    mode_t mode;
    int64_t born_ns; /* by the machine's wall clock */
    int64_t changed_ns;
    int64_t given_mtime_ns; /* by futimens(2); 0: it is `changed_ns` */
    uint64_t version;       /* of the disk, at its last change */
    uint64_t
        journaled;   /* the version up to which its sync commits the journal */
    uint64_t synced; /* its version when its last successful sync began */
    struct xattr *xattrs; /* owned */
    LIST_ENTRY(vnode) link;

    /* It takes space while it has a name or is open, and keeps its content
     * while a power cut can bring it back. */
    unsigned n_links;
    unsigned n_changes;
    LIST_HEAD(, description) descriptions;
    bool takes_space;

    struct entry *entries; /* owned: of a directory */
    struct disk *mounted;  /* borrowed: on this directory, or NULL */
    char *target;          /* owned: of a symbolic link */

    uint64_t size;
    uint64_t stored_size; /* a power cut leaves at least this size */
    struct page *pages;   /* owned */
    size_t n_pages;
    size_t n_allocated;
    size_t dirty_from; /* no page outside this range is dirty */
    size_t dirty_end;
    unsigned n_errors;   /* of writeback */
    unsigned n_reported; /* how many of them a sync has returned */
    unsigned n_damages;
    bool was_damaged;
    uint8_t *memory;          /* owned: the content, once it has been mapped */
    struct range_lock *locks; /* owned */
    struct wait_queue unlocked;

    /* Both are owned by durable/, and NULL at first. */
    struct stored_segment *segment;
    struct kept_db *database;

    /* In /proc and /sys: returns the content at each open(2). */
    char *(*generate)(const void *context);
    const void *context;
};

/* Where a path leads. */
struct place {
    struct vnode *dir;   /* borrowed */
    struct vnode *vnode; /* borrowed; NULL: the name does not exist */
    char name[NAME_MAX + 1];
};

struct volume *volume_new(struct disk *disk);

/* A file without a name. */
struct vnode *vnode_new(struct volume *volume, mode_t mode);

/* Note a change of its content. */
void vnode_touch(struct vnode *vnode);

/* Call this whenever one of its three kinds of references has changed. */
void vnode_account(struct vnode *vnode);

/* Let a name refer to `vnode`, or remove it if that is NULL. Only the journal
 * calls this. */
void vnode_set_entry(struct vnode *dir, const char *name, struct vnode *vnode);

/* Returns NULL if the directory has no such name. */
const struct entry *vnode_entry(struct vnode *dir, const char *name);

/* The root of what is mounted on it, or else itself. */
struct vnode *vnode_cross(struct vnode *vnode);

/* `follows` applies to a symbolic link at the end. Only the last name may be
 * missing. Errors: -ENOENT, -ENOTDIR, -ENAMETOOLONG, -ELOOP */
int vnode_resolve(struct vnode *start,
                  const char *path,
                  bool follows,
                  struct place *ret_place);

/* The caller frees the result. */
char *vnode_path(const struct vnode *vnode);

/* The directory "/". */
struct vnode *files_root(struct machine *machine);
