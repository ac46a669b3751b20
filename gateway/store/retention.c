#include "gateway/store/retention.h"

#include <assert.h>
#include <string.h>
#include <time.h>

#include "client/api/fs_whole.h"
#include "gateway/protocol/date.h"
#include "gateway/store/change.h"
#include "gateway/store/key.h"
#include "gateway/store/versioning.h"

/* The context of the attempts to change a lock. */
struct lock_change {
    struct s3_request *request; /* borrowed */
    uint64_t version;
    const struct fs_retain *retain;
};

static enum s3_error refuse_folder(struct s3_request *request)
{
    return s3_fail(
        request, S3_INVALID_REQUEST,
        "A key that ends in a slash is a directory, and cannot be locked.");
}

static int attempt(struct change *change, void *context)
{
    const struct lock_change *lock = context;
    int rc = change_look(change);

    if (rc == 0) {
        rc = versioning_check_unshared(change, lock->version);
    }
    if (rc == -EMLINK) {
        change->refusal =
            s3_fail(lock->request, S3_INVALID_REQUEST,
                    "The version's file has other hard links, which would "
                    "share its lock. Copy the object, and lock the copy.");
        return CHANGE_REFUSED;
    }
    return rc != 0 ? rc
                   : versioning_retain(change, lock->version, *lock->retain);
}

enum s3_error retention_change(struct s3_request *request,
                               const struct object *object,
                               const struct fs_retain *change)
{
    struct lock_change lock = { request, object->version, change };
    struct change run = {
        .store = request->store,
        .bucket = request->bucket,
        .key = request->key,
        .names_version = true,
    };

    return key_is_folder(run.key) ? refuse_folder(request)
                                  : change_run(request, &run, attempt, &lock);
}

static int64_t end_of_default_ms(const Gabion__S3__ObjectLock *lock,
                                 int64_t now_ns)
{
    time_t now_s = now_ns / NS_PER_S;
    struct tm end = { 0 };

    (void)gmtime_r(&now_s, &end);
    end.tm_year += (uint16_t)lock->years;
    return (timegm(&end) + lock->days * S_PER_DAY) * MS_PER_S +
           now_ns % NS_PER_S / (NS_PER_S / MS_PER_S);
}

bool retention_has_default(const Gabion__S3__Bucket *settings)
{
    return settings->object_lock != nullptr &&
           settings->object_lock->mode != FS_RETENTION_NONE;
}

enum s3_error retention_get_default(struct s3_request *request,
                                    struct fs_retention *retention)
{
    const Gabion__S3__ObjectLock *lock = request->bucket->settings->object_lock;
    int64_t now_ns;

    assert(retention_has_default(request->bucket->settings));
    if (fs_agreed_time_cached(request->store->client, &now_ns) != 0) {
        return s3_fail(request, S3_SERVICE_UNAVAILABLE,
                       "The default retention cannot begin, because the nodes "
                       "do not agree on the time.");
    }
    retention->mode = lock->mode;
    retention->until_ms = end_of_default_ms(lock, now_ns);
    return S3_OK;
}

enum s3_error retention_complete_put(struct s3_request *request,
                                     struct put *put)
{
    bool has_default = retention_has_default(request->bucket->settings);
    bool has_period = put->retention.mode != FS_RETENTION_NONE;

    if (key_is_folder(put->key)) {
        bool needs_lock = has_period || put->retention.hold == FS_HOLD_ON ||
                          (has_default && put->record->folder_body.len > 0);

        return needs_lock ? refuse_folder(request) : S3_OK;
    }
    return has_period || !has_default
               ? S3_OK
               : retention_get_default(request, &put->retention);
}

/* Pin the subdirectory `name` of `*ino`, and replace `*ino` with it. A mount
 * may rename it until it is pinned, so the name is then looked up again. */
static int pin_child(struct client *client,
                     uint64_t *ino,
                     const char *name,
                     bool *has_pinned)
{
    struct fs_name entry = { *ino, name };
    struct fs_info info;
    int rc = fs_whole_lookup(client, entry, &info);

    if (rc == 0 && S_ISDIR(info.mode) && !info.is_retained) {
        *has_pinned = true;
        rc = fs_whole_pin(client, info.ino);
        fs_info_clear(&info);
        rc = rc != 0 ? rc : fs_whole_lookup(client, entry, &info);
    }
    if (rc == 0 && !(S_ISDIR(info.mode) && info.is_retained)) {
        rc = -ENOENT;
    }
    *ino = info.ino;
    fs_info_clear(&info);
    return rc;
}

static int pin_path(struct change *change,
                    const char *path,
                    uint64_t directory,
                    bool *has_pinned)
{
    struct client *client = change->store->client;
    char *rest = arena_printf(&change->arena, "%s/%s/%s", change->store->path,
                              change->bucket->name, path);
    uint64_t ino = fs_root(client);
    int rc = 0;

    for (const char *name = strsep(&rest, "/"); rc == 0 && rest != nullptr;
         name = strsep(&rest, "/")) {
        rc = name[0] != '\0' ? pin_child(client, &ino, name, has_pinned) : 0;
    }
    return rc == 0 && ino != directory ? -ENOENT : rc;
}

/* A sweep may release a directory until its child is pinned. So the path is
 * safe only once a walk finds all of it pinned. */
int retention_pin(struct change *change, const char *path, uint64_t directory)
{
    for (unsigned i = 0; i < STORE_ATTEMPTS_MAX; i++) {
        bool has_pinned = false;
        int rc = pin_path(change, path, directory, &has_pinned);

        if (rc != 0 || !has_pinned) {
            return rc;
        }
    }
    return FS_CONDITION_FAILED;
}

int retention_release(const struct change *change, const struct fs_info *file)
{
    const struct fs_retain none = {
        .sets_period = true,
        .bypasses_governance = change->bypasses_governance,
    };

    if (!file->is_retained) {
        return 0;
    }
    return file->retention.hold == FS_HOLD_ON
               ? -EPERM
               : fs_whole_retain(change->store->client, file, &none);
}
