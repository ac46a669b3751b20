#include "fusefs/echo/echo_change.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "fusefs/ops/echo_gate.h"

constexpr int CLOSE_MS = 10; /* that programs get to close a new file */

/* Pauses take a tenth of the time at most, after a first 200 ms. */
constexpr int PAUSE_SHARE = 10;
constexpr int PAUSE_CREDIT_MS = 2000;

/* The pauses between attempts double, and outlast the kernel's cached names. */
constexpr unsigned ATTEMPTS = 9;

/* Between the checks of a postponed arrival. */
constexpr int POSTPONE_MS_MIN = 20;
constexpr int POSTPONE_MS_MAX = 500;

/* A postponed arrival is late after each of its first periods. They are also
 * the shortest time between two shrinks of the kernel's cache. */
constexpr int LATE_MS = 2000;
constexpr unsigned LATE_PERIODS = 3;

/* One name of a call. */
struct site {
    struct echo_name name;
    int slot;
};

static bool try_pause(struct echo_changes *changes, int64_t duration_ms)
{
    int64_t now_ms = clock_mono_ms();
    int64_t until_ms =
        MAX(changes->paused_until_ms, now_ms) + duration_ms * PAUSE_SHARE;

    if (until_ms > now_ms + PAUSE_CREDIT_MS) {
        return false;
    }
    changes->paused_until_ms = until_ms;
    (void)poll(nullptr, 0, (int)duration_ms);
    return true;
}

bool echo_change_await_watchers(struct echo_changes *changes,
                                uint64_t directory)
{
    enum echo_listing listing;

    do {
        listing = echo_listing_of(&changes->listings, directory);
        if (listing != ECHO_LISTING_NONE) { /* or they await each other */
            echo_gate_pass(directory, clock_real_ns());
        }
    } while (listing != ECHO_LISTING_NONE && try_pause(changes, 1));
    return listing >= ECHO_LISTING_EXPECTED;
}

bool echo_change_is_wanted(struct echo_changes *changes,
                           const struct echo_change *change)
{
    struct client *client = changes->tree.client;

    return fs_known_get(client, change->at.parent, nullptr) ||
           fs_known_get(client, change->from.parent, nullptr) ||
           fs_known_get(client, change->ino, nullptr) ||
           fs_known_get(client, change->replaced, nullptr);
}

/* --------------------------------------------------------------- postponing */

static void cancel(struct echo_changes *changes,
                   const struct feed_name *at,
                   uint64_t ino)
{
    for (size_t i = 0; i < changes->n_postponed; i++) {
        struct echo_arrival *arrival = &changes->postponed[i];

        if (arrival->ino == ino && arrival->parent == at->parent &&
            strcmp(arrival->name, at->name) == 0) {
            memmove(arrival, arrival + 1,
                    (--changes->n_postponed - i) * sizeof *arrival);
            return;
        }
    }
}

static int postpone(struct echo_changes *changes,
                    const struct echo_change *change)
{
    const int64_t now_ms = clock_mono_ms();
    struct echo_arrival *arrival;

    cancel(changes, &change->at, change->ino);
    if (changes->n_postponed == ECHO_POSTPONED_MAX) {
        return -ENOBUFS;
    }
    arrival = &changes->postponed[changes->n_postponed++];
    *arrival = (struct echo_arrival){ .parent = change->at.parent,
                                      .ino = change->ino,
                                      .type = change->type,
                                      .is_moved = change->is_moved,
                                      .due_ms = now_ms + POSTPONE_MS_MIN,
                                      .deadline_ms = now_ms + LATE_MS };
    (void)snprintf(arrival->name, sizeof arrival->name, "%s", change->at.name);
    return 0;
}

