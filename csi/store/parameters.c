#include "csi/store/parameters.h"

#include <inttypes.h>
#include <string.h>
#include <sys/xattr.h>

#include "csi/call/tool.h"

constexpr int POLICY_SIZE_MAX = 256;
constexpr int VALUE_LENGTH_MAX = 64;
#define VALUE_CHARACTERS \
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789:+,."

static const char *const keys[] = { "policy", "coldPolicy", "coldAfter",
                                    "trash", "files" };

static const char *value_of(const json_t *parameters, const char *key)
{
    return json_string_value(json_object_get(parameters, key));
}

bool parameters_is_foreign(const char *key)
{
    static const char prefix[] = "csi.storage.k8s.io/";

    return strncmp(key, prefix, strlen(prefix)) == 0;
}

static int add(struct call *call, const Csi__Pair *pair, json_t *parameters)
{
    size_t length = strspn(pair->value, VALUE_CHARACTERS);
    bool is_known = false;

    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        is_known |= strcmp(pair->key, keys[i]) == 0;
    }
    if (!is_known) {
        return CALL_FAIL(call, -EINVAL,
                         "unknown parameter '%.64s': there are policy, "
                         "coldPolicy, coldAfter, trash and files",
                         pair->key);
    }
    if (length == 0 || length > VALUE_LENGTH_MAX ||
        pair->value[length] != '\0') {
        return CALL_FAIL(call, -EINVAL,
                         "the parameter %s has the invalid value '%.64s'",
                         pair->key, pair->value);
    }
    return json_object_set_new(parameters, pair->key,
                               json_string(pair->value)) == 0
               ? 0
               : CALL_FAIL(call, -ENOMEM, "out of memory");
}

int parameters_parse(struct call *call,
                     Csi__Pair *const *pairs,
                     size_t n,
                     json_t **ret_parameters)
{
    json_t *parameters = tool_keep_json(call, json_object());
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = parameters_is_foreign(pairs[i]->key)
                 ? 0
                 : add(call, pairs[i], parameters);
    }
    if (rc == 0 && value_of(parameters, "coldAfter") != nullptr &&
        value_of(parameters, "coldPolicy") == nullptr) {
        rc = CALL_FAIL(call, -EINVAL,
                       "the parameter coldAfter needs coldPolicy");
    }
    *ret_parameters = parameters;
    return rc;
}

/* The xattr has the form "HOT" or "HOT then COLD after TIME". */
static int read_inherited_hot(struct call *call, const char **ret_hot)
{
    char text[POLICY_SIZE_MAX] = "";
    int claims = call_open(call, CLAIMS);

    if (claims < 0) {
        return claims;
    }
    if (fgetxattr(claims, "gabion.policy", text, sizeof text - 1) < 0) {
        return call_fail_system(call, errno, "read the policy of", CLAIMS);
    }
    *ret_hot = arena_copy(&call->arena, text, strcspn(text, " "));
    return 0;
}

int parameters_set_policy(struct call *call,
                          const json_t *parameters,
                          const char *path)
{
    const char *hot = value_of(parameters, "policy");
    const char *cold = value_of(parameters, "coldPolicy");
    const char *after = value_of(parameters, "coldAfter");
    int rc;

    if (hot == nullptr && cold == nullptr) {
        return 0;
    }
    rc = hot == nullptr ? read_inherited_hot(call, &hot) : 0;
    if (rc != 0) {
        return rc;
    }
    /* The first NULL ends the command. */
    return TOOL_RUN(call, "policy", tool_path(call, path), hot, "-R",
                    cold != nullptr ? "--cold" : nullptr, cold,
                    after != nullptr ? "--after" : nullptr, after);
}

int parameters_set_trash(struct call *call,
                         const json_t *parameters,
                         const char *path)
{
    const char *keep = value_of(parameters, "trash");

    return keep == nullptr
               ? 0
               : TOOL_RUN(call, "trash", "set", tool_path(call, path), "--keep",
                          keep, "--yes");
}

int parameters_set_quota(struct call *call,
                         const json_t *parameters,
                         const char *path,
                         int64_t size)
{
    const char *files = value_of(parameters, "files");

    return TOOL_RUN(call, "quota", "set", tool_path(call, path), "--bytes",
                    arena_printf(&call->arena, "%" PRId64, size),
                    files != nullptr ? "--files" : nullptr, files);
}
