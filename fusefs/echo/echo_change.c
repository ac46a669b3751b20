#include "fusefs/echo/echo_change.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/backoff.h"

/* The time that programs get to close a new file. */
#define CLOSE_MS 10

/* Pauses take a tenth of the time at most, after a first 200 ms. */
#define PAUSE_SHARE     10
#define PAUSE_CREDIT_MS 2000

/* The pauses between attempts double, and outlast the kernel's cached names. */
#define ATTEMPTS 9u

/* Between the checks of a postponed arrival. */
#define POSTPONE_MS_MIN 20
#define POSTPONE_MS_MAX 500

/* One name of a call. */
struct site {
    struct echo_name name;
    int slot;
    uint64_t aside; /* the directory that has made room, or 0 */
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
    (void)poll(NULL, 0, (int)duration_ms);
    return true;
}

bool echo_change_await_watchers(struct echo_changes *changes,
                                uint64_t directory)
{
    enum echo_listing listing;

    do {
        listing = echo_listing_of(&changes->listings, directory);
    } while (listing != ECHO_LISTING_NONE && try_pause(changes, 1));
    return listing >= ECHO_LISTING_EXPECTED;
}

bool echo_change_is_wanted(struct echo_changes *changes,
                           const struct echo_change *change)
{
    struct client *client = changes->tree.client;

    return fs_known_get(client, change->at.parent, NULL) ||
           fs_known_get(client, change->from.parent, NULL) ||
           fs_known_get(client, change->ino, NULL) ||
           fs_known_get(client, change->replaced, NULL);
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
                    const struct echo_change *change,
                    int64_t pause_ms)
{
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
                                      .due_ms = clock_mono_ms() + pause_ms };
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
        if (echo_use_check(&changes->tree.use, arrival->ino) != ECHO_IN_USE) {
            return arrival;
        }
        arrival->pause_ms =
            backoff_next(arrival->pause_ms, POSTPONE_MS_MIN, POSTPONE_MS_MAX);
        arrival->due_ms = now_ms + arrival->pause_ms;
    }
    return NULL;
}

int echo_change_raise_due(struct echo_changes *changes,
                          struct echo_arrival arrival)
{
    const struct echo_change change = { .events = ECHO_ARRIVE,
                                        .is_moved = arrival.is_moved,
                                        .type = arrival.type,
                                        .ino = arrival.ino,
                                        .at = { arrival.parent, arrival.name,
                                                NULL } };
    uint64_t present;
    int rc = fs_known_resolve(changes->tree.client, arrival.parent,
                              arrival.name, &present);

    cancel(changes, &change.at, change.ino);
    return rc != 0 || present != change.ino
               ? rc
               : echo_change_raise(changes, &change);
}

/* -------------------------------------------------------------------- sites */

static bool is_hidden(const struct site *site)
{
    return site->name.parent == ECHO_HIDDEN;
}

static int open_site(struct echo_tree *tree,
                     const struct feed_name *at,
                     int kept,
                     struct site *ret_site)
{
    *ret_site =
        (struct site){ .name = { .parent = at->parent, .name = at->name },
                       .slot =
                           echo_tree_reach(tree, at->parent, at->path, kept) };
    return MIN(ret_site->slot, 0);
}

