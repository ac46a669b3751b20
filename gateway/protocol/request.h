/* An S3 request on its way through the gateway.
 *
 * The stages are: route, authenticate, limit the rate, load the bucket, add the
 * CORS headers, authorize, handle, log. Each stage fills in its members of the
 * request and returns S3_OK or the error for the client. A stage that acquires
 * something for the whole request releases it with arena_defer(). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "gateway/http/http.h"
#include "gateway/protocol/error.h"
#include "gateway/protocol/operation.h"

constexpr unsigned S3_KEY_SIZE_MAX = 1024;

/* Directories in a key. */
constexpr unsigned S3_KEY_DEPTH_MAX = S3_KEY_SIZE_MAX / 2;

constexpr unsigned S3_SMALL_BODY_SIZE_MAX = 4096;

/* A query parameter, decoded. */
struct s3_param {
    const char *name;
    const char *value; /* never NULL */
};

/* The rule that has decided on an action, as docs/s3-identities.md lists them.
 */
struct s3_verdict {
    const char *rule;   /* "user-policy/statement-2"; NULL: there is none */
    const char *action; /* "s3:GetObject"; may be NULL */
};

/* All pointers are borrowed, and valid until the arena is closed. */
struct s3_request {
    struct http_request *http;
    struct arena *arena; /* that of `http` */
    const char *id;      /* x-amz-request-id */
    int64_t time_ns;     /* of arrival, by clock_real_ns() */

    /* The same for all requests. */
    const char *region;
    const char *admin;           /* see gateway/access/owner.h; may be NULL */
    const char *default_cors;    /* for buckets without rules; may be NULL */
    struct users *users;         /* see gateway/auth/ */
    struct store *store;         /* see gateway/store/ */
    struct lifecycle *lifecycle; /* see gateway/lifecycle/ */
    struct notifier *notifier;   /* see gateway/events/ */
    struct issuers *issuers;     /* see gateway/sts/ */

    /* See gateway/protocol/proxy.h. */
    const char *client_address;
    bool is_address_unknown; /* `client_address` may be that of a proxy */
    bool is_secure;          /* the client has used HTTPS */

    /* Set by routing. */
    enum s3_operation operation;
    const char *bucket_name; /* not validated; NULL for ListBuckets */
    /* Decoded, valid UTF-8 of 1 to S3_KEY_SIZE_MAX bytes, but not checked as a
     * path. NULL for operations on a bucket. */
    const char *key;
    bool is_virtual_host;          /* the Host header names the bucket */
    const struct s3_param *params; /* in the order sent */
    size_t n_params;

    /* What s3_header() searches. Routing sets this to the HTTP headers followed
     * by the x-amz-* query parameters, in which presigned URLs carry headers.
     * For PostObject, authentication substitutes the fields of the form. */
    const struct http_header *headers;
    size_t n_headers;

    /* Set by authentication. */
    const struct user *user;       /* NULL: anonymous */
    struct payload *payload;       /* the decoded and verified body */
    const char *signature_version; /* "AWS", "AWS4-HMAC-SHA256" or NULL */
    int64_t signed_at_s;           /* 0: the signature has no time */

    /* Of an STS request, whose signature covers it: in hexadecimal. */
    const char *body_sha256;

    /* Why the request, or a key of DeleteObjects, was refused, for the log. */
    struct s3_verdict refusal;

    /* NULL for ListBuckets and CreateBucket. */
    struct bucket *bucket;

    /* Set by a handler before its final authorization: the lock that the
     * request gives to a version, or NULL. */
    const struct fs_retention *lock;

    /* Called once, when more than S3_SMALL_BODY_SIZE_MAX bytes of the body have
     * arrived. An error fails that read. May be NULL. */
    enum s3_error (*on_large_body)(void *context, struct s3_request *request);
    void *large_body_context;

    /* Private to gateway/access/: the policy that was parsed last, or NULL. */
    const struct bucket_policy *policy;
    const struct bucket_policy *identity_policies[3]; /* by enum user_policy */
    struct s3_verdict verdict; /* of the latest decision */
    int64_t n_policy_steps;    /* spent on policies so far */

    /* Private: see gateway/protocol/reply.h. */
    const char *error_message;
    enum s3_error described_error; /* the error that the message is for */
    struct s3_error_detail *error_details;
    int64_t keep_alive_ms; /* when s3_keep_alive() sends next */
    bool is_kept_alive;    /* it has sent the status */
};

/* Carry out an operation. A handler that returns S3_OK has replied, with a
 * function of gateway/protocol/reply.h or gateway/http/http.h. For any other
 * value the caller sends the error, with the response headers set so far. */
typedef enum s3_error s3_handler(struct s3_request *request);

/* The value of the first header called `name`, which must be in lower case, or
 * NULL. */
const char *s3_header(const struct s3_request *request, const char *name);

/* The value of a query parameter, or NULL. */
const char *s3_param(const struct s3_request *request, const char *name);

/* Parse a query parameter as a number from 0 to `max`. `*number` is left alone
 * if the parameter is absent. Errors: S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error s3_param_number(struct s3_request *request,
                                         const char *name,
                                         uint64_t max,
                                         uint64_t *number);

/* Set the message of the error response, and return `error`. The message may
 * contain text from the client. */
MUST_CHECK enum s3_error s3_fail(struct s3_request *request,
                                 enum s3_error error,
                                 const char *format,
                                 ...) PRINTF_LIKE(3, 4);

/* Record `rule` as the cause of a refusal, and return `error`. */
MUST_CHECK enum s3_error s3_refuse(struct s3_request *request,
                                   const char *rule,
                                   enum s3_error error);

/* Return s3_error_from_errno(rc), with a message that describes `rc`. That is
 * S3_OK, without a message, if `rc` is 0. */
MUST_CHECK enum s3_error s3_fail_errno(struct s3_request *request, int rc);

/* The message that s3_fail() has set for `error`, or else its default. */
const char *s3_error_message(const struct s3_request *request,
                             enum s3_error error);
