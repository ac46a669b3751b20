#include "gateway/protocol/xml_schema.h"

#include <assert.h>
#include <string.h>

enum occurrence {
    ONCE,
    MANY,
};

/* A list of these ends with one that has no name. */
struct element {
    const char *name;
    enum occurrence occurs;
    const struct element *children; /* NULL: it contains text */
};

/* For what a handler refuses with an error of its own, and for the list of an
 * upload's parts, to which clients add the fields of ListParts. */
static const struct element unchecked[] = { { 0 } };

static const struct element tag[] = {
    { "Key", ONCE, nullptr },
    { "Value", ONCE, nullptr },
    { 0 },
};

static const struct element tag_set[] = {
    { "Tag", MANY, tag },
    { 0 },
};

static const struct element tagging[] = {
    { "TagSet", ONCE, tag_set },
    { 0 },
};

static const struct element grantee[] = {
    { "ID", ONCE, nullptr },
    { "DisplayName", ONCE, nullptr },
    { "URI", ONCE, nullptr },
    { "EmailAddress", ONCE, nullptr },
    { 0 },
};

static const struct element grant[] = {
    { "Grantee", ONCE, grantee },
    { "Permission", ONCE, nullptr },
    { 0 },
};

static const struct element grants[] = {
    { "Grant", MANY, grant },
    { 0 },
};

static const struct element owner[] = {
    { "ID", ONCE, nullptr },
    { "DisplayName", ONCE, nullptr },
    { 0 },
};

static const struct element acl[] = {
    { "Owner", ONCE, owner },
    { "AccessControlList", ONCE, grants },
    { 0 },
};

static const struct element ownership_rule[] = {
    { "ObjectOwnership", ONCE, nullptr },
    { 0 },
};

static const struct element ownership[] = {
    { "Rule", ONCE, ownership_rule },
    { 0 },
};

static const struct element public_access[] = {
    { "BlockPublicAcls", ONCE, nullptr },
    { "IgnorePublicAcls", ONCE, nullptr },
    { "BlockPublicPolicy", ONCE, nullptr },
    { "RestrictPublicBuckets", ONCE, nullptr },
    { 0 },
};

static const struct element cors_rule[] = {
    { "ID", ONCE, nullptr },
    { "AllowedHeader", MANY, nullptr },
    { "AllowedMethod", MANY, nullptr },
    { "AllowedOrigin", MANY, nullptr },
    { "ExposeHeader", MANY, nullptr },
    { "MaxAgeSeconds", ONCE, nullptr },
    { 0 },
};

static const struct element cors[] = {
    { "CORSRule", MANY, cors_rule },
    { 0 },
};

static const struct element new_bucket[] = {
    { "LocationConstraint", ONCE, nullptr },
    { "Tags", ONCE, tag_set },
    { "Location", ONCE, unchecked },
    { "Bucket", ONCE, unchecked },
    { 0 },
};

static const struct element versioning[] = {
    { "Status", ONCE, nullptr },
    { "MfaDelete", ONCE, nullptr },
    { 0 },
};

static const struct element cipher[] = {
    { "SSEAlgorithm", ONCE, nullptr },
    { "KMSMasterKeyID", ONCE, nullptr },
    { 0 },
};

static const struct element encryption_rule[] = {
    { "ApplyServerSideEncryptionByDefault", ONCE, cipher },
    { "BucketKeyEnabled", ONCE, nullptr },
    { 0 },
};

static const struct element encryption[] = {
    { "Rule", ONCE, encryption_rule },
    { 0 },
};

static const struct element default_retention[] = {
    { "Mode", ONCE, nullptr },
    { "Days", ONCE, nullptr },
    { "Years", ONCE, nullptr },
    { 0 },
};

static const struct element lock_rule[] = {
    { "DefaultRetention", ONCE, default_retention },
    { 0 },
};

static const struct element object_lock[] = {
    { "ObjectLockEnabled", ONCE, nullptr },
    { "Rule", ONCE, lock_rule },
    { 0 },
};

static const struct element retention[] = {
    { "Mode", ONCE, nullptr },
    { "RetainUntilDate", ONCE, nullptr },
    { 0 },
};

static const struct element legal_hold[] = {
    { "Status", ONCE, nullptr },
    { 0 },
};

static const struct element deleted_object[] = {
    { "Key", ONCE, nullptr },
    { "VersionId", ONCE, nullptr },
    { "ETag", ONCE, nullptr },
    { "Size", ONCE, nullptr },
    { "LastModifiedTime", ONCE, nullptr },
    { 0 },
};

static const struct element deletion[] = {
    { "Object", MANY, deleted_object },
    { "Quiet", ONCE, nullptr },
    { 0 },
};

static const struct element conditions[] = {
    { "Prefix", ONCE, nullptr },
    { "Tag", MANY, tag },
    { "ObjectSizeGreaterThan", ONCE, nullptr },
    { "ObjectSizeLessThan", ONCE, nullptr },
    { 0 },
};

static const struct element filter[] = {
    { "Prefix", ONCE, nullptr },
    { "Tag", ONCE, tag },
    { "ObjectSizeGreaterThan", ONCE, nullptr },
    { "ObjectSizeLessThan", ONCE, nullptr },
    { "And", ONCE, conditions },
    { 0 },
};

static const struct element expiration[] = {
    { "Days", ONCE, nullptr },
    { "Date", ONCE, nullptr },
    { "ExpiredObjectDeleteMarker", ONCE, nullptr },
    { 0 },
};

