#include "gateway/events/delivery.h"

#include <inttypes.h>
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
#include "gateway/protocol/encoding.h"
#include "gateway/store/key.h"

#define SAVE_PERIOD_MS 1000

/* Changes that give no event move the cursor too. A save is such a change, so
 * only many of them cause another. */
#define PASSED_MAX 5000u

/* With more open changes than this, the older progress stays in force. */
#define SAVED_OPEN_SIZE_MAX (FS_ANNOTATION_MAX / 4)

#define SCAN_DELAY_MS  1000 /* the other shards may have gaps too */
#define RETRY_MS_MIN   100
#define RETRY_MS_MAX   5000
#define FAILING_MS_MAX 60000 /* then another gateway may try */
#define WARN_PERIOD_MS 60000

static void count(const struct delivery *delivery, enum courier_metric metric)
{
    __atomic_fetch_add(&delivery->courier->metrics[metric], 1,
                       __ATOMIC_RELAXED);
}

void delivery_note_gap(struct delivery *delivery)
{
    if (!delivery->has_gap) {
        log_warn("the feed of changes has a gap: new objects will be reported, "
                 "but deletions may be missing webhook=%s",
                 delivery->courier->webhook->name);
        count(delivery, COURIER_GAPS);
        delivery->next_scan_ms =
            MAX(delivery->next_scan_ms, clock_mono_ms() + SCAN_DELAY_MS);
    }
    delivery->has_gap = true;
}

/* ---------------------------------------------------------------- progress */

/* feed_config.is_wanted, which also sees the changes outside the buckets. */
static bool count_change(void *context, uint64_t parent, uint64_t ino)
{
    struct delivery *delivery = context;

    (void)parent;
    delivery->n_passed++;
    return ino != delivery->progress_ino;
}

static int open_feed(struct delivery *delivery, const char *cursor)
{
    const struct store *store = delivery->courier->store;
    struct feed_config config = {
        .cursor = cursor,
        .keep_s = (uint32_t)(delivery->courier->webhook->keep_ms / MS_PER_S),
        .is_wanted = count_change,
        .context = delivery,
    };
    struct errmsg msg;
    int rc = store_find_root(store, &config.root);

    if (rc == 0) {
        rc = fs_open_feed(store->client, &config, &delivery->feed, &msg);
    }
    if (rc == -EINVAL) { /* the progress was copied from another cluster */
        delivery_note_gap(delivery);
        config.cursor = NULL;
        rc = fs_open_feed(store->client, &config, &delivery->feed, &msg);
    }
    return rc;
}

static int load_rules(struct delivery *delivery)
{
    int rc = subscribers_load_all(&delivery->subscribers);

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
        delivery_note_gap(delivery);
    }
    for (size_t i = 0; rc == 0 && i < stored->n_open; i++) {
        rc = open_changes_add(&delivery->open, stored->open[i]);
    }
    return rc != 0 ? rc : open_feed(delivery, stored->cursor);
}

int delivery_init(struct delivery *delivery, struct courier *courier)
{
    struct arena arena = { 0 };
    struct progress progress;
    int rc = progress_load(&arena, courier->store, courier->webhook->name,
                           &progress);

    *delivery = (struct delivery){
        .courier = courier,
        .subscribers = { .store = courier->store, .webhook = courier->webhook },
        .former = { .store = courier->store, .webhook = courier->webhook },
    };
    open_changes_init(&delivery->open);
    if (rc == 0 && getentropy(&delivery->turn, sizeof delivery->turn) != 0) {
        rc = -EIO;
    }
    if (rc == 0) {
        rc = resume(delivery, &progress);
    }
    arena_close(&arena);
    if (rc == 0) {
        rc = load_rules(delivery);
    }
    /* This stops a gateway that has lost the mutex without noticing. */
    return rc != 0 ? rc : delivery_save(delivery);
}

void delivery_close(struct delivery *delivery)
{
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
    int rc = worker_is_stopping(&delivery->courier->worker)
                 ? DELIVERY_OVER
                 : load_own(delivery, &arena, &progress);

    if (rc == 0 && progress.stored->generation != delivery->generation) {
        delivery->generation = progress.stored->generation;
        rc = load_rules(delivery);
    }
    arena_close(&arena);
    return rc;
}

