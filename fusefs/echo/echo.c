#include "fusefs/echo/echo.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mix64.h"
#include "fusefs/echo/echo_backlog.h"
#include "fusefs/echo/echo_rescan.h"
#include "fusefs/ops/echo_gate.h"

constexpr int KEEP_S = 60; /* feed_config.keep_s */

/* The longest wait for the feed, while the mount is in use and otherwise. */
constexpr int BUSY_MS = 50;
constexpr int IDLE_MS = 200;

/* The copy of the mount is kept for this long after its last use. */
constexpr int LINGER_MS = 500;

/* Between the commit of a change and its arrival from a feed that keeps up. */
constexpr int64_t FEED_DELAY_MS = 2000;

constexpr int YIELD_MS = 500; /* see echo_yield() */

/* For a call to return, and for the process to end. */
constexpr int STOP_MS = 2000;

constexpr int QUERY_MS = 5000; /* for the queries of one change */
constexpr int WARN_MS = 60000; /* between warnings */

struct echo {
    struct ops_context *ops REBUILT; /* borrowed */
    bool is_enabled REBUILT;
    bool has_thread REBUILT;
    pthread_t thread;
    _Atomic bool is_stopping TRANSIENT;
    _Atomic bool is_holding TRANSIENT; /* the tree may be attached */
    _Atomic int64_t yields_until_ms TRANSIENT;

    /* The rest belongs to the thread, while it runs. */
    char *cursor; /* owned; NULL: begin at the present */
    struct echo_changes changes;
    struct echo_rescan rescan;
    struct echo_backlog backlog SAVED_AS(must_rescan);
    /* The last change, to which the next events may add. It has these texts. */
    struct echo_change pending TRANSIENT;
    char name[NAME_MAX + 1] TRANSIENT;
    char path[PATH_MAX] TRANSIENT;
    bool must_wait TRANSIENT; /* it belongs in the backlog */
    int64_t used_ms HINT;     /* the tree */
    int64_t checked_ms HINT;  /* whether it is still mounted */
    int64_t quiet_until_ms HINT;
};

int echo_new(struct ops_context *ops, bool is_enabled, struct echo **ret_echo)
{
    struct echo *echo = calloc(1, sizeof *echo);
    struct echo_tree *tree;

    if (echo == nullptr) {
        return -ENOMEM;
    }
    if (is_enabled && echo_listings_init(&echo->changes.listings, ops) != 0) {
        free(echo);
        return -ENOMEM;
    }
    echo->ops = ops;
    echo->is_enabled = is_enabled;
    tree = &echo->changes.tree;
    tree->client = ops->client;
    tree->ops = ops;
    if (getrandom(&tree->salt, sizeof tree->salt, GRND_NONBLOCK) < 0) {
        tree->salt = mix64((uint64_t)clock_boot_ns());
    }
    echo_reply_init(ops);
    *ret_echo = echo;
    return 0;
}

static void warn(struct echo *echo, const char *what, const char *reason)
{
    if (clock_mono_ms() >= echo->quiet_until_ms && !echo->is_stopping) {
        echo->quiet_until_ms = clock_mono_ms() + WARN_MS;
        log_warn("inotify %s mountpoint=%s reason=\"%s\"", what,
                 echo->changes.tree.mount.path, reason);
    }
}

/* ----------------------------------------------------------------- handover */

Gabion__SavedEcho *echo_save(struct echo *echo, struct arena *arena)
{
    Gabion__SavedEcho *saved = SAVED_NEW(arena, saved_echo);

    if (echo->cursor != nullptr) {
        saved->cursor = echo->cursor;
    }
    saved->pid = (uint32_t)echo->changes.tree.process.pid;
    saved->started = echo->changes.tree.process.started;
    saved->must_rescan =
        echo_rescan_is_pending(&echo->rescan) || echo->backlog.n > 0;
    for (size_t i = 0; i < echo->changes.n_postponed; i++) {
        struct echo_arrival *arrival = &echo->changes.postponed[i];
        Gabion__SavedArrival *added =
            SAVED_ADD(arena, saved, arrival, saved_arrival);

        added->parent = arrival->parent;
        added->name = arrival->name;
        added->ino = arrival->ino;
        added->type = arrival->type;
        added->is_moved = arrival->is_moved;
    }
    return saved;
}

