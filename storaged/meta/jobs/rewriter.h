/* The rewriter: moves bytes of files to new objects, so that old ones can go or
 * files lie in fewer pieces.
 *
 *   sparse objects   less than half of them is live, as files were overwritten
 *                    or deleted: the rest moves, and they become garbage. But
 *                    not at once (sparse_objects.h). Full nodes give room for
 *                    it, as it gives back more
 *   noted files      (meta_rewrite.h) have got many small extents, or a policy
 *                    with another code than their objects have. The former are
 *                    joined once the file has been quiet for a while
 *
 * With rewrite_after = 0 there are only files with another policy.
 *
 * One thread, which works only while this replica leads. It claims a number for
 * an object, copies (object_copier.h), syncs, and commits under the condition
 * that the bytes are still where they were (apply_move.c). Killed anywhere, it
 * leaves blocks that nobody has committed, which nodes delete as they do those
 * of mounts; the next leader finds the same work. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/cluster_map.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/state/cluster_view.h"

struct rewriter;

struct rewriter_config {
    struct shard *shard;          /* borrowed */
    struct data_keys *keys;       /* borrowed: to encrypt with; may be NULL */
    struct object_copier *copier; /* borrowed; NULL: nothing is done */
    struct cluster_map *map;      /* counted: the first one */
    const struct cluster_view *view; /* borrowed: the newest; NULL: `map` is */
    int64_t (*real_ns)(void);        /* clock of the ops made here */

    /* Whether this replica leads. */
    bool (*serves)(void *context);
    void *context; /* borrowed, for serves */
};

/* Errors: -ENOMEM */
MUST_CHECK int rewriter_new(const struct rewriter_config *config,
                            struct rewriter **ret_rewriter);

/* Errors: -EAGAIN, -ENOMEM no thread */
MUST_CHECK int rewriter_start(struct rewriter *rewriter);

/* Before shard_stop(). Gives up what is under way. Does nothing when not
 * started. */
void rewriter_stop(struct rewriter *rewriter);
void rewriter_free(struct rewriter *rewriter); /* NULL is allowed */

/* This replica leads. Cheap; any thread. */
void rewriter_wake(struct rewriter *rewriter);

/* Bytes moved per second lately. Any thread. */
uint64_t rewriter_get_speed(struct rewriter *rewriter);
