#include "gateway/events/delivery.h"

#include <assert.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "common/clock.h"

#include "gateway/access/owner.h"
#include "gateway/bucket/location.h"
#include "gateway/events/event_rules.h"
#include "gateway/protocol/date.h"
#include "gateway/store/key.h"

constexpr int SAVE_PERIOD_MS = 1000;

/* Changes that give no event move the cursor too. A save is such a change, so
 * only many of them cause another. */
constexpr unsigned PASSED_MAX = 5000;

constexpr int SCAN_DELAY_MS = 1000; /* the other shards may have gaps too */
constexpr int WARN_PERIOD_MS = 60000;

void delivery_note_gap(struct delivery *delivery, const char *cause)
{
    if (!delivery->has_gap) {
        courier_report_gap(delivery->courier, cause);
        delivery->next_scan_ms =
            MAX(delivery->next_scan_ms, clock_mono_ms() + SCAN_DELAY_MS);
    }
    delivery->has_gap = true;
}

/* ---------------------------------------------------------------- progress */

/* feed_config.is_wanted, which also sees the changes outside the buckets. */
static bool count_change(void *context, uint64_t, uint64_t ino)
{
    struct delivery *delivery = context;

    delivery->n_passed++;
    return ino != delivery->progress_ino;
}

static int open_feed(struct delivery *delivery, const char *cursor)
{
    const struct store *store = delivery->courier->store;
    struct feed_config config = {
        .cursor = cursor,
        .keep_s = (uint32_t)(delivery->courier->webhook->keep_ms / MS_PER_S),
        .awaits_transactions = true,
        .wants_internal = true,
        .is_wanted = count_change,
        .context = delivery,
    };
    struct errmsg msg;
    int rc = store_find_root(store, &config.root);

    if (rc == 0) {
        rc = fs_open_feed(store->client, &config, &delivery->feed, &msg);
    }
    if (rc == -EINVAL) { /* the progress was copied from another cluster */
        delivery_note_gap(delivery, DELIVERY_FEED_GAP);
        config.cursor = nullptr;
        rc = fs_open_feed(store->client, &config, &delivery->feed, &msg);
    }
    return rc;
}

int delivery_load_rules(struct delivery *delivery)
{
    int rc = subscribers_load_all(&delivery->subscribers);

    HASH_TABLE_FOR_EACH (link, &delivery->subscribers.table) {
        const struct subscriber *subscriber =
            HASH_ENTRY(link, struct subscriber, link);

        if (rc == 0) {
            rc = former_rules_keep(delivery->courier->store,
                                   delivery->courier->webhook->name,
                                   subscriber->bucket.name);
        }
    }
    return rc != 0 ? rc : former_rules_load(&delivery->former);
}

static bool has_rules(const struct delivery *delivery)
{
    return delivery->subscribers.table.n_entries > 0 ||
           delivery->former.table.n_entries > 0;
}

static int resume(struct delivery *delivery, const struct progress *progress)
{
    const Gabion__S3__Progress *stored = progress->stored;
    int rc = stored->cursor[0] != '\0' ? 0 : DELIVERY_OVER;

    delivery->progress_ino = progress->info.ino;
    delivery->former.directory = progress->info.ino;
    delivery->generation = stored->generation;
    delivery->stored_turn = stored->turn;
    delivery->sequencer = stored->sequencer;
    delivery->complete_ns = stored->complete_ns;
    if (stored->has_gap) {
        delivery_note_gap(delivery, "the stored progress has a gap");
    }
    for (size_t i = 0; rc == 0 && i < stored->n_open; i++) {
        if (stored->open[i]->kind != GABION__S3__OPEN_CHANGE__KIND__MOVE) {
            rc = open_changes_add(&delivery->open, stored->open[i]);
        } else if (!delivery->has_gap) {
            delivery_note_gap(delivery, "a gateway of release 0.5.0 has "
                                        "stopped just after a move");
        }
    }
    return rc != 0 ? rc : open_feed(delivery, stored->cursor);
}

int delivery_init(struct delivery *delivery, struct courier *courier)
{
    struct arena arena = { 0 };
    struct progress progress;
    int rc = courier_start_sender(courier);

    *delivery = (struct delivery){
        .courier = courier,
        .subscribers = { .store = courier->store, .webhook = courier->webhook },
        .former = { .store = courier->store, .webhook = courier->webhook },
    };
    open_changes_init(&delivery->open);
    if (rc == 0) {
        rc = progress_load(&arena, courier->store, courier->webhook->name,
                           &progress);
    }
    if (rc == 0 && getentropy(&delivery->turn, sizeof delivery->turn) != 0) {
        rc = -EIO;
    }
    if (rc == 0) {
        rc = resume(delivery, &progress);
    }
    arena_close(&arena);
    if (rc == 0) {
        rc = delivery_load_rules(delivery);
    }
    /* This stops a gateway that has lost the mutex without noticing. */
    return rc != 0 ? rc : delivery_save(delivery);
}