static void record(struct echo *echo)
{
    struct arena arena = { 0 };

    ledger_put(echo->ops->ledger, LEDGER_KEY(LEDGER_ECHO, 0, 0),
               &echo_save(echo, &arena)->base);
    arena_close(&arena);
}

void echo_load(struct echo *echo, const Gabion__SavedEcho *saved)
{
    struct echo_changes *changes = &echo->changes;

    if (saved == nullptr || (!echo->is_enabled && saved->pid == 0)) {
        return;
    }
    if (saved->started != 0) { /* otherwise it has made no call */
        changes->tree.process.pid = (pid_t)saved->pid;
        changes->tree.process.started = saved->started;
        echo_reply_set_caller((pid_t)saved->pid, saved->started);
    }
    if (echo->is_enabled && saved->cursor[0] != '\0') {
        echo->cursor = strdup(saved->cursor);
        echo->rescan.wanted.is_all =
            saved->must_rescan || echo->cursor == nullptr;
        changes->n_postponed = MIN(saved->n_arrival, ECHO_POSTPONED_MAX);
    }
    for (size_t i = 0; i < changes->n_postponed; i++) {
        const Gabion__SavedArrival *loaded = saved->arrival[i];
        struct echo_arrival *arrival = &changes->postponed[i];

        arrival->parent = loaded->parent;
        (void)snprintf(arrival->name, sizeof arrival->name, "%s", loaded->name);
        arrival->ino = loaded->ino;
        arrival->type = loaded->type;
        arrival->is_moved = loaded->is_moved;
        arrival->deadline_ms = clock_mono_ms();
    }
    record(echo);
}

/* ---------------------------------------------------------- using the mount */

static bool must_yield(const struct echo *echo)
{
    return echo->is_stopping || clock_mono_ms() < echo->yields_until_ms;
}

void echo_yield(struct echo *echo)
{
    int64_t deadline_ms = clock_mono_ms() + STOP_MS;

    do {
        echo->yields_until_ms = clock_mono_ms() + YIELD_MS;
    } while (echo->is_holding && clock_mono_ms() < deadline_ms &&
             poll(nullptr, 0, 1) <= 0);
}

static void let_go(struct echo *echo)
{
    echo_tree_detach(&echo->changes.tree);
    echo->is_holding = false;
}

/* The ledger has the process before its first call (E1). */
static int start_process(struct echo *echo)
{
    struct echo_tree *tree = &echo->changes.tree;
    int rc = 0;

    if (!tree->process.is_usable) {
        echo_tree_detach(tree);
        rc = echo_process_start(&tree->process);
        record(echo);
    }
    return rc;
}

/* The copy of the mount would keep the filesystem alive after an unmount. */
static bool is_unmounted(struct echo *echo)
{
    if (clock_mono_ms() < echo->checked_ms + BUSY_MS) {
        return false;
    }
    echo->checked_ms = clock_mono_ms();
    return !echo_tree_is_mounted(&echo->changes.tree);
}

/* Attach the tree. Returns whether that is possible now. */
static bool hold(struct echo *echo)
{
    struct echo_tree *tree = &echo->changes.tree;
    int rc;

    echo->is_holding = true;
    if (must_yield(echo) || is_unmounted(echo)) {
        return false;
    }
    rc = start_process(echo);
    if (rc == 0 && !echo_tree_is_attached(tree)) {
        rc = echo_tree_attach(tree);
    }
    if (rc != 0 && rc != -EBUSY) {
        warn(echo, "is suspended",
             rc == -ENOENT ? "the mount is detached or hidden by another"
                           : err_text(rc));
    }
    echo->used_ms = clock_mono_ms();
    return rc == 0;
}

/* ------------------------------------------------------------------ changes */

static void note_result(struct echo *echo, uint64_t directory, int rc)
{
    if (rc != 0 && directory != 0) {
        warn(echo, "has missed an event, and reports its whole directory",
             err_text(rc));
        echo_rescan_add(&echo->rescan, directory);
    }
}

/* Returns false if the change must wait, because the process has died and no
 * new one can use the mount yet. */
static bool raise_change(struct echo *echo, const struct echo_change *change)
{
    int rc;

    ops_set_deadline(clock_mono_ms() + QUERY_MS);
    rc = echo_change_raise(&echo->changes, change);
    if (rc == -EPIPE && !hold(echo)) {
        ops_set_deadline(0);
        return false;
    }
    if (rc == -EPIPE) {
        rc = echo_change_raise(&echo->changes, change);
    }
    ops_set_deadline(0);
    note_result(echo, change->from.parent, rc);
    note_result(echo, change->at.parent, rc);
    return true;
}

