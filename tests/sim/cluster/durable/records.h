/* Every record that a node has written to a segment, and whether it is kept.
 * All structs last until the run ends, so all pointers are borrowed. */
#pragma once

#include "tests/sim/cluster/disk/kept.h"
#include "tests/sim/cluster/durable/promises.h"

/* As in storaged/block/segment/record.h. */
enum stored_type {
    STORED_BLOCK = 1,
    STORED_TOMBSTONE,
    STORED_REMOVAL,
};

struct stored_record {
    enum stored_type type;
    struct block_name name; /* of a block */
    struct stored_segment *segment;
    const struct thread *writer; /* only compared */
    uint32_t offset;
    uint32_t end;
    uint64_t written;      /* marks: see promise_mark() */
    uint64_t acknowledged; /* 0: not yet */
    uint64_t superseded;   /* when the index gave it up, or 0 */
    bool was_kept;         /* see record_was_kept() */
    bool is_erased;        /* or lost in a crash */
    bool is_removed;       /* a kept removal names it */
    struct stored_record *next_in_segment;
    struct stored_record *next_copy; /* an older one, in any store */
    struct stored_record *next_unkept;
};

struct stored_segment {
    struct store *store;
    const struct vnode *file;
    uint64_t number;
    struct stored_record *records;
    struct stored_segment *next;
};

struct store {
    const struct vnode *dir;
    struct vnode *index; /* NULL: unknown */
    uint64_t opened;     /* the mark of its latest start */
    struct stored_segment *segments;
    struct stored_record *unkept; /* see records_unkept() */
    struct store *next;
};

/* All that is known under the name of a block. Block 0 of stripe 0 also stands
 * for its object. */
struct stored_block {
    struct block_name name;
    struct stored_record *copies; /* the newest first */
    uint32_t n_stripes;           /* both are 0 until the object's commit */
    uint32_t width;
    struct stored_tombstone *tombstones;
    struct stored_block *next; /* with the same hash */
};

/* Both add what they do not find. */
struct store *records_store(const struct vnode *dir);
struct stored_block *records_block(struct block_name name);

/* Returns NULL if nothing has been written to it. */
struct stored_segment *records_segment(const struct store *store,
                                       uint64_t number);

/* The hooks of hooks.h. */
void records_note_write(struct vnode *file,
                        const uint8_t *bytes,
                        size_t size,
                        uint64_t offset);
void records_note_erasure(struct stored_segment *segment,
                          uint64_t from,
                          uint64_t end);

/* The list of the store's records that are neither kept nor erased. */
struct stored_record *records_unkept(struct store *store);

/* Whether it is kept, or was until its erasure. Damage does not count. */
bool record_was_kept(struct stored_record *record);

/* Whether its bytes are synced, even if its segment's name is not. Damage that
 * has come later does not count. */
bool record_has_kept_bytes(const struct stored_record *record);

/* Whether a process could read it, kept or not. */
bool record_is_readable(const struct stored_record *record);

enum deletion {
    DELETION_NONE,
    DELETION_LOGGED,
    DELETION_KEPT,
};

/* Whether its store has a tombstone or a removal for this block. */
enum deletion record_deletion(const struct stored_record *record);

/* Whether it is not erased, and has one of the bytes from..end-1. */
bool record_overlaps(const struct stored_record *record,
                     uint64_t from,
                     uint64_t end);
