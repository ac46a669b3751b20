#include "gateway/dispatch.h"

#include <assert.h>

#include "gateway/access/access.h"
#include "gateway/access/handlers.h"
#include "gateway/auth/auth.h"
#include "gateway/auth/users.h"
#include "gateway/bucket/handlers.h"
#include "gateway/events/handlers.h"
#include "gateway/http/connection.h"
#include "gateway/lifecycle/handlers.h"
#include "gateway/lock/handlers.h"
#include "gateway/multipart/handlers.h"
#include "gateway/object/handlers.h"
#include "gateway/protocol/route.h"
#include "gateway/store/bucket.h"
#include "gateway/sts/sts.h"

static s3_handler *const handlers[S3_OP_COUNT] = {
    [S3_OP_PREFLIGHT] = handle_preflight,
    [S3_OP_LIST_BUCKETS] = handle_list_buckets,
    [S3_OP_CREATE_BUCKET] = handle_create_bucket,
    [S3_OP_DELETE_BUCKET] = handle_delete_bucket_with_events,
    [S3_OP_HEAD_BUCKET] = handle_head_bucket,
    [S3_OP_GET_BUCKET_LOCATION] = handle_get_bucket_location,
    [S3_OP_LIST_OBJECTS] = handle_list_objects,
    [S3_OP_LIST_OBJECTS_V2] = handle_list_objects_v2,
    [S3_OP_LIST_OBJECT_VERSIONS] = handle_list_object_versions,
    [S3_OP_LIST_MULTIPART_UPLOADS] = handle_list_multipart_uploads,
    [S3_OP_DELETE_OBJECTS] = handle_delete_objects,
    [S3_OP_POST_OBJECT] = handle_post_object,
    [S3_OP_GET_BUCKET_VERSIONING] = handle_get_bucket_versioning,
    [S3_OP_PUT_BUCKET_VERSIONING] = handle_put_bucket_versioning,
    [S3_OP_GET_OBJECT_LOCK_CONFIGURATION] =
        handle_get_object_lock_configuration,
    [S3_OP_PUT_OBJECT_LOCK_CONFIGURATION] = handle_put_object_lock_with_mounts,
    [S3_OP_GET_BUCKET_NOTIFICATION] = handle_get_bucket_notification,
    [S3_OP_PUT_BUCKET_NOTIFICATION] = handle_put_bucket_notification,
    [S3_OP_GET_BUCKET_LIFECYCLE] = handle_get_bucket_lifecycle,
    [S3_OP_PUT_BUCKET_LIFECYCLE] = handle_put_bucket_lifecycle,
    [S3_OP_DELETE_BUCKET_LIFECYCLE] = handle_delete_bucket_lifecycle,
    [S3_OP_GET_BUCKET_TAGGING] = handle_get_bucket_tagging,
    [S3_OP_PUT_BUCKET_TAGGING] = handle_put_bucket_tagging,
    [S3_OP_DELETE_BUCKET_TAGGING] = handle_delete_bucket_tagging,
    [S3_OP_GET_BUCKET_ENCRYPTION] = handle_get_bucket_encryption,
    [S3_OP_PUT_BUCKET_ENCRYPTION] = handle_put_bucket_encryption,
    [S3_OP_DELETE_BUCKET_ENCRYPTION] = handle_delete_bucket_encryption,
    [S3_OP_GET_BUCKET_ACL] = handle_get_bucket_acl,
    [S3_OP_PUT_BUCKET_ACL] = handle_put_bucket_acl,
    [S3_OP_GET_BUCKET_POLICY] = handle_get_bucket_policy,
    [S3_OP_PUT_BUCKET_POLICY] = handle_put_bucket_policy,
    [S3_OP_DELETE_BUCKET_POLICY] = handle_delete_bucket_policy,
    [S3_OP_GET_BUCKET_POLICY_STATUS] = handle_get_bucket_policy_status,
    [S3_OP_GET_BUCKET_CORS] = handle_get_bucket_cors,
    [S3_OP_PUT_BUCKET_CORS] = handle_put_bucket_cors,
    [S3_OP_DELETE_BUCKET_CORS] = handle_delete_bucket_cors,
    [S3_OP_GET_PUBLIC_ACCESS_BLOCK] = handle_get_public_access_block,
    [S3_OP_PUT_PUBLIC_ACCESS_BLOCK] = handle_put_public_access_block,
    [S3_OP_DELETE_PUBLIC_ACCESS_BLOCK] = handle_delete_public_access_block,
    [S3_OP_GET_BUCKET_OWNERSHIP_CONTROLS] =
        handle_get_bucket_ownership_controls,
    [S3_OP_PUT_BUCKET_OWNERSHIP_CONTROLS] =
        handle_put_bucket_ownership_controls,
    [S3_OP_DELETE_BUCKET_OWNERSHIP_CONTROLS] =
        handle_delete_bucket_ownership_controls,
    [S3_OP_PUT_OBJECT] = handle_put_object,
    [S3_OP_COPY_OBJECT] = handle_copy_object,
    [S3_OP_GET_OBJECT] = handle_get_object,
    [S3_OP_HEAD_OBJECT] = handle_get_object,
    [S3_OP_DELETE_OBJECT] = handle_delete_object,
    [S3_OP_GET_OBJECT_ATTRIBUTES] = handle_get_object_attributes,
    [S3_OP_RESTORE_OBJECT] = handle_restore_object,
    [S3_OP_GET_OBJECT_TAGGING] = handle_get_object_tagging,
    [S3_OP_PUT_OBJECT_TAGGING] = handle_put_object_tagging,
    [S3_OP_DELETE_OBJECT_TAGGING] = handle_delete_object_tagging,
    [S3_OP_GET_OBJECT_ACL] = handle_get_object_acl,
    [S3_OP_PUT_OBJECT_ACL] = handle_put_object_acl,
    [S3_OP_GET_OBJECT_RETENTION] = handle_get_object_retention,
    [S3_OP_PUT_OBJECT_RETENTION] = handle_put_object_retention,
    [S3_OP_GET_OBJECT_LEGAL_HOLD] = handle_get_object_legal_hold,
    [S3_OP_PUT_OBJECT_LEGAL_HOLD] = handle_put_object_legal_hold,
    [S3_OP_CREATE_MULTIPART_UPLOAD] = handle_create_multipart_upload,
    [S3_OP_UPLOAD_PART] = handle_upload_part,
    [S3_OP_UPLOAD_PART_COPY] = handle_upload_part_copy,
    [S3_OP_COMPLETE_MULTIPART_UPLOAD] = handle_complete_multipart_upload,
    [S3_OP_ABORT_MULTIPART_UPLOAD] = handle_abort_multipart_upload,
    [S3_OP_LIST_PARTS] = handle_list_parts,
};

