/* rpc_stream_send() collects pending completions before it queues a frame
 * behind another one. gRPC writes to the socket on the calling thread, so the
 * previous frame has nearly always completed. The streams' thread is woken only
 * when a frame has to wait, and sends it when its predecessor completes.
 * Otherwise the thread checks the connections periodically.
 *
 * gRPC performs I/O on any thread that polls (rpc_client.c). That is a server's
 * poller or, in a process without a server, the streams' thread while a stream
 * is down or a frame is waiting.
 *
 * A busy stream moves to an express connection. It first ends its gRPC call,
 * and holds new frames until the server has confirmed that, so that none is
 * lost or overtaken. The server answers frames on a wire with heartbeats. If
 * those cease, the stream gives up the wire and returns to gRPC. */
#include "common/rpc/rpc_stream.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <time.h>

#include <grpc/byte_buffer.h>
#include <grpc/grpc.h>
#include <grpc/slice.h>
#include <grpc/support/time.h>

#include "common/clock.h"
#include "common/clock_pause.h"
#include "common/log.h"
#include "common/rpc/grpc/rpc_texts.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_message.h"
#include "common/rpc/rpc_peer.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

constexpr int NAP_MS_UP = 100;
constexpr int NAP_MS_DOWN = 50;
constexpr int POLL_MS = 100;

/* How often a frame is continued that a wire has not taken at once. */
constexpr int FLUSH_MS = 1;

/* A stream is busy if its frames are no further apart. */
constexpr int BUSY_MS = 200;

/* Initial and maximum backoff before reconnecting. */
constexpr int PAUSE_MS_MIN = 50;
constexpr int PAUSE_MS_MAX = 1000;

constexpr size_t QUEUE_BYTES_MAX = (size_t)32 << 20;

enum stream_state {
    STREAM_PAUSING,
    STREAM_CONNECTING,
    STREAM_UP,
    STREAM_MOVING, /* it has a wire, and its call is ending */
    STREAM_EXPRESS
};

struct stream_event {
    /* With the lock held. */
    void (*handle)(struct rpc_stream *stream, bool is_ok);
    struct rpc_stream *stream; /* borrowed */
};

struct waiting_frame {
    struct waiting_frame *next;
    struct buf *data; /* counted */
};

struct rpc_streams {
    struct rpc_client *client; /* borrowed */
    grpc_completion_queue *cq; /* owned */
    pthread_t thread;
    pthread_mutex_t lock; /* guards all of the streams, too */
    pthread_cond_t wake;  /* n_waiting, n_streams or is_stopping changed */
    LIST_HEAD(, rpc_stream) list;
    size_t n_waiting;  /* streams that have frames waiting */
    size_t n_flushing; /* express streams with `is_write_due` */
    bool is_stopping;
};

struct rpc_stream {
    struct rpc_streams *streams; /* borrowed */
    LIST_ENTRY(rpc_stream) link; /* in streams->list */
    struct rpc_stream_config config;
    enum stream_state state;
    int64_t pause_ms;     /* the next pause */
    int64_t pause_end_ms; /* clock_mono_ms(), in STREAM_PAUSING */
    int64_t written_ms;   /* the last frame over gRPC */
    bool is_closing;
    bool is_ended; /* `end` has completed: the connection is to be released */
    bool is_write_due; /* a write is in flight */
    unsigned n_batches;
    struct rpc_stream_status status;

    struct waiting_frame *first; /* owned */
    struct waiting_frame **last;

    struct rpc_exchange exchange; /* its call is NULL in STREAM_PAUSING */
    struct rpc_exchange express;  /* while it has a wire */
    int64_t stall_ms; /* by when a heartbeat is due; INT64_MAX: none is */
    struct stream_event begin;
    struct stream_event write;
    struct stream_event close;
    struct stream_event end;

