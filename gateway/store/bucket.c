#include "gateway/store/bucket.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"

#include "client/annotation/history_name.h"
#include "gateway/store/key.h"
#include "gateway/store/tree.h"

constexpr int RESERVED_MODE = 0700;
constexpr unsigned RESERVED_PATH_SIZE = 64;

static enum s3_error fail(struct s3_request *request, int rc)
{
    return rc == -ENOENT || rc == -ENOTDIR ? S3_NO_SUCH_BUCKET
                                           : s3_fail_errno(request, rc);
}

static void drop_closed_grants(Gabion__S3__Acl *acl, mode_t mode)
{
    size_t n = acl->n_grant;

    acl->n_grant = 0;
    for (size_t i = 0; i < n; i++) {
        if ((annotation_public_mode(acl->grant[i]) & ~mode) == 0) {
            acl->grant[acl->n_grant++] = acl->grant[i];
        }
    }
}

/* Set the settings from `bucket->info`, which moves into the arena. */
static int decode(struct arena *arena,
                  struct bucket *bucket,
                  Gabion__S3__Annotation **ret_annotation)
{
    Gabion__S3__Annotation *annotation;
    int rc;

    annotation_adopt(arena, &bucket->info);
    if (!S_ISDIR(bucket->info.mode)) {
        return -ENOTDIR;
    }
    rc = annotation_decode(arena, bucket->info.annotation, &annotation);
    if (rc != 0) {
        return rc;
    }
    if (annotation->bucket == nullptr) {
        annotation->bucket = annotation_new_bucket(arena);
    }
    bucket->settings = annotation->bucket;
    drop_closed_grants(bucket->settings->acl, bucket->info.mode);
    *ret_annotation = annotation;
    return 0;
}

enum s3_error bucket_load(struct s3_request *request,
                          const char *name,
                          struct bucket **ret_bucket)
{
    struct bucket *bucket = ARENA_NEW(request->arena, struct bucket, 1);
    Gabion__S3__Annotation *annotation;
    int rc;

    if (key_defect(name) != nullptr || strchr(name, '/') != nullptr) {
        return S3_NO_SUCH_BUCKET;
    }
    bucket->name = name;
    rc = store_find_root(request->store, &bucket->parent);
    if (rc == 0) {
        rc = fs_whole_lookup(request->store->client,
                             (struct fs_name){ bucket->parent, name },
                             &bucket->info);
    }
    if (rc == 0) {
        rc = decode(request->arena, bucket, &annotation);
    }
    if (rc != 0) {
        return fail(request, rc);
    }
    *ret_bucket = bucket;
    return S3_OK;
}

/* Read the bucket again by its inode, because the request was not authorized
 * for another bucket of the same name. */
static int reload(struct arena *arena,
                  const struct store *store,
                  struct bucket *bucket,
                  Gabion__S3__Annotation **ret_annotation)
{
    int rc = fs_whole_stat(store->client, bucket->info.ino, &bucket->info);

    return rc != 0 ? rc : decode(arena, bucket, ret_annotation);
}

bool bucket_has_versions(const struct bucket *bucket)
{
    return bucket->settings->versioning !=
           GABION__S3__BUCKET__VERSIONING__UNVERSIONED;
}

int bucket_get_versioning(const struct store *store,
                          const struct bucket *bucket,
                          Gabion__S3__Bucket__Versioning *ret_versioning)
{
    struct bucket fresh = *bucket;
    Gabion__S3__Annotation *annotation;
    struct arena arena = { 0 };
    int rc = reload(&arena, store, &fresh, &annotation);

    if (rc == 0) {
        *ret_versioning = fresh.settings->versioning;
    }
    arena_close(&arena);
    return rc;
}

enum s3_error bucket_create(struct s3_request *request,
                            const char *name,
                            Gabion__S3__Bucket *settings,
                            struct fs_properties properties)
{
    Gabion__S3__Annotation *annotation = annotation_new(request->arena);
    struct fs_name entry = { .name = name };
    struct bucket *bucket = nullptr;
    int rc = store_make_root(request->store, &entry.parent);

