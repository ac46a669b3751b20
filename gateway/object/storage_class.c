#include "gateway/object/storage_class.h"

#include <errno.h>
#include <string.h>

#include "common/object/policy.h"

#include "gateway/store/tree.h"

constexpr unsigned FIRST_ARCHIVE = 5;
constexpr unsigned N_CLASSES = 7;

const char *storage_class_name(uint32_t storage_class)
{
    static const char *const names[N_CLASSES] = {
        "STANDARD",     "STANDARD_IA", "INTELLIGENT_TIERING",
        "ONEZONE_IA",   "GLACIER_IR",  [FIRST_ARCHIVE] = "GLACIER",
        "DEEP_ARCHIVE",
    };

    return names[storage_class < N_CLASSES ? storage_class
                                           : STORAGE_CLASS_STANDARD];
}

bool storage_class_is_archive(uint32_t storage_class)
{
    return storage_class >= FIRST_ARCHIVE;
}

static enum s3_error check_tiers(struct s3_request *request,
                                 const char *name,
                                 const char *key)
{
    struct tree tree = { request->store->client, request->bucket->info.ino };
    struct fs_info directory = request->bucket->info;
    int rc = key != nullptr ? tree_stat_nearest(tree, key, &directory) : 0;

    if (rc != 0) {
        return rc == -ENOENT ? S3_NO_SUCH_BUCKET : s3_fail_errno(request, rc);
    }
    if (!policy_has_tiers(directory.policy)) {
        return s3_fail(
            request, S3_INVALID_STORAGE_CLASS,
            "The storage class %s needs a cold policy, which an administrator "
            "can give the bucket with gabion policy --cold -R.",
            name);
    }
    return S3_OK;
}

enum s3_error storage_class_parse(struct s3_request *request,
                                  const char *name,
                                  const char *key,
                                  uint32_t *ret_class)
{
    for (uint32_t i = 0; i < N_CLASSES; i++) {
        if (strcmp(name, storage_class_name(i)) == 0) {
            *ret_class = i;
            return i == STORAGE_CLASS_STANDARD
                       ? S3_OK
                       : check_tiers(request, name, key);
        }
    }
    return s3_fail(request, S3_INVALID_STORAGE_CLASS,
                   "\"%s\" is not a supported storage class.", name);
}

void storage_class_reply(struct s3_request *request,
                         const struct object *object)
{
    if (object->storage_class != STORAGE_CLASS_STANDARD) {
        http_set_header(request->http, "x-amz-storage-class",
                        storage_class_name(object->storage_class));
    }
    /* Without this, clients would wait for a restore. */
    if (storage_class_is_archive(object->storage_class)) {
        http_set_header(request->http, "x-amz-restore",
                        "ongoing-request=\"false\"");
    }
}
