/* Reads for the healer: a shard's objects, and which of them are marked for
 * repair. Each call sees one state of the database, the last commit.
 *
 * Errors of all functions: -EIO, -EBADMSG the database failed; -ENOMEM. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/db/meta_loan.h"

struct meta_stored_object {
    struct object_id id;
    uint64_t size; /* bytes in the object */
    uint32_t k;
    uint32_t m;
    uint32_t unit;
    uint32_t missing; /* bit i: its writer could not store block i */
    bool is_live;     /* false: garbage */
    bool is_marked;   /* marked for repair */
    int32_t margin;   /* if marked: how many more blocks may be lost */
    uint64_t mark;    /* number of the latest mark; 0: not marked */
};

/* List the shard's own live objects that follow `after` (NULL: from the first),
 * in ascending order. */
MUST_CHECK int meta_read_objects(struct meta_reader *reader,
                                 const struct object_id *after,
                                 size_t limit,
                                 struct meta_stored_object *ret_objects,
                                 size_t *ret_n);

/* Like meta_read_objects(), without the objects that only a backup needs.
 * `with_borrowed` adds those of other shards that extents here refer to. */
MUST_CHECK int meta_read_used_objects(struct meta_reader *reader,
                                      bool with_borrowed,
                                      const struct object_id *after,
                                      size_t limit,
                                      struct meta_stored_object *ret_objects,
                                      size_t *ret_n);

/* Find the greatest id of any object, live or not, whose session is at most
 * `session`. The id is zeroed if there is none. */
MUST_CHECK int meta_read_last_object(struct meta_reader *reader,
                                     uint64_t session,
                                     struct object_id *ret_id);

/* Read the size of an object, live or not. It is 0 if the object is unknown. */
MUST_CHECK int meta_read_object_size(struct meta_reader *reader,
                                     const struct object_id *id,
                                     uint64_t *ret_size);

/* A position in a list of object ids. */
struct meta_object_list {
    struct object_id *ids; /* owned: ascending, possibly with duplicates */
    size_t n_ids;
    size_t next_index;
};

/* Fill `*ret_list` as recent_objects_list() does for the reader's database. The
 * caller frees its `ids`. */
MUST_CHECK int meta_read_recent_objects(struct meta_reader *reader,
                                        int64_t since_ms,
                                        struct meta_object_list *ret_list);

/* Like meta_read_objects(), but for the next objects of `list`. */
MUST_CHECK int meta_read_listed_objects(struct meta_reader *reader,
                                        struct meta_object_list *list,
                                        size_t limit,
                                        struct meta_stored_object *ret_objects,
                                        size_t *ret_n);

/* List the objects with marks below `next_mark`, the most endangered first,
 * starting with the one that follows `after` in that order (NULL: from the
 * first). */
MUST_CHECK int meta_read_repairs(struct meta_reader *reader,
                                 uint64_t next_mark,
                                 const struct meta_stored_object *after,
                                 size_t limit,
                                 struct meta_stored_object *ret_objects,
                                 size_t *ret_n);

/* Call `visit` for each object whose mark is `mark` or later. Its first error
 * ends the scan and is returned. */
typedef int meta_stored_object_cb(void *context,
                                  const struct meta_stored_object *object);
MUST_CHECK int meta_read_marked_since(struct meta_reader *reader,
                                      uint64_t mark,
                                      meta_stored_object_cb *visit,
                                      void *context);

/* An object that has both missing and misplaced blocks was given a mark below
 * the result, if it was added since the database was opened. */
uint64_t meta_read_misplaced_below(const struct meta_reader *reader);

/* Read the shard's target layout (0: none yet) and the pass over all objects
 * that is in progress (0: none). When no pass is in progress, all blocks of
 * unmarked objects are on their assigned nodes. */
MUST_CHECK int meta_read_target_layout(struct meta_reader *reader,
                                       uint64_t *ret_layout,
                                       uint64_t *ret_pass);

/* Up to `limit` loans after `after`, whose objects have less than half of their
 * bytes live if loans are not counted. A zeroed `after` is before the first. */
MUST_CHECK int meta_read_costly_loans(struct meta_reader *reader,
                                      const struct meta_loan *after,
                                      size_t limit,
                                      struct meta_loan *ret_loans,
                                      size_t *ret_n);
