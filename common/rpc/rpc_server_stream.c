/* The life cycle of a stream, which runs on the poller of its completion queue:
 *
 *   arm ──▶ ARMED ──opened──▶ OPEN ──frame refused, client's end──▶ ENDED
 *                              │ ▲                                    │
 *                    received ─▼ │ frame accepted: receive    status is sent
 *                              frame()
 *
 * An open stream has up to three batches in flight: `close` from the start,
 * which gRPC completes when the call is over; `receive`, one at a time; and
 * `end`, which sends the status. When none is left the stream is freed. */
#include "common/rpc/rpc_server_stream.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include <grpc/byte_buffer.h>
#include <grpc/byte_buffer_reader.h>
#include <grpc/slice.h>

#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_server_internal.h"
#include "common/thread/lock_guard.h"

constexpr unsigned ARMED_PER_LANE = 4;
constexpr unsigned OPEN_MAX = 256;

struct server_stream;

/* The state of a method on one poller. After start, only that poller uses
 * it. */
struct stream_lane {
    struct stream_lane *next;           /* in the streams' list */
    struct rpc_server_streams *streams; /* borrowed */
    struct rpc_stream_binding binding;
    void *handle;              /* gRPC's name of the method */
    grpc_completion_queue *cq; /* borrowed */
    unsigned n_armed;
    unsigned n_open;
};

struct rpc_server_streams {
    struct rpc_server *server; /* borrowed */
    grpc_server *grpc;         /* borrowed */
    struct stream_lane *lanes; /* owned; fixed once armed */
    pthread_mutex_t lock;      /* guards what follows */
    LIST_HEAD(, server_stream) open;
    bool is_ending;
};

struct stream_event {
    struct rpc_event event;       /* gRPC's tag; must be first */
    struct server_stream *stream; /* borrowed */
};

struct server_stream {
    struct stream_lane *lane;       /* borrowed */
    LIST_ENTRY(server_stream) link; /* in streams->open */
    grpc_call *call;                /* owned, from arrival on */
    void *state;                    /* the method's */
    bool is_opened;                 /* `closed` must be called */
    bool is_welcome;                /* a frame was accepted and acknowledged */
    bool is_ended;                  /* the status is being sent */
    bool is_over;                   /* `close` has completed */
    unsigned n_batches;
    int64_t authorized_until_ms; /* clock_mono_ms() */

    struct stream_event arrival;
    struct stream_event receive;
    struct stream_event end;
    struct stream_event close;

    /* gRPC writes or reads these until the batch has completed. */
    grpc_metadata_array metadata; /* of arrival */
    gpr_timespec deadline;
    grpc_metadata welcome;
    grpc_byte_buffer *received;
    int was_cancelled;
};

static void on_arrival(struct rpc_event *event, bool is_ok);
static void on_received(struct rpc_event *event, bool is_ok);
static void on_ended(struct rpc_event *event, bool is_ok);
static void on_over(struct rpc_event *event, bool is_ok);

static struct server_stream *stream_of(struct rpc_event *event)
{
    return ((struct stream_event *)event)->stream;
}

/* ------------------------------------------------------------------- arming */

static int arm_one(struct stream_lane *lane)
{
    struct server_stream *stream = calloc(1, sizeof *stream);
    grpc_call_error error;

    if (stream == nullptr) {
        return -ENOMEM;
    }
    stream->lane = lane;
    stream->arrival = (struct stream_event){ { on_arrival }, stream };
    stream->receive = (struct stream_event){ { on_received }, stream };
    stream->end = (struct stream_event){ { on_ended }, stream };
    stream->close = (struct stream_event){ { on_over }, stream };
    grpc_metadata_array_init(&stream->metadata);
    error = grpc_server_request_registered_call(
        lane->streams->grpc, lane->handle, &stream->call, &stream->deadline,
        &stream->metadata, nullptr, lane->cq, lane->cq, &stream->arrival.event);
    assert(error == GRPC_CALL_OK);
    lane->n_armed++;
    return 0;
}

/* Arm streams up to the limit. After -ENOMEM, the next call makes up for it. */
static int arm(struct stream_lane *lane)
{
    int rc = 0;

    while (rc == 0 && lane->n_armed < ARMED_PER_LANE &&
           lane->n_open + lane->n_armed < OPEN_MAX &&
           rpc_server_begin_arming(lane->streams->server)) {
        rc = arm_one(lane);
        rpc_server_end_arming(lane->streams->server);
    }
    return rc;
}

/* ------------------------------------------------------------------ batches */

