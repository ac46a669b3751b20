#include "gateway/object/md5_header.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/crypto/digest.h"
#include "common/encoding.h"

#include "gateway/store/file_md5.h"

/* The response to a HEAD cannot begin early, and proxies wait 30 s or more. */
constexpr int READ_TIME_MS = 25000;

struct tool {
    const char *header;
    const char *prefix; /* of the value */
    void (*encode)(const void *data, size_t size, char *ret_text);
};

static const struct tool rclone = { "x-amz-meta-md5chksum", "",
                                    encoding_to_base64 };
static const struct tool s3cmd = { "x-amz-meta-s3cmd-attrs",
                                   "md5:", encoding_to_hex };

/* s3cmd sends no User-Agent. */
static const struct tool *find_tool(const struct s3_request *request)
{
    const char *agent = s3_header(request, "user-agent");

    if (request->operation != S3_OP_HEAD_OBJECT) {
        return nullptr;
    }
    if (agent == nullptr) {
        return request->user != nullptr ? &s3cmd : nullptr;
    }
    return strstr(agent, "rclone/") != nullptr ? &rclone : nullptr;
}

bool md5_header_is_wanted(const struct s3_request *request)
{
    return find_tool(request) != nullptr;
}

enum s3_error md5_header_reply(struct s3_request *request,
                               const struct object *object)
{
    const struct tool *tool = find_tool(request);
    char text[ENCODING_HEX_SIZE(DIGEST_MD5_SIZE)];
    uint8_t md5[DIGEST_MD5_SIZE];
    int rc;

    if (tool == nullptr || object->reader == nullptr ||
        object->content->md5.len > 0) {
        return S3_OK;
    }
    rc = file_md5_get(request, object, clock_mono_ms() + READ_TIME_MS, md5);
    if (rc != 0) {
        return rc == -EAGAIN || rc == -ESTALE ? S3_SLOW_DOWN
                                              : s3_fail_errno(request, rc);
    }
    tool->encode(md5, sizeof md5, text);
    http_set_headerf(request->http, tool->header, "%s%s", tool->prefix, text);
    return S3_OK;
}
