#include "gateway/store/put.h"

#include <string.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/object/policy.h"

#include "gateway/store/change.h"
#include "gateway/store/key.h"
#include "gateway/store/prefix_load.h"
#include "gateway/store/protection.h"
#include "gateway/store/retention.h"
#include "gateway/store/versioning.h"

/* The context of the attempts to commit a put. */
struct commit {
    struct put *put;
    struct object *result;
    uint64_t promised_version; /* that the client has received, or 0 */
};

static struct change change_of(const struct s3_request *request,
                               const struct put *put)
{
    return (struct change){
        .store = request->store,
        .bucket = request->bucket,
        .key = put->key,
        .condition = &put->condition,
        .slot = &put->slot,
    };
}

static enum s3_error check_condition(struct s3_request *request,
                                     const struct put *put)
{
    struct change change = change_of(request, put);
    int rc = change_look(&change);
    enum s3_error error = rc == 0
                              ? condition_check(&put->condition, change.current)
                              : s3_fail_errno(request, rc);

    arena_close(&change.arena);
    return error;
}

static void free_draft(void *draft)
{
    fs_draft_free(draft);
}

int put_find_slot(const struct s3_request *request,
                  const char *key,
                  uint64_t *ret_nearest,
                  unsigned *ret_slot)
{
    const struct store *store = request->store;
    struct tree tree = { store->client, request->bucket->info.ino };
    struct prefix_plan plan;
    size_t size;
    int rc = tree_find_nearest(tree, key, ret_nearest, &size);

    if (rc != -ENOENT) {
        *ret_slot = ino_slot(*ret_nearest);
        return rc;
    }
    plan = prefix_load_plan(store->prefixes, tree.root, key, size);
    *ret_slot =
        fs_whole_choose_slot(tree.client, *ret_nearest, plan.spread, plan.turn);
    return 0;
}

/* Choose the slot, and begin the file, if there is one, in the deepest
 * directory of the key that exists. */
static int begin_draft(const struct s3_request *request, struct put *put)
{
    uint64_t bucket = request->bucket->info.ino;
    uint64_t nearest = 0;
    int rc = -ENOENT;

    for (unsigned i = 0;
         i < STORE_ATTEMPTS_MAX && rc == -ENOENT && nearest != bucket; i++) {
        rc = put_find_slot(request, put->key, &nearest, &put->slot);
        if (rc == 0 && !key_is_folder(put->key)) {
            rc = fs_draft_new(request->store->client, nearest, &put->draft);
        }
    }
    prefix_load_add(request->store->prefixes, bucket, put->key);
    return rc;
}

int put_follow_class(const struct put *put)
{
    uint32_t cold = policy_cold(fs_draft_policy(put->draft));

    return put->record != nullptr && put->record->storage_class != 0 &&
                   cold != 0
               ? fs_draft_set_policy(put->draft, cold)
               : 0;
}

enum s3_error put_begin(struct s3_request *request, struct put *put)
{
    enum s3_error error = key_check(request, put->key);
    int rc;

    if (error == S3_OK && condition_is_set(&put->condition)) {
        error = check_condition(request, put);
    }
    if (error != S3_OK) {
        return error;
    }
    rc = begin_draft(request, put);
    if (rc != 0) {
        return rc == -ENOENT ? S3_NO_SUCH_BUCKET
                             : change_fail(request, put->key, rc);
    }
    if (key_is_folder(put->key)) {
        return S3_OK;
    }
    arena_defer(request->arena, free_draft, put->draft);
    fs_draft_set_slot(put->draft, put->slot);
    rc = put_follow_class(put);
    if (rc == 0 && put->encrypts) {
        rc = protection_encrypt_draft(request->store->client, put->draft);
    }
    return s3_fail_errno(request, rc);
}

enum s3_error put_charge(struct s3_request *request,
                         const struct put *put,
                         uint64_t size,
                         struct quota_charge **ret_charge)
{
    struct tree tree = { request->store->client, request->bucket->info.ino };
    struct fs_growth growth = { put->upload, 0, put->uid, put->gid, size };
    struct fs_name name = { .parent = tree.root };
    int rc = 0;

    *ret_charge = nullptr;
    if (!fs_whole_has_quotas(tree.client)) {
        return S3_OK;
    }
    if (put->key != nullptr) {
        rc = tree_find_parent(tree, put->key, &name);
        growth.directory = name.parent;
        growth.from = put->upload;
    }
    if (rc == 0 || rc == -ENOENT || rc == -ENOTDIR) {
        rc = fs_whole_charge(tree.client, &growth, ret_charge);
    }
    return s3_fail_errno(request, rc);
}

/* The body of a folder is stored in an annotation, which is never encrypted. */
static enum s3_error check_folder_is_plain(struct s3_request *request,
                                           const struct put *put)
{
    struct tree tree = { request->store->client, request->bucket->info.ino };
    struct fs_info directory;
    int rc = tree_stat_nearest(tree, put->key, &directory);

    if (rc != 0) {
        return rc == -ENOENT ? S3_NO_SUCH_BUCKET : s3_fail_errno(request, rc);
    }
    if (put->encrypts || protection_is_encrypted(&directory)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "A key that ends in a slash is a directory, and must be "
                       "empty where objects are encrypted.");
    }
    return S3_OK;
}

