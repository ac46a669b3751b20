/* Names and messages for the commands that show usage and quotas. */
#pragma once

#include <limits.h>

#include "cli/output/json.h"
#include "cluster/usage/usage_client.h"

constexpr int USAGE_TIMEOUT_MS = 10000;

struct usage_name {
    char text[PATH_MAX];
};

/* The name that a user or group has on this machine, or else its number. */
struct usage_name usage_owner_name(Gabion__QuotaKind kind, uint32_t id);

/* Parse such a name or number. Errors, described in `msg`: -EINVAL */
MUST_CHECK int usage_parse_owner(Gabion__QuotaKind kind,
                                 const char *text,
                                 uint64_t *ret_id,
                                 struct errmsg *msg);

/* The quota's user or group, or the path that its directory had. */
struct usage_name usage_quota_name(const Gabion__Quota *quota);

struct percent_text {
    char text[32];
};

/* A share as in "97%". It is rounded down, here and in the dashboard's
 * format.js, so that a limit appears to be reached only once it is. */
struct percent_text percent_text(double share);

json_t *usage_quota_json(const Gabion__Quota *quota, const char *name);
json_t *usage_directory_json(const char *path, struct quota_amount used);

/* Describe an error of usage_client.h, unless `rc` is 0. Returns `rc`. */
int usage_describe_error(int rc, struct errmsg *msg);