const struct echo_arrival *echo_change_find_due(struct echo_changes *changes)
{
    int64_t now_ms = clock_mono_ms();

    for (size_t i = 0; i < changes->n_postponed; i++) {
        struct echo_arrival *arrival = &changes->postponed[i];

        if (arrival->due_ms > now_ms) {
            continue;
        }
        if ((arrival->deadline_ms != 0 && now_ms >= arrival->deadline_ms) ||
            echo_tree_evict(&changes->tree, arrival->ino)) {
            return arrival;
        }
        arrival->pause_ms =
            backoff_next(arrival->pause_ms, POSTPONE_MS_MIN, POSTPONE_MS_MAX);
        arrival->due_ms = now_ms + arrival->pause_ms;
    }
    return nullptr;
}

/* Unused entries below a directory keep its own. Returns whether it is gone. */
static bool evict_late(struct echo_changes *changes,
                       const struct echo_arrival *arrival)
{
    struct echo_tree *tree = &changes->tree;
    struct fs_known known;

    if (!echo_tree_evict(tree, arrival->ino) &&
        changes->shrunk_ms <= arrival->deadline_ms - LATE_MS &&
        fs_known_get(tree->client, arrival->ino, &known) && !known.is_open) {
        echo_tree_shrink(tree);
        changes->shrunk_ms = clock_mono_ms();
    }
    return echo_tree_evict(tree, arrival->ino) ||
           echo_reply_lacks_entry(arrival->ino);
}

static int report_late(struct echo_changes *changes,
                       const struct echo_arrival *late)
{
    const struct echo_change directory = { .events = ECHO_ATTRIB,
                                           .type = S_IFDIR,
                                           .ino = late->parent };
    const int64_t now_ms = clock_mono_ms();

    for (size_t i = 0; i < changes->n_postponed; i++) {
        struct echo_arrival *arrival = &changes->postponed[i];

        if (arrival->parent == late->parent && arrival->deadline_ms <= now_ms) {
            arrival->deadline_ms =
                ++arrival->n_late < LATE_PERIODS ? now_ms + LATE_MS : 0;
        }
    }
    return echo_change_raise(changes, &directory);
}

int echo_change_raise_due(struct echo_changes *changes,
                          struct echo_arrival arrival)
{
    const struct echo_change change = { .events = ECHO_ARRIVE,
                                        .is_moved = arrival.is_moved,
                                        .type = arrival.type,
                                        .ino = arrival.ino,
                                        .at = { arrival.parent, arrival.name,
                                                nullptr } };
    uint64_t present;
    int rc = fs_known_resolve(changes->tree.client, arrival.parent,
                              arrival.name, &present);

    if (rc == 0 && present == change.ino && !evict_late(changes, &arrival)) {
        return report_late(changes, &arrival);
    }
    cancel(changes, &change.at, change.ino);
    return rc != 0 || present != change.ino
               ? rc
               : echo_change_raise(changes, &change);
}

/* -------------------------------------------------------------------- sites */

static int open_site(struct echo_tree *tree,
                     const struct feed_name *at,
                     int kept,
                     struct site *ret_site)
{
    *ret_site = (struct site){
        .name = { .parent = at->parent,
                  .name = at->name,
                  .checked_ms =
                      at->parent != ECHO_HIDDEN ? tree->checked_ms : 0 },
        .slot = echo_tree_reach(tree, at->parent, at->path, kept)
    };
    return MIN(ret_site->slot, 0);
}

static int open_hidden(struct echo_tree *tree,
                       const char *name,
                       int kept,
                       struct site *ret_site)
{
    return open_site(tree, &(struct feed_name){ ECHO_HIDDEN, name, nullptr },
                     kept, ret_site);
}

static uint64_t occupant_of(const struct echo_tree *tree,
                            const struct site *site)
{
    return fs_known_at(tree->client, site->name.parent, site->name.name);
}

static int touch(struct echo_tree *tree,
                 struct site site,
                 uint64_t ino,
                 unsigned events)
{
    site.name.ino = ino;
    return echo_tree_call(tree, ECHO_TOUCH, site.slot, site.name, events);
}

static int move(struct echo_tree *tree,
                const struct site *from,
                const struct site *to,
                uint64_t ino)
{
    struct echo_call call = { .verb = ECHO_RENAME,
                              .slots = { from->slot, to->slot } };
    struct echo_script script = { .names = { from->name, to->name } };

    script.names[0].ino = ino;
    return echo_process_call(&tree->process, &call, &script);
}

