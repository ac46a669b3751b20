/* The kernel's side of one FUSE connection, after fs/fuse and fs/namei.c of
 * Linux 6.18. It lacks the races that docs/consistency.md lists as limits of
 * Linux, so that any stale result is a fault of the client. */
#pragma once

#include <linux/fuse.h>
#include <sys/uio.h>

#include "tests/sim/cluster/mount/syscall.h"

constexpr unsigned PAGE_BYTES = 4096;
constexpr unsigned REQUEST_PAGES = 256;
constexpr unsigned KNODE_BUCKETS = 509;
constexpr unsigned REQUEST_PARTS = 3;

/* It is newer than the header of Debian 12. */
constexpr unsigned OPCODE_STATX = 52;

/* Which cached attributes are invalid. */
enum {
    STALE_MODE = 1 << 0,  /* and the owner */
    STALE_SIZE = 1 << 1,  /* and the mtime */
    STALE_OTHER = 1 << 2, /* only stat(2) needs these */
    STALE_ALL = (1 << 3) - 1,
};

struct page {
    uint64_t index;
    bool is_locked;
    bool is_valid;  /* always, unless it is locked */
    bool is_doomed; /* an invalidation waits for its lock */
    uint8_t data[PAGE_BYTES];
};

struct listing {
    struct sys_entry *entries; /* owned */
    size_t n;
};

/* An inode in the kernel. It is forgotten with its last reference. */
/* The pages of a read-ahead that has failed. They stay cached, without data. */
struct failed_pages {
    uint64_t start, end; /* in bytes */
    LIST_ENTRY(failed_pages) link;
};

struct knode {
    struct kernel *kernel; /* borrowed */
    uint64_t id;
    uint64_t generation;
    uint64_t n_lookups;
    unsigned n_refs;
    int n_lockers; /* of i_rwsem; -1: it is locked exclusively */
    bool is_bad;   /* its id has been given to another inode */

    struct fuse_attr attr;
    int64_t attr_until_ns;
    uint64_t attr_version; /* of the kernel, when they last changed */
    unsigned stale;
    bool is_resizing; /* FUSE_I_SIZE_UNSTABLE */

    struct page **pages; /* owned, by index */
    size_t n_pages;
    unsigned n_doomed;
    LIST_HEAD(, failed_pages) failed; /* borrowed */

    LIST_HEAD(, dentry) names;    /* borrowed */
    LIST_HEAD(, dentry) children; /* owned */
    struct knode *parent;         /* counted; only of a directory */
    struct listing listing;
    bool has_listing;
    uint64_t listing_version;
    LIST_ENTRY(knode) link;
};

struct request {
    struct fuse_in_header header;
    struct iovec in[REQUEST_PARTS]; /* borrowed */
    struct iovec out;               /* borrowed: room for the reply */
    int result;                     /* the reply's size, or a negative errno */
    int64_t alarm_ns; /* when its caller gets a signal; 0: never */

    /* The state of the kernel when it was sent. */
    int64_t sent_ns;
    uint64_t attr_version;
    uint64_t n_evictions;

    /* Only device.c uses the rest. */
    enum {
        REQUEST_QUEUED,
        REQUEST_READ,
        REQUEST_ENDED
    } state;
    bool is_interrupted;
    bool needs_interrupt;
    bool is_posted;     /* no thread waits for it */
    struct knode *held; /* counted, or NULL */
    struct wait_queue caller;
    TAILQ_ENTRY(request) link;
};

/* It lasts until the run ends. */
struct kernel {
    bool is_connected;
    TAILQ_HEAD(, request) requests;
    uint64_t last_unique;
    struct wait_queue readers; /* of the device */

    struct knode *root; /* counted */
    LIST_HEAD(, knode) knodes[KNODE_BUCKETS];
    uint64_t attr_version;
    uint64_t n_evictions;
    bool is_renaming; /* s_vfs_rename_mutex */
    unsigned n_users; /* calls and open files */
    unsigned readahead_pages;
    struct wait_queue unlocked; /* woken when any lock is released */
};

