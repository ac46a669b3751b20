/* Calls and their batches. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/grpc_security.h>

#include "tests/sim/cluster/net/transport.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned OPS_MAX = 6;

struct batch {
    grpc_op ops[OPS_MAX];
    size_t n_ops;
    void *tag;
    bool is_late;       /* the call was over when it started */
    struct batch *next; /* owned */
};

void packet_free(struct packet *packet)
{
    grpc_slice_unref(packet->item.key);
    grpc_slice_unref(packet->item.value);
    grpc_slice_unref(packet->message);
    grpc_slice_unref(packet->details);
    if (packet->exchange != nullptr) {
        exchange_unref(packet->exchange);
    }
    free(packet);
}

static struct packet *take_first(struct packets *packets)
{
    struct packet *packet = STAILQ_FIRST(packets);

    if (packet != nullptr) {
        STAILQ_REMOVE_HEAD(packets, link);
    }
    return packet;
}

static void free_packets(struct packets *packets)
{
    struct packet *packet;

    while ((packet = take_first(packets)) != nullptr) {
        packet_free(packet);
    }
}

void exchange_unref(struct exchange *exchange)
{
    if (--exchange->n_references > 0) {
        return;
    }
    for (enum side side = CLIENT; side <= SERVER; side++) {
        grpc_call *call = &exchange->calls[side];

        assert(call->list == nullptr);
        free_packets(&call->inbox);
        grpc_slice_unref(call->item.key);
        grpc_slice_unref(call->item.value);
        grpc_slice_unref(call->details);
    }
    free_packets(&exchange->unsent);
    free(exchange);
}

void call_move(grpc_call *call, struct calls *list)
{
    if (call->list != nullptr) {
        TAILQ_REMOVE(call->list, call, in_list);
    }
    call->list = list;
    if (list != nullptr) {
        TAILQ_INSERT_TAIL(list, call, in_list);
    }
}

/* ---------------------------------------------------------------- receiving */

void grpc_metadata_array_init(grpc_metadata_array *array)
{
    *array = (grpc_metadata_array){ .count = 0 };
}

void grpc_metadata_array_destroy(grpc_metadata_array *array)
{
    grpc_metadata_array_init(array);
}

void call_read_metadata(grpc_call *call, grpc_metadata_array *ret_array)
{
    ret_array->count = GRPC_SLICE_LENGTH(call->item.key) > 0;
    ret_array->metadata = &call->item;
}

grpc_byte_buffer *call_read_message(grpc_call *call)
{
    struct packet *packet = take_first(&call->inbox);
    grpc_byte_buffer *bytes = nullptr;

    if (packet != nullptr) {
        bytes = slice_scatter(packet->message);
        packet->message = grpc_empty_slice();
        packet_free(packet);
    }
    return bytes;
}

static bool is_satisfied(const grpc_call *call, grpc_op_type op)
{
    switch (op) {
    case GRPC_OP_RECV_INITIAL_METADATA:
        return call->has_metadata;
    case GRPC_OP_RECV_MESSAGE:
        return call->has_all_messages || !STAILQ_EMPTY(&call->inbox);
    case GRPC_OP_RECV_STATUS_ON_CLIENT:
    case GRPC_OP_RECV_CLOSE_ON_SERVER:
        return false;
    default:
        return call->exchange->connection != nullptr;
    }
}

static bool is_complete(const grpc_call *call, const struct batch *batch)
{
    for (size_t i = 0; !call->is_over && i < batch->n_ops; i++) {
        if (!is_satisfied(call, batch->ops[i].op)) {
            return false;
        }
    }
    return true;
}

/* A batch fails if it could not send, unless it also receives the status. */
static void complete(grpc_call *call, const struct batch *batch)
{
    bool has_failed = false;
    bool has_status = false;

    for (const grpc_op *op = batch->ops; op < batch->ops + batch->n_ops; op++) {
        if (op->op == GRPC_OP_RECV_INITIAL_METADATA) {
            call_read_metadata(
                call, op->data.recv_initial_metadata.recv_initial_metadata);
        } else if (op->op == GRPC_OP_RECV_MESSAGE) {
            *op->data.recv_message.recv_message = call_read_message(call);
        } else if (op->op == GRPC_OP_RECV_STATUS_ON_CLIENT) {
            *op->data.recv_status_on_client.status = call->status;
            *op->data.recv_status_on_client.status_details =
                slice_copy(call->details);
            has_status = true;
        } else if (op->op == GRPC_OP_RECV_CLOSE_ON_SERVER) {
            *op->data.recv_close_on_server.cancelled =
                call->status != GRPC_STATUS_OK;
            has_status = true;
        } else {
            has_failed =
                batch->is_late || call->exchange->connection == nullptr;
        }
    }
    queue_post(call->cq, batch->tag, has_status || !has_failed);
}