static int try_save(const struct delivery *delivery, char *cursor)
{
    struct arena arena = { 0 };
    struct progress progress;
    int rc = load_own(delivery, &arena, &progress);

    if (rc == 0) {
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

    if (delivery->open.size > SAVED_OPEN_SIZE_MAX) {
        return 0;
    }
    cursor = feed_cursor(delivery->feed);
    rc = cursor != NULL ? FS_CONDITION_FAILED : -ENOMEM;
    for (unsigned i = 0; i < STORE_ATTEMPTS_MAX && store_is_conflict(rc); i++) {
        rc = try_save(delivery, cursor);
    }
    free(cursor);
    delivery->saved_ms = clock_mono_ms();
    if (rc == 0) {
        delivery->stored_turn = delivery->turn;
        delivery->is_dirty = false;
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

    if (has_rules(delivery)) {
        return 0;
    }
    rc = load_own(delivery, &arena, &progress);
    if (rc == 0) {
        rc = load_rules(delivery);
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

    if (delivery->change != NULL) {
        found = former_rules_choose(&delivery->former, delivery->feed,
                                    delivery->change, path, found);
    }
    if (found == NULL ||
        store_is_mirrored(delivery->courier->store, found->bucket.info.ino) ||
        (delivery->change != NULL &&
         feed_is_before(delivery->feed, delivery->change,
                        found->start->cursor))) {
        return NULL;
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
    return NULL;
}

const struct bucket *delivery_find_key(const struct delivery *delivery,
                                       const char *path)
{
    const struct bucket *bucket = delivery_find_bucket(delivery, path);
    const char *key = subscribers_key(path);
    size_t index = 0;

    return bucket != NULL && strlen(key) <= S3_KEY_SIZE_MAX &&
                   key_defect(key) == NULL &&
                   next_rule(delivery, bucket, key, &index) != NULL
               ? bucket
               : NULL;
}

/* ---------------------------------------------------------------- requests */

/* Errors: -EAGAIN the webhook has not accepted the message */
static int post(struct delivery *delivery,
                const struct bucket *bucket,
                struct message message)
{
    struct courier *courier = delivery->courier;
    struct arena arena = { 0 };
    struct s3_request request = delivery_request(delivery, &arena);
    struct errmsg msg = { "out of memory" };
    uint64_t n_dropped;
    const char *json;
    const char *path = url_encode_path(&arena, message.event->path);
    int rc;

    message.bucket = bucket->name;
    message.owner = owner_name(&request, bucket, OWNER_OF_BUCKET);
    message.region = location_region(&request, bucket);
    json = message_format(&arena, &message);
    rc = json != NULL ? webhook_client_post(courier->client, json, &msg) : -EIO;
    count(delivery, rc == 0 ? COURIER_SENT : COURIER_FAILURES);
    if (rc == -EBADMSG) {
        count(delivery, COURIER_DROPPED);
        log_warn("dropped an event webhook=%s event=%s object=%s error=\"%s\"",
                 courier->webhook->name,
                 event_rules_type_name(message.event->type), path, msg.text);
        rc = 0;
    }
    delivery->is_dirty |= rc == 0;
    if (rc != 0 && !worker_is_stopping(&courier->worker) &&
        log_limit_allow(&courier->warnings, WARN_PERIOD_MS, &n_dropped)) {
        log_warn("cannot deliver an event, will retry webhook=%s error=\"%s\" "
                 "object=%s suppressed=%" PRIu64,
                 courier->webhook->name, msg.text, path, n_dropped);
    }
    arena_close(&arena);
    return rc == 0 ? 0 : -EAGAIN;
}

/* Serve the rules from `*n_done` on. Errors: those of post() */
static int post_all(struct delivery *delivery,
                    struct message message,
                    size_t *n_done)
{
    const struct bucket *bucket =
        delivery_find_key(delivery, message.event->path);
    const Gabion__S3__NotificationRule *rule;
    size_t index = *n_done;
    int rc = 0;

    while (rc == 0 && bucket != NULL &&
           (rule = next_rule(delivery, bucket, message.key, &index)) != NULL) {
        *n_done = index - 1;
        message.rule_id = rule->id;
        if (event_rules_has_type(rule, message.event->type)) {
            rc = post(delivery, bucket, message);
        }
    }
    return rc;
}

/* A mount removes or renames a bucket without storing its former rules. Do that
 * for it, because the waiting events may be left to another turn. */
static int store_missing_buckets(struct delivery *delivery)
{
    struct subscribers *set = &delivery->subscribers;
    struct fs_name name = { 0 };
    int rc = store_find_root(set->store, &name.parent);

    if (rc != 0) {
        return rc;
    }
    HASH_TABLE_FOR_EACH (link, &set->table) {
        const struct bucket *bucket =
            &HASH_ENTRY(link, struct subscriber, link)->bucket;
        struct fs_info info = { 0 };

        name.name = bucket->name;
        rc = fs_whole_lookup(set->store->client, name, &info);
        if (rc == -ENOENT || (rc == 0 && info.ino != bucket->info.ino)) {
            rc = former_rules_store(set->store, set->webhook->name, bucket);
            if (rc == 0) {
                subscribers_forget(set, bucket->name, bucket->info.ino);
            }
        }
        fs_info_clear(&info);
        if (rc != 0) {
            break; /* the next retry of this turn still has the rules */
        }
    }
    return 0;
}

static int wait_to_retry(struct delivery *delivery, int64_t failing_ms)
{
    int64_t end_ms = clock_mono_ms() + MIN(failing_ms, RETRY_MS_MAX);
    int rc = failing_ms < FAILING_MS_MAX ? delivery_save_if_due(delivery)
                                         : DELIVERY_OVER;

    if (rc == 0) {
        rc = store_missing_buckets(delivery);
    }
    if (rc != 0) {
        return rc;
    }
    do {
        (void)poll(NULL, 0, RETRY_MS_MIN);
        rc = delivery_check(delivery);
    } while (rc == 0 && clock_mono_ms() < end_ms);
    return rc;
}

int delivery_send(struct delivery *delivery, const struct object_event *event)
{
    const struct feed_event *change = delivery->change;
    int64_t now_ns = clock_real_ns();
    int64_t start_ms = clock_mono_ms();
    struct message message = {
        .event = event,
        .key = subscribers_key(event->path),
        .host = change != NULL ? change->host : "",
        .time_ns = change != NULL ? MIN(change->time_ns, now_ns) : now_ns,
    };
    size_t n_done = 0;
    int rc;

    /* It follows the time, so that a repeated event normally keeps it. */
    message.sequencer =
        MAX(delivery->sequencer + 1, (uint64_t)MAX(message.time_ns, 0));
    while ((rc = post_all(delivery, message, &n_done)) == -EAGAIN) {
        uint64_t generation = delivery->generation;

        rc = wait_to_retry(delivery, clock_mono_ms() - start_ms);
        if (rc != 0) {
            return rc;
        }
        if (delivery->generation != generation) {
            n_done = 0;
        }
    }
    delivery->sequencer = message.sequencer;
    return rc;
}
