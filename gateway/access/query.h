/* One question to the authorization: may the user of this request do this to
 * that resource? Also the condition keys, by which a bucket policy reads the
 * question's details. */
#pragma once

#include <stddef.h>

#include "gateway/protocol/request.h"
#include "gateway/store/bucket.h"

/* All pointers are borrowed. */
struct query {
    struct s3_request *request;
    /* It need not be the request's: a copy also reads its source. */
    enum s3_operation operation;
    const struct bucket *bucket;
    const char *key;        /* NULL: the bucket itself */
    const char *version_id; /* NULL: none is named */
    const char *prefix;     /* of a listing; NULL: none is given */

    const Gabion__S3__Object *object;     /* as it exists, or NULL */
    const Gabion__S3__Object *new_object; /* for its tags, or NULL */
    /* The objects are not known yet. The query is allowed if it could be for
     * some objects, and must be repeated with the real ones. */
    bool is_preliminary;
    bool ignores_public; /* skip the statements that make a policy public */
};

/* The values of a condition key. */
struct query_values {
    const char **items; /* borrowed, or in the arena */
    size_t n_items;     /* 0: the key is absent */
    /* Another query decides on this key: the final one after a preliminary one,
     * or that of the first or last step of a multipart upload. */
    bool is_deferred;
    bool is_unknown;  /* the key has a value, but the gateway cannot know it */
    bool is_user_arn; /* the item is a user's name, and stands for its ARNs */
    bool is_path;     /* a policy may write the item with a leading slash */
    /* Of a temporary key's parent, if it differs from the item. Else NULL. */
    const char *parent_item;
};

/* The values that a condition key can have. If all members are zero, any. */
struct query_domain {
    const char *const *words; /* all values; ends with NULL */
    const char *alphabet;     /* the characters of the values */
    bool is_address, is_user_name, is_user_arn;
};

/* Whether a policy may use a condition key, such as "aws:SourceIp". */
bool query_key_is_known(const char *name);

/* Whether a condition key identifies the user. */
bool query_key_names_user(const char *name);

/* Describe a known condition key. */
struct query_domain query_key_domain(const char *name);

/* False if a known condition key has no value, or no meaning, for an operation
 * that has an action. `has_version` is as for action_of(). */
bool query_key_applies(const char *name,
                       enum s3_operation operation,
                       bool has_version);

/* Look up a known condition key. */
struct query_values query_get(struct arena *arena,
                              const struct query *query,
                              const char *name);
