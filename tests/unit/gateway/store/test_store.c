/* The store under races and kills, step by step, on a fake filesystem. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "common/crypto/digest.h"
#include "common/mix64.h"
#include "common/object/policy.h"
#include "tests/run_suite.h"
#include "tests/unit/gateway/store/fake_whole.h"

#include "gateway/http/text.h"
#include "gateway/store/delete.h"
#include "gateway/store/file_md5.h"
#include "gateway/store/history.h"
#include "gateway/store/put.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

constexpr int ENABLED = GABION__S3__BUCKET__VERSIONING__ENABLED;
constexpr int SUSPENDED = GABION__S3__BUCKET__VERSIONING__SUSPENDED;

constexpr unsigned VERSIONS_MAX = 128;

static struct arena arena;
static struct http_request http = { .arena = &arena };
static struct s3_request request;

static void setup(void)
{
    fake_whole_reset();
    request = (struct s3_request){
        .http = &http,
        .arena = &arena,
        .keep_alive_ms = INT64_MAX, /* there is no client */
    };
    ck_assert_int_eq(store_new(nullptr, "/", &request.store, nullptr), 0);
    ck_assert_int_eq(bucket_create(&request, "b", annotation_new_bucket(&arena),
                                   (struct fs_properties){ 0 }),
                     S3_OK);
    ck_assert_int_eq(bucket_load(&request, "b", &request.bucket), S3_OK);
    fake_whole.n_changes = 0;
}

static void teardown(void)
{
    arena_close(&arena);
    store_free(request.store);
}

static void before_change(unsigned n, void (*hook)(void))
{
    fake_whole.hook = hook;
    fake_whole.hook_at = fake_whole.n_changes + n;
}

static size_t n_directories(void)
{
    return fake_whole_count(S_IFDIR) - 1; /* without the bucket */
}

static enum s3_error edit_versioning(struct s3_request *,
                                     struct bucket *bucket,
                                     void *versioning)
{
    bucket->settings->versioning =
        *(Gabion__S3__Bucket__Versioning *)versioning;
    return S3_OK;
}

static void set_versioning(Gabion__S3__Bucket__Versioning versioning)
{
    ck_assert_int_eq(bucket_update(&request, edit_versioning, &versioning),
                     S3_OK);
    ck_assert_int_eq(bucket_load(&request, "b", &request.bucket), S3_OK);
}

/* A write is identified by its serial number, which is its body and owner. */
static enum s3_error put_if(const char *key,
                            uint64_t serial,
                            struct condition condition)
{
    struct put put = { .key = key,
                       .condition = condition,
                       .record = annotation_new_object(&arena) };
    struct object object;
    enum s3_error error = put_begin(&request, &put);

    put.record->acl->owner = serial;
    if (error == S3_OK) {
        error = put_write(&request, &put, &serial, sizeof(serial));
    }
    return error != S3_OK ? error : put_commit(&request, &put, &object);
}

static enum s3_error put(const char *key, uint64_t serial)
{
    return put_if(key, serial, (struct condition){ 0 });
}

static enum s3_error delete_version(const char *key,
                                    const char *version_id,
                                    uint64_t serial)
{
    struct deletion deletion = { .name = { request.bucket, key, version_id,
                                           FS_ANY_SPAN },
                                 .owner = serial };

    delete_objects(&request, &deletion, 1);
    return deletion.error;
}

static enum s3_error delete_key(const char *key)
{
    return delete_version(key, nullptr, 0);
}

/* The serial number in the body, or 0 if there is no such object. */
static uint64_t get(const char *key, const char *version_id)
{
    struct object_name name = { request.bucket, key, version_id, FS_ANY_SPAN };
    struct object object;
    uint64_t serial = 0;

    if (object_open(&request, name, &object) == S3_OK) {
        ck_assert_int_eq(object_read(&object, 0, &serial, sizeof(serial)), 0);
    }
    return serial;
}

