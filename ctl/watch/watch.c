#include "ctl/watch/watch.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/admin/tree_path.h"
#include "cli/local_path.h"
#include "common/clock.h"
#include "common/text/path.h"
#include "common/tls/identity.h"
#include "ctl/watch/watch_cursor.h"
#include "ctl/watch/watch_output.h"
#include "proto/wire.h"

#include "client/bulk/light_client.h"

constexpr int STEP_MS = 200; /* until a signal or a closed pipe is noticed */

/* Between two updates of the cursor file, with and without new lines. */
constexpr int SAVE_MS = 1000;
constexpr int IDLE_SAVE_MS = 10000;

/* Between two checks whether a conversion has replaced the directory. */
constexpr int CONVERSION_MS = 250;

/* How long --once waits for shards that the feed calls unreachable. */
constexpr int FAILOVER_MS = 10000;

struct watch {
    const struct tree_call *call;        /* borrowed */
    const struct watch_options *options; /* borrowed */
    struct errmsg *msg;                  /* borrowed */
    struct light_client light;
    struct feed *feed; /* owned */
    struct identity_stamp identity;

    struct tree_path path;
    uint64_t root;
    const char *name; /* borrowed: of the one file in `root`, or NULL */
    bool is_gone;     /* `path` no longer leads to `root` */
    /* While `root` may be sealed: when to check it next. Otherwise 0. */
    int64_t conversion_ms;
    bool is_parked; /* a command has vacated the name of the root */
    bool owes_gap;  /* once the feed has started */

    struct watch_cursor cursor;
    int64_t saved_ms;
    bool has_printed; /* since then */

    int64_t change_ns; /* the time of the latest event */

    bool is_ready;
    size_t n_unreachable;
    int64_t reachable_ms; /* when that was last 0 */
};

static _Atomic bool is_signaled;

static void note_signal(int)
{
    is_signaled = true;
}

/* A signal interrupts a write to a full pipe. A second one ends the process. */
static void catch_signals(void)
{
    const struct sigaction action = { .sa_handler = note_signal,
                                      .sa_flags = (int)SA_RESETHAND };

    (void)sigaction(SIGINT, &action, nullptr);
    (void)sigaction(SIGTERM, &action, nullptr);
    (void)signal(SIGPIPE, SIG_IGN);
}

/* ------------------------------------------------------------------ events */

/* feed_config.is_wanted, for one file. */
static bool is_in_root(void *context, uint64_t parent, uint64_t ino)
{
    const struct watch *watch = context;

    return parent == watch->root || ino == watch->root;
}

static bool is_selected(const struct watch *watch,
                        const struct feed_event *event)
{
    return (watch->options->kinds >> event->kind & 1) != 0 &&
           (watch->name == nullptr || event->kind == FEED_GAP ||
            strcmp(event->at.path, watch->name) == 0 ||
            (event->kind == FEED_MOVE &&
             strcmp(event->from.path, watch->name) == 0));
}

/* A feed_event_cb. */
static int print_event(void *context, const struct feed_event *event)
{
    struct watch *watch = context;

    /* No cursor points between the events of one change. */
    if (is_signaled && event->time_ns != watch->change_ns) {
        return -EINTR;
    }
    watch->change_ns = event->time_ns;
    if (event->is_internal) {
        if (event->ino == watch->root) {
            watch->is_parked = event->kind == FEED_DELETE;
            watch->conversion_ms = clock_mono_ms();
        }
        return 0;
    }
    watch->is_gone |= event->kind == FEED_DELETE && !event->is_moved &&
                      event->ino == watch->root;
    if (!is_selected(watch, event)) {
        return 0;
    }
    watch->has_printed = true;
    return watch_output_event(watch->call, event, watch->msg);
}

/* ---------------------------------------------------------------- starting */

static int find_path(struct watch *watch)
{
    const struct tree_call *call = watch->call;

    return tree_path_find(call->rpc, call->map, call->operands[0], &watch->path,
                          watch->msg);
}

static int open_cursor(struct watch *watch)
{
    const char *file = watch->options->cursor_file;
    struct local_path local;

    if (local_path_translate(file, &local, nullptr) == 0 &&
        local.hosts[0] != '\0' &&
        path_is_within(local.path, watch->path.path)) {
        errmsg_set(watch->msg,
                   "put the cursor file outside %s, or each of its updates "
                   "would be a change",
                   watch->path.path);
        return -EINVAL;
    }
    return watch_cursor_open(file, &watch->cursor, watch->msg);
}

