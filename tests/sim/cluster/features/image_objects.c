#include "tests/sim/cluster/features/image_objects.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"

#include "client/api/fs_whole.h"

constexpr unsigned N_PARTS = 3;
constexpr unsigned N_PREFIXES = 5;

static const struct fs_condition if_absent = { .kind = FS_IF_ABSENT };

/* An empty S3 object record (proto/annotation.proto). */
static const uint8_t record[] = { 0x08, 0x01, 0x1a, 0x00 };
static const struct fs_properties annotated = { .mode = 0644,
                                                .annotation = {
                                                    record, sizeof record } };

static struct fs_condition if_still(const struct fs_info *info)
{
    return (struct fs_condition){ FS_IF_CONTENT, info->ino,
                                  info->content_version };
}

static int find_directory(struct client *client,
                          const char *path,
                          uint64_t *ret_ino)
{
    return fs_whole_walk(client, fs_root(client), path + 1, strlen(path + 1),
                         ret_ino);
}

static int put(struct client *client,
               struct fs_name name,
               struct fs_condition condition,
               const uint8_t *bytes,
               size_t size,
               struct fs_info *ret_info)
{
    struct fs_draft *draft = nullptr;
    int rc = fs_draft_new(client, name.parent, &draft);

    rc = rc != 0 ? rc : fs_draft_write(draft, bytes, size);
    rc = rc != 0
             ? rc
             : fs_draft_publish(draft, name, condition, &annotated, ret_info);
    fs_draft_free(draft);
    return rc;
}

/* --------------------------------------------------------- multipart upload */

static void join_parts(struct episode *episode,
                       struct client *client,
                       struct fs_name name,
                       const uint8_t *bytes,
                       size_t part_size)
{
    static const char *const names[N_PARTS] = { "1", "2", "3" };
    const struct fs_name upload = { name.parent, "upload" };
    struct fs_range ranges[N_PARTS];
    struct fs_info directory = { 0 };
    struct fs_draft *draft = nullptr;

    MUST(episode,
         fs_whole_mkdir(client, upload, &annotated, nullptr, &directory));
    for (unsigned i = 0; i < N_PARTS; i++) {
        const struct fs_name part = { directory.ino, names[i] };
        struct fs_info info = { 0 };

        MUST(episode, put(client, part, if_absent, bytes + i * part_size,
                          part_size, &info));
        ranges[i] =
            (struct fs_range){ info.ino, info.content_version, 0, part_size };
    }
    MUST(episode, fs_draft_new(client, name.parent, &draft));
    MUST(episode, fs_draft_append(draft, ranges, N_PARTS));
    EXPECT(episode,
           fs_draft_publish(draft, upload, if_absent, &annotated, nullptr),
           FS_CONDITION_FAILED);
    MUST(episode,
         fs_draft_publish(draft, name, if_absent, &annotated, nullptr));
    fs_draft_free(draft);

    MUST(episode, fs_whole_lookup(client, upload, &directory));
    EXPECT(episode, fs_whole_rmdir(client, upload, &directory), -ENOTEMPTY);
    MUST(episode, fs_whole_remove_all(client, directory.ino, names, N_PARTS));
    MUST(episode, fs_whole_rmdir(client, upload, &directory));
    fs_info_clear(&directory);
}