/* Replace a file at the top of the bucket as a mount would. */
static void write_on_mount(const char *key, uint64_t serial)
{
    struct fs_name name = { request.bucket->info.ino, key };
    struct fs_draft *draft;

    ck_assert_int_eq(fs_draft_new(nullptr, name.parent, &draft), 0);
    ck_assert_int_eq(fs_draft_write(draft, &serial, sizeof(serial)), 0);
    ck_assert_int_eq(fs_draft_publish(draft, name, (struct fs_condition){ 0 },
                                      &(struct fs_properties){ 0 }, nullptr),
                     0);
    fs_draft_free(draft);
}

static void kill_gateway(void)
{
    fake_whole.is_killed = true;
}

/* ------------------------------------------------------ without versioning */

/* The file is encrypted, so only the cache has its MD5. */
START_TEST(an_md5_continues_after_its_deadline_and_is_remembered)
{
    const size_t size = (size_t)5 * FILE_MD5_SMALL_SIZE;
    uint8_t *data = arena_alloc(&arena, size);
    uint8_t md5[DIGEST_MD5_SIZE], wanted[DIGEST_MD5_SIZE];
    struct put put = { .key = "k", .record = annotation_new_object(&arena) };
    struct object_name name = { .bucket = request.bucket, .key = "k" };
    struct object object;

    for (size_t i = 0; i < size; i++) {
        data[i] = (uint8_t)(i % 7);
    }
    ck_assert_int_eq(digest_compute(DIGEST_MD5, data, size, wanted), 0);
    ck_assert_int_eq(put_begin(&request, &put), S3_OK);
    ck_assert_int_eq(put_write(&request, &put, data, 7), S3_OK);
    ck_assert_int_eq(put_commit(&request, &put, &object), S3_OK);
    ck_assert_int_eq(object_open(&request, name, &object), S3_OK);
    object.info.policy = POLICY_ENCRYPTED;
    object.size = object.info.size = size;
    fake_whole.repeats_data = true;
    fake_whole.n_changes = 0;

    /* What was read of one content version does not count for the next. */
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(file_md5_get(&request, &object, 0, md5), -EAGAIN);
        object.info.content_version++;
    }
    for (unsigned i = 0; i < 4; i++) {
        ck_assert_int_eq(file_md5_get(&request, &object, 0, md5),
                         i < 2 ? -EAGAIN : 0);
        ck_assert(i < 2 || memcmp(md5, wanted, sizeof md5) == 0);
    }
    ck_assert_uint_eq(fake_whole.n_changes, 0);
}

START_TEST(small_requests_cost_one_operation)
{
    ck_assert_int_eq(put("k", 1), S3_OK);
    ck_assert_uint_eq(fake_whole.n_changes, 1);
    ck_assert_uint_eq(get("k", nullptr), 1);
    ck_assert_int_eq(delete_key("k"), S3_OK);
    ck_assert_uint_eq(fake_whole.n_changes, 2);
    ck_assert_uint_eq(fake_whole.n_reads, 1);
}
END_TEST

static void put_sibling(void)
{
    ck_assert_int_eq(put("a/b/sibling", 2), S3_OK);
}

static void put_folder(void)
{
    ck_assert_int_eq(put("a/b/", 2), S3_OK);
}

static void put_and_delete_sibling(void)
{
    put_sibling();
    ck_assert_int_eq(delete_key("a/b/sibling"), S3_OK);
}

START_TEST(pruning_never_removes_a_concurrent_put)
{
    const char *key = _i % 2 == 0 ? "a/b/sibling" : "a/b/";

    ck_assert_int_eq(put("a/b/k", 1), S3_OK);
    before_change(1 + _i / 2, _i % 2 == 0 ? put_sibling : put_folder);
    ck_assert_int_eq(delete_key("a/b/k"), S3_OK);
    ck_assert_uint_eq(get(key, nullptr), 2);
    ck_assert_int_eq(delete_key(key), S3_OK);
    ck_assert_uint_eq(n_directories(), 0);
}
END_TEST