static void complete_batches(grpc_call *call)
{
    struct batch **link = &call->batches;

    while (*link != nullptr && call->process->is_alive) {
        struct batch *batch = *link;

        if (is_complete(call, batch)) {
            *link = batch->next;
            complete(call, batch);
            free(batch);
        } else {
            link = &batch->next;
        }
    }
}

static void end(grpc_call *call, grpc_status_code status, grpc_slice details)
{
    struct connection *connection = call->exchange->connection;

    assert(!call->is_over);
    call->is_over = true;
    call->status = status;
    call->details = slice_copy(details);
    if (status != GRPC_STATUS_OK) {
        free_packets(&call->inbox);
    }
    call_move(call, nullptr);
    complete_batches(call);
    if (connection != nullptr) {
        connection_note_end_of_call(&connection->ends[call->side]);
    }
}

void call_fail(grpc_call *call, const char *reason)
{
    end(call, GRPC_STATUS_UNAVAILABLE, grpc_slice_from_static_string(reason));
}

void call_receive(grpc_call *call, struct packet *packet)
{
    struct packet got = *packet;

    if (call->is_over) {
        packet_free(packet);
        return;
    }
    *packet = (struct packet){ .message = got.message };
    if (got.has_message) {
        STAILQ_INSERT_TAIL(&call->inbox, packet, link);
    } else {
        packet_free(packet);
    }
    call->has_all_messages = got.is_last;
    if (got.has_metadata) {
        call->has_metadata = true;
        call->item = got.item;
    }
    if (got.has_status) {
        end(call, got.status, got.details);
    } else if (got.has_metadata && call->side == SERVER) {
        server_accept(got.exchange->connection->server, call);
    } else {
        complete_batches(call);
    }
    grpc_slice_unref(got.details);
    exchange_unref(got.exchange);
}

/* ------------------------------------------------------------------ sending */

static void send_packet(grpc_call *call, struct packet *packet)
{
    struct exchange *exchange = call->exchange;

    if (exchange->connection == nullptr) {
        STAILQ_INSERT_TAIL(&exchange->unsent, packet, link);
        return;
    }
    message_note(&(struct message){ &exchange->connection->ends[call->side],
                                    exchange->number, exchange->method,
                                    packet->has_message, packet->message,
                                    (int)packet->status, packet->details });
    packet->exchange = exchange;
    exchange->n_references++;
    connection_send(&exchange->connection->ends[call->side], packet);
}

void call_connect(grpc_call *call, struct connection *connection)
{
    struct packet *packet;

    call->exchange->connection = connection;
    call->exchange->calls[SERVER].process = connection->ends[SERVER].process;
    call_move(call, &connection->ends[CLIENT].calls);
    while ((packet = take_first(&call->exchange->unsent)) != nullptr) {
        send_packet(call, packet);
    }
    complete_batches(call);
}

void call_abort(grpc_call *call, grpc_status_code status)
{
    if (!call->is_over) {
        struct packet *packet = sim_alloc(sizeof *packet);

        packet->has_status = true;
        packet->status = status;
        send_packet(call, packet);
        end(call, status, grpc_empty_slice());
    }
}

static void add_op(grpc_call *call, const grpc_op *op, struct packet *packet)
{
    if (op->op == GRPC_OP_SEND_INITIAL_METADATA) {
        const grpc_metadata *item = op->data.send_initial_metadata.metadata;

        assert(op->data.send_initial_metadata.count <= 1);
        packet->has_metadata = true;
        if (op->data.send_initial_metadata.count > 0) {
            packet->item.key = slice_copy(item->key);
            packet->item.value = slice_copy(item->value);
        }
        call->exchange->waits_for_ready =
            (op->flags & GRPC_INITIAL_METADATA_WAIT_FOR_READY) != 0;
    } else if (op->op == GRPC_OP_SEND_MESSAGE) {
        packet->has_message = true;
        packet->message = slice_join(op->data.send_message.send_message);
    } else if (op->op == GRPC_OP_SEND_CLOSE_FROM_CLIENT) {
        packet->is_last = true;
    } else if (op->op == GRPC_OP_SEND_STATUS_FROM_SERVER) {
        const grpc_slice *text =
            op->data.send_status_from_server.status_details;

        packet->has_status = true;
        packet->status = op->data.send_status_from_server.status;
        packet->details =
            text != nullptr ? slice_copy(*text) : grpc_empty_slice();
    }
}

