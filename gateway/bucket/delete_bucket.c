/* DeleteBucket.
 *
 * A bucket is empty if it contains nothing but multipart uploads and
 * directories that are not folders and are no longer than keys. The handler
 * checks that first, so that a refusal changes nothing. Then it removes the
 * directories from the bottom up. It unlinks no file other than the parts of
 * uploads, and a shard removes only an empty directory. A concurrent PUT
 * therefore either makes the deletion fail, or fails itself with NoSuchBucket.
 *
 * A directory with an administrator's rule stays, as in pruning. Otherwise the
 * owner could shed the rule by creating the bucket again. */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "gateway/access/admission.h"
#include "gateway/bucket/dir_scan.h"
#include "gateway/bucket/handlers.h"
#include "gateway/bucket/key_walk.h"
#include "gateway/bucket/page.h"
#include "gateway/bucket/upload_dirs.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/history.h"
#include "gateway/store/intent.h"
#include "gateway/store/protection.h"

#define UPLOADS_KEY STORE_RESERVED_NAME "/" UPLOAD_DIRS_NAME "/"

constexpr unsigned ATTEMPTS_MAX = 3;

/* Get a directory that may be removed once it is empty.
 * Errors: -ENOTEMPTY the entry is anything else; -ENOENT */
static int stat_removable(struct client *client,
                          const struct fs_info *listed,
                          struct fs_info *ret_info)
{
    struct object object;
    int rc;

    if (!S_ISDIR(listed->mode)) {
        return -ENOTEMPTY;
    }
    rc = fs_whole_stat(client, listed->ino, ret_info);
    if (rc == 0 && object_describe(ret_info, &object) == OBJECT_FOLDER) {
        return -ENOTEMPTY;
    }
    return rc;
}

/* A walk omits very long paths, so it cannot show that a directory with a long
 * path is empty. The paths of the history and of intents are longer than the
 * keys in them. */
static bool is_too_long(const char *key)
{
    return strlen(key) > S3_KEY_SIZE_MAX &&
           !text_starts_with(key, HISTORY_KEY) &&
           !text_starts_with(key, INTENT_KEY);
}

/* Apply A6 to the name of a directory. Errors: ADMISSION_REFUSED */
static int check_permitted(struct s3_request *request, const char *key)
{
    struct admission_view view = admission_view_of(request, request->bucket);

    assert(key[0] != '\0' && key[strlen(key) - 1] == '/');
    return text_starts_with(key, STORE_RESERVED_NAME "/")
               ? 0
               : admission_check_key(
                     &view, arena_copy(request->arena, key, strlen(key) - 1),
                     true);
}

/* Errors: -ENOTEMPTY `*ret_key` is the first entry that prevents the deletion.
 * If its rule is the reason, `*ret_rule` is set too. ADMISSION_REFUSED the
 * bucket is empty, but its owner could not remove a directory on a mount. */
static int find_content(struct s3_request *request,
                        struct key_walk *walk,
                        const char **ret_key,
                        enum property *ret_rule)
{
    int refusal = 0;

    for (;;) {
        struct fs_info info = { 0 };
        struct key_entry entry;
        int rc = key_walk_next(walk, &entry);

        if (rc != 0 || entry.key == nullptr) {
            return rc != 0 ? rc : refusal;
        }
        if (strcmp(entry.key, UPLOADS_KEY) == 0) {
            key_walk_seek(walk, page_after_prefix(request->arena, UPLOADS_KEY,
                                                  strlen(UPLOADS_KEY)));
            continue;
        }
        rc = is_too_long(entry.key)
                 ? -ENOTEMPTY
                 : stat_removable(request->store->client, entry.info, &info);
        if (rc == 0) {
            rc = protection_check_rules(request->store->client, info.ino,
                                        ret_rule);
        }
        fs_info_clear(&info);
        if (rc == 0 && refusal == 0) {
            refusal = check_permitted(request, entry.key);
        }
        if (rc != 0 && rc != -ENOENT) {
            *ret_key = arena_strdup(request->arena, entry.key);
            return rc;
        }
    }
}

static enum s3_error check_empty(struct s3_request *request)
{
    struct key_walk_config config = {
        .client = request->store->client,
        .root = request->bucket->info.ino,
        .prefix = "",
    };
    struct key_walk *walk = nullptr;
    const char *key = "";
    enum property rule = PROPERTIES;
    int rc = key_walk_new(&config, &walk);

