/* Private to inode_refresh.c and inode_scan.c. */
#pragma once

#include <assert.h>

#include "common/thread/worker.h"

#include "client/inode/inode_pages.h"
#include "client/inode/inode_pages_impl.h"

/* The *cover* of a resting inode: the index of the shard under whose term it
 * has a shared lease, or one of these. */
enum : uint8_t {
    COVER_OWNED = SHARDS_MAX,
    COVER_NEEDLESS, /* no program can read it without a request */
    COVERS,
    COVER_NONE = COVERS /* it cannot rest */
};

LIST_HEAD(inode_list, inode);

/* Revalidations at one shard, so that an unreachable shard delays no other. */
struct pages_queue {
    struct inode_table *table TRANSIENT;  /* borrowed */
    SLIST_HEAD(, inode) inodes TRANSIENT; /* counted */
    struct worker worker;                 /* started on first use */
    bool has_thread TRANSIENT;
};

/* Guarded by the table's lock, but for `hooks` and `scanner`. */
struct pages_worker {
    struct inode_pages_hooks hooks REBUILT;
    struct worker scanner;
    pthread_cond_t changed;            /* a thread has made progress */
    struct inode_list watched REBUILT; /* counted; only scan() removes */
    struct inode_list resting[COVERS] REBUILT; /* counted */
    size_t n_scanned REBUILT;                  /* in all those lists */
    unsigned n_invalidating REBUILT;
    bool is_stopped REBUILT;
    struct pages_queue queues[SHARDS_MAX] REBUILT;
};

static inline struct pages_worker *running_locked(
    const struct inode_table *table)
{
    struct pages_worker *worker = table->pages_worker;

    return worker != nullptr && !worker->is_stopped ? worker : nullptr;
}

/* Drop a reference. The lock is released meanwhile. */
static inline void put_locked(struct inode *inode)
{
    struct inode_table *table = inode->table;

    assert(inode->refs > 0);
    inode->refs--;
    inode_release_and_unlock(inode, nullptr);
    (void)pthread_mutex_lock(&table->lock);
}

/* Returns whether a thread serves the inode's waiters. */
bool inode_pages_start_refresh_locked(struct inode *inode);
