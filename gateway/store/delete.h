/* Deletion of objects and versions. */
#pragma once

#include <stdbool.h>

#include "gateway/store/condition.h"
#include "gateway/store/object.h"

struct deletion {
    struct object_name name;
    struct condition condition; /* holds if there is nothing to delete */
    uint64_t owner;             /* of a new delete marker, as in an Acl */
};

/* The version that was removed, or the delete marker that was created. */
struct deletion_result {
    char version_id[OBJECT_VERSION_ID_SIZE]; /* "": neither */
    bool is_delete_marker;
};

/* Delete an object or one version of it, atomically with the condition. In a
 * bucket with versioning, a deletion without a version id creates a delete
 * marker. It is no error if the object or version does not exist. Directories
 * that existed only for this key are removed.
 *
 * Errors: those of key_check(); S3_PRECONDITION_FAILED; S3_INVALID_ARGUMENT the
 *         version id is malformed; S3_KEY_CONFLICT the version that would
 *         become the latest cannot have its path */
MUST_CHECK enum s3_error delete_object(struct s3_request *request,
                                       const struct deletion *deletion,
                                       struct deletion_result *ret_result);