    if (rc == 0) {
        rc = find_content(request, walk, &key, &rule);
    }
    if (rc == 0) {
        rc = protection_check_rules(config.client, config.root, &rule);
    }
    key_walk_free(walk);
    if (rc == ADMISSION_REFUSED) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "The bucket contains a directory that its owner may not "
                       "remove on a mount.");
    }
    if (rc != -ENOTEMPTY) {
        return s3_fail_errno(request, rc);
    }
    if (rule != PROPERTIES) {
        return s3_fail(request, S3_INVALID_BUCKET_STATE,
                       "The directory '%s/%s' has a %s. An administrator must "
                       "remove that, or the directory.",
                       request->bucket->name, key, property_name(rule));
    }
    if (text_starts_with(key, HISTORY_KEY)) {
        return s3_fail(request, S3_BUCKET_NOT_EMPTY,
                       "The bucket contains versions or delete markers.");
    }
    /* The name helps with what no listing shows, such as a symbolic link. */
    return s3_fail(request, S3_BUCKET_NOT_EMPTY, "The bucket contains '%s'.",
                   key);
}

/* Remove all directories below one. Errors: -ENOTEMPTY it has other content */
static int remove_subdirectories(struct client *client,
                                 uint64_t directory,
                                 unsigned depth)
{
    struct dir_scan scan = { .client = client, .directory = directory };
    const struct fs_list_entry *entry;
    int rc = depth <= S3_KEY_DEPTH_MAX ? 0 : -ENOTEMPTY;

    while (rc == 0 && (entry = dir_scan_next(&scan)) != nullptr) {
        struct fs_name name = { directory, entry->name };
        struct fs_info info = { 0 };

        rc = stat_removable(client, &entry->info, &info);
        if (rc == 0) {
            rc = remove_subdirectories(client, info.ino, depth + 1);
        }
        if (rc == 0) {
            rc = fs_whole_rmdir(client, name, &info);
        }
        fs_info_clear(&info);
        rc = rc == -ENOENT ? 0 : rc;
    }
    rc = dir_scan_close(&scan, rc);
    if (rc == FS_CONDITION_FAILED) {
        return -ENOTEMPTY; /* a directory has become a folder */
    }
    return rc;
}

static int remove_uploads(const struct store *store, uint64_t bucket_ino)
{
    struct dir_scan scan = { .client = store->client };
    const struct fs_list_entry *entry;
    int rc = bucket_find_reserved(store, bucket_ino, UPLOAD_DIRS_NAME,
                                  &scan.directory);

    while (rc == 0 && (entry = dir_scan_next(&scan)) != nullptr) {
        struct fs_name name = { scan.directory, entry->name };

        rc = upload_dirs_remove(store->client, name, entry->info.ino);
    }
    rc = dir_scan_close(&scan, rc);
    return rc == -ENOENT ? 0 : rc;
}

static int remove_bucket(const struct store *store, const struct bucket *bucket)
{
    struct fs_name name = { bucket->parent, bucket->name };
    int rc = remove_uploads(store, bucket->info.ino);

    if (rc == 0) {
        rc = remove_subdirectories(store->client, bucket->info.ino, 0);
    }
    return rc == 0 ? fs_whole_rmdir(store->client, name, &bucket->info) : rc;
}

enum s3_error handle_delete_bucket(struct s3_request *request)
{
    for (unsigned i = 0; i < ATTEMPTS_MAX; i++) {
        enum s3_error error = check_empty(request);
        int rc;

        if (error != S3_OK) {
            return error;
        }
        rc = remove_bucket(request->store, request->bucket);
        switch (rc) {
        case 0:
            return s3_reply_empty(request, 204);
        case -ENOENT:
            return S3_NO_SUCH_BUCKET;
        case FS_CONDITION_FAILED:
            return s3_fail(request, S3_OPERATION_ABORTED,
                           "The bucket was changed during its deletion.");
        case -ENOTEMPTY:
        case -ENOTDIR:
            break;
        default:
            return s3_fail_errno(request, rc);
        }
    }
    return S3_BUCKET_NOT_EMPTY;
}