/* If the path is gone, the cursor still leads to its last changes. */
static int choose_root(struct watch *watch)
{
    const struct tree_path *path = &watch->path;
    const struct watch_cursor *cursor = &watch->cursor;
    const char *last = strrchr(path->path, '/');
    bool is_file = path->ino != 0 ? path->type != S_IFDIR : cursor->is_of_file;

    if (path->ino == 0 && cursor->line == nullptr) {
        errmsg_set(watch->msg, "%s does not exist in the Gabion filesystem",
                   path->path);
        return -ENOENT;
    }
    watch->is_gone =
        is_file ? last != path->path + path->directory_length : path->ino == 0;
    watch->root = watch->is_gone ? cursor->root : path->directory;
    watch->name = is_file ? last + 1 : nullptr;
    return 0;
}

/* `position` is as feed_config.cursor. */
static int open_feed(struct watch *watch, const char *position)
{
    const struct watch_cursor *cursor = &watch->cursor;
    const struct feed_config config = {
        .root = watch->root,
        .cursor = position,
        .wants_internal = true,
        .keep_s = watch->options->keep_s,
        .is_wanted = watch->name != nullptr ? is_in_root : nullptr,
        .context = watch,
    };
    struct errmsg why = { "" };
    int rc = light_client_open_feed(&watch->light, &config, &watch->feed, &why);

    if (rc == -EINVAL) {
        return watch_cursor_refuse(cursor, why.text, watch->msg);
    }
    /* Another directory has taken the place of the one that was watched. */
    if (rc == 0 && position != nullptr && cursor->root != watch->root) {
        rc = print_event(watch, &(struct feed_event){ .kind = FEED_GAP });
    }
    return rc;
}

/* --------------------------------------------------------------- following */

/* A conversion seals the directory, and later gives its path to a copy. Other
 * commands park it first. The watch then continues in the new directory, after
 * a gap. A failed check is repeated. */
static int follow_conversion(struct watch *watch)
{
    const struct tree_path old_path = watch->path;
    Gabion__Attr attr;
    int rc;

    if (watch->conversion_ms == 0 || clock_mono_ms() < watch->conversion_ms) {
        return 0;
    }
    watch->conversion_ms = clock_mono_ms() + CONVERSION_MS;
    if (light_client_look_up(&watch->light, watch->root, wire_text(""),
                             &attr) != 0) {
        return 0;
    }
    if (attr.ino != 0 && attr.nlink > 0 && !attr.is_sealed &&
        !watch->is_parked) {
        watch->conversion_ms = 0;
        return 0;
    }
    rc = find_path(watch);
    if (rc != 0 || watch->path.directory == watch->root) {
        watch->msg->text[0] = '\0';
        watch->path = old_path;
        return 0;
    }
    watch->conversion_ms = 0;
    if (watch->path.directory_length != old_path.directory_length) {
        watch->is_gone = true; /* it has been renamed, so the copy is unknown */
        return print_event(watch, &(struct feed_event){ .kind = FEED_GAP });
    }
    feed_close(watch->feed);
    watch->feed = nullptr;
    watch->root = watch->path.directory;
    watch->owes_gap = true;
    return open_feed(watch, nullptr);
}

static int store_cursor(struct watch *watch, const char *line)
{
    int rc = watch->options->prints_cursors
                 ? watch_output_cursor(watch->call, line, watch->msg)
                 : 0;

    if (rc == 0) {
        rc = watch_output_sync(watch->call, watch->msg);
    }
    return rc != 0 ? rc : watch_cursor_store(&watch->cursor, line, watch->msg);
}

static int save_cursor(struct watch *watch)
{
    const char *old = watch->cursor.line;
    char *position;
    char *line;
    int rc = -ENOMEM;

    if (watch->cursor.path == nullptr || !feed_is_started(watch->feed)) {
        return 0;
    }
    position = feed_cursor(watch->feed);
    line = position != nullptr ? watch_cursor_format(watch->name != nullptr,
                                                     watch->root, position)
                               : nullptr;
    if (line != nullptr) {
        rc = old != nullptr && strcmp(old, line) == 0
                 ? 0
                 : store_cursor(watch, line);
    }
    watch->saved_ms = clock_mono_ms();
    watch->has_printed = false;
    free(line);
    free(position);
    return rc;
}

