#include "storaged/meta/trash/trash_expiry.h"

#include <errno.h>
#include <sys/param.h>

#include "cluster/meta/trash_key.h"
#include "cluster/time/agreed_time.h"
#include "cluster/trash/trash_rules.h"
#include "common/clock.h"
#include "storaged/meta/shard/shard_job.h"
#include "storaged/meta/trash/trash_read.h"

/* The collector's other work waits for at most this many ops. */
constexpr unsigned OPS_MAX = 32;

constexpr int CALL_MS = 2000;
constexpr int RETRY_MS = 2000;

/* The agreed time may step, or come back after a disagreement. */
constexpr int WAIT_MS_MAX = 10000;

/* See run_recent(). */
constexpr int64_t RECENT_MS = INT64_C(3) * WAIT_MS_MAX;

struct run {
    struct shard *shard; /* borrowed */
    struct trash_rules rules;
    struct expiry_time time; /* at `began_ms` */
    int64_t now_ms;   /* the scan ends with the entries that are due by it */
    int64_t began_ms; /* clock_mono_ms() */
    int64_t wait_ms;
    unsigned n_ops;
    int walk_rc; /* after a failure, new entries wait for the next run */
    Gabion__TrashEntry after;
    uint8_t after_key[TRASH_KEY_MAX];
};

/* Set the entry's new times. Returns whether it is to be changed. */
static bool decide(struct run *run, Gabion__TrashEntry *entry)
{
    uint32_t keep_s = 0;

    if (entry->until_ms > run->now_ms) {
        run->wait_ms = MIN(run->wait_ms, entry->until_ms - run->now_ms);
        return false;
    }
    if (entry->until_ms > run->time.due_ms &&
        entry->since_ms < run->time.steady_since_ms) {
        return false;
    }
    if (entry->until_ms != 0) {
        entry->until_ms = 0;
        return true;
    }
    if (run->walk_rc == 0) {
        run->walk_rc = trash_rules_keep(&run->rules, entry, &keep_s);
    }
    if (run->walk_rc != 0 || (keep_s > 0 && run->now_ms == 0)) {
        return false;
    }
    if (keep_s > 0) {
        entry->since_ms = run->time.begin_ms + clock_mono_ms() - run->began_ms;
        entry->until_ms = entry->since_ms + INT64_C(1000) * keep_s;
    }
    return true;
}

static int change_page(struct run *run, const Gabion__ReadTrashReply *page)
{
    Gabion__ChangeTrash op = GABION__CHANGE_TRASH__INIT;
    Gabion__TrashEntry *changed[TRASH_PAGE_MAX];

    run->after = *page->entry[page->n_entry - 1];
    run->after.key.data =
        memcpy(run->after_key, run->after.key.data, run->after.key.len);
    op.entry = changed;
    for (size_t i = 0; i < page->n_entry; i++) {
        Gabion__TrashEntry *entry = page->entry[i];

        if (decide(run, entry)) {
            gabion__attr__free_unpacked(entry->attr, nullptr);
            entry->attr = nullptr;
            changed[op.n_entry++] = entry;
        }
    }
    trash_rules_close(&run->rules);
    if (op.n_entry == 0) {
        return 0;
    }
    run->n_ops++;
    return shard_run_op(run->shard, GABION__OP__BODY_CHANGE_TRASH, &op);
}

/* `*ret_page` stays NULL if the trash is empty. */
static int read_page(const struct run *run, Gabion__ReadTrashReply **ret_page)
{
    Gabion__ShardStatsReply stats = { .trash_entries = 0 };
    struct meta_reader *reader;
    int rc = shard_reader_take(run->shard, &reader);

    if (rc != 0) {
        return rc;
    }
    rc = trash_read_stats(reader, &stats);
    if (rc == 0 && stats.trash_entries > 0) {
        rc = trash_read_due(reader, &run->after, run->now_ms, ret_page);
    }
    shard_reader_release(run->shard, reader);
    return rc;
}

/* Each op wakes the collector, so another run follows one that has any. */
static int run_pages(struct run *run)
{
    bool has_more = true;
    int rc = 0;

    while (rc == 0 && has_more && run->n_ops < OPS_MAX) {
        Gabion__ReadTrashReply *page = nullptr;

        rc = read_page(run, &page);
        if (page == nullptr) {
            run->wait_ms = -1;
            return rc;
        }
        rc = -page->error;
        if (rc == 0 && page->n_entry > 0) {
            rc = change_page(run, page);
        }
        has_more = page->n_entry == TRASH_PAGE_MAX;
        gabion__read_trash_reply__free_unpacked(page, nullptr);
    }
    return rc != 0 ? rc : run->walk_rc;
}

/* While the expiry clock lags, a period that began after the jump ends on time.
 * Older entries would be read again by each run, so this covers only the latest
 * ends. An entry that it misses waits for the expiry clock. */
static int run_recent(struct run *run)
{
    run->now_ms = run->time.agreed_ms;
    run->after = (Gabion__TrashEntry){ .until_ms = run->now_ms - RECENT_MS,
                                       .key.data = run->after_key };
    return run_pages(run);
}

int64_t trash_expiry_run(struct shard *shard,
                         const struct object_query *query,
                         struct agreed_time *agreed)
{
    static struct log_limit limit;
    const struct expiry_time time = agreed_time_get_expiry(agreed);
    struct run run = {
        .shard = shard,
        .rules = { .call = { .rpc = query->rpc,
                             .map = query->map,
                             .should_abort = query->should_abort,
                             .context = query->context },
                   .timeout_ms = CALL_MS },
        .time = time,
        .now_ms = time.due_ms,
        .began_ms = clock_mono_ms(),
        .wait_ms = WAIT_MS_MAX,
    };
    int rc = run_pages(&run);

    if (rc == 0 && time.due_ms < time.agreed_ms) {
        rc = run_recent(&run);
    }
    if (rc != -EINPROGRESS && rc != -ERR_SLOT_MOVED && rc != -EAGAIN) {
        shard_job_report(shard, &limit, "cannot examine the trash", rc);
    }
    return rc != 0 ? RETRY_MS : run.wait_ms;
}