/* A lookup moves the kernel's entry of a directory to its new name, with the
 * mounts below it, and raises no event. EXDEV means that it is a mount point
 * itself. */
static void place(struct echo_tree *tree,
                  struct site site,
                  uint64_t ino,
                  const struct fs_known *known)
{
    int rc;

    site.name.moves_from = known;
    rc = touch(tree, site, ino, 0);
    if (rc == 0 || rc == -EXDEV) {
        fs_known_set_moving(tree->client, ino, false);
    }
}

static bool is_at(const struct fs_known *known,
                  uint64_t parent,
                  const char *name)
{
    return known->parent == parent && strcmp(known->name, name) == 0;
}

/* Returns 0 if the inode no longer has the name, and -EBUSY if it does. A
 * removed inode needs no lookup, which could recall another mount's directory
 * lease. */
static int check_left(const struct echo_tree *tree,
                      const struct site *site,
                      uint64_t ino)
{
    uint64_t present = 0;
    int rc = echo_tree_is_removed(tree, ino)
                 ? 0
                 : fs_known_resolve(tree->client, site->name.parent,
                                    site->name.name, &present);

    return rc == 0 && present == ino ? -EBUSY : rc;
}

/* Prepare the name for a phantom (E3). `leaving` loses it by this change, and
 * `staying` has it afterwards. Another directory that still exists keeps its
 * entry for its own rename. Errors: -EBUSY the entry may be in use */
static int clear_site(struct echo_tree *tree,
                      struct site *site,
                      uint64_t leaving,
                      uint64_t staying)
{
    uint64_t occupant = occupant_of(tree, site);
    struct site other = *site;
    struct fs_known known;
    int rc;

    site->name.attributes = ECHO_CHEAPEST;
    if (echo_tree_evict(tree, occupant) ||
        !fs_known_get(tree->client, occupant, &known)) {
        return 0;
    }
    if (S_ISDIR(known.stat.st_mode) && occupant != leaving) {
        rc = echo_tree_is_removed(tree, occupant) ? 0 : -EBUSY;
    } else {
        rc = occupant == staying ? -EBUSY : check_left(tree, site, occupant);
    }
    if (rc == 0 && S_ISDIR(known.stat.st_mode)) {
        other.name.attributes =
            other.name.attributes == ECHO_LAST ? ECHO_LAST : ECHO_PRESENT;
        (void)touch(tree, other, occupant,
                    other.name.attributes == ECHO_LAST ? ECHO_ATTRIB : 0);
    }
    site->name.displaces = rc == 0 ? occupant : 0;
    return rc;
}

/* ------------------------------------------ the watchers of an inode itself */

/* Raise events under a hidden name, and IN_MOVE_SELF for ECHO_LEAVE. When that
 * name is dropped, an inode without links gets IN_DELETE_SELF. A directory has
 * only one entry, which must not be moved there. */
static int raise_on_self(struct echo_tree *tree, uint64_t ino, unsigned events)
{
    struct fs_known known;
    struct site site;
    int rc;

    if (echo_tree_evict(tree, ino) ||
        !fs_known_get(tree->client, ino, &known)) {
        return 0;
    }
    if (S_ISDIR(known.stat.st_mode)) {
        if (!echo_tree_is_nameless(tree, ino, &known)) {
            return 0;
        }
        events &= ECHO_LEAVE;
    }
    rc = open_hidden(tree, "self", 0, &site);
    if (rc != 0) {
        return rc;
    }
    site.name.moves_from = &known;
    site.name.attributes = ECHO_PRESENT;
    rc = touch(tree, site, ino, events & ECHO_CONTENT);
    if (rc == 0 && (events & ECHO_LEAVE) != 0) {
        const struct site from = site;

        site.name.name = "moved";
        rc = move(tree, &from, &site, ino);
    }
    (void)touch(tree, site, 0, 0);
    return echo_reply_probe(ino) ? rc : 0;
}

