#include "gateway/protocol/error.h"

#include <assert.h>
#include <errno.h>

static const struct s3_error_info errors[S3_ERROR_COUNT] = {
    [S3_OK] = { "OK", 200, "" },
    [S3_ACCESS_CONTROL_LIST_NOT_SUPPORTED] = { "AccessControlListNotSupported",
                                               400,
                                               "The bucket does not allow "
                                               "ACLs." },
    [S3_ACCESS_DENIED] = { "AccessDenied", 403, "Access Denied" },
    [S3_ACCESS_FORBIDDEN] = { "AccessForbidden", 403,
                              "This CORS request is not allowed." },
    [S3_AUTHORIZATION_HEADER_MALFORMED] = { "AuthorizationHeaderMalformed", 400,
                                            "The Authorization header is "
                                            "malformed." },
    [S3_AUTHORIZATION_QUERY_PARAMETERS] = { "AuthorizationQueryParametersError",
                                            400,
                                            "The authorization parameters of "
                                            "the query are malformed." },
    [S3_BAD_DIGEST] = { "BadDigest", 400,
                        "The body does not match its digest or checksum." },
    [S3_BAD_REQUEST] = { "BadRequest", 400, "The request is malformed." },
    [S3_BUCKET_ALREADY_EXISTS] = { "BucketAlreadyExists", 409,
                                   "The bucket name is taken." },
    [S3_BUCKET_ALREADY_OWNED_BY_YOU] = { "BucketAlreadyOwnedByYou", 409,
                                         "You already own this bucket." },
    [S3_BUCKET_NOT_EMPTY] = { "BucketNotEmpty", 409,
                              "The bucket is not empty." },
    [S3_CONDITIONAL_REQUEST_CONFLICT] = { "ConditionalRequestConflict", 409,
                                          "A concurrent request changed the "
                                          "object. Try again." },
    [S3_ENTITY_TOO_LARGE] = { "EntityTooLarge", 400,
                              "The upload exceeds the maximum size." },
    [S3_ENTITY_TOO_SMALL] = { "EntityTooSmall", 400,
                              "The upload is smaller than the minimum size." },
    [S3_EXPIRED_TOKEN] = { "ExpiredToken", 400, "The token has expired." },
    [S3_ILLEGAL_VERSIONING_CONFIGURATION] = { "IllegalVersioningConfigurationEx"
                                              "ception",
                                              400,
                                              "The versioning configuration is "
                                              "invalid." },
    [S3_INCOMPLETE_BODY] = { "IncompleteBody", 400,
                             "The body is shorter than announced." },
    [S3_INCORRECT_NUMBER_OF_FILES_IN_POST_REQUEST] = { "IncorrectNumberOfFilesI"
                                                       "nPostRequest",
                                                       400,
                                                       "A POST request must "
                                                       "contain exactly one "
                                                       "file." },
    [S3_INSUFFICIENT_STORAGE] = { "InsufficientStorage", 507,
                                  "The cluster has no space left." },
    [S3_INTERNAL_ERROR] = { "InternalError", 500,
                            "An internal error occurred. Try again." },
    [S3_INVALID_ACCESS_KEY_ID] = { "InvalidAccessKeyId", 403,
                                   "The access key does not exist." },
    [S3_INVALID_ARGUMENT] = { "InvalidArgument", 400,
                              "An argument is invalid." },
    [S3_INVALID_BUCKET_ACL_WITH_BLOCK] = { "InvalidBucketAclWithBlockPublicAcce"
                                           "ssError",
                                           400,
                                           "A new bucket blocks public access. "
                                           "Create it, delete its public "
                                           "access block, and then set the "
                                           "ACL." },
    [S3_INVALID_BUCKET_ACL_WITH_OBJECT_OWNERSHIP] = { "InvalidBucketAclWithObje"
                                                      "ctOwnership",
                                                      400,
                                                      "A bucket with "
                                                      "BucketOwnerEnforced "
                                                      "cannot have an ACL." },
    [S3_INVALID_BUCKET_NAME] = { "InvalidBucketName", 400,
                                 "The bucket name is invalid." },
    [S3_INVALID_BUCKET_STATE] = { "InvalidBucketState", 409,
                                  "The request is not valid in the current "
                                  "state of the bucket." },
    [S3_INVALID_CHUNK_SIZE] = { "InvalidChunkSizeError", 403,
                                "Only the last chunk may be smaller than 8192 "
                                "bytes." },
    [S3_INVALID_DIGEST] = { "InvalidDigest", 400,
                            "The Content-MD5 or checksum is malformed." },
    [S3_INVALID_LOCATION_CONSTRAINT] = { "InvalidLocationConstraint", 400,
                                         "The location constraint is "
                                         "invalid." },
    [S3_INVALID_OBJECT_NAME] = { "InvalidObjectName", 400,
                                 "The key cannot be stored as a path." },
    [S3_INVALID_PART] = { "InvalidPart", 400,
                          "A part does not exist, or its ETag does not "
                          "match." },
    [S3_INVALID_PART_NUMBER] = { "InvalidPartNumber", 416,
                                 "The object has no part with this number." },
    [S3_INVALID_PART_ORDER] = { "InvalidPartOrder", 400,
                                "The parts are not in ascending order." },
    [S3_INVALID_POLICY_DOCUMENT] = { "InvalidPolicyDocument", 400,
                                     "The policy of the form is invalid." },
    [S3_INVALID_RANGE] = { "InvalidRange", 416,
                           "The requested range is not satisfiable." },
    [S3_INVALID_REQUEST] = { "InvalidRequest", 400, "The request is invalid." },
    [S3_INVALID_RETENTION_PERIOD] = { "InvalidRetentionPeriod", 400,
                                      "The retention period is not valid." },
    [S3_INVALID_STORAGE_CLASS] = { "InvalidStorageClass", 400,
                                   "The storage class is invalid." },
    [S3_INVALID_TAG] = { "InvalidTag", 400, "A tag is invalid." },
    [S3_INVALID_TOKEN] = { "InvalidToken", 400,
                           "The security token is invalid." },
    [S3_INVALID_URI] = { "InvalidURI", 400, "The URI cannot be parsed." },
    [S3_KEY_CONFLICT] = { "KeyConflict", 409,
                          "The key needs a directory where a file is, or the "
                          "reverse." },
    [S3_KEY_TOO_LONG] = { "KeyTooLongError", 400, "The key is too long." },
    [S3_MALFORMED_ACL] = { "MalformedACLError", 400, "The ACL is malformed." },
    [S3_MALFORMED_POLICY] = { "MalformedPolicy", 400,
                              "The policy is malformed." },
    [S3_MALFORMED_POST_REQUEST] = { "MalformedPOSTRequest", 400,
                                    "The body is not well-formed "
                                    "multipart/form-data." },
    [S3_MALFORMED_TRAILER] = { "MalformedTrailerError", 400,
                               "The trailer is malformed." },
    [S3_MALFORMED_XML] = { "MalformedXML", 400,
                           "The XML is malformed or does not match the "
                           "schema." },
    [S3_MAX_MESSAGE_LENGTH_EXCEEDED] = { "MaxMessageLengthExceeded", 400,
                                         "The request is too large." },
    [S3_MAX_POST_PRE_DATA_LENGTH_EXCEEDED] = { "MaxPostPreDataLengthExceededErr"
                                               "or",
                                               400,
                                               "The form fields before the "
                                               "file are too large." },
    [S3_METADATA_TOO_LARGE] = { "MetadataTooLarge", 400,
                                "The metadata exceeds the maximum size." },
    [S3_METHOD_NOT_ALLOWED] = { "MethodNotAllowed", 405,
                                "The method is not allowed for this "
                                "resource." },
    [S3_MISSING_CONTENT_LENGTH] = { "MissingContentLength", 411,
                                    "The Content-Length header is required." },
    [S3_MISSING_REQUEST_BODY] = { "MissingRequestBodyError", 400,
                                  "The request body is empty." },
    [S3_MISSING_SECURITY_HEADER] = { "MissingSecurityHeader", 400,
                                     "A required header is missing." },
    [S3_NO_ENCRYPTION_CONFIGURATION] = { "ServerSideEncryptionConfigurationNotF"
                                         "oundError",
                                         404,
                                         "The bucket has no default "
                                         "encryption." },
    [S3_NO_SUCH_BUCKET] = { "NoSuchBucket", 404,
                            "The specified bucket does not exist." },
    [S3_NO_SUCH_BUCKET_POLICY] = { "NoSuchBucketPolicy", 404,
                                   "The bucket has no policy." },
    [S3_NO_SUCH_CORS_CONFIGURATION] = { "NoSuchCORSConfiguration", 404,
                                        "The bucket has no CORS "
                                        "configuration." },
    [S3_NO_SUCH_KEY] = { "NoSuchKey", 404,
                         "The specified key does not exist." },
    [S3_NO_SUCH_LIFECYCLE_CONFIGURATION] = { "NoSuchLifecycleConfiguration",
                                             404,
                                             "The bucket has no lifecycle "
                                             "rules." },
    [S3_NO_SUCH_OBJECT_LOCK_CONFIGURATION] = { "NoSuchObjectLockConfiguration",
                                               404,
                                               "The version has no such "
                                               "lock." },
    [S3_NO_SUCH_PUBLIC_ACCESS_BLOCK_CONFIGURATION] = { "NoSuchPublicAccessBlock"
                                                       "Configuration",
                                                       404,
                                                       "The bucket has no "
                                                       "public access block." },
    [S3_NO_SUCH_TAG_SET] = { "NoSuchTagSet", 404, "The bucket has no tags." },
    [S3_NO_SUCH_UPLOAD] = { "NoSuchUpload", 404,
                            "The specified multipart upload does not exist." },
    [S3_NO_SUCH_VERSION] = { "NoSuchVersion", 404,
                             "The specified version does not exist." },
    [S3_NOT_IMPLEMENTED] = { "NotImplemented", 501,
                             "This operation is not implemented." },
    [S3_NOT_MODIFIED] = { "NotModified", 304, "Not Modified" },
    [S3_OBJECT_LOCK_CONFIGURATION_NOT_FOUND] = { "ObjectLockConfigurationNotFou"
                                                 "ndError",
                                                 404,
                                                 "The bucket does not have "
                                                 "object lock." },
    [S3_OPERATION_ABORTED] = { "OperationAborted", 409,
                               "A conflicting operation is in progress. Try "
                               "again." },
    [S3_OWNERSHIP_CONTROLS_NOT_FOUND] = { "OwnershipControlsNotFoundError", 404,
                                          "The bucket has no ownership "
                                          "controls." },
    [S3_PRECONDITION_FAILED] = { "PreconditionFailed", 412,
                                 "A precondition does not hold." },
    [S3_QUOTA_EXCEEDED] = { "QuotaExceeded", 403, "The quota is exceeded." },
    [S3_REQUEST_HEADER_SECTION_TOO_LARGE] = { "RequestHeaderSectionTooLarge",
                                              400,
                                              "The request headers exceed the "
                                              "maximum size." },
    [S3_REQUEST_TIMEOUT] = { "RequestTimeout", 400,
                             "The connection was idle for too long." },
    [S3_REQUEST_TIME_TOO_SKEWED] = { "RequestTimeTooSkewed", 403,
                                     "The time of the request differs too much "
                                     "from that of the server." },
    [S3_SERVICE_UNAVAILABLE] = { "ServiceUnavailable", 503,
                                 "The cluster is unavailable. Try again." },
    [S3_SIGNATURE_DOES_NOT_MATCH] = { "SignatureDoesNotMatch", 403,
                                      "The signature does not match. Check the "
                                      "secret key and the signing method." },
    [S3_SLOW_DOWN] = { "SlowDown", 503, "Reduce the request rate." },
    [S3_UNEXPECTED_CONTENT] = { "UnexpectedContent", 400,
                                "This request must not have a body." },
    [S3_UNRESOLVABLE_GRANT_BY_EMAIL_ADDRESS] = { "UnresolvableGrantByEmailAddre"
                                                 "ss",
                                                 400,
                                                 "No user has this email "
                                                 "address." },
    [S3_X_AMZ_CONTENT_SHA256_MISMATCH] = { "XAmzContentSHA256Mismatch", 400,
                                           "The body does not match "
                                           "x-amz-content-sha256." },
    [S3_EXPIRED_IDENTITY_TOKEN] = { "ExpiredTokenException", 400,
                                    "The web identity token has expired." },
    [S3_IDP_COMMUNICATION] = { "IDPCommunicationError", 400,
                               "The gateway cannot fetch the issuer's keys: "
                               "see its log." },
    [S3_INVALID_ACTION] = { "InvalidAction", 400, "The action is unknown." },
    [S3_INVALID_IDENTITY_TOKEN] = { "InvalidIdentityToken", 400,
                                    "The web identity token is invalid." },
    [S3_MALFORMED_POLICY_DOCUMENT] = { "MalformedPolicyDocument", 400,
                                       "The policy is malformed." },
    [S3_PACKED_POLICY_TOO_LARGE] = { "PackedPolicyTooLarge", 400,
                                     "The policy is too large." },
    [S3_VALIDATION] = { "ValidationError", 400, "A parameter is invalid." },
};

const struct s3_error_info *s3_error_info(enum s3_error error)
{
    assert(error < S3_ERROR_COUNT && errors[error].code);
    return &errors[error];
}

enum s3_error s3_error_from_errno(int rc)
{
    switch (-rc) {
    case 0:
        return S3_OK;
    case EACCES:
    case EPERM:
    case EROFS:
        return S3_ACCESS_DENIED;
    case ENOSPC:
        return S3_INSUFFICIENT_STORAGE;
    case EDQUOT:
        return S3_QUOTA_EXCEEDED;
    case EFBIG:
        return S3_ENTITY_TOO_LARGE;
    case ENAMETOOLONG:
        return S3_KEY_TOO_LONG;
    case ECONNRESET:
        return S3_INCOMPLETE_BODY;
    case EAGAIN:
    case EBUSY:
    case ENOMEM:
        return S3_SLOW_DOWN;
    case ECANCELED:
    case EHOSTUNREACH:
    case EINTR:
    case ENOKEY:
    case ETIMEDOUT:
        return S3_SERVICE_UNAVAILABLE;
    default:
        return S3_INTERNAL_ERROR;
    }
}