static const struct element noncurrent[] = {
    { "NoncurrentDays", ONCE, nullptr },
    { "NewerNoncurrentVersions", ONCE, nullptr },
    { 0 },
};

static const struct element transition[] = {
    { "Days", ONCE, nullptr },
    { "Date", ONCE, nullptr },
    { "StorageClass", ONCE, nullptr },
    { 0 },
};

static const struct element noncurrent_transition[] = {
    { "NoncurrentDays", ONCE, nullptr },
    { "NewerNoncurrentVersions", ONCE, nullptr },
    { "StorageClass", ONCE, nullptr },
    { 0 },
};

static const struct element uploads[] = {
    { "DaysAfterInitiation", ONCE, nullptr },
    { 0 },
};

static const struct element lifecycle_rule[] = {
    { "ID", ONCE, nullptr },
    { "Status", ONCE, nullptr },
    { "Prefix", ONCE, nullptr },
    { "Filter", ONCE, filter },
    { "Expiration", ONCE, expiration },
    { "NoncurrentVersionExpiration", ONCE, noncurrent },
    { "AbortIncompleteMultipartUpload", ONCE, uploads },
    { "Transition", MANY, transition },
    { "NoncurrentVersionTransition", MANY, noncurrent_transition },
    { 0 },
};

static const struct element lifecycle[] = {
    { "Rule", MANY, lifecycle_rule },
    { 0 },
};

static const struct element filter_rule[] = {
    { "Name", ONCE, nullptr },
    { "Value", ONCE, nullptr },
    { 0 },
};

static const struct element filter_rules[] = {
    { "FilterRule", MANY, filter_rule },
    { 0 },
};

static const struct element key_filter[] = {
    { "S3Key", ONCE, filter_rules },
    { 0 },
};

static const struct element queue_rule[] = {
    { "Id", ONCE, nullptr },
    { "Queue", ONCE, nullptr },
    { "Event", MANY, nullptr },
    { "Filter", ONCE, key_filter },
    { 0 },
};

static const struct element topic_rule[] = {
    { "Id", ONCE, nullptr },
    { "Topic", ONCE, nullptr },
    { "Event", MANY, nullptr },
    { "Filter", ONCE, key_filter },
    { 0 },
};

static const struct element function_rule[] = {
    { "Id", ONCE, nullptr },
    { "CloudFunction", ONCE, nullptr },
    { "Event", MANY, nullptr },
    { "Filter", ONCE, key_filter },
    { 0 },
};

static const struct element notification[] = {
    { "QueueConfiguration", MANY, queue_rule },
    { "TopicConfiguration", MANY, topic_rule },
    { "CloudFunctionConfiguration", MANY, function_rule },
    { "EventBridgeConfiguration", ONCE, unchecked },
    { 0 },
};

static const struct element retrieval[] = {
    { "Tier", ONCE, nullptr },
    { 0 },
};

static const struct element restore[] = {
    { "Days", ONCE, nullptr },
    { "Description", ONCE, nullptr },
    { "GlacierJobParameters", ONCE, retrieval },
    { "Tier", ONCE, nullptr },
    { 0 },
};

static const struct element documents[] = {
    { "AccessControlPolicy", ONCE, acl },
    { "CORSConfiguration", ONCE, cors },
    { "CompleteMultipartUpload", ONCE, unchecked },
    { "CreateBucketConfiguration", ONCE, new_bucket },
    { "Delete", ONCE, deletion },
    { "LegalHold", ONCE, legal_hold },
    { "LifecycleConfiguration", ONCE, lifecycle },
    { "NotificationConfiguration", ONCE, notification },
    { "ObjectLockConfiguration", ONCE, object_lock },
    { "OwnershipControls", ONCE, ownership },
    { "PublicAccessBlockConfiguration", ONCE, public_access },
    { "RestoreRequest", ONCE, restore },
    { "Retention", ONCE, retention },
    { "ServerSideEncryptionConfiguration", ONCE, encryption },
    { "Tagging", ONCE, tagging },
    { "VersioningConfiguration", ONCE, versioning },
    { 0 },
};

static const struct element *find(const struct element *list, const char *name)
{
    for (; list != nullptr && list->name != nullptr; list++) {
        if (strcmp(list->name, name) == 0) {
            return list;
        }
    }
    return nullptr;
}

static enum s3_error check(struct s3_request *request,
                           const struct xml_node *parent,
                           const struct element *allowed)
{
    enum s3_error error = S3_OK;

    if (allowed == unchecked) {
        return S3_OK;
    }
    if (allowed != nullptr && parent->has_text) {
        return s3_fail(request, S3_MALFORMED_XML, "%s cannot contain text.",
                       parent->name);
    }
    for (const struct xml_node *child = parent->children;
         child != nullptr && error == S3_OK; child = child->next) {
        const struct element *element = find(allowed, child->name);

        if (element == nullptr) {
            return s3_fail(request, S3_MALFORMED_XML,
                           "The element %s is not supported in %s.",
                           child->name, parent->name);
        }
        if (element->occurs == ONCE && xml_next(child) != nullptr) {
            return s3_fail(request, S3_MALFORMED_XML,
                           "%s has more than one %s.", parent->name,
                           child->name);
        }
        error = check(request, child, element->children);
    }
    return error;
}

enum s3_error xml_schema_check(struct s3_request *request,
                               const struct xml_node *root)
{
    const struct element *document;

    if (root == nullptr) {
        return S3_MALFORMED_XML;
    }
    document = find(documents, root->name);
    assert(document != nullptr);
    return check(request, root, document->children);
}