static int open_hidden(struct echo_tree *tree,
                       const char *name,
                       int kept,
                       struct site *ret_site)
{
    return open_site(tree, &(struct feed_name){ ECHO_HIDDEN, name, NULL }, kept,
                     ret_site);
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

/* A lookup moves the kernel's entry of a directory, with the mounts below it,
 * and raises no event. EXDEV means that it is a mount point itself. */
static int place(struct echo_tree *tree,
                 struct site site,
                 uint64_t ino,
                 const struct fs_known *known)
{
    int rc;

    site.name.moves_from = known;
    rc = touch(tree, site, ino, 0);
    if (rc != 0 && rc != -EXDEV) {
        return rc;
    }
    fs_known_set_moving(tree->client, ino, is_hidden(&site));
    return 0;
}

static bool is_at(const struct fs_known *known,
                  uint64_t parent,
                  const char *name)
{
    return known->parent == parent && strcmp(known->name, name) == 0;
}

static void close_site(struct echo_tree *tree, const struct site *site)
{
    struct fs_known known;

    if (site->aside != 0 && fs_known_get(tree->client, site->aside, &known) &&
        (is_at(&known, site->name.parent, site->name.name) ||
         is_at(&known, site->name.parent,
               echo_tree_spare(tree, site->aside).name))) {
        (void)place(tree, *site, site->aside, &known);
    }
}

static bool is_removed(const struct echo_tree *tree, uint64_t ino)
{
    struct fs_attr attr;
    int rc = fs_getattr(tree->client, ino, &attr);

    return rc == -ESTALE || (rc == 0 && attr.stat.st_nlink == 0);
}

/* Returns 0 if the inode no longer has the name, and -EBUSY if it does. The
 * first check spares the directory's lease. */
static int check_left(const struct echo_tree *tree,
                      const struct site *site,
                      uint64_t ino)
{
    uint64_t present = 0;
    int rc = is_removed(tree, ino)
                 ? 0
                 : fs_known_resolve(tree->client, site->name.parent,
                                    site->name.name, &present);

    return rc == 0 && present == ino ? -EBUSY : rc;
}

/* Prepare the name for a phantom. `leaving` loses it by this change, and
 * `staying` has it afterwards. Errors: -EBUSY its entry is in use */
static int clear_site(struct echo_tree *tree,
                      struct site *site,
                      uint64_t leaving,
                      uint64_t staying)
{
    uint64_t occupant = occupant_of(tree, site);
    enum echo_usage usage = echo_use_check(&tree->use, occupant);
    struct site other = *site;
    struct echo_spare spare;
    struct fs_known known;
    int rc;

    if (usage == ECHO_EVICTED ||
        !fs_known_get(tree->client, occupant, &known)) {
        return 0;
    }
    if (!S_ISDIR(known.stat.st_mode)) {
        rc = usage != ECHO_IN_USE  ? 0
             : occupant == staying ? -EBUSY
                                   : check_left(tree, site, occupant);
        site->name.displaces = rc == 0 ? occupant : 0;
        return rc;
    }
    rc = occupant == leaving ? check_left(tree, site, occupant) : -EBUSY;
    if (rc == 0) { /* IN_DELETE_SELF needs the link count */
        other.name.is_exact = true;
        site->name.displaces = occupant;
        (void)touch(tree, other, occupant, 0);
    }
    if (rc != -EBUSY || usage == ECHO_IN_USE) {
        return rc;
    }
    spare = echo_tree_spare(tree, occupant);
    other.name.name = spare.name;
    site->aside = occupant;
    return is_at(&known, site->name.parent, site->name.name)
               ? place(tree, other, occupant, &known)
               : -ECHO_REFUSED;
}

/* ------------------------------------------- the watchers of an inode itself
 */

/* Raise events under a hidden name, and IN_MOVE_SELF for ECHO_LEAVE. When that
 * name is dropped, an inode without links gets IN_DELETE_SELF. A directory has
 * only one entry, so this is not possible while it has a name. */
static int raise_on_self(struct echo_tree *tree, uint64_t ino, unsigned events)
{
    struct fs_known known;
    struct site site;
    int rc;

    if (echo_use_evict(&tree->use, ino) ||
        !fs_known_get(tree->client, ino, &known)) {
        return 0;
    }
    if (S_ISDIR(known.stat.st_mode)) {
        if (echo_use_check(&tree->use, ino) != ECHO_CACHED ||
            (known.has_name &&
             fs_known_get(tree->client, known.parent, NULL))) {
            return 0;
        }
        events &= ECHO_LEAVE;
    }
    rc = open_hidden(tree, "self", 0, &site);
    if (rc != 0) {
        return rc;
    }
    site.name.moves_from = &known;
    site.name.is_exact = true;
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
           !echo_use_evict(&tree->use, change->ino);
}

static int raise_content(struct echo_changes *changes,
                         const struct echo_change *change)
{
    struct echo_tree *tree = &changes->tree;
    bool is_directory = S_ISDIR(change->type);
    struct site site;
    int rc = open_site(tree, &change->at, 0, &site);

    if (is_directory && fs_known_get(tree->client, change->ino, NULL)) {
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
        close_site(tree, &site);
        if (rc ==
            -EBUSY) { /* a later file has the name, or it was just opened */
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
    bool is_postponed;        /* the arrival */
    bool moves_entry;         /* that of the inode, not of a phantom */
    unsigned raised;          /* of ECHO_CONTENT */
    struct echo_change later; /* the arrival of a later inode at the old name */
};

static int prepare_target(struct echo_changes *changes,
                          const struct echo_change *change,
                          struct edit *edit)
{
    int n_pauses = 0;
    int rc;

    do {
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
    struct fs_known known;
    int rc;

    if (occupant == change->ino && edit->has_to &&
        !echo_use_evict(&tree->use, occupant) &&
        check_left(tree, &edit->from, occupant) == 0) {
        edit->moves_entry = true;
        return 0;
    }
    if (occupant != change->ino &&
        fs_known_get(tree->client, occupant, &known)) {
        edit->later = (struct echo_change){ .ino = occupant,
                                            .type = known.stat.st_mode & S_IFMT,
                                            .at = change->from };
    }
    rc = clear_site(tree, &edit->from, change->ino, 0);
    edit->has_from = rc == 0;
    /* A directory that is ahead, or has lost its entry, goes to the old name.
     */
    if (rc == 0 && edit->has_to && S_ISDIR(change->type) &&
        fs_known_get(tree->client, change->ino, &known) &&
        (edit->to.aside == change->ino ||
         (!known.has_name &&
          is_at(&known, change->from.parent, change->from.name)))) {
        edit->moves_entry = place(tree, edit->from, change->ino, &known) == 0;
    }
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
        !fs_known_get(tree->client, change->at.parent, NULL) &&
        !echo_use_evict(&tree->use, change->ino)) {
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
        (void)place(tree, edit->to, ino, &known);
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
        !fs_known_get(tree->client, change->ino, NULL)) {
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
    (void)poll(NULL, 0, (1 << *n_failures) / 4);
    return true;
}

/* If this mount has created the later inode, its event has come too early, and
 * the feed brings no other. */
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
    if (rc == 0 && edit->has_from && edit->later.ino != 0) {
        rc = postpone(changes, &edit->later, POSTPONE_MS_MAX);
    }
    return rc == 0 && edit->is_postponed
               ? postpone(changes, change, POSTPONE_MS_MIN)
               : rc;
}

/* Updates `*content`, the events that are still to be raised. */
static int raise_edit(struct echo_changes *changes,
                      const struct echo_change *change,
                      unsigned *content)
{
    struct echo_tree *tree = &changes->tree;
    unsigned n_failures = 0;
    struct edit edit;
    int rc;

    do {
        edit = (struct edit){ .has_from = false };
        rc = prepare_edit(changes, change, &edit);
        if (rc == 0 && (edit.has_from || edit.has_to)) {
            rc = make_edit(tree, change, &edit);
        }
        close_site(tree, &edit.to);
        close_site(tree, &edit.from);
    } while (retries(tree, rc, &n_failures));
    *content =
        (*content & ~edit.raised) | (edit.is_postponed ? ECHO_ATTRIB : 0);
    return rc != 0 ? rc : finish_edit(changes, change, &edit);
}

int echo_change_raise(struct echo_changes *changes,
                      const struct echo_change *change)
{
    struct echo_change content = *change;
    unsigned n_failures = 0;
    int rc = 0;

    content.events &= ECHO_CONTENT;
    if (content.events != change->events) {
        rc = raise_edit(changes, change, &content.events);
    }
    if (rc != 0 || content.events == 0) {
        return rc;
    }
    do {
        rc = raise_content(changes, &content);
    } while (retries(&changes->tree, rc, &n_failures));
    return rc;
}
