/* The subresources ?policy, ?policyStatus and ?publicAccessBlock. */
#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/access/decision.h"
#include "gateway/access/handlers.h"
#include "gateway/access/policy_users.h"
#include "gateway/access/s3_acl.h"
#include "gateway/auth/payload.h"
#include "gateway/protocol/reply.h"

/* ----------------------------------------------------------- bucket policy */

enum s3_error handle_get_bucket_policy(struct s3_request *request)
{
    const char *text = request->bucket->settings->policy;

    if (*text == '\0') {
        return S3_NO_SUCH_BUCKET_POLICY;
    }
    http_set_header(request->http, "Content-Type", "application/json");
    http_respond(request->http, 200, text, strlen(text));
    return S3_OK;
}

static enum s3_error set_policy(struct s3_request *request,
                                struct bucket *bucket,
                                void *text)
{
    const struct bucket_policy *policy;

    bucket->settings->policy = text;
    (void)policy_users_bind(request, bucket, "", nullptr, nullptr);
    policy = decision_policy(request, bucket);
    if (policy != nullptr && bucket_policy_is_public(policy) &&
        (bucket->settings->public_access_block & BLOCK_PUBLIC_POLICY) != 0) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "The bucket blocks public policies.");
    }
    return S3_OK;
}

/* Read and validate the policy in the body. */
static enum s3_error read_policy(struct s3_request *request,
                                 const char **ret_text)
{
    struct errmsg msg;
    size_t size;
    enum s3_error error =
        payload_read_all(request, BUCKET_POLICY_SIZE_MAX, ret_text, &size);

    if (error == S3_MAX_MESSAGE_LENGTH_EXCEEDED) {
        return s3_fail(request, S3_MALFORMED_POLICY,
                       "A policy may have at most %u bytes.",
                       BUCKET_POLICY_SIZE_MAX);
    }
    if (error != S3_OK) {
        return error;
    }
    if (strlen(*ret_text) != size) {
        return s3_fail(request, S3_MALFORMED_POLICY, "The policy has a NUL.");
    }
    if (bucket_policy_parse(request->arena, *ret_text, request->bucket->name,
                            &msg) == nullptr) {
        return s3_fail(request, S3_MALFORMED_POLICY, "%s", msg.text);
    }
    return S3_OK;
}

enum s3_error handle_put_bucket_policy(struct s3_request *request)
{
    const char *locks_out =
        s3_header(request, "x-amz-confirm-remove-self-bucket-access");
    const char *text;
    enum s3_error error;

    if (locks_out != nullptr && strcasecmp(locks_out, "false") != 0) {
        return s3_fail(request, S3_NOT_IMPLEMENTED,
                       "A bucket's owner can always change its policy.");
    }
    error = read_policy(request, &text);
    if (error == S3_OK) {
        error = access_update_bucket(request, set_policy,
                                     arena_strdup(request->arena, text));
    }
    return error != S3_OK ? error : s3_reply_empty(request, 204);
}

enum s3_error handle_delete_bucket_policy(struct s3_request *request)
{
    enum s3_error error = access_update_bucket(
        request, set_policy, arena_strdup(request->arena, ""));

    return error != S3_OK ? error : s3_reply_empty(request, 204);
}

enum s3_error handle_get_bucket_policy_status(struct s3_request *request)
{
    const struct bucket *bucket = request->bucket;
    const struct bucket_policy *policy = decision_policy(request, bucket);
    struct xml_writer xml;

    xml_begin(&xml, request->arena, "PolicyStatus");
    xml_add_bool(&xml, "IsPublic",
                 s3_acl_is_public(bucket->settings->acl) ||
                     (policy != nullptr && bucket_policy_is_public(policy)));
    return s3_reply_xml(request, &xml);
}

/* ----------------------------------------------------- public access block */

enum s3_error handle_get_public_access_block(struct s3_request *request)
{
    const Gabion__S3__Bucket *settings = request->bucket->settings;
    struct xml_writer xml;

    if (!settings->has_public_access_block) {
        return S3_NO_SUCH_PUBLIC_ACCESS_BLOCK_CONFIGURATION;
    }
    xml_begin(&xml, request->arena, "PublicAccessBlockConfiguration");
    for (unsigned i = 0; s3_acl_block_names[i] != nullptr; i++) {
        xml_add_bool(&xml, s3_acl_block_names[i],
                     (settings->public_access_block & 1u << i) != 0);
    }
    return s3_reply_xml(request, &xml);
}

/* `context` points to the bits, or is NULL to delete the configuration. */
static enum s3_error set_block(struct s3_request *,
                               struct bucket *bucket,
                               void *context)
{
    const uint32_t *bits = context;

    bucket->settings->has_public_access_block = bits != nullptr;
    bucket->settings->public_access_block = bits != nullptr ? *bits : 0;
    return S3_OK;
}

/* A misspelled setting is refused, because it would protect nothing. */
static bool parse_block(const struct xml_node *root, uint32_t *ret_bits)
{
    *ret_bits = 0;
    for (const struct xml_node *node = root->children; node != nullptr;
         node = node->next) {
        bool is_on = strcasecmp(node->text, "true") == 0;
        unsigned i = 0;

        while (s3_acl_block_names[i] != nullptr &&
               strcmp(s3_acl_block_names[i], node->name) != 0) {
            i++;
        }
        if (s3_acl_block_names[i] == nullptr ||
            (!is_on && strcasecmp(node->text, "false") != 0)) {
            return false;
        }
        *ret_bits |= is_on ? 1u << i : 0;
    }
    return true;
}

enum s3_error handle_put_public_access_block(struct s3_request *request)
{
    const struct xml_node *root;
    uint32_t bits;
    enum s3_error error =
        payload_read_xml(request, "PublicAccessBlockConfiguration", &root);

    if (error != S3_OK) {
        return error;
    }
    if (!parse_block(root, &bits)) {
        return S3_MALFORMED_XML;
    }
    error = access_update_bucket(request, set_block, &bits);
    return error != S3_OK ? error : s3_reply_empty(request, 200);
}

enum s3_error handle_delete_public_access_block(struct s3_request *request)
{
    enum s3_error error = access_update_bucket(request, set_block, nullptr);

    return error != S3_OK ? error : s3_reply_empty(request, 204);
}
