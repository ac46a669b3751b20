#include "gateway/store/change.h"

#include "gateway/store/intent.h"
#include "gateway/store/key.h"

/* By default, rclone deletes last, and not at all after an error. */
#define SYNC_HINT ", as rclone sync --delete-before does"

struct tree change_tree(const struct change *change)
{
    return (struct tree){ change->store->client, change->bucket->info.ino };
}

int change_look(struct change *change)
{
    enum object_kind wanted =
        key_is_folder(change->key) ? OBJECT_FOLDER : OBJECT_FILE;
    struct fs_info info;
    int rc = tree_lookup(change_tree(change), change->key, &info);

    change->occupant = (struct object){ 0 };
    change->current = nullptr;
    if (rc != 0) {
        return rc == -ENOENT || rc == -ENOTDIR ? 0 : rc;
    }
    annotation_adopt(&change->arena, &info);
    if (object_describe(&info, &change->occupant) == wanted) {
        change->current = &change->occupant;
        object_identify(&change->occupant, change->key,
                        change->versioning !=
                                GABION__S3__BUCKET__VERSIONING__UNVERSIONED
                            ? OBJECT_CURRENT
                            : OBJECT_UNVERSIONED);
    }
    change->occupant.info = info;
    return 0;
}

int change_check(struct change *change, const struct object *object)
{
    change->refusal = condition_check(change->condition, object);
    return change->refusal == S3_OK ? 0 : CHANGE_REFUSED;
}

struct fs_condition change_unchanged(const struct change *change)
{
    const struct fs_info *info = &change->occupant.info;

    return (struct fs_condition){
        .kind = info->ino != 0 ? FS_IF_CONTENT : FS_IF_ABSENT,
        .ino = info->ino,
        .content_version = info->content_version,
    };
}

int change_make_name(const struct change *change,
                     uid_t uid,
                     gid_t gid,
                     struct fs_name *ret_name)
{
    if (S_ISDIR(change->occupant.info.mode)) {
        return -EISDIR;
    }
    return tree_make_parent(change_tree(change), change->key, uid, gid,
                            change->slot, ret_name);
}

int change_remove_current(const struct change *change)
{
    struct fs_name name;
    int rc = tree_find_parent(change_tree(change), change->key, &name);

    if (rc != 0) {
        return rc == -ENOTDIR ? -ENOENT : rc;
    }
    return fs_whole_remove(change->store->client, name,
                           change_unchanged(change), nullptr);
}

int change_set_folder(struct change *change, Gabion__S3__Object *record)
{
    const struct fs_info *info = &change->occupant.info;
    Gabion__S3__Annotation *annotation;
    int rc = info->ino != 0 ? annotation_decode(&change->arena,
                                                info->annotation, &annotation)
                            : -ENOENT;

    if (rc == 0) {
        rc = intent_begin(change, (struct intent){ .is_put = record != nullptr,
                                                   .ino = info->ino });
    }
    if (rc != 0) {
        return rc;
    }
    annotation->object = record;
    return annotation_replace(change->store->client, info, annotation,
                              info->mode);
}

/* Get the state of versioning, and the key's mutex if the history is involved.
 * Errors: -ENOENT the bucket is gone */
static int prepare(struct change *change)
{
    int rc = bucket_get_versioning(change->store, change->bucket,
                                   &change->versioning);
    bool uses_history =
        change->names_version ||
        change->versioning != GABION__S3__BUCKET__VERSIONING__UNVERSIONED;

    change->occupant = (struct object){ 0 };
    change->current = nullptr;
    if (rc != 0 || !uses_history || change->mutex != nullptr ||
        key_is_folder(change->key)) {
        return rc;
    }
    rc = fs_whole_lock(change->store->client, change->bucket->info.ino,
                       key_hash(change->key), true, &change->mutex);
    if (rc != 0) {
        return rc;
    }
    /* The wait may have been long. */
    return bucket_get_versioning(change->store, change->bucket,
                                 &change->versioning);
}

/* A directory has the key's path. Remove it if it is unused, because no client
 * can see or delete it then, and ask for another attempt. Errors: -EISDIR it is
 * in use */
static int clear_path(const struct change *change)
{
    struct fs_name name;
    int rc = tree_find_parent(change_tree(change), change->key, &name);

    if (rc == 0) {
        rc = tree_remove_unused(change->store->client, name);
    }
    if (rc == 0) {
        return FS_CONDITION_FAILED;
    }
    return rc == -ENOTEMPTY ? -EISDIR : rc;
}

static int make_attempts(struct change *change,
                         change_attempt_cb *attempt,
                         void *context)
{
    int rc = FS_CONDITION_FAILED;

    for (unsigned i = 0; i < STORE_ATTEMPTS_MAX && store_is_conflict(rc); i++) {
        rc = prepare(change);
        if (rc == -ENOENT) {
            change->refusal = S3_NO_SUCH_BUCKET;
            return CHANGE_REFUSED;
        }
        if (rc == 0) {
            rc = attempt(change, context);
            intent_end(change, rc);
        }
        if (rc == -EISDIR) {
            rc = clear_path(change);
        }
        arena_close(&change->arena);
    }
    return rc;
}

enum s3_error change_fail(struct s3_request *request, const char *key, int rc)
{
    if (rc == -EISDIR) {
        return s3_fail(request, S3_KEY_CONFLICT,
                       "The key \"%s\" is the name of a directory. Delete the "
                       "keys below it first" SYNC_HINT
                       ". If there are none, remove it on a mount.",
                       key);
    }
    if (rc == -EPERM) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "The version is protected by object lock, or by chattr "
                       "+i or +a on its file or directory.");
    }
    if (rc == -ENOTDIR) {
        return s3_fail(
            request, S3_KEY_CONFLICT,
            "The key \"%s\" needs a directory where there is "
            "another object or a special file. Delete that first" SYNC_HINT ".",
            key);
    }
    return store_is_conflict(rc) ? S3_CONDITIONAL_REQUEST_CONFLICT
                                 : s3_fail_errno(request, rc);
}

enum s3_error change_run(struct s3_request *request,
                         struct change *change,
                         change_attempt_cb *attempt,
                         void *context)
{
    bool is_unreachable;
    int rc;

    change->cause = intent_cause(request);
    rc = make_attempts(change, attempt, context);
    is_unreachable = rc == -ETIMEDOUT || rc == -EHOSTUNREACH;
    fs_whole_unlock(change->mutex);
    change->mutex = nullptr;
    if ((rc != 0 || (change->is_deletion && !change->has_siblings)) &&
        !is_unreachable) {
        tree_prune(change_tree(change), change->key);
    }
    if (rc == CHANGE_REFUSED) {
        return change->refusal;
    }
    return rc == 0 ? S3_OK : change_fail(request, change->key, rc);
}
