/* The uid and gid of the S3 users that were given no owner. */
#pragma once

#include <stdint.h>

/* No account has this id, because it was -1 when ids had 16 bits. Unlike larger
 * ones, it fits into tar archives and the id ranges of containers. */
constexpr unsigned S3_OWNER_DEFAULT = 65535;

/* The default below feature level 7. The gateways of release 0.6.0 take any
 * other id for that of one user. */
constexpr unsigned S3_OWNER_NOBODY = 65534;

/* Whether unrelated users may have this uid, so that it identifies none. */
static inline bool s3_owner_is_shared(uint32_t uid)
{
    return uid == S3_OWNER_DEFAULT || uid == S3_OWNER_NOBODY;
}