START_TEST(a_put_survives_the_pruning_of_its_directories)
{
    const char *key = _i % 2 == 0 ? "a/b/k" : "a/b/";

    before_change(1 + _i / 2, put_and_delete_sibling);
    ck_assert_int_eq(put(key, 1), S3_OK);
    ck_assert_uint_eq(get(key, nullptr), 1);
}
END_TEST

static void encrypt_directory(void)
{
    uint64_t ino;

    ck_assert_int_eq(
        fs_whole_walk(nullptr, request.bucket->info.ino, "a", 1, &ino), 0);
    ck_assert_int_eq(fs_whole_set_policy(nullptr, ino,
                                         fs_whole_encrypted_policy(nullptr, 0)),
                     0);
}

START_TEST(a_directory_that_is_encrypted_meanwhile_is_not_pruned)
{
    ck_assert_int_eq(put("a/k", 1), S3_OK);
    before_change(1 + _i, encrypt_directory);
    ck_assert_int_eq(delete_key("a/k"), S3_OK);
    ck_assert_uint_eq(n_directories(), 1);
    ck_assert_int_eq(put("a", 2), S3_KEY_CONFLICT);
}
END_TEST

static void put_rival(void)
{
    ck_assert_int_eq(put("a/k", 2), S3_OK);
}

START_TEST(a_condition_is_tested_when_the_put_commits)
{
    before_change(1 + _i, put_rival);
    ck_assert_int_eq(
        put_if("a/k", 1, (struct condition){ .if_none_match = "*" }),
        S3_PRECONDITION_FAILED);
    ck_assert_uint_eq(get("a/k", nullptr), 2);
}
END_TEST

START_TEST(a_condition_is_tested_when_the_deletion_commits)
{
    struct deletion deletion = { .name = { request.bucket, "a/k", nullptr } };
    struct object object;

    ck_assert_int_eq(put("a/k", 1), S3_OK);
    ck_assert_int_eq(object_stat(&request, deletion.name, &object), S3_OK);
    deletion.condition.if_match = object.etag;
    before_change(1, put_rival);
    delete_objects(&request, &deletion, 1);
    ck_assert_int_eq(deletion.error, S3_PRECONDITION_FAILED);
    ck_assert_uint_eq(get("a/k", nullptr), 2);
}
END_TEST

START_TEST(directories_of_a_killed_put_do_not_block_their_name)
{
    before_change(3, kill_gateway);
    ck_assert_int_ne(put("a/b/k", 1), S3_OK);
    fake_whole.is_killed = false;
    ck_assert_uint_eq(n_directories(), 2);
    ck_assert_int_eq(put("a", 2), S3_OK);
    ck_assert_uint_eq(n_directories(), 0);
    ck_assert_int_eq(put("a/b", 3), S3_KEY_CONFLICT);
}
END_TEST

START_TEST(keys_in_one_directory_are_deleted_together)
{
    static const char *const keys[] = { "a/1", "a/2", "a/3", "b/1", "b/2" };
    struct deletion deletions[COUNT(keys)] = { 0 };

    for (size_t i = 0; i < COUNT(keys); i++) {
        ck_assert_int_eq(put(keys[i], 1), S3_OK);
        deletions[i].name = (struct object_name){ request.bucket, keys[i],
                                                  nullptr, FS_ANY_SPAN };
    }
    deletions[4].error = S3_ACCESS_DENIED;
    fake_whole.n_changes = 0;
    delete_objects(&request, deletions, COUNT(keys));
    ck_assert_uint_eq(fake_whole.n_changes, 3); /* a/1..3, a/ and b/1 */
    ck_assert_uint_eq(fake_whole_count(S_IFREG), 1);
    ck_assert_uint_eq(get("b/2", nullptr), 1);
}
END_TEST

/* --------------------------------------------------------- with versioning */

