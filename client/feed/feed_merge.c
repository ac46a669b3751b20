/* Chooses the next op among the queues of the shards.
 *
 * Each queue is in its shard's order, so only the heads are candidates. The
 * earliest one wins, unless it must wait: for the former shard of its slots,
 * for a shard that may have an earlier record, or for the other records of its
 * transaction, which share its *tie*. The records of an op leave their queues
 * together, and only after the visitor has accepted all their events. */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "client/feed/feed_impl.h"

/* How long the records of a transaction wait for the rest. */
constexpr int TIE_MS = 500;

/* Two entries and two inodes. */
constexpr unsigned OP_RECORDS_MAX = 4;

constexpr uint32_t NO_SHARD = UINT32_MAX;

/* Whether the shard has taken over slots whose earlier records are still due.
 */
static bool awaits_source(const struct feed *feed, const struct feed_item *item)
{
    const Gabion__FeedRecord *record = item->record;
    const Gabion__FeedPosition *passed;

    if (record == nullptr ||
        record->kind != GABION__RECORD_KIND__RECORD_SLOTS) {
        return false;
    }
    passed = &feed->shards[record->source].passed;
    return passed->epoch == 0 ||
           (passed->epoch == record->source_position->epoch &&
            passed->offset < record->source_position->offset);
}

static uint32_t find_earliest(const struct feed *feed)
{
    int64_t earliest_ns = INT64_MAX;
    uint32_t earliest = NO_SHARD;

    for (uint32_t i = 0; i < feed->n_shards; i++) {
        const struct feed_item *item = feed_shard_head(&feed->shards[i]);
        int64_t time_ns;

        if (item == nullptr || awaits_source(feed, item)) {
            continue;
        }
        time_ns = item->record != nullptr ? item->record->time_ns : INT64_MIN;
        if (earliest == NO_SHARD || time_ns < earliest_ns) {
            earliest = i;
            earliest_ns = time_ns;
        }
    }
    return earliest;
}

static uint64_t tie_of(const struct feed_item *item)
{
    return item->record != nullptr ? item->record->tie : 0;
}

static bool is_shared(uint64_t tie)
{
    return (tie & RECORD_TIE_IS_SHARED) != 0;
}

/* Whether the shard has other records before one with this tie. */
static bool has_tie_ahead(const struct feed_shard *shard, uint64_t tie)
{
    for (size_t i = shard->first; i < shard->end; i++) {
        if (tie_of(&shard->items[i]) == tie) {
            return i > shard->first;
        }
    }
    return false;
}

/* Go to the shard whose next record must precede that of `number`, and so on.
 * Shards may execute unrelated transactions in different orders, so this can
 * run into a cycle, and ends there. */
static uint32_t follow_ties(const struct feed *feed, uint32_t number)
{
    bool is_visited[SHARDS_MAX] = { false };

    while (!is_visited[number]) {
        uint64_t tie = tie_of(feed_shard_head(&feed->shards[number]));

        is_visited[number] = true;
        for (uint32_t i = 0; is_shared(tie) && i < feed->n_shards; i++) {
            if (!is_visited[i] && has_tie_ahead(&feed->shards[i], tie) &&
                !awaits_source(feed, feed_shard_head(&feed->shards[i]))) {
                number = i;
                break;
            }
        }
    }
    return number;
}

/* List the records at the heads of the queues that belong to the op of the
 * shard's first. */
static size_t list_op(const struct feed *feed,
                      uint32_t number,
                      struct feed_source ret_sources[OP_RECORDS_MAX])
{
    const struct feed_item *head = feed_shard_head(&feed->shards[number]);
    const uint64_t tie = tie_of(head);
    size_t n = 0;

    if (tie == 0) {
        ret_sources[0] = (struct feed_source){ head->record, number };
        return head->record != nullptr;
    }
    for (uint32_t i = 0; i < feed->n_shards; i++) {
        const struct feed_shard *shard = &feed->shards[i];

        for (size_t j = shard->first;
             (i == number || is_shared(tie)) && n < OP_RECORDS_MAX &&
             j < shard->end && tie_of(&shard->items[j]) == tie;
             j++) {
            ret_sources[n++] =
                (struct feed_source){ shard->items[j].record, i };
        }
    }
    return n;
}

static bool has_all_entries(const struct feed_source *sources, size_t n)
{
    size_t n_halves = 0;

    for (size_t i = 0; i < n; i++) {
        const Gabion__FeedRecord *record = sources[i].record;

        if (record->kind == GABION__RECORD_KIND__RECORD_ENTRY) {
            n_halves += (record->flags & RECORD_IS_RENAMED) != 0 ? 1 : 2;
        }
    }
    return n_halves >= 2;
}

static bool has_link(const struct feed *feed, uint64_t tie, uint64_t ino)
{
    for (uint32_t i = 0; i < feed->n_shards; i++) {
        const struct feed_shard *shard = &feed->shards[i];

        for (size_t j = shard->first; j < shard->end; j++) {
            const Gabion__FeedRecord *record = shard->items[j].record;

            if (record != nullptr && record->tie == tie &&
                record->kind == GABION__RECORD_KIND__RECORD_LINK &&
                (record->old_ino == ino || record->ino == ino)) {
                return true;
            }
        }
    }
    return false;
}