    settings->created_ns = clock_real_ns();
    annotation->bucket = settings;
    properties.annotation = annotation_encode(request->arena, annotation);
    if (rc == 0) {
        rc = fs_whole_mkdir(request->store->client, entry, &properties, nullptr,
                            nullptr);
    }
    if (rc == 0 &&
        settings->versioning != GABION__S3__BUCKET__VERSIONING__UNVERSIONED &&
        bucket_load(request, name, &bucket) == S3_OK) {
        assert(bucket != nullptr);
        (void)!bucket_begin_history(request->store, bucket);
    }
    if (rc == -EEXIST) {
        return S3_BUCKET_ALREADY_EXISTS;
    }
    return s3_fail_errno(request, rc);
}

enum s3_error bucket_update(struct s3_request *request,
                            bucket_edit_cb *edit,
                            void *context)
{
    for (unsigned i = 0; i < STORE_ATTEMPTS_MAX; i++) {
        struct bucket bucket = *request->bucket;
        Gabion__S3__Annotation *annotation;
        enum s3_error error;
        struct fs_info before;
        bool had_versions;
        int rc = reload(request->arena, request->store, &bucket, &annotation);

        if (rc != 0) {
            return fail(request, rc);
        }
        before = bucket.info;
        had_versions = bucket_has_versions(&bucket);
        bucket.settings->created_ns = bucket_created_ns(&bucket);
        error = edit(request, &bucket, context);
        if (error != S3_OK) {
            return error;
        }
        rc = annotation_replace(request->store->client, &before, annotation,
                                bucket.info.mode);
        if (rc == 0 && !had_versions) {
            (void)!bucket_begin_history(request->store, &bucket);
        }
        if (rc != FS_CONDITION_FAILED) {
            return rc == 0 ? S3_OK : fail(request, rc);
        }
    }
    return S3_OPERATION_ABORTED;
}

int64_t bucket_created_ns(const struct bucket *bucket)
{
    const struct fs_info *info = &bucket->info;

    if (bucket->settings->created_ns != 0) {
        return bucket->settings->created_ns;
    }
    return info->mtime_ns < info->ctime_ns ? info->mtime_ns : info->ctime_ns;
}

int64_t bucket_identity(const struct bucket *bucket)
{
    return bucket->settings->acl->owner != 0 ? bucket->settings->created_ns : 0;
}

static size_t reserved_path(const char *name, char ret_path[RESERVED_PATH_SIZE])
{
    (void)snprintf(ret_path, RESERVED_PATH_SIZE, "%s/%s", STORE_RESERVED_NAME,
                   name);
    return strlen(ret_path);
}

int bucket_find_reserved(const struct store *store,
                         uint64_t bucket_ino,
                         const char *name,
                         uint64_t *ret_ino)
{
    char path[RESERVED_PATH_SIZE];
    size_t length = reserved_path(name, path);
    int rc = fs_whole_walk(store->client, bucket_ino, path, length, ret_ino);

    return rc == -ENOTDIR ? -ENOENT : rc;
}

int bucket_make_reserved(const struct store *store,
                         const struct bucket *bucket,
                         const char *name,
                         uint64_t *ret_ino)
{
    struct fs_properties properties = {
        .mode = RESERVED_MODE,
        .uid = bucket->info.uid,
        .gid = bucket->info.gid,
    };
    char path[RESERVED_PATH_SIZE];
    size_t length = reserved_path(name, path);

    return tree_make((struct tree){ store->client, bucket->info.ino }, path,
                     length, &properties, ret_ino);
}

int bucket_begin_history(const struct store *store, const struct bucket *bucket)
{
    uint64_t ino;

    return bucket_has_versions(bucket)
               ? bucket_make_reserved(store, bucket, HISTORY_DIRECTORY, &ino)
               : 0;
}

void bucket_prune_reserved(const struct store *store,
                           uint64_t bucket_ino,
                           const char *name)
{
    struct fs_name outer = { bucket_ino, STORE_RESERVED_NAME };
    struct fs_name inner = { .name = name };
    int rc = fs_whole_walk(store->client, bucket_ino, outer.name,
                           strlen(outer.name), &inner.parent);

    if (rc == 0) {
        rc = fs_whole_rmdir(store->client, inner, nullptr);
    }
    if (rc == 0) {
        rc = fs_whole_rmdir(store->client, outer, nullptr);
    }
    (void)rc;
}