    /* gRPC writes or reads these until the batch has completed. */
    grpc_byte_buffer *opening; /* owned */
    grpc_byte_buffer *sent;    /* owned */
    size_t sent_size;
    grpc_metadata_array initial_metadata;
    grpc_metadata_array trailing_metadata;
    grpc_status_code code;
    grpc_slice details;
};

/* ------------------------------------------------------------------ batches */

static struct rpc_link *link_of(const struct rpc_stream *stream)
{
    return &stream->config.peer->links[RPC_CONTROL];
}

static void unref_frame(void *buf)
{
    buf_unref((struct buf *)buf);
}

/* Consumes a reference. */
static grpc_byte_buffer *to_bytes(struct buf *frame)
{
    grpc_slice slice = grpc_slice_new_with_user_data(frame->data, frame->size,
                                                     unref_frame, frame);
    grpc_byte_buffer *bytes = grpc_raw_byte_buffer_create(&slice, 1);

    grpc_slice_unref(slice);
    return bytes;
}

static void start_batch(struct rpc_stream *stream,
                        const grpc_op *ops,
                        size_t n,
                        struct stream_event *event)
{
    grpc_call_error error =
        grpc_call_start_batch(stream->exchange.call, ops, n, event, nullptr);

    assert(error == GRPC_CALL_OK);
    stream->n_batches++;
}

static void await_end(struct rpc_stream *stream)
{
    grpc_op op;

    grpc_metadata_array_init(&stream->trailing_metadata);
    stream->details = grpc_empty_slice();
    memset(&op, 0, sizeof op);
    op.op = GRPC_OP_RECV_STATUS_ON_CLIENT;
    op.data.recv_status_on_client.trailing_metadata =
        &stream->trailing_metadata;
    op.data.recv_status_on_client.status = &stream->code;
    op.data.recv_status_on_client.status_details = &stream->details;
    start_batch(stream, &op, 1, &stream->end);
}

/* The server sends its metadata once it has accepted the opening frame. */
static void send_opening(struct rpc_stream *stream)
{
    grpc_op ops[3];

    grpc_metadata_array_init(&stream->initial_metadata);
    memset(ops, 0, sizeof ops);
    ops[0].op = GRPC_OP_SEND_INITIAL_METADATA;
    ops[0].flags = GRPC_INITIAL_METADATA_WAIT_FOR_READY |
                   GRPC_INITIAL_METADATA_WAIT_FOR_READY_EXPLICITLY_SET;
    ops[1].op = GRPC_OP_SEND_MESSAGE;
    ops[1].data.send_message.send_message = stream->opening;
    ops[2].op = GRPC_OP_RECV_INITIAL_METADATA;
    ops[2].data.recv_initial_metadata.recv_initial_metadata =
        &stream->initial_metadata;
    start_batch(stream, ops, 3, &stream->begin);
}

static void write_frame(struct rpc_stream *stream, struct buf *frame)
{
    int64_t now_ms = clock_mono_ms();
    grpc_op op;

    stream->sent_size = frame->size;
    stream->sent = to_bytes(frame);
    memset(&op, 0, sizeof op);
    op.op = GRPC_OP_SEND_MESSAGE;
    op.data.send_message.send_message = stream->sent;
    stream->is_write_due = true;
    stream->status.n_sent++;
    if (now_ms < stream->written_ms + BUSY_MS) {
        rpc_link_hurry(link_of(stream), &stream->exchange);
    }
    stream->written_ms = now_ms;
    start_batch(stream, &op, 1, &stream->write);
}

/* -------------------------------------------------------------------- queue */

static int put_waiting(struct rpc_stream *stream, struct buf *frame)
{
    struct waiting_frame *waiting = malloc(sizeof *waiting);

    if (waiting == nullptr) {
        return -ENOMEM;
    }
    if (stream->first == nullptr && stream->streams->n_waiting++ == 0) {
        (void)pthread_cond_broadcast(&stream->streams->wake);
    }
    waiting->next = nullptr;
    waiting->data = buf_ref(frame);
    *stream->last = waiting;
    stream->last = &waiting->next;
    return 0;
}

