#include "common/rpc/rpc_probe.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/byte_buffer.h>
#include <grpc/byte_buffer_reader.h>

#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_batch.h"
#include "common/rpc/rpc_event.h"

struct rpc_probe {
    struct rpc_event event; /* the tag; first */
    unsigned n_refs;        /* atomic: the owner and the batch */
    struct rpc_dialer *own; /* owned; may be NULL */
    grpc_call *call;        /* owned */
    int rc;
    struct rpc_batch batch;
};

static void unref(struct rpc_probe *probe)
{
    if (__atomic_sub_fetch(&probe->n_refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    rpc_batch_clear(&probe->batch);
    grpc_call_unref(probe->call);
    rpc_dialer_free(probe->own);
    free(probe);
}

static void on_finished(struct rpc_event *event, bool)
{
    struct rpc_probe *probe = (struct rpc_probe *)event;

    probe->rc = rpc_status_is_reply(probe->batch.status) ? 0 : -EHOSTUNREACH;
    unref(probe);
}

struct rpc_probe *rpc_probe_start(grpc_channel *channel,
                                  struct rpc_dialer *own,
                                  grpc_completion_queue *cq,
                                  const char *method)
{
    struct rpc_probe *probe = calloc(1, sizeof *probe);

    if (probe == nullptr) {
        rpc_dialer_free(own);
        return nullptr;
    }
    probe->event.run = on_finished;
    probe->n_refs = 2;
    probe->own = own;
    probe->call = rpc_grpc_call(channel, cq, method, INT64_MAX);
    probe->rc = -EINPROGRESS;
    rpc_batch_start(&probe->batch, probe->call, nullptr, &probe->event);
    return probe;
}

int rpc_probe_result(const struct rpc_probe *probe)
{
    return probe->rc;
}

void rpc_probe_get_reply(const struct rpc_probe *probe,
                         void *ret_message,
                         size_t size,
                         struct rpc_probe_reply *ret_reply)
{
    grpc_byte_buffer_reader reader;
    grpc_slice whole;

    assert(probe->rc != -EINPROGRESS);
    *ret_reply = (struct rpc_probe_reply){ .status = probe->batch.status };
    if (probe->batch.status != GRPC_STATUS_OK ||
        probe->batch.received == nullptr ||
        grpc_byte_buffer_reader_init(&reader, probe->batch.received) == 0) {
        return;
    }
    whole = grpc_byte_buffer_reader_readall(&reader);
    grpc_byte_buffer_reader_destroy(&reader);
    ret_reply->size = GRPC_SLICE_LENGTH(whole);
    if (ret_reply->size == size) {
        memcpy(ret_message, GRPC_SLICE_START_PTR(whole), size);
    }
    grpc_slice_unref(whole);
    rpc_caller_peer(probe->call, ret_reply->peer, sizeof ret_reply->peer);
}

void rpc_probe_free(struct rpc_probe *probe)
{
    if (probe != nullptr) {
        (void)grpc_call_cancel(probe->call, nullptr);
        unref(probe);
    }
}
