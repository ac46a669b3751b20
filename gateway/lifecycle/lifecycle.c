#include "gateway/lifecycle/lifecycle.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"

#include "client/api/fs_whole.h"
#include "gateway/bucket/dir_scan.h"
#include "gateway/lifecycle/pass.h"
#include "gateway/lifecycle/unpin.h"
#include "gateway/object/expiration.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"

constexpr int64_t POLL_MS = 30000;
constexpr int WAKE_MS = 1000;

/* Of one bucket, before the others have theirs. */
constexpr int TURN_MS = 30000;

/* The bucket's mutex. Those of its keys are hashes. */
constexpr uint64_t MUTEX_SLOT = 0x6c696665;

struct lifecycle {
    struct store *store; /* borrowed */
    int64_t day_s;
    bool has_more; /* a turn of this round has ended before its pass */
    struct unpin unpin;
    struct worker worker;
};

/* Whether the bucket has a pass to begin or to continue. */
static bool is_due(const struct pass *pass)
{
    const Gabion__S3__Lifecycle *stored = pass->bucket->settings->lifecycle;

    return stored != nullptr &&
           (stored->phase < PASS_DONE ||
            stored->pass_s / pass->day_s != pass->now_s / pass->day_s);
}

static void load_progress(struct pass *pass)
{
    const Gabion__S3__Lifecycle *stored = pass->bucket->settings->lifecycle;

    pass->began_s = pass->now_s;
    if (stored->pass_s != 0 && stored->phase < PASS_DONE) {
        pass->began_s = stored->pass_s;
        pass->phase = stored->phase;
        if (stored->cursor.len > 0) {
            memcpy(pass->cursor, stored->cursor.data,
                   MIN(stored->cursor.len, sizeof pass->cursor - 1));
        }
    }
}

static enum s3_error set_progress(struct s3_request *,
                                  struct bucket *bucket,
                                  void *context)
{
    Gabion__S3__Lifecycle *stored = bucket->settings->lifecycle;
    struct pass *pass = context;

    if (!pass_has_rules_of(pass, bucket)) {
        return S3_NO_SUCH_LIFECYCLE_CONFIGURATION;
    }
    stored->pass_s = pass->began_s;
    stored->phase = pass->phase;
    stored->cursor =
        (ProtobufCBinaryData){ strlen(pass->cursor), (uint8_t *)pass->cursor };
    return S3_OK;
}

static enum s3_error save_progress(struct pass *pass)
{
    struct arena arena = { 0 };
    struct s3_request request = pass_request(pass, &arena);
    enum s3_error error = bucket_update(&request, set_progress, pass);

    arena_close(&arena);
    return error;
}

static void warn_of_suspended(const struct pass *pass, const char *log_name)
{
    const Gabion__S3__Lifecycle *stored = pass->bucket->settings->lifecycle;

    for (size_t i = 0; i < stored->n_rules; i++) {
        if (expiration_rule_is_suspended(stored->rules[i])) {
            log_warn("a lifecycle rule without Filter or Prefix is disabled: "
                     "store it again with one bucket=%s rule=%zu",
                     log_name, i + 1);
        }
    }
}

/* Work on the pass for one turn. A full cluster may be unable to store the
 * progress. The turn then continues, because the pass may free space. */
static enum s3_error take_turn(struct lifecycle *lifecycle,
                               struct pass *pass,
                               const char *log_name)
{
    int64_t end_ms = clock_mono_ms() + TURN_MS;

    warn_of_suspended(pass, log_name);
    load_progress(pass);
    while (pass->phase < PASS_DONE && !worker_is_stopping(pass->worker)) {
        enum s3_error error = pass_advance(pass);

        if (error == S3_OK) {
            error = save_progress(pass);
        }
        if (pass->n_expired > 0 || pass->n_failed > 0) {
            log_info("applied lifecycle rules bucket=%s examined=%" PRIu64
                     " expired=%" PRIu64 " failed=%" PRIu64,
                     log_name, pass->n_examined, pass->n_expired,
                     pass->n_failed);
        }
        if (error != S3_OK && error != S3_INSUFFICIENT_STORAGE) {
            return error;
        }
        if (error == S3_OK && clock_mono_ms() >= end_ms) {
            lifecycle->has_more = true;
            break;
        }
    }
    return S3_OK;
}

static enum s3_error lock_and_work(struct lifecycle *lifecycle,
                                   struct s3_request *request,
                                   struct pass *pass)
{
    uint64_t ino = pass->bucket->info.ino;
    struct fs_mutex *mutex;
    enum s3_error error;
    int rc = fs_whole_lock(pass->store->client, ino, MUTEX_SLOT, false, &mutex);

