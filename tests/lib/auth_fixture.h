/* Runs a raw HTTP request through routing and authentication and reads its
 * payload, without a server or a cluster.
 *
 * The only user has the key pair of the examples in the S3 documentation, and
 * the domain is s3.amazonaws.com. Link with --wrap for http_read,
 * http_set_header, users_find_key and users_pace. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "gateway/auth/payload.h"

#define AUTH_FIXTURE_KEY    "AKIAIOSFODNN7EXAMPLE"
#define AUTH_FIXTURE_SECRET "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"

/* The time of the examples of Signature V4: 2013-05-24T00:00:00Z. */
constexpr int AUTH_FIXTURE_TIME_S = 1369353600;

/* The largest payload that is accepted by default. */
constexpr unsigned AUTH_FIXTURE_SIZE_MAX = 1u << 20;

struct auth_trial {
    /* "METHOD TARGET", headers and an empty line, each ending in LF, and then
     * the body. Content-Length is not needed. */
    const char *bytes;
    size_t size;        /* 0: `bytes` is a string */
    size_t piece_size;  /* in which the body arrives and is read; 0: at once */
    size_t size_max;    /* of the payload; 0: AUTH_FIXTURE_SIZE_MAX */
    int64_t time_s;     /* 0: AUTH_FIXTURE_TIME_S */
    const char *region; /* the only one accepted; NULL: any */
};

/* Pointers lead into the arena. */
struct auth_outcome {
    enum s3_error error; /* the first one; the rest is valid only without it */
    struct s3_request *request;
    const char *data; /* the payload, followed by a NUL */
    struct payload_summary summary;
};

struct auth_outcome auth_fixture_run(struct arena *arena,
                                     struct auth_trial trial);
