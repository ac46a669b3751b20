/* What a file store needs, in memory, with faults on demand: storage nodes
 * behind a struct block_io, and metadata shards behind a struct file_meta.
 * Thread-safe, unlike block_fake.h. */
#pragma once

#include <stdint.h>

#include "common/object/block_io.h"

#include "client/file/file.h"

constexpr unsigned FAKE_FILE_NODES = 6;

struct file_fake;

struct file_fake_config {
    const struct objio_policy *policy; /* borrowed */
    uint64_t cache_size;
    uint64_t n_shards;    /* inode i is of shard i % n_shards; 0: one shard */
    bool discard;         /* nodes forget what is put: for measuring */
    int64_t timeout_ms;   /* of the objio; 0: 20 s */
    bool is_hard;         /* of the objio */
    int64_t writeback_ms; /* as in struct file_store_config */
};

/* Never fails: asserts. */
struct file_fake *file_fake_new(const struct file_fake_config *config);
void file_fake_free(struct file_fake *fake);

/* The store under test; a second one is another mount of the same cluster. */
struct file_store *file_fake_store(struct file_fake *fake);
struct file_store *file_fake_second_store(struct file_fake *fake);

enum file_fake_mode {
    FAKE_OK,
    FAKE_GONE,    /* refuses everything; is_up knows */
    FAKE_NOSPC,   /* puts fail with -ENOSPC */
    FAKE_FORGETS, /* loses power at its next sync, then is FAKE_OK */
    FAKE_FORGETS_TWICE,
    FAKE_NOSYNC, /* syncs fail with -EHOSTUNREACH */
};
void file_fake_set_node(struct file_fake *fake,
                        uint32_t node,
                        enum file_fake_mode mode);
void file_fake_set_all(struct file_fake *fake, enum file_fake_mode mode);

/* Let the mounts use narrower codes, which at first they may not. */
void file_fake_allow_narrowing(struct file_fake *fake);

/* From now on, nodes take this long to reply; at first they take no time. */
void file_fake_set_delay(struct file_fake *fake, int64_t delay_ms);

/* Set the timeout of the transfers that begin from now on. One that has to
 * succeed needs a long one: it also expires while its thread is not running. */
void file_fake_set_timeout(struct file_fake *fake, int64_t timeout_ms);

/* The most that one thread has chosen to wait for nodes since the last call.
 * Unlike the elapsed time, this does not grow on a busy machine. */
int64_t file_fake_take_waited_ms(struct file_fake *fake);

/* Every node is another process now; `lose`: without the blocks that were not
 * synced, as after a loss of power. */
void file_fake_restart_all(struct file_fake *fake, bool lose);

/* The first mount loses its session and gets a new one. */
void file_fake_replace_session(struct file_fake *fake);

/* The next commits fail, `n` of them, with `rc`; `applied`: after they have
 * taken effect. */
void file_fake_fail_commits(struct file_fake *fake,
                            unsigned n,
                            int rc,
                            bool applied);

/* Answer clones with this; 0: do them. */
void file_fake_set_clone_error(struct file_fake *fake, int rc);

/* Delete blocks of an object as soon as no extent refers to it. */
void file_fake_set_reaping(struct file_fake *fake, bool reaping);

/* A change of names is deferred; so many fit into the message of a commit. */
constexpr unsigned FAKE_MESSAGE_NAMES = 3;
void file_fake_change_name(struct file_fake *fake);

/* The inode is gone from the shard. */
void file_fake_unlink(struct file_fake *fake, uint64_t ino);

/* Pages of layouts have at most this many extents. */
void file_fake_set_page(struct file_fake *fake, size_t n_extents);

/* What the shard says of an inode; one that was never seen is empty. */
void file_fake_attr(struct file_fake *fake,
                    uint64_t ino,
                    struct file_attr *ret_attr);
/* What commits have set of it. */
void file_fake_set(struct file_fake *fake,
                   uint64_t ino,
                   struct file_set *ret_set);
size_t file_fake_extents(struct file_fake *fake, uint64_t ino);

/* How the objects are stored that the inode's extents refer to, as in
 * common/object/policy.h; 0: in several ways, or there are none. */
uint32_t file_fake_policy(struct file_fake *fake, uint64_t ino);

struct file_fake_counts {
    uint64_t n_commits, n_files_committed;
    uint64_t n_objects_committed;
    uint64_t n_layouts, n_set_sizes, n_clones;
    uint64_t n_puts, n_gets, n_block_syncs;
    uint64_t got_size;      /* bytes that the gets have requested */
    uint64_t n_waiting_max; /* threads that waited out the delay at a time */
    uint64_t n_packs;       /* requests */
    uint64_t inline_size;   /* of all files, now */
    uint64_t n_errors;      /* things that a good client does not do */
};
void file_fake_counts(struct file_fake *fake, struct file_fake_counts *ret);
