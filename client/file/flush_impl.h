/* Private to flush_batch.c and flush_store.c. */
#pragma once

#include "client/file/flush_batch.h"

#define NO_INDEX UINT32_MAX

/* An object that a file of the batch wrote to, or the pack. */
struct flush_object {
    struct log_object *log;  /* borrowed: the file's, or its copy */
    struct flush_item *item; /* borrowed; NULL for the pack */
    bool is_live;            /* extents refer to it */
    bool is_packed;          /* its bytes are committed as part of the pack */
    uint64_t pack_offset;    /* of its bytes in the pack */
    uint32_t info_index;     /* in the commit's objects, or NO_INDEX */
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
    struct log_object *pack; /* counted, or NULL */
    uint32_t pack_index;     /* in objects */
    struct extent *extents;  /* owned: what is to be committed */
    size_t n_extents;
    struct object_info *infos;    /* owned: objects to be committed */
    size_t n_infos;               /* at most n_objects */
    uint64_t op_position;         /* see struct file_commit */
    uint64_t session;             /* under which the data was taken */
    uint64_t id;                  /* file_commit.id */
    struct commit_ticket *ticket; /* counted: the commit is in doubt; or NULL */
};

/* Add an object of the item. Errors: -ENOMEM */
MUST_CHECK int flush_add_object(struct flush *flush,
                                struct log_object *log,
                                struct flush_item *item);

/* Whether an object has the pool of its file. */
bool flush_is_in_pool(const struct flush_object *object);

/* Store the objects, and sync those that need it. Items for which that fails
 * get an error, or are marked to go inline. */
void flush_store(struct flush *flush);