static enum s3_error write_folder(struct s3_request *request,
                                  ProtobufCBinaryData *body,
                                  const void *data,
                                  size_t size)
{
    if (size > PUT_FOLDER_SIZE_MAX - body->len) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "A key that ends in a slash is a directory, and cannot "
                       "have more than %u bytes.",
                       PUT_FOLDER_SIZE_MAX);
    }
    if (body->data == nullptr) {
        body->data = arena_alloc(request->arena, PUT_FOLDER_SIZE_MAX);
    }
    memcpy(body->data + body->len, data, size);
    body->len += size;
    return S3_OK;
}

enum s3_error put_write(struct s3_request *request,
                        struct put *put,
                        const void *data,
                        size_t size)
{
    if (put->draft == nullptr) {
        enum s3_error error =
            size > 0 ? check_folder_is_plain(request, put) : S3_OK;

        return error != S3_OK ? error
                              : write_folder(request, &put->record->folder_body,
                                             data, size);
    }
    return s3_fail_errno(request, fs_draft_write(put->draft, data, size));
}

static int attempt_folder(struct change *change, void *context)
{
    const struct commit *commit = context;
    const struct put *put = commit->put;
    struct fs_name directory;
    int rc = tree_make_parent(change_tree(change), put->key, put->uid, put->gid,
                              &put->slot, &directory);

    if (rc == 0) {
        rc = change_look(change);
    }
    if (rc == 0) {
        rc = change_check(change, change->current);
    }
    if (rc == 0) {
        put->record->folder_mtime_ns = clock_real_ns();
        rc = change_set_folder(change, put->record);
    }
    if (rc == 0) {
        object_describe_record(&change->occupant.info, put->record,
                               commit->result);
    }
    return rc;
}

static int publish(struct change *change,
                   const struct commit *commit,
                   struct fs_name name,
                   struct fs_condition condition)
{
    Gabion__S3__Annotation *annotation = annotation_new(&change->arena);
    const struct put *put = commit->put;
    struct fs_properties properties = {
        .mode = put->mode,
        .uid = put->uid,
        .gid = put->gid,
        .retention = put->retention,
    };
    struct fs_info info;
    int rc = protection_inherit(&change->arena, change->store->client,
                                name.parent, put->draft, &properties);

    if (rc != 0) {
        return rc;
    }
    put->record->key_hash = key_hash(put->key);
    put->record->cause = change->cause;
    put->record->admission->mode = properties.mode & ACCESSPERMS;
    annotation->object = put->record;
    properties.annotation = annotation_encode(&change->arena, annotation);
    rc = fs_draft_publish(put->draft, name, condition, &properties, &info);
    if (rc == 0) {
        object_describe_record(&info, put->record, commit->result);
    }
    return rc;
}

/* The version is locked from the moment at which it is visible. If it does not
 * get its entry in the history now, the key's next change adds that. */
static int publish_locked(struct change *change,
                          const struct commit *commit,
                          struct fs_name name,
                          struct fs_condition condition)
{
    int rc =
        versioning_pin(change, name.parent, &commit->put->retention.anchor);

    if (rc == 0) {
        rc = publish(change, commit, name, condition);
    }
    if (rc != 0) {
        return rc;
    }
    rc = FS_CONDITION_FAILED;
    for (unsigned i = 0; i < STORE_ATTEMPTS_MAX && store_is_conflict(rc); i++) {
        rc = versioning_archive(change);
    }
    return store_is_conflict(rc) ? -EIO : rc; /* the draft is used up */
}

static int attempt_file(struct change *change, void *context)
{
    const struct commit *commit = context;
    const struct put *put = commit->put;
    struct fs_condition condition = { .kind = FS_IF_ANY };
    bool has_history = change->mutex != nullptr;
    struct fs_name name;
    int rc = 0;

    if (has_history || condition_is_set(&put->condition)) {
        rc = change_look(change);
        if (rc == 0) {
            rc = change_check(change, change->current);
        }
        condition = change_unchanged(change);
    }
    if (rc == 0) {
        rc = change_make_name(change, put->uid, put->gid, &name);
    }
    if (rc == 0 && has_history) {
        rc =
            versioning_begin_put(change, commit->promised_version, put->record);
    }
    if (rc == 0) {
        rc = fs_retention_is_set(&put->retention)
                 ? publish_locked(change, commit, name, condition)
                 : publish(change, commit, name, condition);
    }
    if (rc == 0 && has_history) {
        versioning_finish(change);
    }
    return rc;
}

enum s3_error put_commit(struct s3_request *request,
                         struct put *put,
                         struct object *ret_object)
{
    struct change change = change_of(request, put);
    struct commit commit = { put, ret_object,
                             request->is_kept_alive ? put->announced_version
                                                    : 0 };
    struct quota_charge *charge = nullptr;
    enum s3_error error = key_check(request, put->key);

    object_admit(request->arena, request->bucket, put->record, put->mode,
                 put->uid);
    if (error == S3_OK) {
        error = retention_complete_put(request, put);
    }
    if (error == S3_OK) {
        error = put_charge(
            request, put, put->draft != nullptr ? fs_draft_size(put->draft) : 0,
            &charge);
    }
    if (error == S3_OK) {
        error = change_run(
            request, &change,
            key_is_folder(put->key) ? attempt_folder : attempt_file, &commit);
    }
    fs_whole_end_charge(charge);
    return error;
}