void delivery_close(struct delivery *delivery)
{
    courier_stop_sender(delivery->courier);
    feed_close(delivery->feed);
    subscribers_close(&delivery->subscribers);
    former_rules_close(&delivery->former);
    open_changes_close(&delivery->open);
}

/* Load the progress, if it still belongs to this turn. */
static int load_own(const struct delivery *delivery,
                    struct arena *arena,
                    struct progress *ret_progress)
{
    const struct courier *courier = delivery->courier;
    int rc = progress_load(arena, courier->store, courier->webhook->name,
                           ret_progress);

    if (rc != 0) {
        return rc == -ENOENT ? DELIVERY_OVER : rc;
    }
    return ret_progress->info.ino == delivery->progress_ino &&
                   ret_progress->stored->turn == delivery->stored_turn
               ? 0
               : DELIVERY_OVER;
}

int delivery_check(struct delivery *delivery)
{
    struct arena arena = { 0 };
    struct progress progress;
    int rc = worker_is_stopping(&delivery->courier->reader)
                 ? DELIVERY_OVER
                 : load_own(delivery, &arena, &progress);

    if (rc == 0 && progress.stored->generation != delivery->generation) {
        delivery->generation = progress.stored->generation;
        rc = delivery_load_rules(delivery);
    }
    arena_close(&arena);
    return rc;
}

/* Errors: -ENOSPC for any reason, the newest messages are only in memory */
static int flush_queue(struct courier *courier)
{
    uint64_t n_dropped;
    int rc = queue_flush(&courier->queue);

    if (rc == 0 || rc == FS_CONDITION_FAILED) {
        worker_wake(&courier->sender); /* it may have sent all of the file */
        return rc == 0 ? 0 : DELIVERY_OVER;
    }
    if (log_limit_allow(&courier->reader_warnings, WARN_PERIOD_MS,
                        &n_dropped)) {
        log_warn("cannot store the waiting events, will retry webhook=%s "
                 "error=\"%s\"",
                 courier->webhook->name,
                 rc == -EFBIG ? "the queue has reached queue_size"
                              : err_text(rc));
    }
    return rc == -EFBIG && courier->failing_ms >= COURIER_FAILING_MS_MAX
               ? DELIVERY_OVER
               : -ENOSPC;
}

static int try_save(const struct delivery *delivery, char *cursor)
{
    struct arena arena = { 0 };
    struct progress progress;
    int rc = load_own(delivery, &arena, &progress);

    if (rc == 0) {
        rc = flush_queue(delivery->courier);
    }
    if (rc == 0) {
        assert(queue_is_stored(&delivery->courier->queue));
        progress.stored->cursor = cursor;
        progress.stored->turn = delivery->turn;
        progress.stored->sequencer = delivery->sequencer;
        progress.stored->complete_ns = delivery->complete_ns;
        progress.stored->has_gap = delivery->has_gap;
        open_changes_list(&delivery->open, &arena, progress.stored);
        rc = progress_store(delivery->courier->store, &progress);
    }
    arena_close(&arena);
    return rc;
}

int delivery_save(struct delivery *delivery)
{
    char *cursor;
    int rc;

    assert(delivery->change == nullptr); /* its events may be incomplete */
    delivery->is_saved = false;
    if (delivery->open.size > DELIVERY_SAVED_OPEN_MAX) {
        return 0;
    }
    cursor = feed_cursor(delivery->feed);
    rc = cursor != nullptr ? FS_CONDITION_FAILED : -ENOMEM;
    for (unsigned i = 0; i < STORE_ATTEMPTS_MAX && store_is_conflict(rc); i++) {
        rc = try_save(delivery, cursor);
    }
    free(cursor);
    delivery->saved_ms = clock_mono_ms();
    if (rc == 0) {
        /* A rollback removes files of the queue. The progress that it brings
         * back must end the turn, so that their events are read again. */
        delivery->stored_turn = delivery->turn++;
        delivery->is_dirty = false;
        delivery->is_saved = true;
        delivery->n_passed = 0;
        former_rules_prune(&delivery->former, delivery->feed);
    }
    return rc == -ENOSPC ? 0 : rc; /* a full cluster still sends events */
}

int delivery_save_if_due(struct delivery *delivery)
{
    return (delivery->is_dirty || delivery->n_passed >= PASSED_MAX) &&
                   clock_mono_ms() >= delivery->saved_ms + SAVE_PERIOD_MS
               ? delivery_save(delivery)
               : 0;
}

/* The progress is read before the buckets. If these miss a PUT, that either
 * defeats the store, or finds the webhook unused and starts it again. */
