#include "storaged/meta/shard/meta_reply.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <string.h>

#include "common/err.h"
#include "common/log.h"
#include "storaged/meta/shard/shard.h"

/* Refusals and failures are each logged once in this time. */
constexpr int LOG_PERIOD_MS = 60000;

/* Where a field lies in the message. */
static unsigned field_offset(const ProtobufCMessageDescriptor *type,
                             const char *name)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(type, name);

    assert(field != nullptr);
    return field->offset;
}

static void log_refusal(const struct rpc_request *request, const char *detail)
{
    static struct log_limit limit;
    uint64_t n_dropped;

    if (log_limit_allow(&limit, LOG_PERIOD_MS, &n_dropped)) {
        log_warn("request refused reply=%s detail=\"%s\" more=%" PRIu64,
                 rpc_request_method(request)->reply_type->short_name, detail,
                 n_dropped);
    }
}

bool meta_request_is_for(struct rpc_request *request, uint64_t cluster)
{
    const ProtobufCMessage *message = rpc_request_message(request);
    static const char detail[] = "this node belongs to another cluster";
    uint64_t asked;

    memcpy(&asked,
           (const char *)message + field_offset(message->descriptor, "cluster"),
           sizeof asked);
    if (asked == cluster) {
        return true;
    }
    log_refusal(request, detail);
    meta_reply_error(request, ESTALE, detail);
    return false;
}

uint32_t meta_request_shard(const struct rpc_request *request)
{
    const ProtobufCMessage *message = rpc_request_message(request);
    uint32_t shard;

    memcpy(&shard,
           (const char *)message + field_offset(message->descriptor, "shard"),
           sizeof shard);
    return shard;
}

/* Answer with nothing but these fields. */
static void reply_head(struct rpc_request *request,
                       int32_t error,
                       char *detail,
                       uint32_t leader)
{
    const ProtobufCMessageDescriptor *reply_type =
        rpc_request_method(request)->reply_type;
    union {
        ProtobufCMessage base;
        max_align_t align;
        char bytes[512]; /* the largest reply struct has 150 */
    } reply;

    assert(reply_type->sizeof_message <= sizeof reply);
    protobuf_c_message_init(reply_type, &reply);
    memcpy(reply.bytes + field_offset(reply_type, "error"), &error,
           sizeof error);
    memcpy(reply.bytes + field_offset(reply_type, "detail"), &detail,
           sizeof detail);
    if (leader != 0) { /* not every type has it */
        memcpy(reply.bytes + field_offset(reply_type, "leader"), &leader,
               sizeof leader);
    }
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

void meta_reply_error(struct rpc_request *request,
                      int error,
                      const char *detail)
{
    struct errmsg text;

    errmsg_set(&text, "%s", detail != nullptr ? detail : err_text(error));
    if (error == EINVAL) {
        log_refusal(request, text.text);
    }
    reply_head(request, error, text.text, 0);
}

void meta_reply_not_leader(struct rpc_request *request, uint32_t leader)
{
    char detail[] = "this replica is not the shard's leader";

    reply_head(request, EREMCHG, detail, leader);
}

void meta_reply_result(struct rpc_request *request,
                       struct shard *shard,
                       int rc,
                       const char *detail)
{
    static struct log_limit limit;
    uint64_t dropped;

    if (shard_has_stepped_down(rc)) {
        meta_reply_not_leader(request, shard_leader_node(shard));
    } else if (rc == -EIO && detail == nullptr) {
        if (log_limit_allow(&limit, LOG_PERIOD_MS, &dropped)) {
            log_error("metadata request failed method=%s error=\"%s\"",
                      rpc_request_method(request)->path, err_text(rc));
        }
        meta_reply_not_leader(request, 0);
    } else {
        meta_reply_error(request, -rc, detail);
    }
}

int meta_reply_get_error(const ProtobufCMessage *reply)
{
    int32_t error;

    memcpy(&error,
           (const char *)reply + field_offset(reply->descriptor, "error"),
           sizeof error);
    return error;
}
