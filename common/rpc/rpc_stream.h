/* One-way streams of frames over gRPC C-core, client side: in order, at most
 * once. Frames are lost when the connection breaks or the peer is too slow;
 * what is sent must be such that a loss is made good above.
 *
 *              ┌─────────── broken, after a pause ───────────┐
 *              ▼                                             │
 *     CONNECTING ─ the opening was accepted ─▶ UP ───────────┤
 *              └─────────────── refused, broken ─────────────┘
 *
 * Each time a stream connects it begins with a new *opening*, by which it
 * introduces itself. While it is not up, frames are dropped: what was queued
 * for an old connection never goes out on a new one.
 *
 * The streams of a process share a thread, which sleeps nearly always: a frame
 * is sent by the thread that brings it, unless others wait. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct rpc_streams; /* a process's streams and their thread */
struct rpc_stream;  /* one peer's */

/* `client` is borrowed and must outlive the streams. Errors: -ENOMEM; -EAGAIN
 * no thread */
MUST_CHECK int rpc_streams_new(struct rpc_client *client,
                               struct rpc_streams **ret_streams);

/* All streams must have been closed. NULL is allowed. */
void rpc_streams_free(struct rpc_streams *streams);

struct rpc_stream_config {
    struct rpc_peer *peer; /* borrowed; the control channel is used */
    const char *method;    /* "/gabion.Raft/Messages"; static */
    size_t queue_max;      /* bytes that wait at most, the longest frame apart;
                              0: 32 MiB */

    /* Make the first frame of a connection; `*ret_frame` has one reference. On
     * any thread, with the streams' lock held: short, and no call of this
     * module. Errors, -ENOMEM: tried again later. */
    int (*opening)(void *context, struct buf **ret_frame);
    void *context; /* borrowed, for opening */
};

/* Open a stream; it goes on connecting until it is closed. Errors: -ENOMEM */
MUST_CHECK int rpc_stream_open(struct rpc_streams *streams,
                               const struct rpc_stream_config *config,
                               struct rpc_stream **ret_stream);

/* End and free the stream, with what it has not sent. Nobody may be using it.
 * Waits a moment for gRPC. NULL is allowed. */
void rpc_stream_close(struct rpc_stream *stream);

/* Send `frame`, which nobody may write to any more; a reference is taken. Any
 * thread; never waits for the peer. Errors, the frame being dropped:
 * -EHOSTUNREACH not up; -EAGAIN the queue is full; -EMSGSIZE longer than
 * RPC_STREAM_FRAME_MAX; -ENOMEM */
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
