#include "gateway/minio.h"

#include <string.h>

#include "gateway/http/text.h"

#define HEALTH_PATH "/minio/health/"
#define ADMIN_PATH  "/minio/admin/v"

/* The first row applies whose word is in the name of the call. The commands
 * contain nothing that JSON would escape. */
static const struct {
    const char *word;
    const char *command;
} commands[] = {
    { "import-", "gabion s3 convert" },
    { "service-account", "gabion s3 user add-key, keys or remove-key" },
    { "access-key", "gabion s3 user keys" },
    { "polic", "gabion s3 user policy, or gabion s3 apply" },
    { "group", "gabion s3 apply" },
    { "add-user", "gabion s3 user add" },
    { "remove-user", "gabion s3 user remove" },
    { "list-users", "gabion s3 user list" },
    { "user", "gabion s3 user" },
    { "quota", "gabion quota" },
    { "heal", "gabion repair" },
    { "tier", "gabion tier" },
    { "replicat", "gabion mirror" },
    { "remote-target", "gabion mirror" },
    { "rebalance", "gabion rebalance" },
    { "pools", "gabion node" },
    { "config", "gabion config" },
    { "usage", "gabion du" },
    { "info", "gabion status" },
    { "trace", "gabion-s3 --access-log" },
    { "top", "gabion top" },
    { "", "gabion --help" },
};

enum minio_check minio_find_check(const struct s3_request *request)
{
    static const char *const ready[] = { "ready", "cluster", "cluster/read",
                                         nullptr };
    const char *name = request->http->path;

    if (!text_starts_with(name, HEALTH_PATH) ||
        s3_header(request, "authorization") != nullptr ||
        s3_param(request, "X-Amz-Signature") != nullptr ||
        s3_param(request, "Signature") != nullptr) {
        return MINIO_CHECK_NONE;
    }
    name += strlen(HEALTH_PATH);
    if (strcmp(name, "live") == 0) {
        return MINIO_CHECK_LIVE;
    }
    return text_is_among(name, ready) ? MINIO_CHECK_READY : MINIO_CHECK_NONE;
}

bool minio_is_admin_call(const struct s3_request *request, enum s3_error error)
{
    const char *agent;

    if (request->is_virtual_host ||
        !text_starts_with(request->http->path, ADMIN_PATH)) {
        return false;
    }
    agent = http_header(request->http, "user-agent");
    return error == S3_NO_SUCH_BUCKET || error == S3_NOT_IMPLEMENTED ||
           (agent != nullptr && strstr(agent, "madmin") != nullptr);
}

void minio_refuse_admin_call(struct s3_request *request)
{
    const char *name = request->http->path + strlen(ADMIN_PATH);
    const char *body;
    size_t i = 0;

    while (strstr(name, commands[i].word) == nullptr) {
        i++;
    }
    body = arena_printf(request->arena,
                        "{\"Code\":\"NotImplemented\",\"Message\":\"This is "
                        "Gabion, which lacks MinIO's administration API. On "
                        "the server, use: %s\",\"RequestId\":\"%s\"}\n",
                        commands[i].command, request->id);
    http_set_header(request->http, "Content-Type", "application/json");
    http_respond(request->http, 501, body, strlen(body));
}
