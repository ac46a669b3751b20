#include "gateway/lifecycle/unpin.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/log.h"

#include "gateway/bucket/dir_scan.h"
#include "gateway/protocol/date.h"

/* The pause after a sweep, for each entry that it has read. */
constexpr int FILE_PAUSE_MS = 10;
constexpr int DIRECTORY_PAUSE_MS = 100;
constexpr int64_t PAUSE_MS_MAX = S_PER_DAY * MS_PER_S;

struct pause {
    struct hash_link link; /* by the bucket's inode */
    int64_t until_ms;      /* in clock_mono_ms() */
};

struct sweep {
    struct client *client; /* borrowed, like the next member */
    const struct worker *worker;
    uint64_t bucket; /* 0: the directories are above the buckets */
    int64_t pause_ms;
};

static bool is_pinned(const struct fs_info *directory)
{
    return directory->is_retained || directory->loose_pin != 0;
}

/* Get only the pin of a directory. One that is gone has none. */
static int read_pin(struct client *client,
                    uint64_t ino,
                    struct fs_info *ret_pin)
{
    struct fs_info info;
    int rc = fs_whole_stat(client, ino, &info);

    *ret_pin = (struct fs_info){ .is_retained = info.is_retained,
                                 .loose_pin = info.loose_pin };
    fs_info_clear(&info);
    return rc == -ENOENT ? 0 : rc;
}

static int release(struct sweep *sweep, uint64_t ino, unsigned depth);

/* Release the subdirectories, `depth` levels deep, and find out whether an
 * entry still needs the directory's pin. */
static int scan_entries(struct sweep *sweep,
                        uint64_t ino,
                        unsigned depth,
                        bool *ret_is_needed)
{
    struct dir_scan scan = { .client = sweep->client, .directory = ino };
    const struct fs_list_entry *entry;
    int rc = 0;

    *ret_is_needed = false;
    while (rc == 0 && (entry = dir_scan_next(&scan)) != nullptr) {
        struct fs_info child = entry->info;

        if (worker_is_stopping(sweep->worker)) {
            rc = -EINTR;
        } else if (S_ISDIR(child.mode)) {
            sweep->pause_ms += DIRECTORY_PAUSE_MS;
            rc = depth > 0 ? release(sweep, child.ino, depth - 1) : 0;
            rc = rc != 0 ? rc : read_pin(sweep->client, child.ino, &child);
        } else {
            sweep->pause_ms += FILE_PAUSE_MS;
        }
        *ret_is_needed = *ret_is_needed || is_pinned(&child);
    }
    return dir_scan_close(&scan, rc);
}

/* The four steps of unpin.h. A pin that proves to be needed stays loose. */
static int end_pin(struct sweep *sweep, uint64_t ino)
{
    struct fs_info pin;
    bool is_needed = true;
    int rc = fs_whole_loosen_pin(sweep->client, ino);

    if (rc == 0) {
        rc = read_pin(sweep->client, ino, &pin);
    }
    if (rc != 0 || pin.loose_pin == 0) {
        return rc;
    }
    if (sweep->bucket != 0) {
        rc = fs_whole_await_mutexes(sweep->client, sweep->bucket);
    }
    if (rc == 0) {
        rc = scan_entries(sweep, ino, 0, &is_needed);
    }
    return rc != 0 || is_needed
               ? rc
               : fs_whole_end_pin(sweep->client, ino, pin.loose_pin);
}

/* End the needless pins of a directory and of `depth` levels below it. */
static int release(struct sweep *sweep, uint64_t ino, unsigned depth)
{
    struct fs_info pin;
    bool is_needed = true;
    int rc = read_pin(sweep->client, ino, &pin);

    if (rc == 0 && is_pinned(&pin)) {
        rc = scan_entries(sweep, ino, depth, &is_needed);
    }
    if (rc == 0 && !is_needed) {
        rc = end_pin(sweep, ino);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Returns the pause. */
static int64_t run_sweep(const struct unpin *unpin,
                         uint64_t ino,
                         bool is_bucket)
{
    struct sweep sweep = { .client = unpin->store->client,
                           .worker = unpin->worker,
                           .bucket = is_bucket ? ino : 0 };
    int rc = release(&sweep, ino, is_bucket ? S3_KEY_DEPTH_MAX : 0);

    /* The target of a mirror is read-only. */
    if (rc != 0 && rc != -EROFS && !worker_is_stopping(unpin->worker)) {
        log_warn("cannot release pinned directories, will retry ino=%" PRIu64
                 " error=\"%s\"",
                 ino, err_text(rc));
    }
    return MIN(sweep.pause_ms, PAUSE_MS_MAX);
}

void unpin_bucket(struct unpin *unpin, const struct bucket *bucket)
{
    uint64_t hash = hash_u64(bucket->info.ino);
    struct pause *pause;

    if (!is_pinned(&bucket->info)) {
        return;
    }
    unpin->has_pinned_bucket = true;
    /* Without object lock, it is above the buckets of another gateway, whose
     * changes hold other mutexes. */
    if (bucket->settings->object_lock == nullptr ||
        hash_table_find(&unpin->pauses, hash) != nullptr) {
        return;
    }
    pause = malloc(sizeof *pause);
    if (pause != nullptr) {
        int64_t pause_ms = run_sweep(unpin, bucket->info.ino, true);

        pause->until_ms = clock_mono_ms() + pause_ms;
        hash_table_insert(&unpin->pauses, &pause->link, hash);
    }
}

static void end_pauses(struct unpin *unpin, int64_t now_ms)
{
    HASH_TABLE_FOR_EACH (link, &unpin->pauses) {
        struct pause *pause = HASH_ENTRY(link, struct pause, link);

        if (pause->until_ms <= now_ms) {
            hash_table_remove(&unpin->pauses, link);
            free(pause);
        }
    }
}

/* These directories have no mutexes to wait for. retention_pin() checks them
 * again after it has pinned the bucket. */
static void release_ancestors(const struct unpin *unpin)
{
    struct client *client = unpin->store->client;
    const char *path = unpin->store->path;

    for (size_t length = strlen(path); length > 0; length--) {
        uint64_t ino;

        if ((path[length] == '/' || path[length] == '\0') &&
            fs_whole_walk(client, fs_root(client), path, length, &ino) == 0) {
            (void)run_sweep(unpin, ino, false);
        }
    }
}

void unpin_begin_round(struct unpin *unpin)
{
    unpin->has_pinned_bucket = false;
    end_pauses(unpin, clock_mono_ms());
}

void unpin_end_round(struct unpin *unpin)
{
    if (!unpin->has_pinned_bucket && !worker_is_stopping(unpin->worker)) {
        release_ancestors(unpin);
    }
}

void unpin_close(struct unpin *unpin)
{
    end_pauses(unpin, INT64_MAX);
    hash_table_close(&unpin->pauses);
}