static bool raise_waiting(struct echo *echo, const struct echo_change *change)
{
    if (echo_change_is_wanted(&echo->changes, change) &&
        !raise_change(echo, change)) {
        return false;
    }
    echo_backlog_remove(&echo->backlog, change);
    return true;
}

static void submit(struct echo *echo, const struct echo_change *change)
{
    if (!echo->must_wait && raise_change(echo, change)) {
        return;
    }
    if (echo_backlog_add(&echo->backlog, change) != 0) {
        note_result(echo, change->from.parent, -ENOMEM);
        note_result(echo, change->at.parent, -ENOMEM);
    } else if (echo->backlog.n > ECHO_BACKLOG_MAX &&
               echo_tree_is_attached(&echo->changes.tree)) {
        (void)raise_waiting(echo, echo_backlog_first(&echo->backlog));
    }
}

static void raise_pending(struct echo *echo)
{
    if (echo->pending.events != 0) {
        submit(echo, &echo->pending);
        echo->pending.events = 0;
        echo_gate_set_pending(0);
    }
}

static struct echo_change translate(const struct feed_event *event)
{
    static const unsigned events[] = {
        [FEED_CREATE] = ECHO_ARRIVE,
        [FEED_DELETE] = ECHO_LEAVE,
        [FEED_MOVE] = ECHO_LEAVE | ECHO_ARRIVE,
        [FEED_MODIFY] = ECHO_MODIFY,
        [FEED_ATTRIB] = ECHO_ATTRIB,
        [FEED_CLOSE_WRITE] = ECHO_CLOSE,
    };
    struct echo_change change = { .events = events[event->kind],
                                  .is_moved = event->is_moved ||
                                              event->kind == FEED_MOVE,
                                  .is_copy = event->is_copy,
                                  .type = event->type,
                                  .ino = event->ino,
                                  .replaced = event->replaced };

    *(event->kind == FEED_DELETE ? &change.from : &change.at) = event->at;
    if (event->kind == FEED_MOVE) {
        change.from = event->from;
    }
    if (event->is_internal) { /* only the file's own watchers notice it */
        change.from = (struct feed_name){ 0 };
    }
    if ((change.events & ECHO_ARRIVE) != 0 && S_ISREG(event->type) &&
        !event->is_open &&
        (event->is_published || (event->is_complete && !change.is_moved))) {
        change.events |= ECHO_MODIFY | ECHO_CLOSE;
    }
    return change;
}

/* A watcher must see the change when it gets the event. */
static void expire(struct client *client, const struct feed_event *event)
{
    bool is_edit = event->kind == FEED_CREATE || event->kind == FEED_DELETE ||
                   event->kind == FEED_MOVE;
    const uint64_t inos[] = { event->ino, event->replaced, event->from.parent,
                              is_edit ? event->at.parent : 0 };

    for (size_t i = 0; i < sizeof inos / sizeof *inos; i++) {
        if (inos[i] != 0) {
            fs_known_expire(client, inos[i], event->time_ns);
        }
    }
}

/* The events of one change have a fixed order. */
static bool can_merge(const struct echo_change *pending,
                      const struct echo_change *next)
{
    return pending->events != 0 && pending->events < next->events &&
           (next->events & ~(unsigned)ECHO_CONTENT) == 0 &&
           pending->ino == next->ino && pending->at.parent == next->at.parent &&
           strcmp(pending->at.name, next->at.name) == 0;
}

/* A feed_event_cb. */
static int take_event(void *context, const struct feed_event *event)
{
    struct echo *echo = context;
    struct echo_change change;

    if (event->kind == FEED_GAP) {
        warn(echo, "has missed changes, and reports all files",
             "the feed has a gap");
        echo->rescan.wanted.is_all = true;
        return 0;
    }
    if (event->is_internal && event->kind != FEED_DELETE) {
        return 0;
    }
    change = translate(event);
    if (can_merge(&echo->pending, &change)) {
        expire(echo->ops->client, event);
        echo->pending.events |= change.events;
        return 0;
    }
    raise_pending(echo);
    echo->must_wait =
        echo_backlog_precedes(&echo->backlog, &change) ||
        echo_change_await_watchers(&echo->changes, change.at.parent);
    if (!echo->must_wait && !echo_change_is_wanted(&echo->changes, &change)) {
        return 0;
    }
    if (!hold(echo)) {
        return -EAGAIN;
    }
    expire(echo->ops->client, event);
    if (!S_ISREG(change.type) || (change.events & ECHO_LEAVE) != 0 ||
        strlen(change.at.path) >= PATH_MAX) {
        submit(echo, &change);
        return 0;
    }
    (void)snprintf(echo->name, sizeof echo->name, "%s", change.at.name);
    (void)snprintf(echo->path, sizeof echo->path, "%s", change.at.path);
    echo->pending = change;
    echo->pending.at =
        (struct feed_name){ change.at.parent, echo->name, echo->path };
    echo_gate_set_pending((change.events & ECHO_ARRIVE) != 0 ? change.at.parent
                                                             : 0);
    return 0;
}

