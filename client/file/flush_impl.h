/* Private to the steps of flush_batch.c. */
#pragma once

#include "client/file/flush_batch.h"

constexpr uint32_t NO_INDEX = UINT32_MAX;

/* An object that a file of the batch wrote to, or the pack. */
struct flush_object {
    struct log_object *log;  /* borrowed: the file's, or its copy */
    struct flush_item *item; /* borrowed; NULL for the pack */
    bool is_live;            /* extents refer to it */
    bool is_packed;          /* its bytes are committed as part of the pack */
    uint64_t pack_offset;    /* of its bytes in the pack */
    uint32_t info_index;     /* in the commits' objects, or NO_INDEX */
};

struct flush {
    struct file_store *store;
    enum flush_how how;
    enum log_wait wait;
    struct flush_item *items; /* borrowed */
    size_t n_items;
    struct flush_object *objects; /* owned; the tag of a log object is its index
                                     here */
    size_t n_objects;
    struct log_object *pack;       /* counted, or NULL */
    uint32_t pack_index;           /* in objects */
    uint64_t op_position;          /* see struct file_commit */
    uint64_t session;              /* under which the data was taken */
    struct flush_commits *commits; /* owned, or NULL: see flush_commit.c */
};

/* Add an object of the item. Errors: -ENOMEM */
MUST_CHECK int flush_add_object(struct flush *flush,
                                struct log_object *log,
                                struct flush_item *item);

/* The object that holds the source's data. */
struct flush_object *flush_object_of(struct flush *flush,
                                     const struct source *source);

/* Whether an object has the pool of its file. */
bool flush_is_in_pool(const struct flush_object *object);

/* Give the item's inherited bytes objects. Errors, after which some have them:
 * those of log_object_new(), log_object_wait() and log_object_shed() */
MUST_CHECK int flush_copy_inherited(struct flush *flush,
                                    struct flush_item *item);

/* Make the item's bytes inherited ones, because their objects are lost. The
 * item must then fail. Errors, after which some may be inherited: -ENODATA the
 * client has no ledger; -ENOMEM */
MUST_CHECK int flush_restore_from_ledger(struct flush_item *item);

/* Store the objects, and sync them. Items for which that fails
 * get an error, or are marked to go inline. */
void flush_store(struct flush *flush);

/* Commit the items that have not failed. Their tickets last until
 * flush_commit_close(), which follows when the files have finished. */
void flush_commit(struct flush *flush);
void flush_commit_close(struct flush *flush);