static enum s3_error admit(struct s3_request *request, const char *region)
{
    enum s3_error error;

    /* Browsers send no credentials with a preflight request. */
    if (request->operation == S3_OP_PREFLIGHT) {
        return S3_OK;
    }
    error = auth_request(request, region);
    if (error == S3_OK) {
        error = users_admit(request);
    }
    return error == S3_OK ? s3_refuse_unsupported(request) : error;
}

static enum s3_error load_bucket(struct s3_request *request)
{
    enum s3_error error = S3_OK;

    if (request->bucket_name != nullptr &&
        request->operation != S3_OP_CREATE_BUCKET) {
        error = bucket_load(request, request->bucket_name, &request->bucket);
    }
    if (error == S3_OK || error == S3_NO_SUCH_BUCKET) {
        add_cors_headers(request);
    }
    /* The default origins may create the bucket, or learn that it is missing.
     */
    if (error == S3_NO_SUCH_BUCKET && request->operation == S3_OP_PREFLIGHT &&
        request->default_cors != nullptr) {
        return S3_OK;
    }
    return error;
}

/* A browser shows a refusal to a script only if it has CORS headers. A failure
 * to add them must not change the refusal, so this works on a copy. */
static void add_cors_headers_to_refusal(const struct s3_request *request)
{
    if (http_header(request->http, "origin") != nullptr) {
        struct s3_request *copy =
            ARENA_NEW(request->arena, struct s3_request, 1);

        *copy = *request;
        copy->error_details = nullptr;
        (void)load_bucket(copy);
    }
}

/* Signed requests may have all connections, so only the others claim theirs. */
static enum s3_error claim_connection(struct s3_request *request,
                                      struct quota *connections)
{
    bool is_signed = request->user != nullptr;

    if (!is_signed && !quota_claim(connections, request, 1)) {
        return s3_fail(request, S3_SLOW_DOWN,
                       "Too many anonymous requests are in progress.");
    }
    connection_set_state(request->http->connection,
                         is_signed ? CONNECTION_SIGNED : CONNECTION_ANONYMOUS);
    return S3_OK;
}

static enum s3_error dispatch_sts(struct s3_request *request,
                                  struct quota *connections)
{
    struct sts_call call;
    enum s3_error error = sts_admit(request, &call);

    if (error == S3_OK) {
        error = claim_connection(request, connections);
    }
    return error == S3_OK ? sts_handle(request, &call) : error;
}

enum s3_error dispatch(struct s3_request *request,
                       const struct gateway_options *options,
                       struct quota *connections,
                       struct memory_pool *memory)
{
    enum s3_error error;

    if (s3_operation_is_sts(request->operation)) {
        return dispatch_sts(request, connections);
    }
    assert(handlers[request->operation]);
    error = admit(request, options->region);
    if (error != S3_OK) {
        add_cors_headers_to_refusal(request);
        return error;
    }
    error = load_bucket(request);
    if (error == S3_OK) {
        error = access_authorize(request);
    }
    if (error == S3_OK) {
        error = claim_connection(request, connections);
    }
    if (error == S3_OK) {
        error = memory_reserve_on_demand(memory, request);
    }
    return error == S3_OK ? handlers[request->operation](request) : error;
}
