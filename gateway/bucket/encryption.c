/* The default encryption of a bucket.
 *
 * The setting makes gateways encrypt every new object. The bucket's directory
 * also gets an encrypted policy, for what mounts write. No S3 request removes
 * that policy, because an administrator may rely on it. */
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/bucket/handlers.h"
#include "gateway/object/metadata.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/protection.h"

#define CONFIGURATION "ServerSideEncryptionConfiguration"
#define BY_DEFAULT    "ApplyServerSideEncryptionByDefault"
#define KMS_PREFIX    "aws:kms"

enum s3_error handle_get_bucket_encryption(struct s3_request *request)
{
    struct xml_writer xml;

    if (!request->bucket->settings->encrypts) {
        return S3_NO_ENCRYPTION_CONFIGURATION;
    }
    xml_begin(&xml, request->arena, CONFIGURATION);
    xml_open(&xml, "Rule");
    xml_open(&xml, BY_DEFAULT);
    xml_add(&xml, "SSEAlgorithm", METADATA_CIPHER);
    xml_close(&xml);
    xml_add_bool(&xml, "BucketKeyEnabled",
                 request->bucket->settings->has_bucket_key);
    xml_close(&xml);
    return s3_reply_xml(request, &xml);
}

static enum s3_error check_rule(struct s3_request *request,
                                const struct xml_node *rule)
{
    const struct xml_node *by_default = xml_child(rule, BY_DEFAULT);
    const char *cipher = xml_child_text(by_default, "SSEAlgorithm");
    const char *key;

    if (cipher != nullptr && text_starts_with(cipher, KMS_PREFIX)) {
        return s3_fail(request, S3_NOT_IMPLEMENTED,
                       "KMS is not implemented. Use " METADATA_CIPHER ".");
    }
    if (cipher == nullptr || strcmp(cipher, METADATA_CIPHER) != 0) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "The SSEAlgorithm must be " METADATA_CIPHER ".");
    }
    key = xml_child_text(by_default, "KMSMasterKeyID");
    if (key != nullptr && key[0] != '\0') {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       METADATA_CIPHER " takes no KMSMasterKeyID.");
    }
    return protection_admit_encryption(request);
}

/* The context points to the rule, or to NULL. */
static enum s3_error set_rule(struct s3_request *request,
                              struct bucket *bucket,
                              void *context)
{
    const struct xml_node *rule = *(const struct xml_node **)context;
    const char *bucket_key = xml_child_text(rule, "BucketKeyEnabled");
    int rc = rule != nullptr
                 ? protection_encrypt(request->store->client, &bucket->info)
                 : 0;

    bucket->settings->encrypts = rule != nullptr;
    bucket->settings->has_bucket_key =
        bucket_key != nullptr && strcmp(bucket_key, "true") == 0;
    return s3_fail_errno(request, rc);
}

enum s3_error handle_put_bucket_encryption(struct s3_request *request)
{
    const struct xml_node *root;
    const struct xml_node *rule;
    enum s3_error error = payload_read_xml(request, CONFIGURATION, &root);

    if (error != S3_OK) {
        return error;
    }
    if (xml_count(root, "Rule") != 1) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "There must be exactly one Rule.");
    }
    rule = xml_child(root, "Rule");
    error = check_rule(request, rule);
    if (error == S3_OK) {
        error = access_update_bucket(request, set_rule, &rule);
    }
    return error == S3_OK ? s3_reply_empty(request, 200) : error;
}

enum s3_error handle_delete_bucket_encryption(struct s3_request *request)
{
    const struct xml_node *none = nullptr;
    enum s3_error error = access_update_bucket(request, set_rule, &none);

    return error == S3_OK ? s3_reply_empty(request, 204) : error;
}