/* The versions of a key, newest first. */
struct versions {
    struct object objects[VERSIONS_MAX];
    size_t n;
};

/* List the versions as ListObjectVersions does. */
static void list_versions(const char *key, struct versions *ret_versions)
{
    struct history_cursor *history =
        history_open_key(&arena, request.store, request.bucket, key);
    struct object_name name = { request.bucket, key, nullptr, FS_ANY_SPAN };
    const struct history_entry *entry;
    struct object *current = ret_versions->objects;

    ret_versions->n = object_stat(&request, name, current) == S3_OK;
    current = ret_versions->n > 0 ? current : nullptr;
    while (history_next(history, &entry) == 0 && entry != nullptr) {
        if (!history_is_hidden(entry, current)) {
            ret_versions->objects[ret_versions->n++] = entry->object;
        }
    }
}

static const char *format_versions(const struct versions *versions)
{
    struct text text = { .arena = &arena };

    for (size_t i = 0; i < versions->n; i++) {
        const struct object *object = &versions->objects[i];

        text_printf(&text, "%u%s%s ", (unsigned)object->owner,
                    object->is_delete_marker ? "-marker" : "",
                    object->version == 0 ? "-null" : "");
    }
    return text_get(&text);
}

static void model_remove(struct versions *model, size_t index)
{
    memmove(&model->objects[index], &model->objects[index + 1],
            (--model->n - index) * sizeof(struct object));
}

static void model_add(struct versions *model, uint64_t serial, bool is_marker)
{
    bool is_null = request.bucket->settings->versioning != ENABLED;

    for (size_t i = 0; is_null && i < model->n; i++) {
        if (model->objects[i].version == 0) {
            model_remove(model, i);
        }
    }
    memmove(&model->objects[1], &model->objects[0],
            model->n++ * sizeof(struct object));
    model->objects[0] = (struct object){ .owner = serial,
                                         .version = !is_null,
                                         .is_delete_marker = is_marker };
}

/* Make a random change of the key, and the same change of `model`. */
static enum s3_error change_randomly(const char *key,
                                     uint64_t serial,
                                     uint64_t choice,
                                     struct versions *model)
{
    size_t index =
        choice / 8 % 2 == 0 || model->n == 0 ? 0 : choice / 16 % model->n;
    const char *version_id;

    if (choice % 8 < 3 || model->n == 0) {
        model_add(model, serial, false);
        return put(key, serial);
    }
    if (choice % 8 < 5) {
        model_add(model, serial, true);
        return delete_version(key, nullptr, serial);
    }
    version_id = arena_strdup(&arena, model->objects[index].version_id);
    model_remove(model, index);
    return delete_version(key, version_id, 0);
}

static void check_reads(const char *key, const struct versions *versions)
{
    const struct object *latest = versions->objects;

    ck_assert_uint_eq(
        get(key, nullptr),
        versions->n == 0 || latest->is_delete_marker ? 0 : latest->owner);
    for (size_t i = 0; i < versions->n; i++) {
        const struct object *object = &versions->objects[i];

        ck_assert_uint_eq(get(key, object->version_id),
                          object->is_delete_marker ? 0 : object->owner);
    }
}

static char *repeat(const char *text, size_t n)
{
    struct text result = { .arena = &arena };

    for (size_t i = 0; i < n; i++) {
        text_add(&result, text);
    }
    return result.data;
}

