/* When the lifecycle rules of a bucket expire a version or an upload, or change
 * its storage class. gateway/lifecycle/ carries that out. */
#pragma once

#include <stdint.h>

#include "gateway/store/object.h"

constexpr int64_t EXPIRATION_NEVER = INT64_MAX;

enum expiration_kind {
    EXPIRATION_CURRENT,
    EXPIRATION_NONCURRENT, /* a version or a delete marker */
    EXPIRATION_MARKER,     /* a delete marker that is the key's only version */
    EXPIRATION_UPLOAD,
};

/* What the rules are applied to. Pointers are borrowed. */
struct expiration_subject {
    enum expiration_kind kind;
    const char *key;
    int64_t since_ns; /* when it was created or became noncurrent */
    uint64_t size;
    uint64_t n_newer;                 /* noncurrent versions */
    const Gabion__S3__Object *record; /* NULL: assume that all tags match */
};

struct expiration {
    int64_t time_s;      /* or EXPIRATION_NEVER */
    const char *rule_id; /* borrowed; NULL with EXPIRATION_NEVER */
};

/* Whether an enabled rule counts as disabled, because it would delete objects
 * and has neither a filter nor a prefix. Release 0.3.0 stored such a rule also
 * when its filter was misspelled. */
bool expiration_rule_is_suspended(const Gabion__S3__LifecycleRule *rule);

/* Whether the rule is enabled and has an action for this kind. */
bool expiration_rule_covers(const Gabion__S3__LifecycleRule *rule,
                            enum expiration_kind kind);

/* Find the rule that expires the subject first. An age ends at the following
 * midnight UTC, with days of `day_s` seconds. `lifecycle` may be NULL. */
struct expiration expiration_find(const Gabion__S3__Lifecycle *lifecycle,
                                  int64_t day_s,
                                  const struct expiration_subject *subject);

/* Whether the rule is enabled and has a transition for this kind. */
bool expiration_rule_moves(const Gabion__S3__LifecycleRule *rule,
                           enum expiration_kind kind);

/* The highest storage class that is due for a version at `now_s`; 0: none. */
uint32_t expiration_find_class(const Gabion__S3__Lifecycle *lifecycle,
                               int64_t day_s,
                               int64_t now_s,
                               const struct expiration_subject *subject);

/* Get the time from which the current object of a key ages: when it was written
 * or, if that is later, when it or one of its directories was moved there.
 * Errors: S3_NO_SUCH_KEY; those of s3_error_from_errno() */
MUST_CHECK enum s3_error expiration_since(const struct s3_request *request,
                                          const char *key,
                                          const struct object *object,
                                          int64_t *ret_ns);

/* Set x-amz-expiration for an object of object_stat() or put_commit(), unless
 * the request names a version. */
void expiration_reply(struct s3_request *request,
                      const struct object *object,
                      const Gabion__S3__Object *record);

/* Set x-amz-abort-date and x-amz-abort-rule-id for the request's upload. */
void expiration_reply_upload(struct s3_request *request, int64_t initiated_ns);
