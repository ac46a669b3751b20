/* The sections [bucket] of `gabion s3 apply`. They go through the gateway's
 * store, so they need no running gateway, and no policy can refuse them. */
#include <errno.h>
#include <string.h>

#include "ctl/identity/client.h"
#include "ctl/server/server_tasks.h"

#include "gateway/access/access.h"
#include "gateway/access/decision.h"
#include "gateway/access/policy_users.h"
#include "gateway/access/s3_acl.h"
#include "gateway/auth/users.h"
#include "gateway/events/default_lock.h"
#include "gateway/store/protection.h"
#include "gateway/store/retention.h"
#include "transfer/s3/apply.h"
#include "transfer/s3/bucket_settings.h"

/* The pointers are borrowed. */
struct bucket_edit {
    struct apply *apply;
    const struct s3_section *section;
    struct text *changes;
    const struct s3_value *owner; /* NULL: the section names none */
    bool is_new;
    int rc; /* of the last attempt, whose message is set */
};

static void set_owner(const struct bucket_edit *edit, Gabion__S3__Acl *acl)
{
    const struct cluster_client_entry *client;
    bool exists = client_find(edit->apply->call.map, edit->owner->text, &client,
                              nullptr) == 0;

    if (!exists || acl->owner != client->id) {
        text_printf(edit->changes, "bucket %s: set owner = %s\n",
                    edit->section->name, edit->owner->text);
    }
    if (exists) {
        acl->owner = client->id;
    }
}

/* Block what CreateBucket blocks, except the public policy that the section
 * asks for. */
static void block_by_default(struct s3_request *request, struct bucket *bucket)
{
    const struct bucket_policy *policy = decision_policy(request, bucket);
    uint32_t bits = access_default_bucket(request->arena)->public_access_block;

    if (policy != nullptr && bucket_policy_is_public(policy)) {
        bits &= ~(uint32_t)(BLOCK_PUBLIC_POLICY | RESTRICT_PUBLIC_BUCKETS);
    }
    bucket->settings->has_public_access_block = true;
    bucket->settings->public_access_block = bits;
}

/* A policy_users_admits_cb. */
static bool has_section(const void *file, const char *name)
{
    return s3_file_find(file, S3_KIND_USER, name) != nullptr;
}

static void bind_policy(struct s3_request *request,
                        const struct bucket_edit *edit,
                        const char *old_text)
{
    struct bucket *bucket = request->bucket;

    if (s3_file_get(edit->section, "policy") != nullptr &&
        policy_users_bind(request, bucket, old_text, has_section,
                          edit->apply->file)) {
        text_printf(edit->changes,
                    "bucket %s: apply the policy to the users that were added "
                    "again\n",
                    bucket->name);
    }
}

/* A bucket_edit_cb, which lists the changes afresh on each attempt. */
static enum s3_error edit_bucket(struct s3_request *request,
                                 struct bucket *bucket,
                                 void *context)
{
    struct bucket_edit *edit = context;
    const Gabion__S3__Bucket *settings = bucket->settings;
    const char *old_policy = settings->policy;
    bool was_encrypting = settings->encrypts;
    enum s3_error error = S3_OK;

    request->bucket = bucket;
    *edit->changes = (struct text){ .arena = request->arena };
    if (edit->is_new) {
        text_printf(edit->changes, "bucket %s: create\n", bucket->name);
    }
    if (edit->owner != nullptr) {
        set_owner(edit, settings->acl);
    }
    edit->rc = bucket_settings_edit(request, edit->apply->file, edit->section,
                                    edit->changes);
    if (edit->rc != 0) {
        return S3_INVALID_ARGUMENT;
    }
    if (edit->is_new &&
        s3_file_get(edit->section, "public_access_block") == nullptr) {
        block_by_default(request, bucket);
    }
    bind_policy(request, edit, old_policy);
    if (settings->encrypts && !was_encrypting) {
        error = protection_admit_encryption(request);
    }
    return error;
}

/* The directory is encrypted before the setting is stored, as the gateway does
 * it, so that the next run completes an interrupted one. */
static enum s3_error edit_and_encrypt(struct s3_request *request,
                                      struct bucket *bucket,
                                      void *context)
{
    bool had_default = retention_has_default(bucket->settings);
    enum s3_error error = edit_bucket(request, bucket, context);

    if (error == S3_OK && !had_default) {
        error = default_lock_mark(request, bucket, nullptr);
    }
    if (error == S3_OK && bucket->settings->encrypts) {
        error = s3_fail_errno(
            request, protection_encrypt(request->store->client, &bucket->info));
    }
    return error;
}

