/* Signed requests to one bucket. A request that may succeed later is retried.
 * Temporary redirections are followed. One thread at a time uses a client. */
#pragma once

#include "transfer/store/store.h"

struct s3_client;

/* This sends nothing. Errors, described in `msg`: those of s3_access_init() */
MUST_CHECK int s3_client_new(const struct store_config *config,
                             const char *bucket,
                             struct s3_client **ret_client,
                             struct errmsg *msg);
void s3_client_free(struct s3_client *client); /* NULL is allowed */

/* The URL of the server, which is borrowed. */
const char *s3_client_endpoint(const struct s3_client *client);

/* The id of the access key, which is borrowed until the next call. */
const char *s3_client_access_key(const struct s3_client *client);

/* All pointers are borrowed. */
struct s3_call {
    const char *method;
    const char *path;  /* "" or "/KEY", percent-encoded */
    const char *query; /* percent-encoded and sorted, or "" */
    const void *body;  /* of a PUT */
    size_t body_size;
    bool is_exclusive;         /* the PUT must not replace an object */
    struct store_range *range; /* of a GET, as in store.h; may be NULL */
    struct store_buffer *reply;
    size_t reply_size_max;
};

/* Errors, described in `msg`: -ENOENT no such key; -EFBIG the reply is too
 * large; those of store.h */
MUST_CHECK int s3_client_call(struct s3_client *client,
                              const struct s3_call *call,
                              struct errmsg *msg);
