#include "gateway/access/action.h"

#include <stddef.h>

#include "gateway/access/wildcard.h"

#define READS(name, scope, permission)                               \
    {                                                                \
        "s3:" name, ACTION_ON_##scope, PERMISSION_##permission, true \
    }
#define CHANGES(name, scope, permission)                              \
    {                                                                 \
        "s3:" name, ACTION_ON_##scope, PERMISSION_##permission, false \
    }

static const struct action actions[S3_OP_COUNT] = {
    [S3_OP_LIST_BUCKETS] = READS("ListAllMyBuckets", BUCKET, NONE),
    [S3_OP_CREATE_BUCKET] = CHANGES("CreateBucket", BUCKET, NONE),
    [S3_OP_DELETE_BUCKET] = CHANGES("DeleteBucket", BUCKET, NONE),
    [S3_OP_HEAD_BUCKET] = READS("ListBucket", BUCKET, READ),
    [S3_OP_GET_BUCKET_LOCATION] = READS("GetBucketLocation", BUCKET, NONE),
    [S3_OP_LIST_OBJECTS] = READS("ListBucket", LISTING, READ),
    [S3_OP_LIST_OBJECTS_V2] = READS("ListBucket", LISTING, READ),
    [S3_OP_LIST_OBJECT_VERSIONS] = READS("ListBucketVersions", LISTING, READ),
    [S3_OP_LIST_MULTIPART_UPLOADS] =
        READS("ListBucketMultipartUploads", LISTING, READ),
    [S3_OP_GET_BUCKET_VERSIONING] = READS("GetBucketVersioning", BUCKET, NONE),
    [S3_OP_PUT_BUCKET_VERSIONING] =
        CHANGES("PutBucketVersioning", BUCKET, NONE),
    [S3_OP_GET_OBJECT_LOCK_CONFIGURATION] =
        READS("GetBucketObjectLockConfiguration", BUCKET, NONE),
    [S3_OP_PUT_OBJECT_LOCK_CONFIGURATION] =
        CHANGES("PutBucketObjectLockConfiguration", BUCKET, NONE),
    [S3_OP_GET_BUCKET_NOTIFICATION] =
        READS("GetBucketNotification", BUCKET, NONE),
    [S3_OP_PUT_BUCKET_NOTIFICATION] =
        CHANGES("PutBucketNotification", BUCKET, NONE),
    [S3_OP_GET_BUCKET_LIFECYCLE] =
        READS("GetLifecycleConfiguration", BUCKET, NONE),
    [S3_OP_PUT_BUCKET_LIFECYCLE] =
        CHANGES("PutLifecycleConfiguration", BUCKET, NONE),
    [S3_OP_DELETE_BUCKET_LIFECYCLE] =
        CHANGES("PutLifecycleConfiguration", BUCKET, NONE),
    [S3_OP_GET_BUCKET_TAGGING] = READS("GetBucketTagging", BUCKET, NONE),
    [S3_OP_PUT_BUCKET_TAGGING] = CHANGES("PutBucketTagging", BUCKET, NONE),
    [S3_OP_DELETE_BUCKET_TAGGING] = CHANGES("PutBucketTagging", BUCKET, NONE),
    [S3_OP_GET_BUCKET_ENCRYPTION] =
        READS("GetEncryptionConfiguration", BUCKET, NONE),
    [S3_OP_PUT_BUCKET_ENCRYPTION] =
        CHANGES("PutEncryptionConfiguration", BUCKET, NONE),
    [S3_OP_DELETE_BUCKET_ENCRYPTION] =
        CHANGES("PutEncryptionConfiguration", BUCKET, NONE),
    [S3_OP_GET_BUCKET_ACL] = READS("GetBucketAcl", BUCKET, READ_ACP),
    [S3_OP_PUT_BUCKET_ACL] = CHANGES("PutBucketAcl", BUCKET, WRITE_ACP),
    [S3_OP_GET_BUCKET_POLICY] = READS("GetBucketPolicy", BUCKET, NONE),
    [S3_OP_PUT_BUCKET_POLICY] = CHANGES("PutBucketPolicy", BUCKET, NONE),
    [S3_OP_DELETE_BUCKET_POLICY] = CHANGES("DeleteBucketPolicy", BUCKET, NONE),
    [S3_OP_GET_BUCKET_POLICY_STATUS] =
        READS("GetBucketPolicyStatus", BUCKET, NONE),
    [S3_OP_GET_BUCKET_CORS] = READS("GetBucketCORS", BUCKET, NONE),
    [S3_OP_PUT_BUCKET_CORS] = CHANGES("PutBucketCORS", BUCKET, NONE),
    [S3_OP_DELETE_BUCKET_CORS] = CHANGES("PutBucketCORS", BUCKET, NONE),
    [S3_OP_GET_PUBLIC_ACCESS_BLOCK] =
        READS("GetBucketPublicAccessBlock", BUCKET, NONE),
    [S3_OP_PUT_PUBLIC_ACCESS_BLOCK] =
        CHANGES("PutBucketPublicAccessBlock", BUCKET, NONE),
    [S3_OP_DELETE_PUBLIC_ACCESS_BLOCK] =
        CHANGES("PutBucketPublicAccessBlock", BUCKET, NONE),
    [S3_OP_GET_BUCKET_OWNERSHIP_CONTROLS] =
        READS("GetBucketOwnershipControls", BUCKET, NONE),
    [S3_OP_PUT_BUCKET_OWNERSHIP_CONTROLS] =
        CHANGES("PutBucketOwnershipControls", BUCKET, NONE),
    [S3_OP_DELETE_BUCKET_OWNERSHIP_CONTROLS] =
        CHANGES("PutBucketOwnershipControls", BUCKET, NONE),
    [S3_OP_PUT_OBJECT] = CHANGES("PutObject", KEY, WRITE),
    [S3_OP_POST_OBJECT] = CHANGES("PutObject", KEY, WRITE),
    [S3_OP_COPY_OBJECT] = CHANGES("PutObject", KEY, WRITE),
    [S3_OP_DELETE_OBJECT] = CHANGES("DeleteObject", KEY, WRITE),
    [S3_OP_DELETE_OBJECTS] = CHANGES("DeleteObject", KEY, WRITE),
    [S3_OP_CREATE_MULTIPART_UPLOAD] = CHANGES("PutObject", KEY, WRITE),
    [S3_OP_UPLOAD_PART] = CHANGES("PutObject", KEY, WRITE),
    [S3_OP_UPLOAD_PART_COPY] = CHANGES("PutObject", KEY, WRITE),
    [S3_OP_COMPLETE_MULTIPART_UPLOAD] = CHANGES("PutObject", KEY, WRITE),
    [S3_OP_ABORT_MULTIPART_UPLOAD] =
        CHANGES("AbortMultipartUpload", KEY, WRITE),
    [S3_OP_LIST_PARTS] = READS("ListMultipartUploadParts", KEY, WRITE),
    [S3_OP_GET_OBJECT] = READS("GetObject", OBJECT, READ),
    [S3_OP_HEAD_OBJECT] = READS("GetObject", OBJECT, READ),
    [S3_OP_GET_OBJECT_ATTRIBUTES] = READS("GetObjectAttributes", OBJECT, READ),
    [S3_OP_RESTORE_OBJECT] = READS("RestoreObject", OBJECT, NONE),
    [S3_OP_GET_OBJECT_TAGGING] = READS("GetObjectTagging", OBJECT, NONE),
    [S3_OP_PUT_OBJECT_TAGGING] = CHANGES("PutObjectTagging", OBJECT, NONE),
    [S3_OP_DELETE_OBJECT_TAGGING] =
        CHANGES("DeleteObjectTagging", OBJECT, NONE),
    [S3_OP_GET_OBJECT_ACL] = READS("GetObjectAcl", OBJECT, READ_ACP),
    [S3_OP_PUT_OBJECT_ACL] = CHANGES("PutObjectAcl", OBJECT, WRITE_ACP),

    /* The owner of an object may not lock it in another user's bucket. */
    [S3_OP_GET_OBJECT_RETENTION] = READS("GetObjectRetention", OBJECT, NONE),
    [S3_OP_PUT_OBJECT_RETENTION] = CHANGES("PutObjectRetention", KEY, NONE),
    [S3_OP_GET_OBJECT_LEGAL_HOLD] = READS("GetObjectLegalHold", OBJECT, NONE),
    [S3_OP_PUT_OBJECT_LEGAL_HOLD] = CHANGES("PutObjectLegalHold", KEY, NONE),
    [S3_OP_BYPASS_GOVERNANCE_RETENTION] =
        CHANGES("BypassGovernanceRetention", KEY, NONE),
};