/* ------------------------------------------------------------------ content */

/* A file with hard links may be open under a name that is not recorded. A
 * phantom would also cost a file its pages, and detach the mounts on it in all
 * namespaces. Only pruning proves that there are none. */
static bool must_use_entry(struct echo_tree *tree,
                           const struct site *site,
                           const struct echo_change *change)
{
    uint64_t occupant = occupant_of(tree, site);
    struct fs_known known;

    if (!fs_known_get(tree->client, change->ino, &known)) {
        return false;
    }
    if (occupant != change->ino) {
        return occupant == 0 && known.is_open;
    }
    return (change->events == ECHO_ATTRIB && known.was_opened) ||
           !echo_tree_evict(tree, change->ino);
}

static int raise_content(struct echo_changes *changes,
                         const struct echo_change *change)
{
    struct echo_tree *tree = &changes->tree;
    bool is_directory = S_ISDIR(change->type);
    struct site site;
    int rc = open_site(tree, &change->at, 0, &site);

    if (is_directory && fs_known_get(tree->client, change->ino, nullptr)) {
        rc = echo_tree_reach(tree, change->ino, change->at.path, 0);
        return rc < 0 ? rc
                      : echo_tree_call(tree, ECHO_TOUCH, rc,
                                       (struct echo_name){ .name = "" },
                                       change->events);
    }
    if (rc == 0 && must_use_entry(tree, &site, change)) {
        return touch(tree, site, change->ino, change->events);
    }
    if (rc == 0) {
        rc = clear_site(tree, &site, 0, 0);
        rc = rc != 0
                 ? rc
                 : touch(tree, site, is_directory ? ECHO_DIRECTORY : ECHO_FILE,
                         change->events);
        if (rc == -EBUSY) { /* a later file has the name, or it is in use */
            rc = occupant_of(tree, &site) == change->ino ? -ECHO_REFUSED : 0;
        }
    } else if (rc == -ENOENT) {
        rc = 0;
    }
    return rc != 0 ? rc : raise_on_self(tree, change->ino, change->events);
}

/* -------------------------------------------------------------------- names */

/* One attempt at the change of a name. */
struct edit {
    struct site from, to; /* valid if `has_from`, `has_to` */
    bool has_from, has_to;
    bool is_postponed; /* the arrival */
    bool moves_entry;  /* that of the inode, not of a phantom */
    unsigned raised;   /* of ECHO_CONTENT */
};

static int prepare_target(struct echo_changes *changes,
                          const struct echo_change *change,
                          struct edit *edit)
{
    int n_pauses = 0;
    int rc;

    do {
        /* The watchers of a converted directory get IN_ATTRIB, as for a gap. */
        edit->to.name.attributes = change->is_copy ? ECHO_LAST : ECHO_CHEAPEST;
        rc = clear_site(&changes->tree, &edit->to, change->replaced,
                        change->ino);
    } while (rc == -EBUSY && n_pauses++ < CLOSE_MS && try_pause(changes, 1));
    edit->is_postponed = rc == -EBUSY;
    edit->has_to = rc == 0;
    return edit->is_postponed ? 0 : rc;
}

static int prepare_source(struct echo_tree *tree,
                          const struct echo_change *change,
                          struct edit *edit)
{
    uint64_t occupant = occupant_of(tree, &edit->from);
    int rc;

    if (occupant == change->ino && edit->has_to &&
        !echo_tree_evict(tree, occupant) &&
        check_left(tree, &edit->from, occupant) == 0) {
        edit->moves_entry = true;
        return 0;
    }
    rc = clear_site(tree, &edit->from, change->ino, 0);
    edit->has_from = rc == 0;
    return rc == -EBUSY ? 0 : rc;
}

static int prepare_edit(struct echo_changes *changes,
                        const struct echo_change *change,
                        struct edit *edit)
{
    struct echo_tree *tree = &changes->tree;
    int rc = open_site(tree, &change->from, 0, &edit->from);