static void start_batch(struct server_stream *stream,
                        const grpc_op *ops,
                        size_t n,
                        struct stream_event *event)
{
    grpc_call_error error =
        grpc_call_start_batch(stream->call, ops, n, &event->event, nullptr);

    assert(error == GRPC_CALL_OK);
    stream->n_batches++;
}

static void await_close(struct server_stream *stream)
{
    grpc_op op;

    memset(&op, 0, sizeof op);
    op.op = GRPC_OP_RECV_CLOSE_ON_SERVER;
    op.data.recv_close_on_server.cancelled = &stream->was_cancelled;
    start_batch(stream, &op, 1, &stream->close);
}

/* Receive the next frame. With `welcome`, also notify the client that the
 * stream is accepted. */
static void receive(struct server_stream *stream, bool welcome)
{
    grpc_metadata *metadata = &stream->welcome;
    grpc_op ops[2];

    metadata->key = grpc_slice_from_static_string(RPC_STREAM_ACCEPTED_KEY);
    metadata->value = grpc_slice_from_static_string("1");
    memset(ops, 0, sizeof ops);
    ops[0].op = GRPC_OP_RECV_MESSAGE;
    ops[0].data.recv_message.recv_message = &stream->received;
    ops[1].op = GRPC_OP_SEND_INITIAL_METADATA;
    ops[1].data.send_initial_metadata.metadata = metadata;
    ops[1].data.send_initial_metadata.count = 1;
    stream->is_welcome = stream->is_welcome || welcome;
    start_batch(stream, ops, welcome ? 2 : 1, &stream->receive);
}

static grpc_status_code end_status(int error)
{
    switch (error) {
    case 0:
        return GRPC_STATUS_OK;
    case -EACCES:
        return GRPC_STATUS_PERMISSION_DENIED;
    case -ENOMEM:
    case -EAGAIN:
        return GRPC_STATUS_ABORTED;
    default:
        return GRPC_STATUS_INVALID_ARGUMENT;
    }
}

static void end(struct server_stream *stream, int error)
{
    grpc_op ops[2];

    if (stream->is_ended || stream->is_over) {
        return;
    }
    stream->is_ended = true;
    memset(ops, 0, sizeof ops);
    ops[0].op = GRPC_OP_SEND_STATUS_FROM_SERVER;
    ops[0].data.send_status_from_server.status = end_status(error);
    ops[1].op = GRPC_OP_SEND_INITIAL_METADATA;
    start_batch(stream, ops, stream->is_welcome ? 1 : 2, &stream->end);
}

/* ------------------------------------------------------------------- events */

static int authorize(struct server_stream *stream)
{
    const struct stream_lane *lane = stream->lane;

    return rpc_server_authorize_stream(lane->streams->server, stream->call,
                                       nullptr, lane->binding.method,
                                       &stream->authorized_until_ms);
}

static bool enlist(struct server_stream *stream)
{
    struct rpc_server_streams *streams = stream->lane->streams;
    bool is_ending;

    (void)pthread_mutex_lock(&streams->lock);
    is_ending = streams->is_ending;
    if (!is_ending) {
        LIST_INSERT_HEAD(&streams->open, stream, link);
    }
    (void)pthread_mutex_unlock(&streams->lock);
    return !is_ending;
}

static void on_arrival(struct rpc_event *event, bool is_ok)
{
    struct server_stream *stream = stream_of(event);
    struct stream_lane *lane = stream->lane;
    struct rpc_server *server = lane->streams->server;
    bool is_served = is_ok && rpc_server_enter(server);
    int rc;

    lane->n_armed--;
    grpc_metadata_array_destroy(&stream->metadata);
    if (is_served && !enlist(stream)) {
        rpc_server_leave(server);
        is_served = false;
    }
    if (!is_served) {
        /* Shutting down: not armed again. */
        if (stream->call != nullptr) {
            grpc_call_unref(stream->call);
        }
        free(stream);
        return;
    }
    lane->n_open++;
    (void)arm(lane);
    await_close(stream);
    rc = authorize(stream);
    if (rc == 0) {
        rc = lane->binding.opened(lane->binding.context, &stream->state);
    }
    stream->is_opened = rc == 0;
    if (rc == 0) {
        receive(stream, false);
    } else {
        end(stream, rc);
    }
}

/* Count a completed batch, and free the stream after the last one. */
static void finish_batch(struct server_stream *stream)
{
    struct stream_lane *lane = stream->lane;

    if (--stream->n_batches > 0) {
        return;
    }
    assert(stream->is_over);
    (void)pthread_mutex_lock(&lane->streams->lock);
    LIST_REMOVE(stream, link);
    (void)pthread_mutex_unlock(&lane->streams->lock);
    if (stream->is_opened) {
        lane->binding.closed(stream->state);
    }
    grpc_call_unref(stream->call);
    free(stream);
    lane->n_open--;
    (void)arm(lane);
    rpc_server_leave(lane->streams->server);
}

