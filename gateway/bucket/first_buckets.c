#include "gateway/bucket/first_buckets.h"

#include "common/log.h"

#include "gateway/access/access.h"
#include "gateway/access/owner.h"
#include "gateway/store/bucket.h"

static enum s3_error create(struct s3_request *request, const char *owner)
{
    Gabion__S3__Bucket *settings = access_default_bucket(request->arena);
    const char *name = request->bucket_name;
    struct fs_properties properties;
    enum s3_error error = bucket_load(request, name, &request->bucket);

    if (error != S3_NO_SUCH_BUCKET) {
        return error;
    }
    request->user = users_find_name(request, owner);
    if (request->user == nullptr) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "The S3 user %s does not exist.", owner);
    }
    error = access_new_bucket(request, settings, &properties);
    if (error == S3_OK) {
        error = owner_check_name(request, name);
    }
    if (error == S3_OK) {
        error = bucket_create(request, name, settings, properties);
    }
    if (error == S3_OK) {
        log_info("created a bucket bucket=%s owner=%s", name, owner);
    }
    /* Another gateway may have started at the same time. */
    if (error == S3_BUCKET_ALREADY_EXISTS &&
        bucket_load(request, name, &request->bucket) == S3_OK) {
        return S3_OK;
    }
    return error;
}

void first_buckets_create(struct store *store,
                          struct users *users,
                          const char *owner,
                          const char *const *names)
{
    for (; names != nullptr && *names != nullptr; names++) {
        struct arena arena = { 0 };
        struct http_request http = { .arena = &arena };
        struct s3_request request = { .http = &http,
                                      .arena = &arena,
                                      .store = store,
                                      .users = users,
                                      .bucket_name = *names };
        enum s3_error error = create(&request, owner);

        if (error != S3_OK) {
            log_warn("cannot create a bucket bucket=%s error=\"%s\"", *names,
                     s3_error_message(&request, error));
        }
        arena_close(&arena);
    }
}