int objects_assemble(struct client *client, void *argument)
{
    struct episode *episode = argument;
    size_t part_size = (size_t)rng_scale(&episode->rng, 2000, 600000);
    size_t size = N_PARTS * part_size;
    uint8_t *bytes = episode_bytes(episode, size);
    uint8_t *found = episode_bytes(episode, size);
    struct fs_name first = { 0, "first" };
    struct fs_name whole = { 0, "whole" };
    struct fs_reader *reader = nullptr;
    struct fs_info info = { 0 };

    MUST(episode, find_directory(client, episode->path, &first.parent));
    whole.parent = first.parent;
    join_parts(episode, client, first, bytes, part_size);
    MUST(episode, fs_whole_lookup(client, first, &info));
    MUST(episode, fs_whole_link(client, &info, whole, if_absent));
    EXPECT(episode, fs_whole_relink(client, &info, first, if_absent),
           FS_CONDITION_FAILED);

    MUST(episode, fs_reader_open(client, first, FS_ANY_SPAN, &reader));
    MUST(episode, put(client, first, if_still(&info), found, 1, nullptr));
    EXPECT(episode, fs_whole_remove(client, first, if_still(&info), nullptr),
           FS_CONDITION_FAILED);
    for (size_t at = 0; at < size; at += part_size) {
        MUST(episode, fs_reader_read(reader, at, found + at, part_size));
    }
    episode_claim(episode, info.size == size && memcmp(found, bytes, size) == 0,
                  "wrong data", "%zu bytes", size);
    fs_reader_close(reader);
    fs_info_clear(&info);
    free(found);
    free(bytes);
    return 0;
}

/* ---------------------------------------------------------- spread prefixes */

/* Write the key "A/key", "B/key" and so on, as for a busy bucket: the file is
 * begun before its directory exists. Then link it into the bucket as "a", "b"
 * and so on, like a noncurrent version, and read that. */
static void put_prefix(struct episode *episode,
                       struct client *client,
                       uint64_t bucket,
                       unsigned turn,
                       size_t size)
{
    const char names[2][2] = { { (char)('A' + turn) }, { (char)('a' + turn) } };
    const struct fs_name prefix = { bucket, names[0] };
    const struct fs_name version = { bucket, names[1] };
    const struct fs_placement placement = {
        .slot = fs_whole_choose_slot(client, bucket, FS_SPREAD_ALWAYS, turn)
    };
    uint8_t *bytes = episode_bytes(episode, size);
    uint8_t *found = episode_bytes(episode, size);
    struct fs_name key = { 0, "key" };
    struct fs_reader *reader = nullptr;
    struct fs_draft *draft = nullptr;
    struct fs_info info = { 0 };

    if (MUST(episode, fs_draft_new(client, bucket, &draft)) == 0) {
        fs_draft_set_slot(draft, placement.slot);
    }
    MUST(episode, fs_draft_write(draft, bytes, size));
    MUST(episode,
         fs_whole_mkdir(client, prefix, &annotated, &placement, &info));
    key.parent = info.ino;
    MUST(episode, fs_draft_publish(draft, key, if_absent, &annotated, &info));
    episode_claim(episode, ino_slot(info.ino) == placement.slot, "wrong slot",
                  "%u, not %u", ino_slot(info.ino), placement.slot);
    MUST(episode, fs_whole_link(client, &info, version, if_absent));
    MUST(episode, fs_reader_open(client, version, FS_ANY_SPAN, &reader));
    MUST(episode, fs_reader_read(reader, 0, found, size));
    episode_claim(episode, memcmp(found, bytes, size) == 0, "wrong data",
                  "%zu bytes", size);
    fs_reader_close(reader);
    fs_draft_free(draft);
    free(found);
    free(bytes);
}

/* fs_list_query.needs_info */
static bool needs_all(void *, const char *, mode_t)
{
    return true;
}

/* Reading ahead may omit pages, but must return no wrong one. */
static void list_keys(struct episode *episode,
                      struct client *client,
                      const struct fs_list_entry *prefixes,
                      const size_t *sizes,
                      size_t n)
{
    const struct fs_list_query query = { .limit = 2 };
    struct fs_listing pages[FS_LIST_AHEAD_MAX];
    uint64_t inos[FS_LIST_AHEAD_MAX] = { 0 };

    for (size_t i = 0; i < n; i++) {
        inos[i] = prefixes[i].info.ino;
    }
    fs_whole_list_ahead(client, &query, inos, n, pages);
    for (size_t i = 0; i < n; i++) {
        episode_claim(episode,
                      pages[i].entries == nullptr ||
                          (pages[i].n_entries == 1 &&
                           pages[i].entries[0].info.size == sizes[i]),
                      "wrong listing", "keys of prefix %s", prefixes[i].name);
        fs_listing_clear(&pages[i]);
    }
}

