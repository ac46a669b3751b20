#include "gateway/events/webhook_notifier.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/metrics.h"

#include "gateway/bucket/location.h"
#include "gateway/events/announce.h"
#include "gateway/events/delivery.h"
#include "gateway/events/translate.h"

constexpr int POLL_MS = 3000; /* for a turn */

/* For buckets that were copied with their rules. */
constexpr int SEARCH_MS = 30000;

constexpr int READ_MS = 250;
constexpr int SCAN_PAUSE_MS = 60000;
constexpr int WARN_PERIOD_MS = 60000;

/* Beyond this size, the oldest open changes end early. They also do if they
 * have prevented a save for so many changes that the feed may soon drop the
 * cursor. */
constexpr unsigned OPEN_SIZE_MAX = 1u << 20;
constexpr unsigned UNSAVED_MAX = 100000;

struct notifier {
    const struct webhooks *webhooks; /* borrowed */
    struct courier couriers[];       /* one for each */
};

/* ------------------------------------------------------------------ a turn */

static int on_event(void *context, const struct feed_event *change)
{
    struct delivery *delivery = context;
    int rc = delivery_check(delivery);

    assert(delivery->change == nullptr);
    if (rc == 0) {
        rc = delivery_save_if_due(delivery);
    }
    if (rc != 0) {
        return rc;
    }
    if (change->kind == FEED_GAP) {
        delivery_note_gap(delivery, DELIVERY_FEED_GAP);
        open_changes_remove_vacancies(&delivery->open);
        return 0;
    }
    delivery->newest_ns = MIN(change->time_ns, clock_real_ns());
    delivery->change = change;
    rc = translate_change(delivery);
    delivery->change = nullptr;
    return rc;
}

/* A busy feed counts as up to date if it lags by no more than this. */
constexpr int LAG_MS = 500;

/* While the feed has more, that may include the end of an open change. */
static int end_overdue(struct delivery *delivery)
{
    const int64_t now_ms = clock_mono_ms();
    int64_t due_ms = feed_has_reached(delivery->feed, now_ms - LAG_MS)
                         ? now_ms - delivery->courier->webhook->quiet_ms
                         : INT64_MIN;
    size_t size_max = delivery->n_passed < UNSAVED_MAX
                          ? OPEN_SIZE_MAX
                          : DELIVERY_SAVED_OPEN_MAX;
    struct open_change *oldest;
    int rc = 0;

    while (rc == 0 &&
           (oldest = TAILQ_FIRST(&delivery->open.by_age)) != nullptr &&
           (oldest->added_ms <= due_ms || delivery->open.size > size_max)) {
        if (oldest->stored->is_vacant && delivery->open.size <= size_max) {
            open_changes_renew(&delivery->open, oldest);
        } else {
            rc = translate_overdue(delivery, oldest);
        }
    }
    return rc;
}

/* Advance `complete_ns`, which after a gap takes a message and a scan. */
static int advance_complete(struct delivery *delivery)
{
    int64_t now_ns = clock_real_ns();
    int rc;

    assert(delivery->change == nullptr); /* a scan uses the present rules */
    if (!feed_is_started(delivery->feed) ||
        feed_n_unreachable(delivery->feed) > 0) {
        return 0;
    }
    if (!delivery->has_gap && feed_is_drained(delivery->feed)) {
        delivery->complete_ns = MAX(delivery->complete_ns, delivery->newest_ns);
    }
    if (!delivery->has_gap || clock_mono_ms() < delivery->next_scan_ms) {
        return 0;
    }
    rc = delivery_send_gap(delivery);
    if (rc == 0) {
        rc = announce_changed(delivery);
    }
    if (rc == 0) {
        delivery->complete_ns = now_ns;
        delivery->has_gap = false;
        delivery->is_dirty = true;
        delivery->next_scan_ms = clock_mono_ms() + SCAN_PAUSE_MS;
    }
    return rc;
}

