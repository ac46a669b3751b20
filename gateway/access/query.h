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
};

/* Whether a policy may use a condition key, such as "aws:SourceIp". */
bool query_key_is_known(const char *name);

/* Whether a condition key identifies the user. */
bool query_key_names_user(const char *name);

/* Look up a known condition key. */
struct query_values query_get(struct arena *arena,
                              const struct query *query,
                              const char *name);