int delivery_end_if_unused(struct delivery *delivery)
{
    struct arena arena = { 0 };
    struct progress progress;
    int rc;

    if (has_rules(delivery) || delivery->has_gap ||
        !queue_is_empty(&delivery->courier->queue)) {
        return 0;
    }
    rc = load_own(delivery, &arena, &progress);
    if (rc == 0) {
        rc = delivery_load_rules(delivery);
    }
    if (rc == 0 && !has_rules(delivery)) {
        uint64_t generation = progress.stored->generation;

        gabion__s3__progress__init(progress.stored);
        progress.stored->generation = generation;
        rc = progress_store(delivery->courier->store, &progress);
        rc = rc == 0 ? DELIVERY_OVER : rc;
        delivery->is_dirty = false;
    }
    arena_close(&arena);
    return rc == FS_CONDITION_FAILED ? 0 : rc;
}

/* ------------------------------------------------------------------- rules */

struct s3_request delivery_request(const struct delivery *delivery,
                                   struct arena *arena)
{
    return (struct s3_request){ .arena = arena,
                                .region = delivery->courier->region,
                                .users = delivery->courier->users,
                                .store = delivery->courier->store };
}

const struct bucket *delivery_find_bucket(const struct delivery *delivery,
                                          const char *path)
{
    const struct subscriber *found =
        subscribers_find(&delivery->subscribers, path);

    assert(delivery->change == nullptr || delivery->change->kind != FEED_GAP);
    if (delivery->change != nullptr) {
        found = former_rules_choose(&delivery->former, delivery->feed,
                                    delivery->change, path, found);
    }
    if (found == nullptr ||
        store_is_mirrored(delivery->courier->store, found->bucket.info.ino) ||
        (delivery->change != nullptr &&
         feed_is_before(delivery->feed, delivery->change,
                        found->start->cursor))) {
        return nullptr;
    }
    return &found->bucket;
}

/* Find the next rule from `*index` on that has this webhook and key. */
static const Gabion__S3__NotificationRule *next_rule(
    const struct delivery *delivery,
    const struct bucket *bucket,
    const char *key,
    size_t *index)
{
    const Gabion__S3__Notification *all = bucket->settings->notification;

    while (*index < all->n_rules) {
        const Gabion__S3__NotificationRule *rule = all->rules[(*index)++];

        if (strcmp(rule->webhook, delivery->courier->webhook->name) == 0 &&
            event_rules_has_key(rule, key)) {
            return rule;
        }
    }
    return nullptr;
}

const struct bucket *delivery_find_key(const struct delivery *delivery,
                                       const char *path)
{
    const struct bucket *bucket = delivery_find_bucket(delivery, path);
    const char *key = subscribers_key(path);
    size_t index = 0;

    return bucket != nullptr && strlen(key) <= S3_KEY_SIZE_MAX &&
                   key_defect(key) == nullptr &&
                   next_rule(delivery, bucket, key, &index) != nullptr
               ? bucket
               : nullptr;
}

/* ---------------------------------------------------------------- messages */

/* The sequencer follows the time, so that a repeated event normally keeps it.
 */
static struct message new_message(struct delivery *delivery)
{
    const struct feed_event *change = delivery->change;
    int64_t now_ns = clock_real_ns();
    int64_t time_ns = change != nullptr ? MIN(change->time_ns, now_ns) : now_ns;

    delivery->sequencer =
        MAX(delivery->sequencer + 1, (uint64_t)MAX(time_ns, 0));
    return (struct message){ .host = change != nullptr ? change->host : "",
                             .time_ns = time_ns,
                             .sequencer = delivery->sequencer };
}

static int add_message(struct delivery *delivery, const struct message *message)
{
    int rc = queue_add(&delivery->courier->queue, message);

    delivery->is_dirty = true;
    worker_wake(&delivery->courier->sender);
    return rc;
}

static int make_room(struct delivery *delivery)
{
    int rc = 0;

    while (rc == 0 && queue_is_full(&delivery->courier->queue)) {
        rc = flush_queue(delivery->courier);
        if (rc == -ENOSPC) {
            (void)poll(nullptr, 0, SAVE_PERIOD_MS);
            rc = delivery_check(delivery);
        }
    }
    return rc;
}

int delivery_send(struct delivery *delivery, const struct object_event *event)
{
    const struct bucket *bucket = delivery_find_key(delivery, event->path);
    struct arena arena = { 0 };
    struct s3_request request = delivery_request(delivery, &arena);
    const Gabion__S3__NotificationRule *rule;
    struct message message;
    size_t index = 0;
    int rc = 0;

    if (bucket == nullptr) {
        return 0;
    }
    message = new_message(delivery);
    message.event = event;
    message.bucket = bucket->name;
    message.key = subscribers_key(event->path);
    message.owner = owner_name(&request, bucket, OWNER_OF_BUCKET);
    message.region = location_region(&request, bucket);
    while (rc == 0 && (rule = next_rule(delivery, bucket, message.key,
                                        &index)) != nullptr) {
        message.rule_id = rule->id;
        if (event_rules_has_type(rule, event->type)) {
            rc = add_message(delivery, &message);
        }
    }
    arena_close(&arena);
    return rc != 0 ? rc : make_room(delivery);
}

int delivery_send_gap(struct delivery *delivery)
{
    const struct message message = new_message(delivery);

    return add_message(delivery, &message);
}