/* The command may outlast a certificate, whose file a mount renews. */
static void reload_identity(struct watch *watch)
{
    const struct tree_call *call = watch->call;
    struct identity *identity = nullptr;

    if (call->identity != nullptr &&
        identity_load_changed(call->identity, &watch->identity, &identity,
                              nullptr) == 0) {
        (void)rpc_client_set_identity(call->rpc, identity);
    }
    identity_unref(identity);
}

static bool ends_at_present(const struct watch *watch)
{
    return watch->options->is_once || watch->is_gone;
}

/* "Ready" follows the first cursor, so that it also holds after a crash. */
static int report_state(struct watch *watch)
{
    size_t n_unreachable = feed_n_unreachable(watch->feed);
    int rc = 0;

    if (watch->owes_gap && feed_is_started(watch->feed)) {
        watch->owes_gap = false;
        watch->conversion_ms = clock_mono_ms();
        rc = print_event(watch, &(struct feed_event){ .kind = FEED_GAP });
    }
    if (rc == 0 && !watch->is_ready && feed_is_started(watch->feed)) {
        watch->conversion_ms = watch->is_gone ? 0 : clock_mono_ms();
        watch->is_ready = true;
        rc = save_cursor(watch);
        if (rc == 0 && !ends_at_present(watch)) {
            rc = watch_output_ready(watch->call, watch->msg);
        }
    }
    if (rc == 0 && n_unreachable != watch->n_unreachable) {
        watch->n_unreachable = n_unreachable;
        rc = watch_output_unreachable(watch->call, n_unreachable, watch->msg);
    }
    if (n_unreachable == 0) {
        watch->reachable_ms = clock_mono_ms();
    } else if (rc == 0 && ends_at_present(watch) &&
               clock_mono_ms() - watch->reachable_ms > FAILOVER_MS) {
        errmsg_set(
            watch->msg,
            "a shard is unreachable, so its changes are left for the next run");
        rc = -EHOSTUNREACH;
    }
    return rc;
}

static int read_feed(struct watch *watch)
{
    int rc =
        feed_read(watch->feed, clock_mono_ms() + STEP_MS, print_event, watch);

    if (rc == -ESTALE) {
        errmsg_set(watch->msg, "the nodes now belong to another cluster");
    } else if (rc != 0 && rc != -EIO) {
        errmsg_set(watch->msg, "cannot read the changes of %s: %s",
                   watch->path.path, err_text(rc));
    }
    return rc == 0 && watch_output_is_closed(watch->call) ? -EPIPE : rc;
}

static int follow(struct watch *watch)
{
    int64_t present_ms = clock_mono_ms();
    int rc;

    watch->reachable_ms = present_ms;
    do {
        const bool is_ending = ends_at_present(watch);

        reload_identity(watch);
        rc = read_feed(watch);
        present_ms = is_ending ? present_ms : clock_mono_ms();
        rc = rc != 0 ? rc : report_state(watch);
        rc = rc != 0 ? rc : follow_conversion(watch);
        if (rc == 0 && clock_mono_ms() - watch->saved_ms >=
                           (watch->has_printed ? SAVE_MS : IDLE_SAVE_MS)) {
            rc = save_cursor(watch);
        }
    } while (
        rc == 0 && !is_signaled &&
        !(ends_at_present(watch) && feed_has_reached(watch->feed, present_ms)));

    /* After a failure of the output, its last lines may not have been read. */
    if (rc == 0 || rc == -EINTR || rc == -EHOSTUNREACH) {
        int saved = save_cursor(watch);

        rc = saved != 0 ? saved : rc;
    }
    if (rc == 0 && watch->is_gone) {
        errmsg_set(watch->msg, "%s no longer exists", watch->path.path);
        rc = -ENOENT;
    }
    return rc;
}

int watch_run(const struct tree_call *call,
              const struct watch_options *options,
              struct errmsg *msg)
{
    struct watch watch = { .call = call,
                           .options = options,
                           .msg = msg,
                           .light = { .rpc = call->rpc, .map = call->map } };
    int rc = find_path(&watch);

    if (rc == 0 && options->cursor_file != nullptr) {
        rc = open_cursor(&watch);
    }
    catch_signals();
    rc = rc != 0 ? rc : choose_root(&watch);
    rc = rc != 0 ? rc : open_feed(&watch, watch.cursor.position);
    rc = rc != 0 ? rc : follow(&watch);
    feed_close(watch.feed);
    light_client_close(&watch.light);
    watch_cursor_close(&watch.cursor);
    return rc == -EINTR || rc == -EPIPE ? 0 : rc;
}
