/* Deletion of objects and versions. */
#pragma once

#include <stddef.h>

#include "gateway/store/condition.h"
#include "gateway/store/object.h"

/* The delete marker that was created, or the version that was removed. */
struct deletion_result {
    char version_id[OBJECT_VERSION_ID_SIZE]; /* "": neither */
    bool is_delete_marker;
};

struct deletion {
    struct object_name name;    /* in `request->bucket` */
    struct condition condition; /* holds if there is nothing to delete */
    uint64_t owner;             /* of a new delete marker, as in an Acl */

    enum s3_error error; /* unless this is S3_OK at first, nothing is done */
    struct deletion_result result; /* zeroed at first */

    bool bypasses_governance; /* set by the caller */
};

/* Delete objects or single versions, each atomically with its condition. In a
 * bucket with versioning, a deletion without a version id creates a delete
 * marker. It is no error if the object or version does not exist. Directories
 * that existed only for these keys are removed. Between two deletions, this
 * keeps the client waiting with s3_keep_alive().
 *
 * Errors of each deletion: those of object_check_name();
 *         S3_ACCESS_DENIED the version is locked;
 *         S3_PRECONDITION_FAILED; S3_NO_SUCH_BUCKET; S3_KEY_CONFLICT the
 * version that would become the latest cannot have its path */
void delete_objects(struct s3_request *request,
                    struct deletion *deletions,
                    size_t n_deletions);
