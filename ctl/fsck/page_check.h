/* Checks a page of objects, several at the same time. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"
#include "ctl/fsck/object_check.h"

/* An object of the page, and what was found. */
struct checked_object {
    struct object_info info;
    bool needs_check;      /* to be checked by the next page_check() */
    bool is_marked;        /* its shard has marked it for repair */
    bool is_referenced;    /* see object_states_query() */
    bool is_lent;          /* borrowed, and its owner has the loan */
    enum data_state state; /* the rest as in struct object_check */
    uint32_t n_missing;
    struct data_damage *damages; /* owned */
    size_t n_damages;
    struct bad_block *bad; /* owned */
    size_t n_bad;
};

struct page_check {
    struct block_io *io;               /* borrowed */
    const struct placement *placement; /* borrowed */

    /* Called after each object with the object's size in bytes. It may run on
     * any of the threads, but calls are serialized. May be NULL. */
    void (*on_checked)(void *context, uint64_t bytes);
    void *context; /* borrowed, for advanced */
};

/* Check the objects that have `needs_check` set, replacing their earlier
 * results.
 * Errors: -EAGAIN a thread cannot be created; -EINVAL a coding is out of range;
 * -ENOMEM */
MUST_CHECK int page_check(const struct page_check *check,
                          struct checked_object *objects,
                          size_t n);

void checked_object_clear(struct checked_object *object);
