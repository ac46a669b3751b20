#include "cluster/usage/quota.h"

#include <sys/param.h>

static uint64_t add(uint64_t a, uint64_t b)
{
    return a < QUOTA_AMOUNT_MAX && b < QUOTA_AMOUNT_MAX - a ? a + b
                                                            : QUOTA_AMOUNT_MAX;
}

struct quota_amount quota_add(struct quota_amount a, struct quota_amount b)
{
    return (struct quota_amount){ add(a.bytes, b.bytes),
                                  add(a.files, b.files) };
}

struct quota_amount quota_subtract(struct quota_amount a, struct quota_amount b)
{
    return (struct quota_amount){ a.bytes - MIN(a.bytes, b.bytes),
                                  a.files - MIN(a.files, b.files) };
}

static double share(uint64_t used, uint64_t max)
{
    return max != 0 ? (double)used / (double)max : 0.0;
}

double quota_used_share(const Gabion__Quota *quota)
{
    return MAX(share(quota->bytes, quota->bytes_max),
               share(quota->files, quota->files_max));
}

struct quota_amount quota_amount_of(const Gabion__Attr *attr)
{
    return (struct quota_amount){
        MIN(attr->allocated, attr->size) + attr->reserved + attr->xattr_usage, 1
    };
}