static const struct action version_actions[S3_OP_COUNT] = {
    [S3_OP_DELETE_OBJECT] = CHANGES("DeleteObjectVersion", KEY, NONE),
    [S3_OP_GET_OBJECT] = READS("GetObjectVersion", OBJECT, READ),
    [S3_OP_HEAD_OBJECT] = READS("GetObjectVersion", OBJECT, READ),
    [S3_OP_GET_OBJECT_ATTRIBUTES] =
        READS("GetObjectVersionAttributes", OBJECT, READ),
    [S3_OP_GET_OBJECT_TAGGING] = READS("GetObjectVersionTagging", OBJECT, NONE),
    [S3_OP_PUT_OBJECT_TAGGING] =
        CHANGES("PutObjectVersionTagging", OBJECT, NONE),
    [S3_OP_DELETE_OBJECT_TAGGING] =
        CHANGES("DeleteObjectVersionTagging", OBJECT, NONE),
    [S3_OP_GET_OBJECT_ACL] = READS("GetObjectVersionAcl", OBJECT, READ_ACP),
    [S3_OP_PUT_OBJECT_ACL] = CHANGES("PutObjectVersionAcl", OBJECT, WRITE_ACP),
    [S3_OP_GET_OBJECT_RETENTION] = READS("GetObjectRetention", OBJECT, NONE),
    [S3_OP_PUT_OBJECT_RETENTION] = CHANGES("PutObjectRetention", KEY, NONE),
    [S3_OP_GET_OBJECT_LEGAL_HOLD] = READS("GetObjectLegalHold", OBJECT, NONE),
    [S3_OP_PUT_OBJECT_LEGAL_HOLD] = CHANGES("PutObjectLegalHold", KEY, NONE),
};