    if (rc != 0) {
        return rc == -EBUSY || rc == -ENOENT ? S3_OK : s3_error_from_errno(rc);
    }
    /* Another gateway may have advanced the pass meanwhile. */
    error = bucket_load(request, pass->bucket->name, &pass->bucket);
    if (error == S3_OK && pass->bucket->info.ino == ino && is_due(pass)) {
        error = take_turn(lifecycle, pass,
                          url_encode(request->arena, pass->bucket->name));
    }
    fs_whole_unlock(mutex);
    return error;
}

/* Without an agreed time, the bucket is left for a later round. A mirror
 * receives the deletions of its source. */
static void visit_bucket(struct lifecycle *lifecycle, const char *name)
{
    struct pass pass = { .store = lifecycle->store,
                         .worker = &lifecycle->worker,
                         .day_s = lifecycle->day_s };
    struct arena arena = { 0 };
    struct s3_request request = pass_request(&pass, &arena);
    enum s3_error error = bucket_load(&request, name, &pass.bucket);
    int64_t now_ns;

    if (error == S3_OK) {
        unpin_bucket(&lifecycle->unpin, pass.bucket);
    }
    if (error == S3_OK && pass.bucket->settings->lifecycle != nullptr &&
        !store_is_mirrored(pass.store, pass.bucket->info.ino) &&
        fs_expiry_time(pass.store->client, &now_ns) == 0) {
        pass.now_s = now_ns / NS_PER_S;
        error =
            is_due(&pass) ? lock_and_work(lifecycle, &request, &pass) : S3_OK;
    }
    if (error != S3_OK && error != S3_NO_SUCH_BUCKET &&
        error != S3_NO_SUCH_LIFECYCLE_CONFIGURATION &&
        !worker_is_stopping(pass.worker)) {
        log_warn("cannot apply lifecycle rules, will retry bucket=%s error=%s",
                 url_encode(&arena, name), s3_error_info(error)->code);
    }
    arena_close(&arena);
}

static int64_t run_round(void *context)
{
    struct lifecycle *lifecycle = context;
    struct dir_scan scan = { .client = lifecycle->store->client };
    const struct fs_list_entry *entry;
    int rc = store_find_root(lifecycle->store, &scan.directory);

    lifecycle->has_more = false;
    unpin_begin_round(&lifecycle->unpin);
    while (rc == 0 && !worker_is_stopping(&lifecycle->worker) &&
           (entry = dir_scan_next(&scan)) != nullptr) {
        visit_bucket(lifecycle, entry->name);
    }
    rc = dir_scan_close(&scan, rc);
    if (rc == 0) {
        unpin_end_round(&lifecycle->unpin);
    }
    if (rc != 0 && rc != -ENOENT && !worker_is_stopping(&lifecycle->worker)) {
        log_warn("cannot check the buckets for lifecycle rules error=\"%s\"",
                 err_text(rc));
    }
    return lifecycle->has_more ? 0
                               : MIN(POLL_MS, lifecycle->day_s * MS_PER_S / 4);
}

int lifecycle_start(struct store *store,
                    int64_t day_ms,
                    struct lifecycle **ret_lifecycle)
{
    struct lifecycle *lifecycle = calloc(1, sizeof *lifecycle);
    int rc;

    assert(day_ms > 0);
    if (lifecycle == nullptr) {
        return -ENOMEM;
    }
    lifecycle->store = store;
    lifecycle->unpin.store = store;
    lifecycle->unpin.worker = &lifecycle->worker;
    lifecycle->day_s = MIN((day_ms - 1) / MS_PER_S + 1, INT32_MAX);
    if (lifecycle->day_s != S_PER_DAY) {
        log_warn("lifecycle rules of all buckets count days of %" PRId64 " s",
                 lifecycle->day_s);
    }
    rc = worker_start(&lifecycle->worker, "lifecycle", run_round, lifecycle, 0);
    if (rc != 0) {
        free(lifecycle);
        return rc;
    }
    *ret_lifecycle = lifecycle;
    return 0;
}

void lifecycle_stop(struct lifecycle *lifecycle)
{
    if (lifecycle != nullptr) {
        worker_stop(&lifecycle->worker);
        unpin_close(&lifecycle->unpin);
        free(lifecycle);
    }
}

void lifecycle_wake(struct lifecycle *lifecycle)
{
    worker_wake_in(&lifecycle->worker, WAKE_MS);
}