/* Raise what has waited and scan, for a while. Errors: -EAGAIN see hold() */
static int catch_up(struct echo *echo)
{
    int64_t end_ms = clock_mono_ms() + BUSY_MS;

    while (clock_mono_ms() < end_ms) {
        const struct echo_arrival *due = echo_change_find_due(&echo->changes);
        const struct echo_change *waiting =
            echo_backlog_find_due(&echo->backlog, &echo->changes.listings);

        if (due == nullptr && waiting == nullptr &&
            !echo_rescan_is_due(&echo->rescan)) {
            break;
        }
        if (!hold(echo)) {
            return -EAGAIN;
        }
        ops_set_deadline(clock_mono_ms() + QUERY_MS);
        if (due != nullptr) {
            uint64_t parent = due->parent;

            note_result(echo, parent,
                        echo_change_raise_due(&echo->changes, *due));
        } else if (waiting != nullptr) {
            (void)raise_waiting(echo, waiting);
        } else {
            echo_rescan_step(&echo->rescan, &echo->changes);
        }
        ops_set_deadline(0);
    }
    return 0;
}

/* ----------------------------------------------------------------- the feed */

/* feed_config.is_wanted. A new directory may be about to get a watch. */
static bool is_wanted(void *context, uint64_t parent, uint64_t ino)
{
    struct echo *echo = context;

    return fs_known_get(echo->ops->client, parent, nullptr) ||
           fs_known_get(echo->ops->client, ino, nullptr) ||
           echo_backlog_has(&echo->backlog, parent) ||
           echo_listing_of(&echo->changes.listings, parent) !=
               ECHO_LISTING_NONE;
}

/* feed_config.passed */
static void note_passed(void *, uint64_t directory, int64_t ctime_ns)
{
    echo_gate_pass(directory, ctime_ns);
}

static int open_feed(struct echo *echo,
                     struct feed **ret_feed,
                     struct errmsg *msg)
{
    const struct feed_config config = { .root = fs_root(echo->ops->client),
                                        .cursor = echo->cursor,
                                        .keep_s = KEEP_S,
                                        .skips_own = true,
                                        .wants_internal = true,
                                        .is_wanted = is_wanted,
                                        .passed = note_passed,
                                        .context = echo };

    return fs_open_feed(echo->ops->client, &config, ret_feed, msg);
}

static void take_cursor(struct echo *echo, const struct feed *feed)
{
    char *cursor = feed_cursor(feed);

    assert(echo->pending.events == 0); /* the cursor is past that change */
    if (cursor != nullptr) {
        free(echo->cursor);
        echo->cursor = cursor;
    }
    record(echo);
}

/* A feed_event_cb. */
static int ignore_event(void *, const struct feed_event *)
{
    return 0;
}

int echo_listen(struct echo *echo, struct errmsg *msg)
{
    struct feed *feed = nullptr;
    int rc = echo->is_enabled ? open_feed(echo, &feed, msg) : 0;

    if (feed == nullptr) {
        return rc;
    }
    while (rc == 0 && !feed_is_started(feed)) {
        rc = feed_read(feed, clock_mono_ms() + BUSY_MS, ignore_event, nullptr);
    }
    if (rc == 0) {
        take_cursor(echo, feed);
    } else {
        errmsg_set(msg, "cannot mount with the option inotify: %s",
                   err_text(rc));
    }
    feed_close(feed);
    return rc;
}

