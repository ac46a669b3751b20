#include "common/rpc/express/express_connection.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/epoll.h>

#include <grpc/byte_buffer.h>

#include "common/log.h"
#include "common/rpc/rpc_request.h"
#include "common/rpc/rpc_server_internal.h"
#include "common/rpc/rpc_server_stream.h"
#include "common/thread/lock_guard.h"

/* A client closes its idle connections much sooner, unless it is frozen. */
constexpr int IDLE_MS = 30000;

constexpr int LOG_PERIOD_MS = 10000;

static int watch(struct express_connection *connection,
                 int operation,
                 uint32_t events)
{
    struct epoll_event event = { events, { .ptr = connection } };

    connection->events = events;
    return epoll_ctl(connection->epoll_fd, operation,
                     express_wire_pollfd(connection->wire).fd, &event) == 0
               ? 0
               : -errno;
}

/* Enter `state`, and wait for what the wire needs. A broken one raises an
 * event. */
static void enter_locked(struct express_connection *connection,
                         enum express_state state)
{
    uint32_t events =
        express_wire_is_sending(connection->wire) ? EPOLLOUT : EPOLLIN;

    assert(connection->state != EXPRESS_RECEIVING &&
           connection->state != EXPRESS_ORPHANED);
    connection->state = state;
    if ((state != EXPRESS_SENDING && connection->is_draining) ||
        (events != connection->events &&
         watch(connection, EPOLL_CTL_MOD, events) != 0)) {
        express_wire_break(connection->wire, EXPRESS_CLOSED);
    }
}

static void note_sent_locked(struct express_connection *connection, int rc)
{
    enter_locked(connection, rc == 0 ? EXPRESS_RECEIVING : EXPRESS_SENDING);
}

void express_connection_reply(struct express_connection *connection,
                              const struct express_frame *reply)
{
    bool is_orphaned;
    int rc;

    (void)pthread_mutex_lock(&connection->lock);
    is_orphaned = connection->state == EXPRESS_ORPHANED;
    assert(is_orphaned || connection->state == EXPRESS_SERVING);
    rc = express_wire_send(connection->wire, reply);
    if (!is_orphaned) {
        note_sent_locked(connection, rc);
    }
    (void)pthread_mutex_unlock(&connection->lock);
    if (is_orphaned) {
        connection->ended(connection);
    }
}

/* Returns 0 if a frame has arrived, which makes the state SERVING.
 * Errors: -EAGAIN none has; -ECONNRESET the connection must end */
static int advance(struct express_connection *connection,
                   struct express_frame *ret_frame)
{
    struct express_wire *wire = connection->wire;
    int rc = -EAGAIN;

    LOCK_GUARD(&connection->lock);
    if (express_wire_fault(wire) != EXPRESS_SOUND) {
        return -ECONNRESET;
    }
    switch (connection->state) {
    case EXPRESS_NEW:
        enter_locked(connection, express_wire_open(wire) == 0
                                     ? EXPRESS_RECEIVING
                                     : EXPRESS_NEW);
        break;
    case EXPRESS_SENDING:
        note_sent_locked(connection, express_wire_flush(wire));
        break;
    case EXPRESS_RECEIVING:
        rc = express_wire_receive(wire, ret_frame);
        connection->state = rc == 0 ? EXPRESS_SERVING : EXPRESS_RECEIVING;
        break;
    case EXPRESS_SERVING: /* the only input that a client may cause now */
    case EXPRESS_ORPHANED:
        rc = -ECONNRESET;
        break;
    }
    return rc;
}

/* Pass a frame to a stream, which the first one opens.
 * Errors: -EAGAIN no further input is buffered; -ECONNRESET it was refused */
static int deliver(struct express_connection *connection,
                   const struct rpc_stream_binding *binding,
                   grpc_byte_buffer *message)
{
    int rc = rpc_server_authorize_stream(connection->rpc, nullptr,
                                         &connection->caller, binding->method,
                                         &connection->authorized_until_ms);

    if (rc == 0 && connection->stream == nullptr) {
        rc = binding->opened(binding->context, &connection->stream_state);
        connection->stream = rc == 0 ? binding : nullptr;
    }
    if (rc == 0) {
        rc = rpc_server_stream_deliver(binding, connection->stream_state,
                                       message);
    }
    grpc_byte_buffer_destroy(message);
    LOCK_GUARD(&connection->lock);
    assert(connection->state == EXPRESS_SERVING);
    connection->state = EXPRESS_RECEIVING;
    if (rc != 0 || connection->is_draining) {
        return -ECONNRESET;
    }
    return express_wire_has_input(connection->wire) ? 0 : -EAGAIN;
}