static int deliver_some(struct delivery *delivery)
{
    int rc = delivery_check(delivery);

    /* Otherwise the feed may still show a gap. */
    if (rc == 0 && feed_has_reached(delivery->feed, clock_mono_ms() - LAG_MS)) {
        rc = delivery_end_if_unused(delivery);
    }
    if (rc == 0) {
        rc = feed_read(delivery->feed, clock_mono_ms() + READ_MS, on_event,
                       delivery);
    }
    if (rc == 0) {
        rc = end_overdue(delivery);
    }
    if (rc == 0) {
        rc = advance_complete(delivery);
    }
    delivery->is_dirty |=
        rc == 0 && former_rules_has_ended(&delivery->former, delivery->feed);
    if (rc == 0) {
        rc = delivery_save_if_due(delivery);
    }
    /* The next turn would queue the events after the last save again. */
    return rc == 0 && delivery->courier->failing_ms >= COURIER_FAILING_MS_MAX &&
                   delivery->is_saved
               ? DELIVERY_OVER
               : rc;
}

static int take_turn(struct courier *courier, uint64_t progress_ino)
{
    struct delivery delivery;
    struct fs_mutex *mutex;
    int rc =
        fs_whole_lock(courier->store->client, progress_ino, 0, false, &mutex);

    if (rc != 0) {
        return rc == -EBUSY ? 0 : rc;
    }
    courier->metrics[COURIER_IS_DELIVERING] = 1;
    rc = delivery_init(&delivery, courier);
    while (rc == 0) {
        rc = deliver_some(&delivery);
    }
    if (rc == DELIVERY_OVER && delivery.is_dirty) {
        rc = delivery_save(&delivery);
    }
    delivery_close(&delivery);
    fs_whole_unlock(mutex);
    courier->metrics[COURIER_IS_DELIVERING] = 0;
    return rc == DELIVERY_OVER ? 0 : rc;
}

/* Whether a PUT is at work on a subscriber, and will start the webhook. After
 * an error the result is false, which at worst causes a needless scan. */
static bool has_put_in_progress(const struct subscribers *set)
{
    HASH_TABLE_FOR_EACH (link, &set->table) {
        const struct subscriber *subscriber =
            HASH_ENTRY(link, struct subscriber, link);
        struct fs_mutex *mutex = nullptr;
        int rc = fs_whole_lock(set->store->client, subscriber->bucket.info.ino,
                               PROGRESS_RULES_MUTEX, false, &mutex);

        fs_whole_unlock(mutex);
        if (rc == -EBUSY) {
            return true;
        }
    }
    return false;
}

/* Start an unused webhook if a bucket has got rules for it without a PUT. */
static int search_subscribers(struct courier *courier, struct arena *arena)
{
    struct subscribers set = { .store = courier->store,
                               .webhook = courier->webhook };
    Gabion__S3__NotificationStart *start;
    int rc = subscribers_load_all(&set);
    bool is_copied = set.table.n_entries > 0 && !has_put_in_progress(&set);

    subscribers_close(&set);
    courier->next_search_ms = clock_mono_ms() + SEARCH_MS;
    if (rc != 0 || !is_copied) {
        return rc;
    }
    rc = progress_find_start(arena, courier->store, courier->webhook, &start);
    return rc != 0 ? rc
                   : progress_note_rules(courier->store, start->webhook, start,
                                         true);
}

static int find_work(struct courier *courier, struct arena *arena)
{
    struct progress progress;
    uint64_t root;
    int rc = store_find_root(courier->store, &root);

    if (rc != 0 || store_is_mirrored(courier->store, root)) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc =
        progress_load(arena, courier->store, courier->webhook->name, &progress);
    if (rc == 0 && progress.stored->cursor[0] != '\0') {
        return take_turn(courier, progress.info.ino);
    }
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    return clock_mono_ms() >= courier->next_search_ms
               ? search_subscribers(courier, arena)
               : 0;
}

