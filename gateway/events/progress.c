#include "gateway/events/progress.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"

#include "client/api/feed.h"
#include "gateway/protocol/date.h"
#include "gateway/store/tree.h"

constexpr int DIRECTORY_MODE = 0700;
constexpr int START_POLL_MS = 20;
constexpr int START_MS_MAX = 30000;

static const char *path_of(struct arena *arena, const char *webhook)
{
    return arena_printf(arena, STORE_RESERVED_NAME "/webhooks/%s/", webhook);
}

int progress_load(struct arena *arena,
                  const struct store *store,
                  const char *webhook,
                  struct progress *ret_progress)
{
    return progress_load_path(arena, store, path_of(arena, webhook),
                              ret_progress);
}

int progress_load_path(struct arena *arena,
                       const struct store *store,
                       const char *path,
                       struct progress *ret_progress)
{
    struct tree tree = { .client = store->client };
    Gabion__S3__Annotation *annotation;
    int rc = store_find_root(store, &tree.root);

    if (rc == 0) {
        rc = tree_lookup(tree, path, &ret_progress->info);
    }
    if (rc != 0) {
        return rc;
    }
    annotation_adopt(arena, &ret_progress->info);
    rc = annotation_decode(arena, ret_progress->info.annotation, &annotation);
    if (rc != 0) {
        return rc;
    }
    ret_progress->stored = annotation->progress;
    if (ret_progress->stored == nullptr) {
        ret_progress->stored = ARENA_NEW(arena, Gabion__S3__Progress, 1);
        gabion__s3__progress__init(ret_progress->stored);
    }
    return 0;
}

int progress_store(const struct store *store, const struct progress *progress)
{
    struct arena arena = { 0 };
    Gabion__S3__Annotation *annotation = annotation_new(&arena);
    int rc;

    annotation->progress = progress->stored;
    rc = annotation_replace(store->client, &progress->info, annotation,
                            progress->info.mode);
    arena_close(&arena);
    return rc;
}

static bool wants_nothing(void *, uint64_t, uint64_t)
{
    return false;
}

static int ignore_event(void *, const struct feed_event *)
{
    return 0;
}

/* A cursor without the position of some shard would begin with a gap. A feed
 * starts without a slow shard, so feed_is_started() is not enough. */
static int wait_for_shards(struct feed *feed)
{
    const int64_t began_ms = clock_mono_ms();
    int rc = 0;

    while (rc == 0 && !feed_has_reached(feed, began_ms)) {
        rc = clock_mono_ms() < began_ms + START_MS_MAX
                 ? feed_read(feed, clock_mono_ms() + START_POLL_MS,
                             ignore_event, nullptr)
                 : -ETIMEDOUT;
    }
    return rc;
}

int progress_find_start(struct arena *arena,
                        const struct store *store,
                        const struct webhook *webhook,
                        Gabion__S3__NotificationStart **ret_start)
{
    const struct feed_config config = {
        .root = fs_root(store->client),
        .keep_s = (uint32_t)(webhook->keep_ms / MS_PER_S),
        .is_wanted = wants_nothing,
    };
    Gabion__S3__NotificationStart *start =
        ARENA_NEW(arena, Gabion__S3__NotificationStart, 1);
    struct feed *feed = nullptr;
    struct errmsg msg;
    int rc = fs_open_feed(store->client, &config, &feed, &msg);

    gabion__s3__notification_start__init(start);
    start->webhook = webhook->name;
    start->time_ns = clock_real_ns();
    if (rc == 0) {
        rc = wait_for_shards(feed);
    }
    if (rc == 0) {
        start->cursor = feed_cursor(feed);
        arena_defer(arena, free, start->cursor);
        rc = start->cursor != nullptr ? 0 : -ENOMEM;
    }
    feed_close(feed);
    *ret_start = start;
    return rc;
}

int progress_make_directory(const struct store *store,
                            const char *path,
                            struct fs_properties *ret_properties,
                            uint64_t *ret_ino)
{
    struct tree tree = { .client = store->client };
    struct fs_info root = { 0 };
    int rc = store_find_root(store, &tree.root);

    if (rc == 0) {
        rc = fs_whole_stat(store->client, tree.root, &root);
    }
    if (rc == 0) {
        *ret_properties = (struct fs_properties){ .mode = DIRECTORY_MODE,
                                                  .uid = root.uid,
                                                  .gid = root.gid };
        rc = tree_make(tree, path, strlen(path) - 1, ret_properties, ret_ino);
    }
    fs_info_clear(&root);
    return rc;
}

static int try_note_rules(struct arena *arena,
                          const struct store *store,
                          const char *webhook,
                          const Gabion__S3__NotificationStart *start,
                          bool has_gap)
{
    struct progress progress;
    struct fs_properties properties;
    uint64_t ino;
    int rc = start != nullptr
                 ? progress_make_directory(store, path_of(arena, webhook),
                                           &properties, &ino)
                 : 0;

    if (rc == 0) {
        rc = progress_load(arena, store, webhook, &progress);
    }
    if (rc != 0) {
        return rc == -ENOENT && start == nullptr ? 0 : rc;
    }
    progress.stored->generation++;
    if (start != nullptr && progress.stored->cursor[0] == '\0') {
        progress.stored->cursor = start->cursor;
        progress.stored->complete_ns = start->time_ns;
        progress.stored->has_gap = has_gap;
    }
    return progress_store(store, &progress);
}

int progress_note_rules(const struct store *store,
                        const char *webhook,
                        const Gabion__S3__NotificationStart *start,
                        bool has_gap)
{
    int rc = FS_CONDITION_FAILED;

    for (unsigned i = 0; i < STORE_ATTEMPTS_MAX && store_is_conflict(rc); i++) {
        struct arena arena = { 0 };

        rc = try_note_rules(&arena, store, webhook, start, has_gap);
        arena_close(&arena);
    }
    return rc;
}
