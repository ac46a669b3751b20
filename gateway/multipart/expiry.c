#include "gateway/multipart/expiry.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/log.h"
#include "common/thread/worker.h"

#include "client/api/fs_whole.h"
#include "gateway/bucket/dir_scan.h"
#include "gateway/bucket/upload_dirs.h"
#include "gateway/multipart/upload.h"

constexpr int64_t NS_PER_MS = 1000000;

/* The time between two passes is a quarter of the idle limit, within these. */
constexpr int64_t PERIOD_MS_MIN = 250;
constexpr int64_t PERIOD_MS_MAX = 3600000;

/* The longest pause while there is no agreed time. */
constexpr int64_t RETRY_MS_MAX = 10000;

struct upload_expiry {
    const struct store *store; /* borrowed */
    int64_t idle_ms_max;
    int64_t now_ns; /* the agreed time at the start of the pass */
    struct worker worker;
};

typedef int visit_cb(struct upload_expiry *expiry,
                     uint64_t parent,
                     const struct fs_list_entry *entry);

/* Visit all subdirectories, also after an error, and return the first error.
 * Directories that disappear meanwhile are none. */
static int visit_subdirectories(struct upload_expiry *expiry,
                                uint64_t parent,
                                visit_cb *visit)
{
    struct dir_scan scan = { .client = expiry->store->client,
                             .directory = parent };
    const struct fs_list_entry *entry;
    int first_rc = 0;

    while (!worker_is_stopping(&expiry->worker) &&
           (entry = dir_scan_next(&scan)) != nullptr) {
        int rc = S_ISDIR(entry->info.mode) ? visit(expiry, parent, entry) : 0;

        if (first_rc == 0 && rc != -ENOENT) {
            first_rc = rc;
        }
    }
    return dir_scan_close(&scan, first_rc);
}

static bool is_recent(const struct upload_expiry *expiry, int64_t time_ns)
{
    return expiry->now_ns / NS_PER_MS - time_ns / NS_PER_MS <
           expiry->idle_ms_max;
}

/* Determine whether the upload has ended or was abandoned. */
static int check_due(const struct upload_expiry *expiry,
                     const struct upload *upload,
                     bool *ret_is_due)
{
    struct dir_scan scan = { .client = expiry->store->client,
                             .directory = upload->info.ino };
    const struct fs_list_entry *entry;

    if (upload->record == nullptr) {
        *ret_is_due = true;
        return 0;
    }
    *ret_is_due = !is_recent(expiry, upload->record->initiated_ns);
    while (*ret_is_due && (entry = dir_scan_next(&scan)) != nullptr) {
        *ret_is_due = !is_recent(expiry, entry->info.mtime_ns);
    }
    return dir_scan_close(&scan, 0);
}

static int remove_upload(struct arena *arena,
                         struct client *client,
                         struct upload *upload)
{
    struct fs_mutex *mutex;
    int rc = upload_lock(arena, client, upload, &mutex);

    if (rc != 0) {
        return rc;
    }
    rc = upload_end(client, upload);
    fs_whole_unlock(mutex);
    if (rc == 0 && upload->record != nullptr) {
        char id[UPLOAD_ID_TEXT_SIZE];

        upload_id_format(upload->id, id);
        log_info("removed an abandoned upload id=%s", id);
    }
    return rc;
}

static int visit_upload(struct upload_expiry *expiry,
                        uint64_t parent,
                        const struct fs_list_entry *entry)
{
    struct client *client = expiry->store->client;
    struct fs_name name = { parent, entry->name };
    struct arena arena = { 0 };
    struct upload upload;
    bool is_due = false;
    int rc = upload_read(&arena, client, name, &upload);

    if (rc == 0) {
        rc = check_due(expiry, &upload, &is_due);
    }
    if (rc == 0 && is_due) {
        rc = remove_upload(&arena, client, &upload);
    }
    arena_close(&arena);
    return rc;
}

static int visit_bucket(struct upload_expiry *expiry,
                        uint64_t,
                        const struct fs_list_entry *entry)
{
    uint64_t uploads;
    int rc = bucket_find_reserved(expiry->store, entry->info.ino,
                                  UPLOAD_DIRS_NAME, &uploads);

    if (rc == 0) {
        rc = visit_subdirectories(expiry, uploads, visit_upload);
    }
    if (rc == 0) {
        bucket_prune_reserved(expiry->store, entry->info.ino, UPLOAD_DIRS_NAME);
    }
    return rc;
}

static int64_t run_pass(void *context)
{
    struct upload_expiry *expiry = context;
    uint64_t root;
    int64_t period_ms = MAX(expiry->idle_ms_max / 4, PERIOD_MS_MIN);
    int rc = fs_expiry_time(expiry->store->client, &expiry->now_ns);

    if (rc != 0) {
        return MIN(period_ms, RETRY_MS_MAX);
    }
    rc = store_find_root(expiry->store, &root);
    if (rc == 0) {
        rc = visit_subdirectories(expiry, root, visit_bucket);
    }
    if (rc != 0 && rc != -ENOENT && !worker_is_stopping(&expiry->worker)) {
        log_warn("cannot check all uploads for expiry error=\"%s\"",
                 err_text(rc));
    }
    return MIN(period_ms, PERIOD_MS_MAX);
}

int upload_expiry_start(const struct store *store,
                        int64_t idle_ms_max,
                        struct upload_expiry **ret_expiry)
{
    struct upload_expiry *expiry = calloc(1, sizeof *expiry);
    int rc;

    assert(idle_ms_max > 0);
    if (expiry == nullptr) {
        return -ENOMEM;
    }
    expiry->store = store;
    expiry->idle_ms_max = idle_ms_max;
    rc = worker_start(&expiry->worker, "upload-expiry", run_pass, expiry, 0);
    if (rc != 0) {
        free(expiry);
        return rc;
    }
    *ret_expiry = expiry;
    return 0;
}

void upload_expiry_stop(struct upload_expiry *expiry)
{
    if (expiry != nullptr) {
        worker_stop(&expiry->worker);
        free(expiry);
    }
}