static int64_t run_reader(void *context)
{
    struct courier *courier = context;
    struct arena arena = { 0 };
    uint64_t n_dropped;
    int rc = find_work(courier, &arena);

    arena_close(&arena);
    if (rc != 0 && !worker_is_stopping(&courier->reader) &&
        log_limit_allow(&courier->reader_warnings, WARN_PERIOD_MS,
                        &n_dropped)) {
        log_warn("cannot read the changes of the buckets, will retry "
                 "webhook=%s error=\"%s\"",
                 courier->webhook->name, err_text(rc));
    }
    return POLL_MS;
}

/* --------------------------------------------------------------- life cycle */

int notifier_start(struct store *store,
                   struct users *users,
                   const char *region,
                   const struct webhooks *webhooks,
                   struct notifier **ret_notifier)
{
    struct notifier *notifier =
        calloc(1, sizeof *notifier + webhooks->n * sizeof(struct courier));
    int rc = 0;

    if (notifier == nullptr) {
        return -ENOMEM;
    }
    notifier->webhooks = webhooks;
    for (size_t i = 0; rc == 0 && i < webhooks->n; i++) {
        struct courier *courier = &notifier->couriers[i];

        courier->store = store;
        courier->users = users;
        courier->region = region != nullptr ? region : LOCATION_DEFAULT;
        courier->webhook = &webhooks->items[i];
        rc = webhook_client_new(courier->webhook, &courier->sender,
                                &courier->client);
        if (rc == 0) {
            rc = worker_start(&courier->reader, "webhook", run_reader, courier,
                              0);
        }
    }
    if (rc != 0) {
        notifier_stop(notifier);
        return rc;
    }
    *ret_notifier = notifier;
    return 0;
}

void notifier_stop(struct notifier *notifier)
{
    size_t n = notifier != nullptr ? notifier->webhooks->n : 0;

    for (size_t i = 0; i < n; i++) {
        worker_request_stop(&notifier->couriers[i].reader);
    }
    for (size_t i = 0; i < n; i++) {
        worker_stop(&notifier->couriers[i].reader);
        webhook_client_free(notifier->couriers[i].client);
    }
    free(notifier);
}

const struct webhook *notifier_find(const struct notifier *notifier,
                                    const char *name)
{
    return webhooks_find(notifier->webhooks, name);
}

void notifier_wake(struct notifier *notifier)
{
    for (size_t i = 0; i < notifier->webhooks->n; i++) {
        worker_wake(&notifier->couriers[i].reader);
    }
}

void notifier_write_metrics(const struct notifier *notifier, FILE *page)
{
    static const struct {
        const char *name;
        enum metric_type type;
        const char *help;
    } rows[N_COURIER_METRICS] = {
        [COURIER_SENT] = { "gabion_s3_events_total", METRIC_COUNTER,
                           "Events that the webhook has accepted" },
        [COURIER_FAILURES] = { "gabion_s3_event_failures_total", METRIC_COUNTER,
                               "Requests to the webhook that have failed" },
        [COURIER_DROPPED] = { "gabion_s3_events_dropped_total", METRIC_COUNTER,
                              "Events that got a status of drop_on" },
        [COURIER_GAPS] = { "gabion_s3_event_gaps_total", METRIC_COUNTER,
                           "Times at which events may have been lost" },
        [COURIER_GAP_TIME_S] = { "gabion_s3_event_gap_timestamp_seconds",
                                 METRIC_GAUGE,
                                 "When the last gap was found, or 0" },
        [COURIER_DELAY_S] = { "gabion_s3_event_delay_seconds", METRIC_GAUGE,
                              "The age of the event that is being sent" },
        [COURIER_IS_DELIVERING] = { "gabion_s3_events_delivering", METRIC_GAUGE,
                                    "Whether this gateway serves the webhook" },
    };

    for (size_t m = 0; m < N_COURIER_METRICS; m++) {
        metric_begin(page, rows[m].name, rows[m].type, rows[m].help);
        for (size_t i = 0; i < notifier->webhooks->n; i++) {
            const struct courier *courier = &notifier->couriers[i];
            const struct metric_label label = { "webhook",
                                                courier->webhook->name };

            metric_sample(page, rows[m].name, &label, 1,
                          (double)courier->metrics[m]);
        }
    }
}