/* ----------------------------------------------------------------- device.c */

/* Its first request is INIT. */
struct kernel *kernel_new(void);

/* Fail all requests, now and later, with -ENOTCONN. */
void kernel_disconnect(struct kernel *kernel);

/* Wait for the reply, and return `result`. */
int kernel_request(struct kernel *kernel, struct request *request);

/* Send a copy of `in` in the background. Except for a FORGET, the inode stays
 * until the reply. */
void kernel_post(struct knode *knode, uint32_t opcode, struct iovec in);

/* read(2) without waiting, which returns 0 if there is no request, and
 * writev(2). Both return a size or a negative errno. */
bool kernel_is_readable(const struct kernel *kernel);
int kernel_read(struct kernel *kernel, void *buffer, size_t size);
int kernel_write(struct kernel *kernel, const struct iovec *parts, int n);

/* The end of a timeout in the reply. */
int64_t request_until_ns(const struct request *request,
                         uint64_t s,
                         uint32_t ns);

static inline struct iovec part(const void *bytes, size_t size)
{
    return (struct iovec){ (void *)(uintptr_t)bytes, size };
}

#define PART(object) part(&(object), sizeof(object))
#define TEXT(string) part(string, strlen(string) + 1)

/* ------------------------------------------------------------------ knode.c */

/* With one reference. */
struct knode *knode_new(struct kernel *kernel, uint64_t id, mode_t mode);
struct knode *knode_find(const struct kernel *kernel, uint64_t id);

/* Both accept NULL. */
struct knode *knode_ref(struct knode *knode);
void knode_unref(struct knode *knode);

/* Count a lookup, and return a reference to its inode. May wait. */
struct knode *knode_enter(struct kernel *kernel,
                          const struct request *request,
                          const struct fuse_entry_out *entry);

/* Take the attributes of a reply, unless the inode has changed since its
 * request. Returns whether it did. May wait. */
bool knode_update(struct knode *knode,
                  const struct request *request,
                  const struct fuse_attr_out *out);

/* Mark attributes as invalid, also in the replies that are on their way. */
void knode_invalidate(struct knode *knode, unsigned stale);

/* Drop the listing, and the pages that overlap the range. Locked ones go when
 * they are unlocked, for which only the second function waits. */
void knode_doom_pages(struct knode *knode, uint64_t start, uint64_t end);
void knode_drop_pages(struct knode *knode, uint64_t start, uint64_t end);

struct page *page_find(const struct knode *knode, uint64_t index);

/* Creates a missing page. An invalid one is dropped when it is unlocked. */
struct page *page_lock(struct knode *knode, uint64_t index);
void page_unlock(struct knode *knode, struct page *page);

/* ----------------------------------------------------------------- dentry.c */

/* A cached name. Any wait may free it. */
struct dentry {
    struct knode *parent; /* counted */
    struct knode *knode;  /* counted; NULL: the name does not exist */
    int64_t until_ns;
    LIST_ENTRY(dentry) in_parent;
    LIST_ENTRY(dentry) in_knode;
    char name[];
};

struct dentry *dentry_find(const struct knode *parent, const char *name);

/* Let the name refer to `knode`. A directory loses its other name. The caller
 * has references to both inodes. */
void dentry_set(struct knode *parent,
                const char *name,
                struct knode *knode,
                int64_t until_ns);

/* dentry_set() for the result of a lookup, as d_splice_alias().
 * Errors: -ELOOP, -ESTALE a directory cannot be moved there */
int dentry_splice(struct knode *parent,
                  const char *name,
                  struct knode *knode,
                  int64_t until_ns);

/* Drop the name, if it is cached, and the unused ones below it. */
void dentry_invalidate(const struct knode *parent, const char *name);

/* Drop the unused names below a directory; those of an inode if it is unused.
 */
void dentries_shrink(struct knode *directory);
void dentries_prune(struct knode *knode);

/* Whether `directory` is `top`, or below it. */
bool dentries_lead_to(const struct knode *top, const struct knode *directory);
