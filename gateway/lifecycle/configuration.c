/* GetBucketLifecycleConfiguration, PutBucketLifecycleConfiguration and
 * DeleteBucketLifecycle. */
#include <errno.h>
#include <sys/random.h>

#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/lifecycle/handlers.h"
#include "gateway/lifecycle/lifecycle.h"
#include "gateway/lifecycle/rules.h"
#include "gateway/protocol/reply.h"

#define MINIMUM_HEADER "x-amz-transition-default-minimum-object-size"

static void set_transition_header(struct s3_request *request,
                                  const Gabion__S3__Lifecycle *lifecycle)
{
    http_set_header(request->http, MINIMUM_HEADER,
                    lifecycle->is_minimum_by_class ? RULES_MINIMUM_BY_CLASS
                                                   : RULES_MINIMUM_DEFAULT);
}

enum s3_error handle_get_bucket_lifecycle(struct s3_request *request)
{
    const Gabion__S3__Lifecycle *lifecycle =
        request->bucket->settings->lifecycle;
    struct xml_writer xml;

    if (lifecycle == nullptr) {
        return S3_NO_SUCH_LIFECYCLE_CONFIGURATION;
    }
    set_transition_header(request, lifecycle);
    xml_begin(&xml, request->arena, "LifecycleConfiguration");
    rules_write(&xml, lifecycle);
    return s3_reply_xml(request, &xml);
}

static enum s3_error set_rules(struct s3_request *,
                               struct bucket *bucket,
                               void *lifecycle)
{
    bucket->settings->lifecycle = lifecycle;
    return S3_OK;
}

enum s3_error handle_put_bucket_lifecycle(struct s3_request *request)
{
    Gabion__S3__Lifecycle lifecycle = GABION__S3__LIFECYCLE__INIT;
    const struct xml_node *root;
    enum s3_error error =
        payload_read_xml(request, "LifecycleConfiguration", &root);

    if (error == S3_OK &&
        getentropy(&lifecycle.generation, sizeof lifecycle.generation) != 0) {
        error = s3_fail_errno(request, -errno);
    }
    if (error == S3_OK) {
        error = rules_parse_minimum(request, s3_header(request, MINIMUM_HEADER),
                                    &lifecycle);
    }
    if (error == S3_OK) {
        error = rules_parse(request, root, &lifecycle);
    }
    if (error == S3_OK) {
        error = access_update_bucket(request, set_rules, &lifecycle);
    }
    if (error != S3_OK) {
        return error;
    }
    lifecycle_wake(request->lifecycle);
    set_transition_header(request, &lifecycle);
    return s3_reply_empty(request, 200);
}

enum s3_error handle_delete_bucket_lifecycle(struct s3_request *request)
{
    enum s3_error error = access_update_bucket(request, set_rules, nullptr);

    return error == S3_OK ? s3_reply_empty(request, 204) : error;
}
