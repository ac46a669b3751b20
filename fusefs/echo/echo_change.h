/* Raises the inotify events of one change, without disturbing the entries that
 * programs use. Not thread-safe. The tree must be attached. */
#pragma once

#include "fusefs/echo/echo_listing.h"
#include "fusefs/echo/echo_tree.h"

#include "client/api/feed.h"

constexpr unsigned ECHO_POSTPONED_MAX = 256;

/* The texts are borrowed, and the paths may be NULL. */
struct echo_change {
    unsigned events TRANSIENT;
    bool is_moved TRANSIENT;
    bool is_copy TRANSIENT; /* as in struct feed_event */
    mode_t type TRANSIENT;
    uint64_t ino TRANSIENT;
    uint64_t replaced TRANSIENT;     /* by ECHO_ARRIVE, or 0 */
    struct feed_name from TRANSIENT; /* for ECHO_LEAVE; otherwise zero */
    struct feed_name at TRANSIENT;   /* for the other events; otherwise zero */
};

/* An ECHO_ARRIVE that waits until its entry is no longer in use. */
struct echo_arrival {
    uint64_t parent;
    char name[NAME_MAX + 1] SAVED_AS(name);
    uint64_t ino;
    mode_t type;
    bool is_moved;
    unsigned n_late HINT;
    int64_t due_ms HINT; /* of the next attempt; clock_mono_ms() */
    int64_t pause_ms HINT;
    int64_t deadline_ms HINT; /* 0: it has been late for the last time */
};

struct echo_changes {
    struct echo_tree tree;
    struct echo_arrival postponed[ECHO_POSTPONED_MAX] SAVED_AS(arrival);
    size_t n_postponed SAVED_AS(arrival);
    struct echo_listings listings HINT;
    int64_t paused_until_ms HINT; /* when all pauses have been made up for */
    int64_t shrunk_ms HINT;       /* see echo_tree_shrink() */
    /* The changes of other clients from before this time have been raised. */
    int64_t reached_ms HINT;
};

/* Errors: any, if events may be missing */
MUST_CHECK int echo_change_raise(struct echo_changes *changes,
                                 const struct echo_change *change);

/* Pause briefly for the watchers of a new directory. Returns whether they need
 * more time. */
bool echo_change_await_watchers(struct echo_changes *changes,
                                uint64_t directory);

/* Whether the change may concern a watcher. The tree need not be attached. */
bool echo_change_is_wanted(struct echo_changes *changes,
                           const struct echo_change *change);

/* Return a postponed arrival that can be raised now or is late, or NULL. The
 * tree need not be attached. */
const struct echo_arrival *echo_change_find_due(struct echo_changes *changes);

/* Raise that arrival if its name still exists. If its entry is still in use,
 * raise IN_ATTRIB on its directory instead, once. Errors: as
 * echo_change_raise() */
MUST_CHECK int echo_change_raise_due(struct echo_changes *changes,
                                     struct echo_arrival arrival);