/* A listing must describe the inodes of all shards. */
static void list_prefixes(struct episode *episode,
                          struct client *client,
                          uint64_t bucket,
                          const size_t *sizes,
                          size_t n)
{
    const struct fs_list_query query = { .directory = bucket,
                                         .limit = FS_LIST_LIMIT_MAX,
                                         .needs_info = needs_all };
    struct fs_listing page = { 0 };

    MUST(episode, fs_whole_list(client, &query, &page));
    episode_claim(episode, page.n_entries == 2 * n, "wrong listing",
                  "%zu entries for %zu prefixes", page.n_entries, n);
    for (size_t i = 0; i < page.n_entries && i < 2 * n; i++) {
        const struct fs_info *info = &page.entries[i].info;

        episode_claim(episode,
                      info->n_links == 2 &&
                          info->size == (i < n ? 1 : sizes[i - n]) &&
                          info->annotation.size == sizeof record,
                      "wrong listing", "entry %s", page.entries[i].name);
    }
    if (page.n_entries == 2 * n && n <= FS_LIST_AHEAD_MAX) {
        list_keys(episode, client, page.entries, sizes, n);
    }
    fs_listing_clear(&page);
}

/* The listings so far may have cached the directory "A". The next one must
 * show the removal of its key, which is then linked again. */
static void empty_prefix(struct episode *episode,
                         struct client *client,
                         uint64_t bucket)
{
    const struct fs_list_query query = { .directory = bucket,
                                         .limit = 1,
                                         .needs_info = needs_all };
    const struct fs_name prefix = { bucket, "A" };
    const struct fs_condition always = { .kind = FS_IF_ANY };
    struct fs_name key = { 0, "key" };
    struct fs_listing page = { 0 };
    struct fs_info file = { 0 };

    MUST(episode, fs_whole_find_directory(client, prefix, &key.parent));
    MUST(episode, fs_whole_lookup(client, key, &file));
    MUST(episode, fs_whole_remove(client, key, always, nullptr));
    MUST(episode, fs_whole_list(client, &query, &page));
    episode_claim(episode,
                  page.n_entries == 1 && page.entries[0].info.size == 0,
                  "wrong listing", "prefix %s is not empty", prefix.name);
    MUST(episode, fs_whole_link(client, &file, key, if_absent));
    fs_listing_clear(&page);
    fs_info_clear(&file);
}

int objects_spread(struct client *client, void *argument)
{
    struct episode *episode = argument;
    size_t sizes[N_PREFIXES];
    uint64_t bucket = 0;

    MUST(episode, find_directory(client, episode->path, &bucket));
    for (unsigned i = 0; i < N_PREFIXES && !episode->is_abandoned; i++) {
        sizes[i] = (size_t)rng_scale(&episode->rng, 2000, 1500000);
        put_prefix(episode, client, bucket, i, sizes[i]);
        list_prefixes(episode, client, bucket, sizes, i + 1);
    }
    empty_prefix(episode, client, bucket);
    return 0;
}

/* ---------------------------------------------------- retention and quotas */