/* Dequeue a frame and pass its reference to the caller; NULL if there is
 * none. */
static struct buf *take_waiting(struct rpc_stream *stream)
{
    struct waiting_frame *waiting = stream->first;
    struct buf *frame;

    if (waiting == nullptr) {
        return nullptr;
    }
    frame = waiting->data;
    stream->first = waiting->next;
    if (stream->first == nullptr) {
        stream->last = &stream->first;
        stream->streams->n_waiting--;
    }
    free(waiting);
    return frame;
}

static void drop_waiting(struct rpc_stream *stream)
{
    struct buf *frame;

    while ((frame = take_waiting(stream)) != nullptr) {
        stream->status.n_dropped++;
        stream->status.queued_bytes -= frame->size;
        buf_unref(frame);
    }
}

/* -------------------------------------------------------------- connections */

static void start_pause(struct rpc_stream *stream)
{
    stream->state = STREAM_PAUSING;
    stream->pause_end_ms = clock_mono_ms() + stream->pause_ms;
    stream->pause_ms =
        backoff_next(stream->pause_ms, PAUSE_MS_MIN, PAUSE_MS_MAX);
}

static void connect_stream(struct rpc_stream *stream)
{
    struct buf *opening;

    if (stream->config.opening(stream->config.context, &opening) != 0) {
        start_pause(stream);
        return;
    }
    stream->exchange = (struct rpc_exchange){ .method = stream->config.method,
                                              .cq = stream->streams->cq,
                                              .deadline_ms = INT64_MAX,
                                              .held_ms = INT32_MAX };
    if (rpc_link_begin(link_of(stream), &stream->exchange) != 0) {
        buf_unref(opening);
        start_pause(stream);
        return;
    }
    stream->state = STREAM_CONNECTING;
    stream->is_ended = false;
    stream->status.n_opened++;
    stream->opening = to_bytes(opening);
    await_end(stream);
    send_opening(stream);
}

static void set_flushing(struct rpc_stream *stream, bool is_flushing)
{
    struct rpc_streams *streams = stream->streams;

    streams->n_flushing -= stream->is_write_due;
    stream->is_write_due = is_flushing;
    if (is_flushing && streams->n_flushing++ == 0) {
        (void)pthread_cond_broadcast(&streams->wake);
    }
}

/* Give up the wire, which cannot take other calls. */
static void end_express(struct rpc_stream *stream)
{
    set_flushing(stream, false);
    drop_waiting(stream);
    stream->status.queued_bytes = 0;
    stream->status.is_up = false;
    express_wire_break(stream->express.wire, EXPRESS_CLOSED);
    if (express_wire_fault(stream->express.wire) == EXPRESS_DAMAGED) {
        rpc_peer_note_damage(stream->config.peer);
    }
    if (rpc_link_end(link_of(stream), &stream->express,
                     GRPC_STATUS_UNAVAILABLE) == GRPC_STATUS_UNAVAILABLE) {
        rpc_peer_suspect(stream->config.peer, RPC_SYMPTOM_FAILED);
    }
    start_pause(stream);
}

/* Consumes a reference. Errors: those of express_wire_send() */
static int write_express(struct rpc_stream *stream, struct buf *frame)
{
    stream->sent_size = frame->size;
    stream->status.n_sent++;
    stream->stall_ms =
        MIN(stream->stall_ms, clock_mono_ms() + EXPRESS_STALL_MS);
    return express_wire_send(
        stream->express.wire,
        &(struct express_frame){ .message = to_bytes(frame) });
}

/* Go on after the wire has returned `rc` for the frame being sent. */
static void continue_express(struct rpc_stream *stream, int rc)
{
    while (rc == 0) {
        stream->status.queued_bytes -= stream->sent_size;
        if (stream->first == nullptr) {
            break;
        }
        rc = write_express(stream, take_waiting(stream));
    }
    if (rc == 0 || rc == -EAGAIN) {
        set_flushing(stream, rc != 0);
    } else {
        end_express(stream);
    }
}

