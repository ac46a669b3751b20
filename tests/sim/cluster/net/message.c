/* What the simulation records of each message, over gRPC or an express
 * connection. The encrypted bytes of a socket are not part of the hash. */
#include <assert.h>
#include <string.h>

#include "tests/sim/cluster/conduct/complaints.h"
#include "tests/sim/cluster/conduct/rest.h"
#include "tests/sim/cluster/net/tcp.h"
#include "tests/sim/cluster/run/report.h"

static request_observer *observer;

void network_observe(request_observer *observe)
{
    observer = observe;
}

void message_note(const struct message *message)
{
    const uint8_t *bytes = GRPC_SLICE_START_PTR(message->bytes);
    size_t size = GRPC_SLICE_LENGTH(message->bytes);

    if (is_traced(TRACE_MESSAGES)) {
        message_trace(message);
    }
    if (observer != nullptr && message->from->side == CLIENT &&
        message->has_bytes) {
        observer(message->from->process->machine, message->method, bytes, size);
    }
    if (message->from->side == SERVER) {
        complaints_check_reply(message);
    } else {
        rest_note_request(message->method);
    }
    report_hash_bytes(bytes, size);
}

/* The text of a client's frame is the method. Only the first frame of a stream
 * has one, and a reply belongs to the method of the last request. */
static void note_method(struct tcp *tcp, const char *text)
{
    struct tcp *server = endpoint_peer(tcp->end)->tcp;

    if (*text == '\0' && !tcp->is_stream) {
        tcp->is_stream = true;
        report_count("express.streams");
    } else if (*text != '\0') {
        assert(strlen(text) < METHOD_SIZE);
        memcpy(tcp->method, text, strlen(text) + 1);
        if (server != nullptr) {
            memcpy(server->method, tcp->method, METHOD_SIZE);
        }
    }
}

void network_note_express(int fd,
                          int status,
                          const char *text,
                          const struct grpc_byte_buffer *message)
{
    struct tcp *tcp = pollable_get(fd, &tcp_type);
    struct connection *connection = tcp->end->connection;
    grpc_slice bytes;

    if (connection->kind != CONNECTION_EXPRESS) {
        connection->kind = CONNECTION_EXPRESS;
        report_count("express.connections");
    }
    if (tcp->end->side == CLIENT) {
        note_method(tcp, text);
    }
    if (tcp->method[0] == '\0') {
        return; /* the server has just accepted it */
    }
    bytes = message != nullptr ? slice_join(message) : grpc_empty_slice();
    message_note(&(struct message){ tcp->end, connection->number, tcp->method,
                                    message != nullptr, bytes, status,
                                    grpc_slice_from_static_string(text) });
    grpc_slice_unref(bytes);
}
