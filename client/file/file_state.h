/* The states of a struct file. Private to this folder.
 *
 * Each enum is a machine of common/state_machine.h, with its transitions in
 * file_state.c. A state changes only under the file's lock. */
#pragma once

#include "common/state_machine.h"

struct file;

/* Whether the file is in the store's dirty list, which holds a reference. */
enum file_dirty_state {
    DIRTY_NO,
    DIRTY_OPEN,  /* a close or fsync is still to come */
    DIRTY_CLOSED /* no caller is going to flush it: counted in n_left */
};

/* What `flushing` is. file_outcome.c has the diagram. */
enum file_flushing_state {
    FLUSHING_NONE,
    FLUSHING_TAKEN,   /* the holder of flush_lock stores and commits it */
    FLUSHING_IN_DOUBT /* its commit got no reply: see `ticket` */
};

/* How the last flush ended. */
enum file_flushed_state {
    FLUSHED_OK,
    FLUSHED_FAILED,
    FLUSHED_STUCK /* failed; only its own calls and writeback retry it (W4) */
};

/* What is cached of the committed file. */
enum file_known_state {
    KNOWN_NOTHING,
    KNOWN_ATTR,
    KNOWN_LAYOUT /* `attr`, and parts of the layout at layout_version */
};

/* A file is *new* from its creation by this mount until its first flush. */
enum file_age_state {
    AGE_UNKNOWN,
    AGE_NEW,          /* attributes can join its data: file_defer_attr() */
    AGE_NEW_WITH_OPS, /* they no longer can: file_stop_deferring_attr() */
    AGE_OLD
};

/* Why a file keeps its shard open (session_order_hold()). */
enum file_hold_state {
    HOLD_NONE,
    HOLD_ACTIVE, /* a promise has not been taken by a flush yet */
    HOLD_TAKEN
};

extern const struct state_machine file_dirty_machine;
extern const struct state_machine file_flushing_machine;
extern const struct state_machine file_flushed_machine;
extern const struct state_machine file_known_machine;
extern const struct state_machine file_age_machine;
extern const struct state_machine file_hold_machine;

/* Assert that the states agree with each other and the file's other members. */
void file_check_locked(const struct file *file);