static int read_feed(struct echo *echo, struct feed *feed)
{
    struct echo_tree *tree = &echo->changes.tree;
    int64_t wait_ms = echo_rescan_is_due(&echo->rescan) || echo->backlog.n > 0
                          ? 1
                      : echo->is_holding ? BUSY_MS
                                         : IDLE_MS;
    int rc = feed_read(feed, clock_mono_ms() + wait_ms, take_event, echo);

    raise_pending(echo);
    rc = rc != 0 ? rc : catch_up(echo);
    if (echo->backlog.n == 0 &&
        feed_has_reached(feed, clock_mono_ms() - FEED_DELAY_MS)) {
        echo->changes.reached_ms = clock_mono_ms() - 2 * FEED_DELAY_MS;
    }
    take_cursor(echo, feed);
    echo_tree_release(tree);
    if (rc != 0 || !tree->is_copy || must_yield(echo) ||
        clock_mono_ms() >= echo->used_ms + LINGER_MS || is_unmounted(echo)) {
        let_go(echo);
    }
    return rc;
}

/* The cursor is past the backlog, so a successor scans for what is left. */
static void finish_backlog(struct echo *echo)
{
    struct echo_tree *tree = &echo->changes.tree;

    while (echo->backlog.n > 0 && clock_mono_ms() < tree->process.deadline_ms &&
           (echo_tree_is_attached(tree) || echo_tree_attach(tree) == 0)) {
        if (!raise_waiting(echo, echo_backlog_first(&echo->backlog))) {
            break;
        }
    }
}

static void *run(void *context)
{
    struct echo *echo = context;
    struct feed *feed = nullptr;
    struct errmsg msg;

    (void)pthread_setname_np(pthread_self(), "inotify");
    (void)start_process(echo);
    while (!echo->is_stopping) {
        int rc = feed != nullptr ? read_feed(echo, feed)
                                 : open_feed(echo, &feed, &msg);

        if (rc == -EINVAL && feed == nullptr) {
            free(echo->cursor);
            echo->cursor = nullptr;
            echo->rescan.wanted.is_all = true;
        }
        echo_gate_set_running(rc == 0 ? echo->ops->client : nullptr);
        if (rc != 0 && rc != -EAGAIN) {
            warn(echo, "is suspended", err_text(rc));
        }
        if (rc != 0 && !echo->is_stopping) {
            (void)poll(nullptr, 0, IDLE_MS);
        }
    }
    echo_gate_set_running(nullptr);
    finish_backlog(echo);
    (void)echo_process_end(&echo->changes.tree.process);
    let_go(echo);
    feed_close(feed);
    return nullptr;
}

/* --------------------------------------------------------------------- life */

void echo_start(struct echo *echo, const struct mountpoint_line *mount)
{
    struct echo_tree *tree = &echo->changes.tree;
    int rc;

    if (!echo->is_enabled || echo->has_thread) {
        return;
    }
    tree->mount = *mount;
    tree->process.deadline_ms = 0;
    echo->is_stopping = false;
    if (!echo_tree_is_mounted(tree)) {
        warn(echo, "is suspended", "the mount is not in /proc/self/mountinfo");
    }
    rc = -pthread_create(&echo->thread, nullptr, run, echo);
    echo->has_thread = rc == 0;
    if (rc != 0) {
        warn(echo, "cannot start", err_text(rc));
    }
}

static void end_thread(struct echo *echo, int64_t patience_ms)
{
    if (echo->has_thread) {
        echo->changes.tree.process.deadline_ms = clock_mono_ms() + patience_ms;
        echo->is_stopping = true;
        (void)pthread_join(echo->thread, nullptr);
        echo->has_thread = false;
    }
}

static bool await_process(struct echo *echo, int64_t patience_ms)
{
    int64_t deadline_ms = clock_mono_ms() + patience_ms;

    while (!echo_process_end(&echo->changes.tree.process)) {
        if (clock_mono_ms() >= deadline_ms) {
            return false;
        }
        (void)poll(nullptr, 0, 1);
    }
    return true;
}

int echo_stop(struct echo *echo)
{
    end_thread(echo, STOP_MS);
    return await_process(echo, STOP_MS) ? 0 : -EBUSY;
}

/* A process that waits for a reply ends when the device is closed. */
void echo_free(struct echo *echo)
{
    if (echo != nullptr) {
        end_thread(echo, 0);
        (void)await_process(echo, IDLE_MS);
        echo_backlog_close(&echo->backlog);
        echo_listings_close(&echo->changes.listings);
        echo_rescan_close(&echo->rescan);
        free(echo->cursor);
        free(echo);
    }
}
