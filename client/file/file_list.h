/* Choosing the dirty files of a flush. Private to this folder. */
#pragma once

#include "client/file/file.h"

/* A selection of dirty files. */
struct file_selection {
    uint32_t shard;          /* UINT32_MAX: all shards */
    int64_t before_ms;       /* files dirty since this time or earlier */
    size_t max;              /* limit on the number of those files */
    uint64_t before;         /* also all files with an earlier `since` */
    uint64_t held_before;    /* as `before`, for files with promises */
    uint64_t below_number;   /* also all with a lower dirty_number */
    const struct file *also; /* also this one, even if stuck; or NULL */
    bool omits_stuck;
    bool has_open_shard; /* private: with promises whose slot has moved */
};

#define FILES_ALL_DIRTY \
    ((struct file_selection){ .shard = UINT32_MAX, .before = OP_POSITION_NONE })

/* Files, each with a reference. */
struct file_list {
    struct file **files; /* owned; NULL: out of memory */
    size_t n;
    uint64_t last;            /* for file_order_freeze() */
    bool follows_other_shard; /* session_order_flush() must precede the flush */
};

/* List the selected files and those of their shards that they must follow,
 * oldest first. The caller releases the list. */
struct file_list file_list_collect(struct file_store *store,
                                   struct file_selection wanted);

/* List all dirty files, for a caller that does not flush them. Unlike
 * file_list_collect(), this does not freeze their order. It leaves out files if
 * memory runs out. */
struct file_list file_list_dirty(struct file_store *store);

/* Add the dirty files that were changed after the writer's moment. Errors:
 * -ENOMEM */
MUST_CHECK int file_list_written(struct file_store *store,
                                 struct file_writer writer,
                                 struct file_list *list);

void file_list_release(struct file_list list);
