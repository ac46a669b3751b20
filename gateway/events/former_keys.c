/* The move of a directory deletes every key below it, but the feed has only one
 * record for that. The reader finds the keys by a scan, which sees the present
 * and not the time of the move. So it misses three kinds of files:
 *
 * - Those that have left the directory since. Their own records follow, and are
 *   traced back through the recent moves.
 * - The same in a directory that has left the buckets. The reader's feed no
 *   longer covers it, so a second one is read up to the time of the scan.
 * - Those whose name a command has vacated before the move. That is no event,
 *   so the name is remembered until the command has filled it. */
#include "gateway/events/former_keys.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "proto/wire.h"

#include "gateway/events/announce.h"

#define READ_MS 20

/* The way back through the moves of the directories above a changed inode. */
struct trace {
    struct delivery *delivery; /* borrowed, like the next three */
    const struct feed *feed;   /* that has the change */
    const struct feed_event *change;
    const char *path;
    int64_t change_ns; /* since when scans have missed the inode at that path */
    int64_t read_ns;   /* only moves that were read before this are left */
};

/* A second feed, of a directory that the delivery's own no longer covers. */
struct departure {
    struct delivery *delivery; /* borrowed, like the next two */
    const char *old_path;
    Gabion__S3__NotificationStart *end;
    struct feed *feed; /* owned */
};

/* ------------------------------------------------------------------- moves */

int former_keys_note_move(struct delivery *delivery,
                          const char *old_path,
                          const char *path)
{
    Gabion__S3__OpenChange open = GABION__S3__OPEN_CHANGE__INIT;

    assert(S_ISDIR(delivery->change->type));
    open.kind = OPEN_MOVE;
    open.path = wire_text(path);
    open.old_path = wire_text(old_path);
    open.ino = delivery->change->ino;
    open.moved_ns = delivery->change->time_ns;
    open.time_ns = clock_real_ns();
    return open_changes_add(&delivery->open, &open);
}

/* Whether the scan of a moved directory may have come after the change. The two
 * times are of different clocks, so a close call is left to the horizon. */
static bool may_have_missed(const struct trace *trace,
                            const struct open_change *move)
{
    const struct delivery *delivery = trace->delivery;
    const int64_t scanned_ns = move->stored->time_ns;
    const int64_t change_ns = trace->change_ns;

    assert(move->stored->kind == OPEN_MOVE);
    if (scanned_ns >= change_ns || scanned_ns < change_ns - CLOCKS_APART_NS) {
        return scanned_ns >= change_ns;
    }
    if (delivery->horizon != NULL && move->added_ms < delivery->horizon_ms &&
        !feed_is_before(trace->feed, trace->change, delivery->horizon)) {
        return false;
    }
    return move->added_ms >= delivery->settled_ms;
}

/* Undo the latest move of a directory above the path whose scan came after the
 * change. Returns whether there is one. */
static bool trace_back(struct trace *trace, struct arena *arena)
{
    const Gabion__S3__OpenChange *latest = NULL;
    const char *path = trace->path;

    for (const char *slash = strchr(path, '/'); slash != NULL;
         slash = strchr(slash + 1, '/')) {
        const struct open_change *found = open_changes_find_move(
            &trace->delivery->open, wire_bytes(path, (size_t)(slash - path)),
            trace->read_ns);

        if (found != NULL && may_have_missed(trace, found) &&
            (latest == NULL || found->stored->time_ns > latest->time_ns)) {
            latest = found->stored;
        }
    }
    if (latest == NULL) {
        return false;
    }
    trace->path = arena_printf(arena, "%.*s%s", (int)latest->old_path.len,
                               (const char *)latest->old_path.data,
                               path + latest->path.len);
    trace->change_ns =
        latest->moved_ns != 0
            ? MIN(trace->change_ns, latest->moved_ns - CLOCKS_APART_NS)
            : trace->change_ns;
    trace->read_ns = latest->time_ns;
    return true;
}

static int send_traced(struct delivery *delivery,
                       const struct feed *feed,
                       const struct feed_event *change,
                       const char *path)
{
    struct trace trace = { delivery,        feed,     change, path,
                           change->time_ns, INT64_MAX };
    struct arena arena = { 0 };
    int rc = 0;

    while (rc == 0 && trace_back(&trace, &arena)) {
        struct fs_info info;

        rc = delivery_look_up(delivery, &arena, trace.path, &info);
        if (rc == 0 && info.ino == 0) {
            rc = S_ISDIR(change->type)
                     ? announce_tree(delivery, change->ino, trace.path, NULL)
                     : announce_deletion(delivery, trace.path);
        }
    }
    arena_close(&arena);
    return rc;
}

