/* One-way streams of frames over gRPC C-core, client side. Frames are delivered
 * in order, at most once. They are lost when the connection breaks or the peer
 * is too slow, so the layer above must recover from losses.
 *
 *              ┌─────────── broken, after a pause ───────────┐
 *              ▼                                             │
 *     CONNECTING ─ the opening was accepted ─▶ UP ───────────┤
 *              └─────────────── refused, broken ─────────────┘
 *
 * Each connection of a stream begins with a new *opening*, a frame that
 * identifies the sender. While the stream is not up, frames are dropped. A
 * frame queued for an old connection is never sent on a new one.
 *
 * The streams of a process share one thread, which is mostly idle: the
 * submitting thread sends a frame directly unless other frames are queued. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct rpc_streams; /* a process's streams and their thread */
struct rpc_stream;  /* the stream to one peer */

/* `client` is borrowed and must outlive the streams. Errors: -ENOMEM; -EAGAIN
 * no thread */
MUST_CHECK int rpc_streams_new(struct rpc_client *client,
                               struct rpc_streams **ret_streams);

/* All streams must have been closed. NULL is allowed. */
void rpc_streams_free(struct rpc_streams *streams);

struct rpc_stream_config {
    struct rpc_peer *peer; /* borrowed; the control channel is used */
    const char *method;    /* its path; static */
    /* Maximum bytes queued; 0: 32 MiB. A frame sent on an idle stream may
     * exceed it. */
    size_t queue_max;

    /* Create the first frame of a connection; `*ret_frame` has one reference.
     * Runs on any thread with the streams' lock held, so it must be short and
     * must not call this module. After an error (-ENOMEM) it is retried
     * later. */
    int (*opening)(void *context, struct buf **ret_frame);
    void *context; /* borrowed, for opening */
};

/* Open a stream, which keeps reconnecting until it is closed. Errors:
 * -ENOMEM */
MUST_CHECK int rpc_stream_open(struct rpc_streams *streams,
                               const struct rpc_stream_config *config,
                               struct rpc_stream **ret_stream);

/* Close and free the stream, dropping unsent frames. No other thread may be
 * using it. Waits briefly for gRPC. NULL is allowed. */
void rpc_stream_close(struct rpc_stream *stream);

/* Send `frame`, which must not be modified afterwards; a reference is taken.
 * Callable from any thread; never waits for the peer. On error the frame is
 * dropped.
 *
 * Errors: -EHOSTUNREACH  The stream is not up.
 *         -EAGAIN        The queue is full.
 *         -EMSGSIZE      The frame is longer than RPC_STREAM_FRAME_MAX.
 *         -ENOMEM        Out of memory. */
int rpc_stream_send(struct rpc_stream *stream, struct buf *frame);

struct rpc_stream_status {
    bool is_up;
    size_t queued_bytes; /* not yet given to gRPC, or not yet taken by it */
    uint64_t n_opened;   /* connections begun */
    uint64_t n_sent;     /* frames given to gRPC */
    uint64_t n_dropped;  /* frames dropped, by send or by a broken connection */
};
void rpc_stream_get_status(struct rpc_stream *stream,
                           struct rpc_stream_status *ret_status);
