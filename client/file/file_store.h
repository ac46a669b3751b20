/* What the files of a mount share. Private to this folder. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "common/hash_table.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

#include "client/data/fetch.h"
#include "client/data/log_discard.h"
#include "client/data/read_cache.h"
#include "client/data/stripe_log.h"
#include "client/file/file.h"
#include "client/file/reserved_room.h"

/* A bit for the policy of file_store_env(), which is never stored. Blocks are
 * up to LARGE_BLOCK_FACTOR times the cluster's unit, which saves RPCs. */
constexpr unsigned ENV_LARGE_BLOCKS = 1u << 31;
constexpr unsigned LARGE_BLOCK_FACTOR = 4;
constexpr unsigned LARGE_STRIPE_MAX = 4u << 20; /* data bytes */

/* Two more such bits: the policy has two tiers, and it stands for the cold one.
 * All three take the place of its period. */
constexpr unsigned ENV_TIERED = 1u << 29;
constexpr unsigned ENV_SPILLED = 1u << 30;

/* How often `writeback` runs while data is dirty. */
constexpr int FILE_STORE_TICK_MS = 250;

struct file_store {
    struct file_store_config config REBUILT;
    struct log_env env REBUILT; /* of the configured policy; owns its window */
    struct log_outage outage HINT;                  /* for env */
    struct log_discard discard HINT;                /* for env */
    struct write_room room HINT;                    /* for env */
    struct narrow_env *_Atomic narrow_envs REBUILT; /* owned; for env */
    struct io_window *reads HINT;                   /* owned */
    struct write_memory *memory REBUILT;            /* owned */
    struct read_cache *cache CACHED;                /* owned */
    struct reserved_room reserved_rooms[DISK_CLASSES] HINT;
    int64_t retry_ms HINT; /* when writeback next retries a stuck file */
    _Atomic bool is_failing TRANSIENT;  /* the last commit attempt failed */
    _Atomic uint64_t n_dirtied REBUILT; /* the last dirty_number */
    _Atomic uint64_t n_writes REBUILT;  /* the last write_number */
    /* Of all files, also the freed ones. */
    _Atomic uint64_t n_losses SAVED_AS(has_unreported_loss) RECOVERED;
    _Atomic int refusal_rc TRANSIENT;       /* see file_store_refusal() */
    _Atomic size_t n_refused TRANSIENT;     /* files with is_refused set */
    _Atomic uint64_t promised REBUILT;      /* the sum over the files */
    _Atomic size_t n_left_dirty REBUILT;    /* files with is_left_dirty set */
    _Atomic uint64_t short_bytes TRANSIENT; /* buffers held by short objects */
    _Atomic uint64_t n_cursors TRANSIENT;   /* layout cursors that may cache */
    _Atomic uint64_t n_extents_fetched HINT;
    _Atomic uint64_t n_commits REBUILT;     /* the last file_commit.id */
    _Atomic uint64_t recorded_size REBUILT; /* the sum over the files */
    _Atomic uint64_t written_size HINT;     /* see file_memory.c */
    _Atomic int64_t loan_until_ms HINT;     /* likewise; 0: there is no loan */
    _Atomic uint64_t closed_since HINT;     /* of the latest promised file */
    _Atomic bool has_large_files HINT;      /* the latest closed file was one */
    int64_t trim_ms HINT; /* when writeback trims the ledger */
    struct worker writeback;
    _Atomic int64_t delayed_ms HINT; /* when an fsync last met closed files */
    /* Until then, closes limit their backlog. */
    _Atomic int64_t eager_until_ms HINT;
    struct log_limit flush_limit;                  /* for writeback failures */
    pthread_mutex_t lock;                          /* guards all below */
    TAILQ_HEAD(, file_order) dirty SAVED_AS(file); /* counted, oldest first */
    uint64_t followed REBUILT;          /* the greatest file_order.follows */
    struct hash_table policies REBUILT; /* owned: never shrinks */
    struct hash_table files REBUILT;    /* by inode number */
};

/* The parameters for creating objects of the policy. Borrowed; valid as long as
 * the store. Returns NULL when out of memory. */
const struct log_env *file_store_env(struct file_store *store, uint32_t policy);

/* The policy for a new object of a file that has `policy`, as file_store_env()
 * takes it. It has one tier or ENV_TIERED, and 0 stands for the store's
 * configured policy. */
uint32_t file_store_resolve(const struct file_store *store, uint32_t policy);
