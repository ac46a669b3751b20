#include "gateway/access/sharing.h"

#include "gateway/access/decision.h"
#include "gateway/access/owner.h"
#include "gateway/access/s3_acl.h"

/* The work for each bucket. It is far less than a request may spend, because
 * any user can create buckets whose policies use it up. */
constexpr int64_t BUCKET_STEPS_MAX = INT64_C(128) << 10;

bool sharing_includes(const struct s3_request *request,
                      const struct bucket *bucket)
{
    struct arena arena = { 0 }; /* the request's would grow with each bucket */
    struct s3_request scratch = *request;
    Gabion__S3__Bucket settings = *bucket->settings;
    struct bucket closed = *bucket;
    struct query query = { .request = &scratch,
                           .operation = S3_OP_LIST_OBJECTS,
                           .bucket = &closed,
                           .prefix = "",
                           .ignores_public = true };
    bool is_shared;

    scratch.arena = &arena;
    scratch.n_policy_steps = BUCKET_POLICY_STEPS_MAX - BUCKET_STEPS_MAX;
    settings.public_access_block |= IGNORE_PUBLIC_ACLS;
    closed.settings = &settings;
    is_shared = decide(&query) == DECISION_ALLOWED;
    if (!is_shared) {
        query.operation = S3_OP_GET_BUCKET_LOCATION;
        query.prefix = nullptr;
        is_shared = decide(&query) == DECISION_ALLOWED;
    }
    is_shared = is_shared && owner_check_path(&scratch, bucket) == S3_OK;
    arena_close(&arena);
    return is_shared;
}
