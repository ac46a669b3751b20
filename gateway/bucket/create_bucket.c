/* CreateBucket. */
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/access/owner.h"
#include "gateway/bucket/bucket_name.h"
#include "gateway/bucket/handlers.h"
#include "gateway/bucket/location.h"
#include "gateway/lock/bucket_lock.h"
#include "gateway/protocol/reply.h"

/* Decide the response for a name that is taken. As in S3, an owner may repeat
 * the creation of a bucket in the default region. Nothing changes then, so this
 * is no success if the request or the bucket has settings for access. */
static enum s3_error check_existing(struct s3_request *request,
                                    const Gabion__S3__Bucket *wanted)
{
    struct bucket *bucket;
    enum s3_error error = bucket_load(request, request->bucket_name, &bucket);

    if (error == S3_NO_SUCH_BUCKET) {
        return s3_fail(request, S3_BUCKET_ALREADY_EXISTS,
                       "The name is taken by a file, by a bucket that is being "
                       "deleted, or by the --path of another S3 user.");
    }
    if (error != S3_OK) {
        return error;
    }
    if (!access_owns_bucket(request, bucket) || wanted->acl->explicit_grants ||
        bucket->settings->acl->explicit_grants) {
        return S3_BUCKET_ALREADY_EXISTS;
    }
    if (wanted->location[0] != '\0' || wanted->n_tags > 0 ||
        wanted->ownership != bucket->settings->ownership ||
        (wanted->object_lock != nullptr &&
         bucket->settings->object_lock == nullptr) ||
        strcmp(location_region(request, bucket), LOCATION_DEFAULT) != 0) {
        return S3_BUCKET_ALREADY_OWNED_BY_YOU;
    }
    return S3_OK;
}

enum s3_error handle_create_bucket(struct s3_request *request)
{
    const char *name = request->bucket_name;
    const char *defect = bucket_name_defect(name);
    Gabion__S3__Bucket *settings = access_default_bucket(request->arena);
    struct fs_properties properties;
    enum s3_error error;

    if (defect != nullptr) {
        return s3_fail(request, S3_INVALID_BUCKET_NAME, "A bucket name %s.",
                       defect);
    }
    error = access_new_bucket(request, settings, &properties);
    if (error == S3_OK) {
        error = bucket_lock_parse_new(request, settings);
    }
    if (error == S3_OK) {
        error = location_read(request, settings);
    }
    if (error != S3_OK) {
        return error;
    }
    error = owner_check_name(request, name);
    if (error == S3_OK) {
        error = bucket_create(request, name, settings, properties);
    }
    if (error == S3_BUCKET_ALREADY_EXISTS) {
        error = check_existing(request, settings);
    }
    if (error != S3_OK) {
        return error;
    }
    http_set_headerf(request->http, "Location", "/%s", name);
    return s3_reply_empty(request, 200);
}
