#include "cli/output/usage_text.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <math.h>
#include <pwd.h>

#include "common/config.h"

/* The entry of a group lists its members. */
constexpr unsigned ENTRY_SIZE = 65536;

struct usage_name usage_owner_name(Gabion__QuotaKind kind, uint32_t id)
{
    char buffer[ENTRY_SIZE];
    struct passwd user, *found_user = nullptr;
    struct group group, *found_group = nullptr;
    struct usage_name name;

    if (kind == GABION__QUOTA_KIND__QUOTA_USER) {
        (void)getpwuid_r(id, &user, buffer, sizeof buffer, &found_user);
    } else {
        (void)getgrgid_r(id, &group, buffer, sizeof buffer, &found_group);
    }
    if (found_user != nullptr || found_group != nullptr) {
        (void)snprintf(name.text, sizeof name.text, "%s",
                       found_user != nullptr ? found_user->pw_name
                                             : found_group->gr_name);
    } else {
        (void)snprintf(name.text, sizeof name.text, "%" PRIu32, id);
    }
    return name;
}

int usage_parse_owner(Gabion__QuotaKind kind,
                      const char *text,
                      uint64_t *ret_id,
                      struct errmsg *msg)
{
    char buffer[ENTRY_SIZE];
    struct passwd user, *found_user = nullptr;
    struct group group, *found_group = nullptr;

    if (config_parse_uint(text, 0, UINT32_MAX - 1, ret_id) == 0) {
        return 0;
    }
    if (kind == GABION__QUOTA_KIND__QUOTA_USER) {
        (void)getpwnam_r(text, &user, buffer, sizeof buffer, &found_user);
    } else {
        (void)getgrnam_r(text, &group, buffer, sizeof buffer, &found_group);
    }
    if (found_user == nullptr && found_group == nullptr) {
        errmsg_set(msg, "this machine has no %s '%s': give a name or a number",
                   quota_kind_name(kind), text);
        return -EINVAL;
    }
    *ret_id = found_user != nullptr ? found_user->pw_uid : found_group->gr_gid;
    return 0;
}

struct usage_name usage_quota_name(const Gabion__Quota *quota)
{
    struct usage_name name = { "" };

    if (quota->kind != GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
        return usage_owner_name(quota->kind, (uint32_t)quota->id);
    }
    if (quota->path.len > 0) {
        (void)snprintf(name.text, sizeof name.text, "%.*s",
                       (int)quota->path.len, (const char *)quota->path.data);
    }
    return name;
}

struct percent_text percent_text(double share)
{
    struct percent_text percent;

    /* In binary, 0.29 * 100 is less than 29. */
    (void)snprintf(percent.text, sizeof percent.text, "%.0f%%",
                   floor(100 * share + 1e-9));
    return percent;
}

static json_t *limit_json(uint64_t max)
{
    return max != 0 ? json_uint(max) : json_null();
}

json_t *usage_quota_json(const Gabion__Quota *quota, const char *name)
{
    json_t *object = json_object();

    json_put(&object, "kind", json_text(quota_kind_name(quota->kind)));
    json_put(&object, "name", json_text(name));
    if (quota->kind != GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
        json_put(&object, "id", json_uint(quota->id));
    }
    json_put(&object, "bytes", json_uint(quota->bytes));
    json_put(&object, "bytes_limit", limit_json(quota->bytes_max));
    json_put(&object, "files", json_uint(quota->files));
    json_put(&object, "files_limit", limit_json(quota->files_max));
    json_put(&object, "used_share", json_real(quota_used_share(quota)));
    return object;
}

json_t *usage_directory_json(const char *path, struct quota_amount used)
{
    return json_pack("{s:o, s:o, s:o}", "path", json_text(path), "bytes",
                     json_uint(used.bytes), "files", json_uint(used.files));
}

int usage_describe_error(int rc, struct errmsg *msg)
{
    if (rc == -EHOSTUNREACH || rc == -ETIMEDOUT) {
        errmsg_set(msg, "a metadata shard has no leader: see gabion status");
    } else if (rc == -ERR_SLOT_MOVED) {
        errmsg_set(msg, "a move of slots does not finish: see gabion status");
    } else if (rc == -EUSERS) {
        errmsg_set(msg, "the cluster has %u quotas, which is the limit",
                   QUOTAS_MAX);
    } else if (rc == -EACCES) {
        errmsg_set(msg, "permission denied: use an administrator's identity");
    } else if (rc != 0) {
        errmsg_set(msg, "the request has failed: %s", err_text(rc));
    }
    return rc;
}