/* The call of a moving stream has ended. */
static void open_express(struct rpc_stream *stream)
{
    struct buf *opening;

    if (stream->state != STREAM_MOVING ||
        stream->config.opening(stream->config.context, &opening) != 0) {
        end_express(stream);
        return;
    }
    stream->state = STREAM_EXPRESS;
    stream->status.n_opened++;
    stream->sent_size = 0;
    stream->stall_ms = clock_mono_ms() + EXPRESS_STALL_MS;
    continue_express(
        stream, express_wire_send(
                    stream->express.wire,
                    &(struct express_frame){ .text = stream->config.method,
                                             .message = to_bytes(opening) }));
}

static void try_to_move(struct rpc_stream *stream)
{
    const grpc_op closing = { .op = GRPC_OP_SEND_CLOSE_FROM_CLIENT };

    stream->express = (struct rpc_exchange){ .deadline_ms = INT64_MAX };
    if (rpc_link_begin_express(link_of(stream), &stream->express)) {
        stream->state = STREAM_MOVING;
        start_batch(stream, &closing, 1, &stream->close);
    }
}

static void log_end(const struct rpc_stream *stream)
{
    log_debug("stream ended method=%s peer=%s status=%d detail=\"%.*s\"",
              stream->config.method, rpc_peer_address(stream->config.peer),
              (int)stream->code, (int)GRPC_SLICE_LENGTH(stream->details),
              (const char *)GRPC_SLICE_START_PTR(stream->details));
}

static void note_damage(const struct rpc_stream *stream)
{
    char *details = strndup((const char *)GRPC_SLICE_START_PTR(stream->details),
                            GRPC_SLICE_LENGTH(stream->details));

    if (details != nullptr &&
        rpc_texts_find_cause(details) == RPC_CAUSE_DAMAGE) {
        rpc_peer_note_damage(stream->config.peer);
    }
    free(details);
}

/* All batches of the connection have completed. */
static void release_connection(struct rpc_stream *stream)
{
    assert(stream->is_ended &&
           (stream->first == nullptr || stream->state == STREAM_MOVING));
    stream->code =
        rpc_link_end(link_of(stream), &stream->exchange, stream->code);
    if (stream->code == GRPC_STATUS_UNAVAILABLE) {
        rpc_peer_suspect(stream->config.peer, RPC_SYMPTOM_FAILED);
        note_damage(stream);
    }
    log_end(stream);
    grpc_slice_unref(stream->details);
    grpc_metadata_array_destroy(&stream->trailing_metadata);
    grpc_metadata_array_destroy(&stream->initial_metadata);
    grpc_byte_buffer_destroy(stream->opening);
    grpc_call_unref(stream->exchange.call);
    stream->exchange.call = nullptr;
    if (stream->express.wire != nullptr) {
        open_express(stream);
    } else {
        start_pause(stream);
    }
}

static void finish_batch(struct rpc_stream *stream)
{
    if (--stream->n_batches == 0) {
        release_connection(stream);
    }
}

/* A server that rejects the opening also sends metadata, but without this
 * key. */
static bool is_welcome(const struct rpc_stream *stream)
{
    const grpc_metadata_array *array = &stream->initial_metadata;

    for (size_t i = 0; i < array->count; i++) {
        if (grpc_slice_str_cmp(array->metadata[i].key,
                               RPC_STREAM_ACCEPTED_KEY) == 0) {
            return true;
        }
    }
    return false;
}

static void on_begun(struct rpc_stream *stream, bool is_ok)
{
    if (is_ok && is_welcome(stream) && !stream->is_ended &&
        !stream->is_closing) {
        stream->state = STREAM_UP;
        stream->status.is_up = true;
        stream->pause_ms = PAUSE_MS_MIN;
    }
    finish_batch(stream);
}