int objects_retain(struct client *client, void *argument)
{
    struct episode *episode = argument;
    struct fs_retain retain = { .retention.hold = FS_HOLD_ON };
    struct fs_name name = { 0, "file" };
    struct fs_info info = { 0 };
    int64_t agreed_ns = 0;

    MUST(episode,
         find_directory(client, episode_path(episode, "locked"), &name.parent));
    retain.retention.anchor = name.parent;
    MUST(episode, fs_whole_pin(client, name.parent));
    MUST(episode, put(client, name, if_absent, record, sizeof record, &info));
    MUST(episode, fs_whole_retain(client, &info, &retain));
    EXPECT(episode, fs_whole_remove(client, name, if_still(&info), nullptr),
           -EPERM);

    MUST(episode, fs_agreed_time_cached(client, &agreed_ns));
    retain.retention.mode = FS_RETENTION_COMPLIANCE;
    retain.retention.until_ms = (agreed_ns + 3 * SECOND) / MILLISECOND;
    retain.sets_period = true;
    MUST(episode, fs_whole_retain(client, &info, &retain));
    return 0;
}

int objects_release(struct client *client, void *argument)
{
    const struct fs_retain off = { .retention.hold = FS_HOLD_OFF };
    struct fs_name name = { 0, "file" };
    struct fs_info info = { 0 };
    int rc =
        find_directory(client, episode_path(argument, "locked"), &name.parent);

    rc = rc != 0 ? rc : fs_whole_lookup(client, name, &info);
    rc = rc != 0 ? rc : fs_whole_retain(client, &info, &off);
    fs_info_clear(&info);
    return rc;
}

int objects_unpin(struct client *client, void *argument)
{
    struct fs_info info = { 0 };
    uint64_t ino = 0;
    int rc = find_directory(client, episode_path(argument, "locked"), &ino);

    rc = rc != 0 ? rc : fs_whole_loosen_pin(client, ino);
    rc = rc != 0 ? rc : fs_whole_stat(client, ino, &info);
    rc = rc != 0 ? rc : fs_whole_end_pin(client, ino, info.loose_pin);
    fs_info_clear(&info);
    return rc;
}

int objects_charge(struct client *client, void *argument)
{
    const struct episode *episode = argument;
    struct fs_growth growth = { .uid = episode->uid,
                                .gid = episode->uid,
                                .size = 1 };
    struct quota_charge *charge = nullptr;
    int rc = find_directory(client, episode_path(episode, "limited"),
                            &growth.directory);

    rc = rc != 0 ? rc : fs_whole_charge(client, &growth, &charge);
    fs_whole_end_charge(charge);
    return rc;
}

/* ----------------------------------------------------------------- counters */

static int raise_counter(struct client *client,
                         struct counter *counter,
                         struct fs_name name)
{
    static const uint8_t zeros[256];
    unsigned least = counter->n_done;
    struct fs_info info;
    int rc = counter->is_annotation ? fs_whole_stat(client, name.parent, &info)
                                    : fs_whole_lookup(client, name, &info);
    size_t value = counter->is_annotation ? info.annotation.size : info.size;
    const struct fs_annotate change = { .expected = info.annotation,
                                        .properties.annotation = {
                                            zeros, value + 1 } };

    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    episode_claim(counter->episode, value >= least && value <= counter->n_tried,
                  "wrong value", "%zu is not from %u to %u", value, least,
                  counter->n_tried);
    counter->n_tried++;
    rc = counter->is_annotation
             ? fs_whole_annotate(client, name.parent, &change)
             : put(client, name, value > 0 ? if_still(&info) : if_absent, zeros,
                   value + 1, nullptr);
    counter->n_done += rc == 0;
    counter->n_tried -= rc == FS_CONDITION_FAILED;
    fs_info_clear(&info);
    return rc;
}

int objects_count(struct client *client, void *argument)
{
    struct counter *counter = argument;
    struct fs_name name = { 0, "counter" };
    struct fs_mutex *mutex = nullptr;
    int rc = find_directory(client, counter->episode->path, &name.parent);

    if (rc == 0 && counter->takes_mutex) {
        rc = fs_whole_lock(client, name.parent, 1, true, &mutex);
    }
    rc = rc != 0 ? rc : raise_counter(client, counter, name);
    fs_whole_unlock(mutex);
    return rc == FS_CONDITION_FAILED && !counter->takes_mutex ? 0 : rc;
}