START_TEST(a_change_that_is_killed_at_any_step_is_all_or_nothing)
{
    static struct versions seen;
    static struct versions model;
    const char *key = _i % 3 == 0   ? "k"
                      : _i % 3 == 1 ? "a/b/k"
                                    : repeat(".", 250);
    uint64_t random = _i;

    fake_whole.refuses_links = _i % 2 == 1;
    ck_assert_int_eq(put(key, 1), S3_OK);
    list_versions(key, &seen);
    for (uint64_t serial = 2; serial < VERSIONS_MAX; serial++) {
        const char *before = format_versions(&seen);
        enum s3_error error;

        random = mix64(random + serial);
        if (serial == 2 || random % 5 == 0) {
            set_versioning(random / 5 % 2 == 0 ? ENABLED : SUSPENDED);
        }
        model = seen;
        before_change((random >> 8) % 8, kill_gateway);
        error = change_randomly(key, serial, random >> 16, &model);
        ck_assert(error == S3_OK || fake_whole.is_killed);
        fake_whole.is_killed = false;
        fake_whole.hook_at = 0;
        list_versions(key, &seen);
        if (error == S3_OK || strcmp(format_versions(&seen), before) != 0) {
            ck_assert_str_eq(format_versions(&seen), format_versions(&model));
        }
        check_reads(key, &seen);
    }
    for (size_t i = 0; i < seen.n; i++) {
        ck_assert_int_eq(delete_version(key, seen.objects[i].version_id, 0),
                         S3_OK);
    }
    ck_assert_uint_eq(fake_whole_count(S_IFREG), 0);
}
END_TEST

static void write_nine_on_mount(void)
{
    write_on_mount("k", 9);
}

START_TEST(a_file_that_a_mount_writes_meanwhile_is_kept_as_a_version)
{
    static struct versions seen;

    set_versioning(ENABLED);
    ck_assert_int_eq(put("k", 1), S3_OK);
    ck_assert_int_eq(put("k", 2), S3_OK);
    before_change(2, write_nine_on_mount);
    ck_assert_int_eq(_i == 0 ? put("k", 3) : delete_version("k", nullptr, 3),
                     S3_OK);
    list_versions("k", &seen);
    ck_assert_str_eq(format_versions(&seen),
                     _i == 0 ? "3 0 2 1 " : "3-marker 0 2 1 ");
    ck_assert_uint_eq(get("k", seen.objects[1].version_id), 9);
}
END_TEST

START_TEST(a_mount_does_not_destroy_the_old_null_version)
{
    static struct versions seen;

    ck_assert_int_eq(put("k", 1), S3_OK);
    set_versioning(ENABLED);
    ck_assert_int_eq(put("k", 2), S3_OK);
    write_on_mount("k", 9);
    ck_assert_int_eq(put("k", 3), S3_OK);
    list_versions("k", &seen);
    ck_assert_str_eq(format_versions(&seen), "3 0 1-null ");
    ck_assert_uint_eq(get("k", seen.objects[2].version_id), 1);
}
END_TEST

START_TEST(a_slow_put_keeps_its_announced_id_and_is_the_latest)
{
    static struct versions seen;
    struct put slow = { .key = "k",
                        .record = annotation_new_object(&arena),
                        .announced_version = 77 };
    struct object object;

    set_versioning(ENABLED);
    slow.record->acl->owner = 2;
    ck_assert_int_eq(put_begin(&request, &slow), S3_OK);
    ck_assert_int_eq(put_write(&request, &slow, &(uint64_t){ 2 }, 8), S3_OK);
    ck_assert_int_eq(put("k", 1), S3_OK);
    set_versioning(_i == 0 ? ENABLED : SUSPENDED);
    request.is_kept_alive = true;
    ck_assert_int_eq(put_commit(&request, &slow, &object), S3_OK);
    set_versioning(ENABLED);
    ck_assert_int_eq(put("k", 3), S3_OK);
    list_versions("k", &seen);
    ck_assert_str_eq(format_versions(&seen), "3 2 1 ");
    ck_assert_uint_eq(seen.objects[1].version, 77);
    check_reads("k", &seen);
}
END_TEST

START_TEST(a_restored_null_version_can_be_deleted)
{
    static struct versions seen;

    fake_whole.refuses_links = _i == 1;
    ck_assert_int_eq(put("k", 1), S3_OK);
    set_versioning(ENABLED);
    ck_assert_int_eq(put("k", 2), S3_OK);
    list_versions("k", &seen);
    ck_assert_int_eq(delete_version("k", seen.objects[0].version_id, 0), S3_OK);
    ck_assert_int_eq(delete_version("k", "null", 0), S3_OK);
    ck_assert_uint_eq(fake_whole_count(S_IFREG), 0);
}
END_TEST

