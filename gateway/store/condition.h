/* Conditions on changes of an object (RFC 9110, section 13). Pure. */
#pragma once

#include <stdint.h>

#include "gateway/store/object.h"

/* Zero-initialized: unconditional. The strings are borrowed. */
struct condition {
    const char *if_match;      /* a list of ETags, "*" or NULL */
    const char *if_none_match; /* a list of ETags, "*" or NULL */
    bool has_size;
    uint64_t size;
    bool has_mtime;
    int64_t mtime_s;
    /* Borrowed, or NULL: it is this object, with the same bytes and tags. */
    const struct object *unchanged;
};

bool condition_is_set(const struct condition *condition);

/* Whether `list`, the value of a header such as If-Match, is "*" or contains
 * `etag`. Quotes are optional. A weak tag matches only if `accepts_weak`. */
bool condition_lists_etag(const char *list,
                          const char *etag,
                          bool accepts_weak);

/* Test the condition on an object, which is NULL if it does not exist.
 * Errors: S3_PRECONDITION_FAILED; S3_NO_SUCH_KEY `if_match` without an object
 */
MUST_CHECK enum s3_error condition_check(const struct condition *condition,
                                         const struct object *object);