/* Errors: those of deliver() */
static int dispatch(struct express_connection *connection,
                    const struct express_frame *frame)
{
    const struct rpc_stream_binding *stream = connection->stream;
    const struct request_lane *last = connection->lane;

    if (stream == nullptr &&
        (last == nullptr || last->binding == nullptr ||
         strcmp(last->binding->method->path, frame->text) != 0)) {
        stream = rpc_server_find_stream(connection->rpc, frame->text);
        connection->lane = rpc_server_find_lane(connection->rpc, frame->text);
    }
    if (stream != nullptr) {
        return deliver(connection, stream, frame->message);
    }
    rpc_request_serve_express(connection->lane, connection, frame->message);
    return -EAGAIN;
}

static void log_damage(const struct express_connection *connection)
{
    static struct log_limit limit;
    uint64_t n_more;

    if (log_limit_allow(&limit, LOG_PERIOD_MS, &n_more) != 0) {
        log_warn("the network has damaged a message, which was discarded "
                 "peer=%s more=%" PRIu64,
                 connection->caller.address, n_more);
    }
}

static void end(struct express_connection *connection)
{
    bool is_serving;

    if (express_wire_fault(connection->wire) == EXPRESS_DAMAGED) {
        log_damage(connection);
    }
    if (connection->stream != nullptr) {
        connection->stream->closed(connection->stream_state);
    }
    (void)pthread_mutex_lock(&connection->lock);
    assert(connection->state != EXPRESS_ORPHANED);
    express_wire_break(connection->wire, EXPRESS_CLOSED);
    (void)watch(connection, EPOLL_CTL_DEL, 0);
    is_serving = connection->state == EXPRESS_SERVING;
    assert(!is_serving || connection->stream == nullptr); /* it gets no reply */
    connection->state = EXPRESS_ORPHANED;
    (void)pthread_mutex_unlock(&connection->lock);
    if (!is_serving) {
        connection->ended(connection);
    }
}

void express_connection_serve(struct express_connection *connection)
{
    struct express_frame frame;
    int rc = 0;

    while (rc == 0) {
        rc = advance(connection, &frame);
        if (rc == 0) {
            rc = dispatch(connection, &frame);
        }
    }
    if (rc != -EAGAIN) {
        end(connection);
    }
}

bool express_connection_check(struct express_connection *connection,
                              int64_t now_ms)
{
    struct express_wire *wire = connection->wire;

    LOCK_GUARD(&connection->lock);
    if (connection->state == EXPRESS_SERVING ||
        (connection->state == EXPRESS_RECEIVING &&
         express_wire_take_heard(wire))) {
        express_wire_send_heartbeat(wire);
    } else if (now_ms >= express_wire_progress_ms(wire) + IDLE_MS) {
        express_wire_break(wire, EXPRESS_CLOSED);
    }
    return connection->state == EXPRESS_SERVING;
}

void express_connection_drain(struct express_connection *connection)
{
    LOCK_GUARD(&connection->lock);
    connection->is_draining = true;
    if (connection->state == EXPRESS_RECEIVING) {
        express_wire_break(connection->wire, EXPRESS_CLOSED);
    }
}

int express_connection_start(struct express_connection *connection)
{
    assert(connection->state == EXPRESS_NEW && connection->ended != nullptr);
    (void)pthread_mutex_init(&connection->lock, nullptr);
    return watch(connection, EPOLL_CTL_ADD, EPOLLOUT);
}

void express_connection_close(struct express_connection *connection)
{
    assert(connection->state == EXPRESS_NEW ||
           connection->state == EXPRESS_ORPHANED);
    express_wire_free(connection->wire);
    (void)pthread_mutex_destroy(&connection->lock);
}