int former_keys_send(struct delivery *delivery, const char *path)
{
    return send_traced(delivery, delivery->feed, delivery->change, path);
}

/* -------------------------------------------------------------- departures */

static int on_departure(void *context, const struct feed_event *change)
{
    const struct departure *departure = context;
    struct delivery *delivery = departure->delivery;
    const char *path =
        change->kind == FEED_MOVE ? change->from.path : change->at.path;
    const bool is_moved = change->kind == FEED_MOVE || change->is_moved;
    struct arena arena = { 0 };
    int rc = 0;

    if (change->kind == FEED_GAP) {
        delivery_note_gap(delivery, DELIVERY_FEED_GAP);
    }
    if ((change->kind != FEED_MOVE && change->kind != FEED_DELETE) ||
        (path[0] == '\0' && is_moved) ||
        !feed_is_before(departure->feed, change, departure->end->cursor)) {
        return 0;
    }
    path = path[0] != '\0'
               ? arena_printf(&arena, "%s/%s", departure->old_path, path)
               : departure->old_path;
    if (S_ISREG(change->type)) {
        rc = send_traced(delivery, departure->feed, change, path);
        rc = rc != 0 ? rc : announce_deletion(delivery, path);
    } else if (S_ISDIR(change->type) && is_moved) {
        delivery_note_gap(delivery,
                          "a part of a moved directory was moved again");
        rc = announce_tree(delivery, change->ino, path, NULL);
    } else if (S_ISDIR(change->type)) { /* it may have been a folder */
        rc = announce_deletion(delivery, arena_printf(&arena, "%s/", path));
    }
    arena_close(&arena);
    return rc;
}

int former_keys_send_departed(struct delivery *delivery, const char *old_path)
{
    const struct courier *courier = delivery->courier;
    struct departure departure = { .delivery = delivery, .old_path = old_path };
    struct arena arena = { 0 };
    char *cursor = feed_cursor(delivery->feed);
    int rc = cursor != NULL
                 ? progress_find_start(&arena, courier->store, courier->webhook,
                                       &departure.end)
                 : -ENOMEM;

    if (rc == 0) {
        const struct feed_config config = { .root = delivery->change->ino,
                                            .cursor = cursor,
                                            .wants_internal = true };
        struct errmsg msg;

        rc = fs_open_feed(courier->store->client, &config, &departure.feed,
                          &msg);
    }
    while (rc == 0 && !feed_has_passed(departure.feed, departure.end->cursor)) {
        rc = feed_read(departure.feed, clock_mono_ms() + READ_MS, on_departure,
                       &departure);
        rc = rc != 0 ? rc : delivery_check(delivery);
    }
    feed_close(departure.feed);
    free(cursor);
    arena_close(&arena);
    return rc;
}

/* --------------------------------------------------------------- vacancies */

int former_keys_note_vacancy(struct delivery *delivery)
{
    const struct feed_event *change = delivery->change;
    Gabion__S3__OpenChange open = GABION__S3__OPEN_CHANGE__INIT;
    int rc = former_keys_send(delivery, change->at.path);

    assert(change->kind == FEED_DELETE && change->is_internal);
    if (rc != 0 || delivery_find_key(delivery, change->at.path) == NULL) {
        return rc;
    }
    open.kind = OPEN_WRITE;
    open.path = wire_text(change->at.path);
    open.ino = change->ino;
    open.time_ns = change->time_ns;
    open.is_of_command = true;
    open.is_vacant = true;
    return open_changes_add(&delivery->open, &open);
}

void former_keys_end_vacancy(struct delivery *delivery)
{
    struct open_changes *set = &delivery->open;

    open_changes_remove(set, open_changes_find_vacancy(
                                 set, wire_text(delivery->change->at.path)));
}

int former_keys_send_vacant(struct delivery *delivery, const char *old_path)
{
    struct open_changes *set = &delivery->open;
    struct open_change *next = TAILQ_FIRST(&set->by_age);
    const size_t size = strlen(old_path);
    struct arena arena = { 0 };
    int rc = 0;

    while (rc == 0 && set->n_vacant > 0 && next != NULL) {
        struct open_change *open = next;
        const ProtobufCBinaryData path = open->stored->path;

        next = TAILQ_NEXT(open, by_age);
        if (open->stored->is_vacant && path.len > size &&
            path.data[size] == '/' && memcmp(path.data, old_path, size) == 0) {
            rc = announce_deletion(delivery,
                                   arena_copy(&arena, path.data, path.len));
            open_changes_remove(set, rc == 0 ? open : NULL);
        }
    }
    arena_close(&arena);
    return rc;
}