static int compare_keys(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* The cursor must yield the two delete markers of each key, newest first. */
static void check_cursor(struct history_cursor *history,
                         const char *const *keys,
                         size_t n_keys)
{
    const struct history_entry *entry;

    for (size_t i = 0; i < 2 * n_keys; i++) {
        ck_assert_int_eq(history_next(history, &entry), 0);
        ck_assert_ptr_nonnull(entry);
        ck_assert_str_eq(entry->key, keys[i / 2]);
        ck_assert_uint_eq(entry->object.owner, 2 - i % 2);
    }
    ck_assert_int_eq(history_next(history, &entry), 0);
    ck_assert_ptr_null(entry);
}

START_TEST(the_history_is_read_in_key_order_from_anywhere)
{
    static const char *const ends[] = { "",  "\x01", " ", "!", "-",
                                        ".", "/a",   "0", "é" };
    const char *starts[] = { "a", repeat("a", 199), repeat("a", 200),
                             arena_printf(&arena, "%sa", repeat("a./", 339)) };
    const char *keys[COUNT(starts) * COUNT(ends)];

    set_versioning(ENABLED);
    for (size_t i = 0; i < COUNT(keys); i++) {
        keys[i] = arena_printf(&arena, "%s%s", starts[i / COUNT(ends)],
                               ends[i % COUNT(ends)]);
        ck_assert_int_eq(delete_version(keys[i], nullptr, 1), S3_OK);
        ck_assert_int_eq(delete_version(keys[i], nullptr, 2), S3_OK);
    }
    qsort(keys, COUNT(keys), sizeof(*keys), compare_keys);
    for (size_t i = 0; i < COUNT(keys); i++) {
        struct history_cursor *history =
            history_open(&arena, request.store, request.bucket, "");
        size_t end = i;

        history_seek(history, keys[i]);
        check_cursor(history, keys + i, COUNT(keys) - i);
        while (end < COUNT(keys) &&
               strncmp(keys[end], keys[i], strlen(keys[i])) == 0) {
            end++;
        }
        check_cursor(
            history_open(&arena, request.store, request.bucket, keys[i]),
            keys + i, end - i);
    }
}
END_TEST

START_TEST(a_listing_resumes_after_its_last_version_was_deleted)
{
    struct history_cursor *history =
        history_open(&arena, request.store, request.bucket, "");
    static struct versions before;
    static struct versions after;
    bool is_current_after;

    ck_assert_int_eq(put("k", 1), S3_OK);
    set_versioning(ENABLED);
    ck_assert_int_eq(put("k", 2), S3_OK);
    ck_assert_int_eq(put("k", 3), S3_OK);
    list_versions("k", &before);
    for (size_t i = 0; i < 2; i++) {
        const char *last = before.objects[i].version_id;

        ck_assert_int_eq(history_seek_after(history, "k", last, before.objects,
                                            &is_current_after),
                         0);
        ck_assert(!is_current_after);
        ck_assert_int_eq(delete_version("k", last, 0), S3_OK);
        list_versions("k", &after);
        ck_assert_int_eq(history_seek_after(history, "k", last, after.objects,
                                            &is_current_after),
                         0);
        ck_assert(is_current_after);
    }
}
END_TEST

START_TEST(a_killed_put_leaves_a_locked_version_or_none)
{
    const uint64_t serial = 1;
    struct put locked = { .key = "a/k",
                          .record = annotation_new_object(&arena),
                          .retention.hold = FS_HOLD_ON };
    char id[OBJECT_VERSION_ID_SIZE];
    struct object object;
    enum s3_error error;

    set_versioning(ENABLED);
    ck_assert_int_eq(put_begin(&request, &locked), S3_OK);
    ck_assert_int_eq(put_write(&request, &locked, &serial, sizeof serial),
                     S3_OK);
    before_change((unsigned)_i, kill_gateway);
    error = put_commit(&request, &locked, &object);
    fake_whole = (struct fake_whole){ 0 };
    if (get("a/k", nullptr) == 0) {
        ck_assert(error != S3_OK && _i < 9); /* the eighth change publishes */
        return;
    }
    object_format_version(locked.record->version, id);
    ck_assert_int_eq(delete_version("a/k", id, 0), S3_ACCESS_DENIED);
    ck_assert_int_eq(put("a/k", 2), S3_OK);
    ck_assert_int_eq(delete_version("a/k", id, 0), S3_ACCESS_DENIED);
    ck_assert_uint_eq(get("a/k", id), serial);
}
END_TEST

static void prune_history(void)
{
    bucket_prune_reserved(request.store, request.bucket->info.ino,
                          HISTORY_DIRECTORY);
}

START_TEST(a_history_that_is_removed_during_a_locked_put_is_pinned_again)
{
    struct put locked = { .key = "k",
                          .record = annotation_new_object(&arena),
                          .retention.hold = FS_HOLD_ON };
    struct object object;
    struct fs_info info;
    uint64_t history;

    set_versioning(ENABLED);
    ck_assert_int_eq(put_begin(&request, &locked), S3_OK);
    before_change((unsigned)_i, prune_history);
    ck_assert_int_eq(put_commit(&request, &locked, &object), S3_OK);
    ck_assert_uint_eq(fake_whole_count(S_IFREG), 2);
    ck_assert_int_eq(bucket_find_reserved(request.store,
                                          request.bucket->info.ino,
                                          HISTORY_DIRECTORY, &history),
                     0);
    ck_assert_int_eq(fs_whole_stat(nullptr, history, &info), 0);
    ck_assert(info.is_retained);
    fs_info_clear(&info);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("store");
    TCase *tcase = tcase_create("store");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, small_requests_cost_one_operation);
    tcase_add_test(tcase,
                   an_md5_continues_after_its_deadline_and_is_remembered);
    tcase_add_loop_test(tcase, pruning_never_removes_a_concurrent_put, 0, 6);
    tcase_add_loop_test(tcase, a_put_survives_the_pruning_of_its_directories, 0,
                        6);
    tcase_add_loop_test(tcase, a_condition_is_tested_when_the_put_commits, 0,
                        2);
    tcase_add_test(tcase, a_condition_is_tested_when_the_deletion_commits);
    tcase_add_test(tcase, directories_of_a_killed_put_do_not_block_their_name);
    tcase_add_loop_test(
        tcase, a_directory_that_is_encrypted_meanwhile_is_not_pruned, 0, 2);
    tcase_add_loop_test(
        tcase, a_slow_put_keeps_its_announced_id_and_is_the_latest, 0, 2);
    tcase_add_test(tcase, keys_in_one_directory_are_deleted_together);
    tcase_add_loop_test(
        tcase, a_change_that_is_killed_at_any_step_is_all_or_nothing, 0, 30);
    tcase_add_loop_test(
        tcase, a_file_that_a_mount_writes_meanwhile_is_kept_as_a_version, 0, 2);
    tcase_add_test(tcase, a_mount_does_not_destroy_the_old_null_version);
    tcase_add_loop_test(tcase, a_restored_null_version_can_be_deleted, 0, 2);
    tcase_add_test(tcase, the_history_is_read_in_key_order_from_anywhere);
    tcase_add_test(tcase, a_listing_resumes_after_its_last_version_was_deleted);
    tcase_add_loop_test(tcase, a_killed_put_leaves_a_locked_version_or_none, 1,
                        11);
    tcase_add_loop_test(
        tcase, a_history_that_is_removed_during_a_locked_put_is_pinned_again, 3,
        8);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