/* Their operations are refused, whatever a policy allows. */
static const char *const unimplemented[] = {
    "s3:DeleteBucketWebsite",
    "s3:GetAccelerateConfiguration",
    "s3:GetAnalyticsConfiguration",
    "s3:GetBucketLogging",
    "s3:GetBucketRequestPayment",
    "s3:GetBucketWebsite",
    "s3:GetIntelligentTieringConfiguration",
    "s3:GetInventoryConfiguration",
    "s3:GetMetricsConfiguration",
    "s3:GetObjectTorrent",
    "s3:GetObjectVersionForReplication",
    "s3:GetObjectVersionTorrent",
    "s3:GetReplicationConfiguration",
    "s3:ObjectOwnerOverrideToBucketOwner",
    "s3:PutAccelerateConfiguration",
    "s3:PutAnalyticsConfiguration",
    "s3:PutBucketLogging",
    "s3:PutBucketRequestPayment",
    "s3:PutBucketWebsite",
    "s3:PutIntelligentTieringConfiguration",
    "s3:PutInventoryConfiguration",
    "s3:PutMetricsConfiguration",
    "s3:PutReplicationConfiguration",
    "s3:ReplicateDelete",
    "s3:ReplicateObject",
    "s3:ReplicateTags",
    nullptr,
};

/* Amazon's families of actions for features that the gateway lacks as a whole.
 * They are patterns for what a policy has. */
static const char *const unimplemented_families[] = {
    "s3:*AccessGrant*",
    "s3:*AccessPoint*",
    "s3:*AccountPublicAccessBlock",
    "s3:*BucketAbac",
    "s3:*BucketMetadata*",
    "s3:*Job*",
    "s3:*StorageLens*",
    "s3:*TagResource",
    "s3:Describe*",
    "s3:GetDataAccess",
    "s3:InitiateReplication",
    "s3:ListTagsForResource",
    "s3:PauseReplication",
    "s3:UpdateObjectEncryption",
    nullptr,
};

/* Only identity policies can name these. A temporary key changes nothing. */
static const struct action sts_actions[] = {
    { "sts:AssumeRole", ACTION_ON_BUCKET, PERMISSION_NONE, true },
    { "sts:AssumeRoleWithWebIdentity", ACTION_ON_BUCKET, PERMISSION_NONE,
      true },
};

const struct action *action_of(enum s3_operation operation, bool has_version)
{
    if (s3_operation_is_sts(operation)) {
        return &sts_actions[operation - S3_OP_ASSUME_ROLE];
    }
    if (has_version && version_actions[operation].name != nullptr) {
        return &version_actions[operation];
    }
    return actions[operation].name != nullptr ? &actions[operation] : nullptr;
}

static bool matches(const char *pattern, const char *name)
{
    return name != nullptr && wildcard_match_any_case(pattern, name);
}

bool action_pattern_is_known(const char *pattern)
{
    for (size_t i = 0; i < S3_OP_COUNT; i++) {
        if (matches(pattern, actions[i].name) ||
            matches(pattern, version_actions[i].name)) {
            return true;
        }
    }
    for (size_t i = 0; unimplemented[i] != nullptr; i++) {
        if (matches(pattern, unimplemented[i])) {
            return true;
        }
    }
    for (size_t i = 0; unimplemented_families[i] != nullptr; i++) {
        if (matches(unimplemented_families[i], pattern)) {
            return true;
        }
    }
    return false;
}