static void on_written(struct rpc_stream *stream, bool is_ok)
{
    struct buf *frame;

    grpc_byte_buffer_destroy(stream->sent);
    stream->sent = nullptr;
    stream->is_write_due = false;
    stream->status.queued_bytes -= stream->sent_size;
    if (!is_ok) {
        /* The connection has failed; `end` completes next. */
        drop_waiting(stream);
    }
    frame = take_waiting(stream);
    if (frame != nullptr) {
        write_frame(stream, frame);
    }
    finish_batch(stream);
}

static void on_closed(struct rpc_stream *stream, bool)
{
    finish_batch(stream);
}

static void on_ended(struct rpc_stream *stream, bool)
{
    stream->is_ended = true;
    if (stream->state != STREAM_MOVING || stream->code != GRPC_STATUS_OK) {
        stream->state = STREAM_CONNECTING;
        stream->status.is_up = false;
        drop_waiting(stream);
    }
    finish_batch(stream);
}

/* Handle one completed batch. Returns false if there is none by `deadline_ms`,
 * which costs a poll of the sockets even if that time has passed. */
static bool collect_one(struct rpc_streams *streams, int64_t deadline_ms)
{
    grpc_event event = rpc_timers_next_event(rpc_client_timers(streams->client),
                                             streams->cq, deadline_ms);
    struct stream_event *tag = event.tag;

    if (event.type != GRPC_OP_COMPLETE) {
        return false;
    }
    LOCK_GUARD(&streams->lock);
    tag->handle(tag->stream, event.success != 0);
    return true;
}

/* Handle completed batches, waiting for the first until `deadline_ms`. */
static void collect(struct rpc_streams *streams, int64_t deadline_ms)
{
    while (collect_one(streams, deadline_ms)) {
        deadline_ms = 0;
    }
}

/* ------------------------------------------------------------------- thread */

static bool is_connecting(const struct rpc_streams *streams)
{
    const struct rpc_stream *stream;

    LIST_FOREACH (stream, &streams->list, link) {
        if (!stream->status.is_up) {
            return true;
        }
    }
    return false;
}

/* Take the heartbeats, and return whether the wire is still sound. One may
 * predate the last frames, whose loss then shows after the next frame. */
static bool hear_express(struct rpc_stream *stream)
{
    struct express_wire *wire = stream->express.wire;
    int64_t now_ms = clock_mono_ms();
    struct express_frame frame;

    if (express_wire_receive(wire, &frame) == 0) {
        grpc_byte_buffer_destroy(frame.message);
        express_wire_break(wire, EXPRESS_LOST);
    } else if (express_wire_take_heard(wire)) {
        stream->stall_ms =
            stream->is_write_due ? now_ms + EXPRESS_STALL_MS : INT64_MAX;
    } else if (now_ms >= stream->stall_ms) {
        express_wire_break(wire, EXPRESS_STALLED);
    }
    return express_wire_fault(wire) == EXPRESS_SOUND;
}

static void check_express(struct rpc_stream *stream)
{
    if (!hear_express(stream)) {
        end_express(stream);
    } else if (stream->is_write_due) {
        continue_express(stream, express_wire_flush(stream->express.wire));
    } else if (rpc_link_has_moved(link_of(stream), &stream->express)) {
        rpc_link_cancel(link_of(stream), &stream->express);
        end_express(stream);
        connect_stream(stream);
    }
}

/* Connect the streams whose pause is over. A stream also follows its link to a
 * connection with a renewed certificate, before the old one expires. */