    edit->has_from = rc == 0;
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    if (edit->has_from && change->at.parent != 0 &&
        !fs_known_get(tree->client, change->at.parent, nullptr) &&
        !echo_tree_evict(tree, change->ino)) {
        echo_tree_visit(tree, change->at.path); /* its entry is to follow it */
    }
    rc = open_site(tree, &change->at, edit->from.slot, &edit->to);
    if (rc == 0) {
        rc = prepare_target(changes, change, edit);
    } else if (rc == -ENOENT) {
        rc = 0;
    }
    return rc == 0 && edit->has_from ? prepare_source(tree, change, edit) : rc;
}

/* The kernel refuses to rename a mount point, or another user's entry in a
 * sticky directory. The events then come from a phantom. */
static int move_entry(struct echo_tree *tree, uint64_t ino, struct edit *edit)
{
    int rc = move(tree, &edit->from, &edit->to, ino);
    struct fs_known known;

    if (rc == 0 || !fs_known_get(tree->client, ino, &known)) {
        return rc;
    }
    if (S_ISDIR(known.stat.st_mode) &&
        is_at(&known, edit->from.name.parent, edit->from.name.name)) {
        place(tree, edit->to, ino, &known);
    }
    if (rc != -EBUSY && rc != -EPERM && rc != -EACCES) {
        return rc;
    }
    edit->moves_entry = false;
    edit->from.name.displaces = ino;
    rc = clear_site(tree, &edit->to, 0, ino);
    return rc != 0
               ? rc
               : move(tree, &edit->from, &edit->to,
                      S_ISDIR(known.stat.st_mode) ? ECHO_DIRECTORY : ECHO_FILE);
}

static int make_edit(struct echo_tree *tree,
                     const struct echo_change *change,
                     struct edit *edit)
{
    bool is_directory = S_ISDIR(change->type);
    uint64_t phantom = is_directory ? ECHO_DIRECTORY : ECHO_FILE;
    struct site from = edit->from;
    struct site to = edit->to;
    int rc = 0;

    assert(!edit->moves_entry || (edit->has_from && edit->has_to));
    if (is_directory && edit->has_to) {
        echo_reply_expect_lister(change->ino);
    }
    if (edit->moves_entry) {
        return move_entry(tree, change->ino, edit);
    }
    if (change->is_moved) {
        if (!edit->has_from) {
            rc = open_hidden(tree, "outside", to.slot, &from);
        } else if (!edit->has_to) {
            rc = open_hidden(tree, "outside", from.slot, &to);
        }
        return rc != 0 ? rc : move(tree, &from, &to, phantom);
    }
    if (edit->has_from) {
        from.name.ino = phantom;
        return echo_tree_call(tree, is_directory ? ECHO_RMDIR : ECHO_UNLINK,
                              from.slot, from.name, 0);
    }
    if ((change->events & ECHO_CLOSE) != 0 &&
        !fs_known_get(tree->client, change->ino, nullptr)) {
        edit->raised = change->events & ECHO_CONTENT;
    }
    return echo_tree_call(tree, is_directory ? ECHO_MKDIR : ECHO_CREATE,
                          to.slot, to.name, edit->raised);
}

/* Whether the error may come from a race with a program, or from a cached name.
 * If so, prepare the next attempt. */
static bool retries(struct echo_tree *tree, int rc, unsigned *n_failures)
{
    if ((rc != -ECHO_REFUSED && rc != -ESTALE && rc != -EISDIR &&
         rc != -ENOTDIR) ||
        ++*n_failures == ATTEMPTS) {
        return false;
    }
    echo_tree_release(tree);
    (void)poll(nullptr, 0, (1 << *n_failures) / 4);
    return true;
}

static int finish_edit(struct echo_changes *changes,
                       const struct echo_change *change,
                       const struct edit *edit)
{
    int rc = raise_on_self(&changes->tree, change->replaced, ECHO_ATTRIB);

    cancel(changes, &change->from, change->ino);
    cancel(changes, &change->at, change->ino);
    if (edit->has_to && S_ISDIR(change->type)) {
        echo_listing_expect(&changes->listings, change->ino, change->at.parent);
    }
    if (rc == 0 && (change->events & ECHO_LEAVE) != 0 && !edit->moves_entry) {
        rc = raise_on_self(&changes->tree, change->ino,
                           change->is_moved ? ECHO_LEAVE : ECHO_ATTRIB);
    }
    return rc == 0 && edit->is_postponed ? postpone(changes, change) : rc;
}