static const char *new_owner(const struct bucket_edit *edit)
{
    return edit->owner != nullptr ? edit->owner->text : SERVER_S3_USER;
}

/* Create the bucket with all its settings, so that no object is ever stored
 * without its lock or encryption. */
static enum s3_error create(struct s3_request *request,
                            struct bucket_edit *edit)
{
    Gabion__S3__Bucket *settings = request->bucket->settings;
    struct fs_properties properties;
    enum s3_error error;

    request->user = users_find_name(request, new_owner(edit));
    if (request->user == nullptr) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "Its owner has been removed meanwhile.");
    }
    error = access_new_bucket(request, settings, &properties);
    if (error == S3_OK) {
        error =
            bucket_create(request, request->bucket_name, settings, properties);
    }
    if (error == S3_OK && settings->encrypts) {
        error = bucket_load(request, request->bucket_name, &request->bucket);
    }
    if (error == S3_OK && settings->encrypts) {
        error =
            s3_fail_errno(request, protection_encrypt(request->store->client,
                                                      &request->bucket->info));
    }
    return error;
}

static int check_owner(const struct bucket_edit *edit)
{
    const struct s3_file *file = edit->apply->file;

    if ((edit->owner == nullptr && !edit->is_new) ||
        apply_has_user(edit->apply, new_owner(edit))) {
        return 0;
    }
    if (edit->owner == nullptr) {
        return s3_file_fail(file, edit->section->line,
                            "the new bucket '%s' needs an owner, because there "
                            "is no S3 user " SERVER_S3_USER,
                            edit->section->name);
    }
    return s3_file_fail(file, edit->owner->line,
                        "the S3 user '%s' does not exist: add a section for it",
                        edit->owner->text);
}

/* Whether a run was interrupted between the two steps of create(). */
static bool lacks_encryption(const struct bucket_edit *edit,
                             const struct bucket *bucket)
{
    return !edit->is_new &&
           s3_file_get(edit->section, "encryption") != nullptr &&
           bucket->settings->encrypts &&
           !protection_is_encrypted(&bucket->info);
}

int apply_bucket(struct apply *apply,
                 const struct s3_section *section,
                 struct text *changes)
{
    struct http_request http = { .arena = changes->arena };
    struct s3_request request = { .http = &http,
                                  .arena = changes->arena,
                                  .store = apply->store,
                                  .users = apply->users,
                                  .bucket_name = section->name };
    struct bucket_edit edit = { .apply = apply,
                                .section = section,
                                .changes = changes,
                                .owner = s3_file_get(section, "owner") };
    struct bucket *bucket = nullptr;
    enum s3_error error = bucket_load(&request, section->name, &bucket);

    edit.is_new = error == S3_NO_SUCH_BUCKET;
    if (edit.is_new) {
        bucket = ARENA_NEW(request.arena, struct bucket, 1);
        bucket->name = section->name;
        bucket->settings = annotation_new_bucket(request.arena);
        error = S3_OK;
    }
    if (check_owner(&edit) != 0) {
        return -EINVAL;
    }
    if (edit.is_new) {
        const char *root = apply->store->path;
        int rc = apply_check_directory(apply, section->line,
                                       arena_printf(request.arena, "%s%s/%s",
                                                    *root != '\0' ? "/" : "",
                                                    root, section->name));

        if (rc != 0) {
            return rc;
        }
    }
    if (error == S3_OK) {
        error = edit_bucket(&request, bucket, &edit);
    }
    if (error == S3_OK && apply->is_saving &&
        (changes->size > 0 || lacks_encryption(&edit, bucket))) {
        error = edit.is_new ? create(&request, &edit)
                            : bucket_update(&request, edit_and_encrypt, &edit);
    }
    if (error == S3_OK && apply->is_saving && changes->size > 0) {
        error = s3_fail_errno(
            &request, default_lock_begin(apply->store, bucket->settings));
    }
    if (error == S3_OK || edit.rc != 0) {
        return edit.rc;
    }
    errmsg_set(apply->file->msg, "%s:%u: bucket %s: %s", apply->file->path,
               section->line, section->name, s3_error_message(&request, error));
    return error == S3_SERVICE_UNAVAILABLE ? -EHOSTUNREACH : -EIO;
}