static void send_ops(grpc_call *call, const grpc_op *ops, size_t n_ops)
{
    struct packet sent = { .exchange = nullptr };

    for (size_t i = 0; i < n_ops; i++) {
        add_op(call, &ops[i], &sent);
    }
    if (sent.has_metadata || sent.has_message || sent.is_last ||
        sent.has_status) {
        struct packet *packet = malloc(sizeof *packet);

        assert(packet != nullptr);
        *packet = sent;
        send_packet(call, packet);
    }
    if (sent.has_status) {
        end(call, GRPC_STATUS_OK, grpc_empty_slice());
    } else if (sent.has_metadata && call->side == CLIENT) {
        call->exchange->is_stream = !sent.is_last;
        channel_route(call->exchange->channel, call);
    }
}

grpc_call_error grpc_call_start_batch(grpc_call *call,
                                      const grpc_op *ops,
                                      size_t nops,
                                      void *tag,
                                      void *reserved)
{
    /* Raft's heartbeats would use up the points at which to stop. */
    enum point point = call->exchange->is_stream ? POINT_LOCK : POINT_SEND;
    struct batch *batch = malloc(sizeof *batch);

    assert(batch != nullptr && nops <= OPS_MAX && reserved == nullptr);
    thread_point(point);
    for (size_t i = 0; i < nops; i++) {
        batch->ops[i] = ops[i];
    }
    batch->n_ops = nops;
    batch->tag = tag;
    batch->is_late = call->is_over;
    batch->next = call->batches;
    call->batches = batch;
    queue_expect(call->cq);
    if (!call->is_over) {
        send_ops(call, ops, nops);
    }
    complete_batches(call);
    thread_point(point);
    return GRPC_CALL_OK;
}

/* --------------------------------------------------------------- life cycle */

/* NOLINTNEXTLINE(readability-function-size): the parameters are given */
grpc_call *grpc_channel_create_call(grpc_channel *channel,
                                    grpc_call *parent_call,
                                    uint32_t,
                                    grpc_completion_queue *completion_queue,
                                    grpc_slice method,
                                    const grpc_slice *host,
                                    gpr_timespec deadline,
                                    void *reserved)
{
    static uint64_t n_exchanges;
    struct exchange *exchange = sim_alloc(sizeof *exchange);

    assert(parent_call == nullptr && host == nullptr && reserved == nullptr);
    assert(GRPC_SLICE_LENGTH(method) < sizeof exchange->method);
    memcpy(exchange->method, GRPC_SLICE_START_PTR(method),
           GRPC_SLICE_LENGTH(method));
    exchange->n_references = 1;
    exchange->number = ++n_exchanges;
    exchange->deadline_ns = deadline_to_ns(deadline);
    exchange->channel = channel;
    STAILQ_INIT(&exchange->unsent);
    for (enum side side = CLIENT; side <= SERVER; side++) {
        exchange->calls[side].exchange = exchange;
        exchange->calls[side].side = side;
        STAILQ_INIT(&exchange->calls[side].inbox);
    }
    exchange->calls[CLIENT].process = process_self();
    exchange->calls[CLIENT].cq = completion_queue;
    return &exchange->calls[CLIENT];
}

grpc_call_error grpc_call_cancel(grpc_call *call, void *reserved)
{
    assert(reserved == nullptr);
    call_abort(call, GRPC_STATUS_CANCELLED);
    return GRPC_CALL_OK;
}

void grpc_call_unref(grpc_call *call)
{
    call_abort(call, GRPC_STATUS_CANCELLED);
    exchange_unref(call->exchange);
}

/* --------------------------------------------------------------- the caller */

char *grpc_call_get_peer(grpc_call *call)
{
    const struct process *peer = call->exchange->calls[!call->side].process;
    int port = call->side == CLIENT
                   ? server_port(call->exchange->connection->server)
                   : peer->pid;

    return sim_format("ipv4:%s:%d", peer->machine->address, port);
}

grpc_auth_context *grpc_call_auth_context(grpc_call *)
{
    return nullptr;
}

grpc_auth_property_iterator grpc_auth_context_find_properties_by_name(
    const grpc_auth_context *ctx,
    const char *name)
{
    return (grpc_auth_property_iterator){ ctx, 0, name };
}

const grpc_auth_property *grpc_auth_property_iterator_next(
    grpc_auth_property_iterator *it)
{
    assert(it->ctx == nullptr);
    return nullptr;
}

void grpc_auth_context_release(grpc_auth_context *context)
{
    assert(context == nullptr);
}