/* Once the edit has been raised, this sets `*ret_left` to the other events. */
static int raise_edit(struct echo_changes *changes,
                      const struct echo_change *change,
                      unsigned *ret_left)
{
    struct edit edit = { .has_from = false };
    int rc = prepare_edit(changes, change, &edit);

    if (rc == 0 && (edit.has_from || edit.has_to)) {
        rc = make_edit(&changes->tree, change, &edit);
    }
    if (rc != 0) {
        return rc;
    }
    *ret_left = (change->events & ECHO_CONTENT & ~edit.raised) |
                (edit.is_postponed ? ECHO_ATTRIB : 0);
    return finish_edit(changes, change, &edit);
}

/* Errors: those of fs_known_resolve() */
static int resolve_if_own(const struct echo_changes *changes,
                          const struct feed_name *at,
                          uint64_t *ret_present)
{
    return echo_gate_is_own_since(at->parent, at->name, changes->reached_ms)
               ? fs_known_resolve(changes->tree.client, at->parent, at->name,
                                  ret_present)
               : 0;
}

/* A program on this mount may have changed the same names since, and its events
 * have come first. Drop the parts of the change that would undo those. `*known`
 * gets the name to which the program has moved the inode. */
static int drop_overtaken(const struct echo_changes *changes,
                          struct echo_change *change,
                          struct fs_known *known)
{
    uint64_t at_old_name = 0;
    uint64_t at_name = change->ino;
    int rc = resolve_if_own(changes, &change->from, &at_old_name);

    rc = rc != 0 ? rc : resolve_if_own(changes, &change->at, &at_name);
    if (rc == 0 && at_old_name != 0) {
        change->from = (struct feed_name){ 0 };
    }
    if (rc != 0 || at_name == change->ino) {
        return rc;
    }
    change->events &= ~(unsigned)ECHO_ARRIVE;
    change->at = (struct feed_name){ 0 };
    if ((change->events & ECHO_LEAVE) == 0 &&
        fs_known_get(changes->tree.client, change->ino, known) &&
        known->has_name) {
        change->at = (struct feed_name){ known->parent, known->name, nullptr };
    }
    return 0;
}

/* One attempt. Updates `*events`, those that are still to be raised. */
static int try_raise(struct echo_changes *changes,
                     struct echo_change change,
                     unsigned *events)
{
    struct fs_known known;
    int rc;

    changes->tree.checked_ms = clock_mono_ms();
    if (fs_known_is_written(changes->tree.client, change.ino)) {
        *events &= ~(unsigned)ECHO_CLOSE; /* that program's close will follow */
    }
    change.events = *events;
    rc = drop_overtaken(changes, &change, &known);
    if (rc == 0 && (change.events & ~(unsigned)ECHO_CONTENT) != 0) {
        rc = raise_edit(changes, &change, events);
        change.events = *events;
    }
    return rc != 0 || change.events == 0 ? rc : raise_content(changes, &change);
}

/* The watchers below a converted directory get IN_ATTRIB too. */
static void warn(void *changes, uint64_t ino, mode_t type)
{
    (void)try_raise(changes, (struct echo_change){ .type = type, .ino = ino },
                    &(unsigned){ ECHO_ATTRIB });
}

int echo_change_raise(struct echo_changes *changes,
                      const struct echo_change *change)
{
    unsigned events = change->events;
    unsigned n_failures = 0;
    int rc;

    if (change->is_copy) {
        fs_known_visit_below(changes->tree.client, change->replaced, warn,
                             changes);
    }
    do {
        rc = try_raise(changes, *change, &events);
    } while (retries(&changes->tree, rc, &n_failures));
    return rc;
}
