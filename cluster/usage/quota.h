/* What nodes, clients and tools share about quotas (docs/design/usage.md). */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"

constexpr unsigned QUOTAS_MAX = 16384;                   /* in a cluster */
constexpr uint64_t QUOTA_AMOUNT_MAX = UINT64_C(1) << 60; /* bytes or files */

/* How long a client may rely on an allowance and on the list of quotas, from
 * when it sent the request. */
constexpr int QUOTA_TERM_MS = 2000;

/* How long a session holds its amount without a further claim. */
constexpr int QUOTA_HOLD_MS = 10000;

/* From this share of a limit on, a quota is reported as nearly used up. */
constexpr double QUOTA_WARNING_SHARE = 0.9;

/* This many bytes of an inode's xattr names and values do not count. */
constexpr unsigned QUOTA_XATTRS_FREE = 4096;

struct quota_amount {
    uint64_t bytes;
    uint64_t files;
};

static inline bool quota_is_subject(Gabion__QuotaKind kind, uint64_t id)
{
    if (kind == GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
        return id > 0 && id <= INT64_MAX;
    }
    return (unsigned)kind <= GABION__QUOTA_KIND__QUOTA_GROUP && id < UINT32_MAX;
}

/* A quota's *key* is the inode number of its directory or, for a user or group,
 * has the highest bit set. Keys sort by kind and then by id. */
static inline uint64_t quota_key(Gabion__QuotaKind kind, uint64_t id)
{
    return kind == GABION__QUOTA_KIND__QUOTA_DIRECTORY
               ? id
               : UINT64_C(1) << 63 | (uint64_t)kind << 32 | id;
}

static inline bool quota_key_is_directory(uint64_t key)
{
    return key <= INT64_MAX;
}

static inline const char *quota_kind_name(Gabion__QuotaKind kind)
{
    if (kind == GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
        return "directory";
    }
    return kind == GABION__QUOTA_KIND__QUOTA_USER ? "user" : "group";
}

/* The sum, at most QUOTA_AMOUNT_MAX, and the difference, at least 0. */
struct quota_amount quota_add(struct quota_amount a, struct quota_amount b);
struct quota_amount quota_subtract(struct quota_amount a,
                                   struct quota_amount b);

/* What an inode itself adds to the usage. */
struct quota_amount quota_amount_of(const Gabion__Attr *attr);

static inline bool quota_fits(struct quota_amount part,
                              struct quota_amount whole)
{
    return part.bytes <= whole.bytes && part.files <= whole.files;
}

static inline bool quota_is_zero(struct quota_amount amount)
{
    return amount.bytes == 0 && amount.files == 0;
}

/* The share that is used of the limit that is closer to being reached. */
double quota_used_share(const Gabion__Quota *quota);