static void reconnect(struct rpc_streams *streams)
{
    int64_t now_ms = clock_mono_ms();
    struct rpc_stream *stream;

    LIST_FOREACH (stream, &streams->list, link) {
        if (stream->state == STREAM_PAUSING && now_ms >= stream->pause_end_ms &&
            !stream->is_closing) {
            connect_stream(stream);
        } else if (stream->state == STREAM_EXPRESS && !stream->is_closing) {
            check_express(stream);
        } else if (stream->state == STREAM_UP && !stream->is_write_due &&
                   rpc_link_has_moved(link_of(stream), &stream->exchange)) {
            stream->pause_ms = 0;
            rpc_link_cancel(link_of(stream), &stream->exchange);
        }
    }
}

/* Sleep for a while, or until a frame waits. */
static void nap_locked(struct rpc_streams *streams, bool connecting)
{
    int64_t end_ms = clock_mono_ms() + (connecting ? NAP_MS_DOWN : NAP_MS_UP);
    const struct timespec deadline = clock_system_timespec(end_ms);
    int rc = 0;

    while (rc == 0 && streams->n_waiting == 0 && streams->n_flushing == 0 &&
           !streams->is_stopping) {
        rc = pthread_cond_clockwait(&streams->wake, &streams->lock,
                                    CLOCK_MONOTONIC, &deadline);
    }
}

static void *run_streams(void *context)
{
    struct rpc_streams *streams = context;
    bool polls = rpc_client_polls(streams->client);

    (void)pthread_mutex_lock(&streams->lock);
    while (!streams->is_stopping) {
        bool connecting = is_connecting(streams);
        bool is_busy = streams->n_waiting > 0 || streams->n_flushing > 0 ||
                       (polls && connecting);
        int64_t poll_ms = streams->n_flushing > 0 ? FLUSH_MS : POLL_MS;

        if (LIST_EMPTY(&streams->list)) {
            (void)pthread_cond_wait(&streams->wake, &streams->lock);
            continue;
        }
        if (!is_busy) {
            nap_locked(streams, connecting);
        }
        (void)pthread_mutex_unlock(&streams->lock);
        collect(streams, is_busy ? clock_mono_ms() + poll_ms : 0);
        (void)pthread_mutex_lock(&streams->lock);
        reconnect(streams);
    }
    (void)pthread_mutex_unlock(&streams->lock);
    return nullptr;
}

int rpc_streams_new(struct rpc_client *client, struct rpc_streams **ret_streams)
{
    struct rpc_streams *streams = calloc(1, sizeof *streams);

    if (streams == nullptr) {
        return -ENOMEM;
    }
    rpc_grpc_ref();
    streams->client = client;
    streams->cq = grpc_completion_queue_create_for_next(nullptr);
    (void)pthread_mutex_init(&streams->lock, nullptr);
    (void)pthread_cond_init(&streams->wake, nullptr);
    if (pthread_create(&streams->thread, nullptr, run_streams, streams) != 0) {
        rpc_cq_free(streams->cq);
        rpc_grpc_unref();
        free(streams);
        return -EAGAIN;
    }
    *ret_streams = streams;
    return 0;
}

void rpc_streams_free(struct rpc_streams *streams)
{
    if (streams == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&streams->lock);
    assert(LIST_EMPTY(&streams->list));
    streams->is_stopping = true;
    (void)pthread_cond_broadcast(&streams->wake);
    (void)pthread_mutex_unlock(&streams->lock);
    (void)pthread_join(streams->thread, nullptr);
    rpc_cq_free(streams->cq);
    (void)pthread_cond_destroy(&streams->wake);
    (void)pthread_mutex_destroy(&streams->lock);
    rpc_grpc_unref();
    free(streams);
}

/* ------------------------------------------------------------------ streams */

int rpc_stream_open(struct rpc_streams *streams,
                    const struct rpc_stream_config *config,
                    struct rpc_stream **ret_stream)
{
    struct rpc_stream *stream = calloc(1, sizeof *stream);