int rpc_server_stream_deliver(const struct rpc_stream_binding *binding,
                              void *state,
                              grpc_byte_buffer *frame)
{
    const grpc_slice_buffer *slices = &frame->data.raw.slice_buffer;
    grpc_byte_buffer_reader reader;
    grpc_slice whole;
    int rc;

    if (frame->type != GRPC_BB_RAW ||
        frame->data.raw.compression != GRPC_COMPRESS_NONE) {
        return -EINVAL;
    }
    if (slices->count == 1) {
        return binding->frame(state, GRPC_SLICE_START_PTR(slices->slices[0]),
                              GRPC_SLICE_LENGTH(slices->slices[0]));
    }
    if (grpc_byte_buffer_reader_init(&reader, frame) == 0) {
        return -EINVAL;
    }
    whole = grpc_byte_buffer_reader_readall(&reader);
    grpc_byte_buffer_reader_destroy(&reader);
    rc = binding->frame(state, GRPC_SLICE_START_PTR(whole),
                        GRPC_SLICE_LENGTH(whole));
    grpc_slice_unref(whole);
    return rc;
}

static void on_received(struct rpc_event *event, bool)
{
    struct server_stream *stream = stream_of(event);
    grpc_byte_buffer *frame = stream->received;
    int rc;

    stream->received = nullptr;
    if (frame == nullptr) {
        /* The client has ended the stream, or it broke. */
        end(stream, 0);
    } else {
        rc = authorize(stream);
        if (rc == 0) {
            rc = rpc_server_stream_deliver(&stream->lane->binding,
                                           stream->state, frame);
        }
        grpc_byte_buffer_destroy(frame);
        if (rc == 0) {
            receive(stream, !stream->is_welcome);
        } else {
            end(stream, rc);
        }
    }
    finish_batch(stream);
}

static void on_ended(struct rpc_event *event, bool)
{
    finish_batch(stream_of(event));
}

static void on_over(struct rpc_event *event, bool)
{
    struct server_stream *stream = stream_of(event);

    stream->is_over = true;
    finish_batch(stream);
}

/* --------------------------------------------------------------- life cycle */

int rpc_server_streams_new(struct rpc_server *server,
                           grpc_server *grpc,
                           struct rpc_server_streams **ret_streams)
{
    struct rpc_server_streams *streams = calloc(1, sizeof *streams);

    if (streams == nullptr) {
        return -ENOMEM;
    }
    streams->server = server;
    streams->grpc = grpc;
    (void)pthread_mutex_init(&streams->lock, nullptr);
    *ret_streams = streams;
    return 0;
}

int rpc_server_streams_add(struct rpc_server_streams *streams,
                           const struct rpc_stream_binding *binding,
                           void *handle,
                           grpc_completion_queue *cq)
{
    struct stream_lane *lane = calloc(1, sizeof *lane);

    if (lane == nullptr) {
        return -ENOMEM;
    }
    lane->streams = streams;
    lane->binding = *binding;
    lane->handle = handle;
    lane->cq = cq;
    lane->next = streams->lanes;
    streams->lanes = lane;
    return 0;
}

const struct rpc_stream_binding *rpc_server_streams_find(
    const struct rpc_server_streams *streams,
    const char *path)
{
    const struct stream_lane *lane = streams->lanes;

    while (lane != nullptr && strcmp(lane->binding.method->path, path) != 0) {
        lane = lane->next;
    }
    return lane != nullptr ? &lane->binding : nullptr;
}

int rpc_server_streams_arm(struct rpc_server_streams *streams)
{
    int rc = 0;

    for (struct stream_lane *lane = streams->lanes; rc == 0 && lane != nullptr;
         lane = lane->next) {
        rc = arm(lane);
    }
    return rc;
}

void rpc_server_streams_end(struct rpc_server_streams *streams)
{
    struct server_stream *stream;

    LOCK_GUARD(&streams->lock);
    streams->is_ending = true;
    LIST_FOREACH (stream, &streams->open, link) {
        (void)grpc_call_cancel(stream->call, nullptr);
    }
}

void rpc_server_streams_free(struct rpc_server_streams *streams)
{
    struct stream_lane *lane;

    if (streams == nullptr) {
        return;
    }
    while ((lane = streams->lanes) != nullptr) {
        streams->lanes = lane->next;
        free(lane);
    }
    (void)pthread_mutex_destroy(&streams->lock);
    free(streams);
}