/* An inode's last changes under a name must precede the loss of that name. Only
 * the record in the inode's shard shows which these are. */
static bool has_all_links(const struct feed *feed,
                          const struct feed_source *sources,
                          size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const Gabion__FeedRecord *record = sources[i].record;

        if (record->kind == GABION__RECORD_KIND__RECORD_ENTRY &&
            record->old_ino != 0 &&
            !has_link(feed, record->tie, record->old_ino)) {
            return false;
        }
    }
    return true;
}

/* Whether to wait for the missing records of a transaction. They never come if
 * the listener has begun after them, or if follow_ties() has found a cycle. */
static bool awaits_rest(const struct feed *feed, const struct feed_item *item)
{
    bool is_awaited = false;

    if (feed->polled_ms < item->received_ms + TIE_MS) {
        return true;
    }
    /* A page that was held lacks what its shard has recorded meanwhile. */
    for (uint32_t i = 0; i < feed->n_shards; i++) {
        const struct feed_shard *shard = &feed->shards[i];

        if (shard->answered_ms <= item->received_ms + TIE_MS &&
            feed->polled_ms < shard->replied_ms + TIE_MS) {
            return true;
        }
    }
    for (uint32_t i = 0; feed->config.awaits_transactions && i < feed->n_shards;
         i++) {
        const struct feed_shard *shard = &feed->shards[i];

        if (has_tie_ahead(shard, tie_of(item))) {
            return false;
        }
        is_awaited |= feed_shard_head(shard) == nullptr &&
                      shard->complete_ms < item->received_ms;
    }
    return is_awaited;
}

static bool awaits_shards(const struct feed *feed, const struct feed_item *item)
{
    for (uint32_t i = 0; i < feed->n_shards; i++) {
        const struct feed_shard *shard = &feed->shards[i];

        if (feed_shard_head(shard) == nullptr &&
            feed_shard_is_awaited(feed, shard, item->received_ms)) {
            return true;
        }
    }
    return false;
}

static void remember_tie(struct feed *feed, uint64_t tie)
{
    struct hash_link *link = &feed->tie_ring[feed->n_ties % FEED_TIES_KEPT];

    if (feed->n_ties++ >= FEED_TIES_KEPT) {
        hash_table_remove(&feed->ties, link);
    }
    hash_table_insert(&feed->ties, link, tie);
    assert(feed->ties.n_entries == MIN(feed->n_ties, FEED_TIES_KEPT));
}

/* One scan covers all gaps that were known before it. */
static void pop_gaps(struct feed *feed)
{
    for (uint32_t i = 0; i < feed->n_shards; i++) {
        const struct feed_item *head = feed_shard_head(&feed->shards[i]);

        if (head != nullptr && head->record == nullptr) {
            feed_shard_pop(&feed->shards[i]);
        }
    }
}

static void report_passed(const struct feed *feed,
                          const Gabion__FeedRecord *record)
{
    const struct feed_config *config = &feed->config;
    const bool is_entry = record->kind == GABION__RECORD_KIND__RECORD_ENTRY;

    if (config->passed != nullptr && is_entry) {
        config->passed(config->context, record->parent, record->time_ns);
    }
    if (config->passed != nullptr && S_ISDIR(record->type)) {
        config->passed(config->context, record->ino, record->time_ns);
    }
}

int feed_merge_next(struct feed *feed, struct feed_visitor *visitor)
{
    struct feed_source sources[OP_RECORDS_MAX];
    uint32_t number = find_earliest(feed);
    const struct feed_item *head;
    uint64_t tie;
    size_t n;
    int rc;

    if (number == NO_SHARD) {
        return -ENODATA;
    }
    number = follow_ties(feed, number);
    head = feed_shard_head(&feed->shards[number]);
    assert(head != nullptr && !awaits_source(feed, head));
    tie = tie_of(head);
    n = list_op(feed, number, sources);
    assert((n == 0) == (head->record == nullptr));
    if (awaits_shards(feed, head) ||
        (is_shared(tie) && hash_table_find(&feed->ties, tie) == nullptr &&
         !(has_all_entries(sources, n) && has_all_links(feed, sources, n)) &&
         awaits_rest(feed, head))) {
        return -ENODATA;
    }
    rc = feed_emit(feed, sources, n, visitor);
    if (rc != 0) {
        return rc;
    }
    if (is_shared(tie)) {
        remember_tie(feed, tie);
    }
    if (n == 0) {
        feed_paths_clear(feed);
        pop_gaps(feed);
    }
    feed_paths_pass(feed, sources, n);
    for (size_t i = 0; i < n; i++) {
        struct feed_shard *shard = &feed->shards[sources[i].shard];

        assert(shard->items[shard->first].record == sources[i].record);
        feed_open_files_pass(feed, sources[i].record);
        report_passed(feed, sources[i].record);
        feed_shard_pop(shard);
    }
    return 0;
}