    if (stream == nullptr) {
        return -ENOMEM;
    }
    stream->streams = streams;
    stream->config = *config;
    if (stream->config.queue_max == 0) {
        stream->config.queue_max = QUEUE_BYTES_MAX;
    }
    stream->pause_ms = PAUSE_MS_MIN;
    stream->last = &stream->first;
    stream->begin = (struct stream_event){ on_begun, stream };
    stream->write = (struct stream_event){ on_written, stream };
    stream->close = (struct stream_event){ on_closed, stream };
    stream->end = (struct stream_event){ on_ended, stream };
    (void)pthread_mutex_lock(&streams->lock);
    LIST_INSERT_HEAD(&streams->list, stream, link);
    (void)pthread_cond_broadcast(&streams->wake);
    connect_stream(stream);
    (void)pthread_mutex_unlock(&streams->lock);
    *ret_stream = stream;
    return 0;
}

void rpc_stream_close(struct rpc_stream *stream)
{
    struct rpc_streams *streams;

    if (stream == nullptr) {
        return;
    }
    streams = stream->streams;
    (void)pthread_mutex_lock(&streams->lock);
    stream->is_closing = true;
    drop_waiting(stream);
    rpc_link_cancel(link_of(stream), &stream->exchange);
    rpc_link_cancel(link_of(stream), &stream->express);
    while (stream->n_batches > 0) {
        /* The thread may collect them, too: so wait in small steps. */
        (void)pthread_mutex_unlock(&streams->lock);
        collect(streams, clock_mono_ms() + 2);
        (void)pthread_mutex_lock(&streams->lock);
    }
    if (stream->express.wire != nullptr) {
        end_express(stream);
    }
    LIST_REMOVE(stream, link);
    (void)pthread_mutex_unlock(&streams->lock);
    free(stream);
}

static bool awaits_grpc(const struct rpc_stream *stream)
{
    return stream->state != STREAM_EXPRESS &&
           (stream->state != STREAM_UP || stream->is_write_due);
}

static int send_locked(struct rpc_stream *stream, struct buf *frame)
{
    struct rpc_stream_status *status = &stream->status;
    int rc = 0;

    if (stream->state == STREAM_UP && !stream->is_write_due) {
        try_to_move(stream);
    } else if (stream->state == STREAM_EXPRESS && stream->is_write_due) {
        continue_express(stream, express_wire_flush(stream->express.wire));
    }
    if (!status->is_up) {
        return -EHOSTUNREACH;
    }
    if (!stream->is_write_due && stream->state != STREAM_MOVING) {
        status->queued_bytes += frame->size;
        if (stream->state == STREAM_EXPRESS) {
            continue_express(stream, write_express(stream, buf_ref(frame)));
        } else {
            write_frame(stream, buf_ref(frame));
        }
        return 0;
    }
    if (status->queued_bytes > 0 &&
        status->queued_bytes + frame->size > stream->config.queue_max) {
        return -EAGAIN;
    }
    rc = put_waiting(stream, frame);
    if (rc == 0) {
        status->queued_bytes += frame->size;
    }
    return rc;
}

int rpc_stream_send(struct rpc_stream *stream, struct buf *frame)
{
    struct rpc_streams *streams = stream->streams;
    int rc = -EMSGSIZE;

    (void)pthread_mutex_lock(&streams->lock);
    if (frame->size <= RPC_STREAM_FRAME_MAX) {
        for (bool has_more = true; has_more && awaits_grpc(stream);) {
            (void)pthread_mutex_unlock(&streams->lock);
            has_more = collect_one(streams, 0);
            (void)pthread_mutex_lock(&streams->lock);
        }
        rc = send_locked(stream, frame);
    }
    if (rc != 0) {
        stream->status.n_dropped++;
    }
    (void)pthread_mutex_unlock(&streams->lock);
    return rc;
}

void rpc_stream_get_status(struct rpc_stream *stream,
                           struct rpc_stream_status *ret_status)
{
    LOCK_GUARD(&stream->streams->lock);
    *ret_status = stream->status;
}
