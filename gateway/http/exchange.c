#include "gateway/http/exchange.h"

#include <assert.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/container.h"

#include "gateway/http/head.h"

/* An unread body up to this size is discarded to keep the connection. */
constexpr unsigned DISCARD_SIZE_MAX = 256u << 10;

/* How much of a stream is read before the status is sent, and later at once. */
constexpr unsigned STREAM_FIRST_SIZE = 32u << 10;
constexpr unsigned STREAM_BLOCK_SIZE = 128u << 10;

/* A stream up to this size is read whole, so its connection is never cut. That
 * takes no more memory. */
constexpr unsigned STREAM_WHOLE_SIZE_MAX =
    STREAM_FIRST_SIZE + STREAM_BLOCK_SIZE;

/* A few long streams have a larger buffer, which saves system calls and
 * wake-ups. It must still fit into a core's cache, with its source and its copy
 * in the socket. Each piece must be sent within the idle timeout, so only a
 * client that keeps up the rate gets larger pieces. */
constexpr unsigned WIDE_BLOCK_SIZE = 256u << 10;
constexpr unsigned WIDE_STREAM_SIZE_MIN = 4u << 20;
constexpr unsigned WIDE_STREAMS_MAX = 8;
constexpr unsigned WIDE_BYTES_PER_MS = 10000;

static _Atomic unsigned n_wide_streams;

/* The buffer of a response that http_write() supplies. */
constexpr unsigned CHUNKED_BLOCK_SIZE = 1024;

/* Bytes that have not been consumed yet. */
struct piece {
    const char *data; /* borrowed */
    size_t size;
};

struct response_header {
    struct response_header *next;
    const char *name;
    const char *value;
};

/* The exchange and all that it points to are in `arena`, unless borrowed. */
struct exchange {
    struct http_request request;
    struct arena arena;
    const struct http_server_config *config; /* borrowed */
    struct MHD_Connection *mhd;              /* borrowed */
    struct connection *connection;           /* borrowed */

    uintptr_t
        target_end; /* the first NUL of the target in the library's buffer */

    struct piece input;
    bool is_input_complete;
    bool is_input_abandoned; /* the response was queued before the body */
    bool is_over;            /* nothing more can be received or sent */

    /* The response body is `output`, followed by what `read` supplies up to
     * `response_size`. If that is HTTP_SIZE_UNKNOWN, the handler refills
     * `output` instead. */
    struct response_header *headers;
    uint64_t response_size;
    struct piece output;
    http_body_cb *read;
    void *read_context;    /* borrowed */
    int send_rc;           /* why the response is incomplete, or 0 */
    int64_t wide_since_ms; /* when it got the larger buffer; 0: it has none */
};

static struct exchange *exchange_of(struct http_request *request)
{
    return CONTAINER_OF(request, struct exchange, request);
}

/* Consume up to `size_max` bytes. */
static struct piece take(struct piece *from, size_t size_max)
{
    struct piece taken = { from->data, MIN(from->size, size_max) };

    from->data += taken.size;
    from->size -= taken.size;
    return taken;
}

/* ----------------------------------------------------- the handler's side */

static void pause_handler(struct exchange *exchange)
{
    coroutine_pause(exchange->connection->coroutine);
}

int http_read(struct http_request *request,
              size_t size_max,
              const void **ret_data,
              size_t *ret_size)
{
    struct exchange *exchange = exchange_of(request);
    struct piece piece = { "", 0 };

    assert(size_max > 0 && request->status == 0);
    while (exchange->input.size == 0 && !exchange->is_input_complete) {
        if (exchange->is_over) {
            return -ECONNRESET;
        }
        pause_handler(exchange);
    }
    if (exchange->input.size > 0) {
        piece = take(&exchange->input, size_max);
    }
    request->n_received += piece.size;
    *ret_data = piece.data;
    *ret_size = piece.size;
    return 0;
}

/* The link that points to the header, or else the end of the list. */
static struct response_header **find_header(struct exchange *exchange,
                                            const char *name)
{
    struct response_header **link = &exchange->headers;

    while (*link != nullptr && strcasecmp((*link)->name, name) != 0) {
        link = &(*link)->next;
    }
    return link;
}

void http_set_header(struct http_request *request,
                     const char *name,
                     const char *value)
{
    struct response_header **link = find_header(exchange_of(request), name);
    /* libmicrohttpd refuses an empty value, and clients strip the space. */
    char *copy = arena_strdup(request->arena, value[0] != '\0' ? value : " ");

    for (char *c = copy; *c != '\0'; c++) {
        if (((unsigned char)*c < ' ' && *c != '\t') || *c == 0x7f) {
            *c = ' ';
        }
    }
    if (*link == nullptr) {
        *link = ARENA_NEW(request->arena, struct response_header, 1);
        (*link)->name = arena_strdup(request->arena, name);
    }
    (*link)->value = copy;
}

void http_set_headerf(struct http_request *request,
                      const char *name,
                      const char *format,
                      ...)
{
    va_list args;

    va_start(args, format);
    http_set_header(request, name, arena_vprintf(request->arena, format, args));
    va_end(args);
}

void http_remove_header(struct http_request *request, const char *name)
{
    struct response_header **link = find_header(exchange_of(request), name);

    if (*link != nullptr) {
        *link = (*link)->next;
    }
}

static bool is_head(const struct http_request *request)
{
    return strcmp(request->method, MHD_HTTP_METHOD_HEAD) == 0;
}

void http_respond(struct http_request *request,
                  unsigned status,
                  const void *body,
                  size_t size)
{
    struct exchange *exchange = exchange_of(request);

    assert(request->status == 0);
    request->status = status;
    exchange->output = (struct piece){ body, size };
    exchange->response_size = size;
}

int http_respond_stream(struct http_request *request,
                        unsigned status,
                        uint64_t size,
                        http_body_cb *read,
                        void *context)
{
    struct exchange *exchange = exchange_of(request);
    bool has_body = !is_head(request) && status != MHD_HTTP_NOT_MODIFIED;
    size_t first_size = !has_body                       ? 0
                        : size <= STREAM_WHOLE_SIZE_MAX ? size
                                                        : STREAM_FIRST_SIZE;
    void *first = arena_reserve(request->arena, first_size);
    int rc = first_size > 0 ? read(context, 0, first, first_size) : 0;

    if (rc != 0) {
        return rc;
    }
    http_respond(request, status, first, first_size);
    exchange->response_size = size;
    if (size == first_size || !has_body) {
        return 0;
    }
    exchange->read = read;
    exchange->read_context = context;
    while (!exchange->is_over) {
        pause_handler(exchange);
    }
    return exchange->send_rc;
}

void http_respond_chunked(struct http_request *request, unsigned status)
{
    http_respond(request, status, nullptr, 0);
    exchange_of(request)->response_size = HTTP_SIZE_UNKNOWN;
}

int http_write(struct http_request *request, const void *data, size_t size)
{
    struct exchange *exchange = exchange_of(request);

    assert(exchange->response_size == HTTP_SIZE_UNKNOWN);
    exchange->output = (struct piece){ data, size };
    while (exchange->output.size > 0 && !exchange->is_over) {
        pause_handler(exchange);
    }
    return exchange->is_over ? -ECONNRESET : 0;
}

/* ------------------------------------------------------ the library's side */

static bool is_handler_paused(const struct exchange *exchange)
{
    return coroutine_is_active(exchange->connection->coroutine);
}

static void resume_handler(struct exchange *exchange)
{
    connection_set_busy(exchange->connection);
    coroutine_resume(exchange->connection->coroutine);
    connection_set_waiting(exchange->connection);
}

/* Aligned pieces do not straddle the chunks of the file. */
static size_t piece_size(const struct exchange *exchange, uint64_t offset)
{
    bool is_wide = exchange->wide_since_ms != 0 && offset >= WIDE_BLOCK_SIZE &&
                   (int64_t)(offset / WIDE_BYTES_PER_MS) >=
                       clock_mono_ms() - exchange->wide_since_ms;
    size_t size = is_wide ? WIDE_BLOCK_SIZE : STREAM_BLOCK_SIZE;

    return size - offset % size;
}

/* An MHD_ContentReaderCallback. */
static ssize_t produce_body(void *context,
                            uint64_t offset,
                            char *buffer,
                            size_t size)
{
    struct exchange *exchange = context;

    if (exchange->output.size == 0 && exchange->read == nullptr &&
        is_handler_paused(exchange)) {
        resume_handler(exchange);
    }
    if (exchange->output.size > 0) {
        struct piece piece = take(&exchange->output, size);

        memcpy(buffer, piece.data, piece.size);
        size = piece.size;
    } else if (exchange->read != nullptr) {
        size_t size_max = piece_size(exchange, offset);

        size = MIN(size, size_max);
        connection_set_busy(exchange->connection);
        exchange->send_rc =
            exchange->read(exchange->read_context, offset, buffer, size);
        connection_set_waiting(exchange->connection);
    } else {
        return MHD_CONTENT_READER_END_OF_STREAM;
    }
    if (exchange->send_rc != 0) {
        return MHD_CONTENT_READER_END_WITH_ERROR;
    }
    exchange->request.n_sent += size;
    return (ssize_t)size;
}

/* An MHD_ContentReaderFreeCallback. The exchange may be gone. */
static void end_wide_stream(void *)
{
    n_wide_streams--;
}

static struct MHD_Response *create_stream(struct exchange *exchange)
{
    uint64_t size = exchange->response_size;

    if (exchange->read != nullptr && size >= WIDE_STREAM_SIZE_MIN) {
        struct MHD_Response *response =
            ++n_wide_streams <= WIDE_STREAMS_MAX
                ? MHD_create_response_from_callback(size, WIDE_BLOCK_SIZE,
                                                    produce_body, exchange,
                                                    end_wide_stream)
                : nullptr;

        if (response != nullptr) {
            exchange->wide_since_ms = clock_mono_ms();
            return response;
        }
        n_wide_streams--;
    }
    return MHD_create_response_from_callback(
        size,
        exchange->read != nullptr ? STREAM_BLOCK_SIZE : CHUNKED_BLOCK_SIZE,
        produce_body, exchange, nullptr);
}

static struct MHD_Response *create_response(struct exchange *exchange)
{
    /* The library does not write to a persistent buffer. */
    union {
        const void *constant;
        void *mutable;
    } body = { exchange->output.data };

    if (exchange->response_size != exchange->output.size) {
        return create_stream(exchange);
    }
    if (!is_head(&exchange->request)) {
        exchange->request.n_sent = exchange->output.size;
    }
    return MHD_create_response_from_buffer(exchange->output.size, body.mutable,
                                           MHD_RESPMEM_PERSISTENT);
}

/* From 1.0 on, libmicrohttpd sends no "100 Continue" for an empty body.
 * botocore then takes the status of this response for that of the next upload
 * on the connection, even if that fails. */
static bool expects_continue_in_vain(const struct http_request *request)
{
    return request->body_size == 0 && http_header(request, "expect") != nullptr;
}

static bool queue_response(struct exchange *exchange)
{
    unsigned status = exchange->request.status;
    struct MHD_Response *response = create_response(exchange);
    enum MHD_Result result;

    assert(status != 0);
    if (response == nullptr) {
        return false;
    }
    if (connection_set_is_shedding(exchange->connection->set) ||
        expects_continue_in_vain(&exchange->request)) {
        http_set_header(&exchange->request, "Connection", "close");
    }
    for (const struct response_header *header = exchange->headers;
         header != nullptr; header = header->next) {
        (void)MHD_add_response_header(response, header->name, header->value);
    }
    result = MHD_queue_response(exchange->mhd, status, response);
    MHD_destroy_response(response);
    return result == MHD_YES;
}

struct header_list {
    struct arena *arena;
    struct http_header *headers;
    size_t n;
    bool has_folded_line;
};

/* libmicrohttpd before 1.0 appends the continuation of a folded header to a
 * copy of its name. It splits other lines in place, and the copy is behind its
 * input buffer. RFC 9112, 5.2, allows refusing such a request. */
static bool is_folded(const char *name, const char *value)
{
    return MHD_VERSION < 0x01000000 && value != nullptr &&
           (uintptr_t)value < (uintptr_t)name;
}

/* An MHD_KeyValueIterator. */
static enum MHD_Result add_request_header(void *context,
                                          enum MHD_ValueKind,
                                          const char *name,
                                          const char *value)
{
    struct header_list *list = context;

    list->has_folded_line |= is_folded(name, value);
    list->headers[list->n++] =
        head_make_header(list->arena, name, value != nullptr ? value : "");
    return MHD_YES;
}

/* libmicrohttpd before 1.0 accepts a NUL in the target, which would then name
 * another resource. It splits the request line in place, so the version
 * directly follows a target that is complete. */
static bool is_target_cut(const struct exchange *exchange, const char *version)
{
    return MHD_VERSION < 0x01000000 &&
           (uintptr_t)version != exchange->target_end + 1;
}

static void read_head(struct exchange *exchange,
                      const char *method,
                      const char *version)
{
    struct http_request *request = &exchange->request;
    struct header_list list = { .arena = request->arena };
    int n = MHD_get_connection_values(exchange->mhd, MHD_HEADER_KIND, nullptr,
                                      nullptr);

    list.headers = ARENA_NEW(request->arena, struct http_header, n);
    (void)MHD_get_connection_values(exchange->mhd, MHD_HEADER_KIND,
                                    add_request_header, &list);
    request->method = arena_strdup(request->arena, method);
    request->headers = list.headers;
    request->n_headers = list.n;
    head_check(request);
    request->n_headers = head_join_lists(request->arena, list.headers, list.n);
    if (list.has_folded_line) {
        request->flaw = HTTP_FLAW_HEADER;
    }
    if (is_target_cut(exchange, version)) {
        request->flaw = HTTP_FLAW_TARGET;
    }
    exchange->is_input_complete = request->body_size == 0;
}

static void run_handler(void *context)
{
    struct exchange *exchange = context;

    exchange->config->handle(exchange->config->context, &exchange->request);
    if (exchange->request.status >= MHD_HTTP_BAD_REQUEST) {
        connection_set_state(exchange->connection, CONNECTION_UNAUTHORIZED);
    }
}

/* Whether a response that is ready should be sent without reading the body. */
static bool should_abandon_input(const struct http_request *request)
{
    return request->flaw != HTTP_FLAW_NONE ||
           request->body_size > DISCARD_SIZE_MAX ||
           (request->body_size > 0 &&
            http_header(request, "expect") != nullptr);
}

static bool start_handler(struct exchange *exchange,
                          const char *method,
                          const char *version)
{
    read_head(exchange, method, version);
    connection_begin_request(exchange->connection);
    connection_set_busy(exchange->connection);
    coroutine_start(exchange->connection->coroutine, run_handler, exchange);
    connection_set_waiting(exchange->connection);
    if (exchange->request.status != 0 &&
        should_abandon_input(&exchange->request)) {
        exchange->is_input_abandoned = true;
        return queue_response(exchange);
    }
    return true;
}

bool exchange_advance(struct exchange *exchange,
                      const char *method,
                      const char *version,
                      const void *data,
                      size_t size)
{
    if (exchange->request.method == nullptr) {
        return start_handler(exchange, method, version);
    }
    if (exchange->request.status == 0) {
        exchange->input = (struct piece){ data, size };
        exchange->is_input_complete = size == 0;
        resume_handler(exchange);
    }
    return size > 0 || queue_response(exchange);
}

/* The server offers no older versions. */
static const char *tls_version(struct MHD_Connection *mhd)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_PROTOCOL);

    if (info == nullptr) {
        return nullptr;
    }
    return info->protocol == GNUTLS_TLS1_2 ? "1.2" : "1.3";
}

struct exchange *exchange_new(const struct http_server_config *config,
                              struct MHD_Connection *mhd,
                              struct connection *connection,
                              const char *target)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    struct arena arena = { 0 };
    struct exchange *exchange = ARENA_NEW(&arena, struct exchange, 1);

    assert(info != nullptr);
    exchange->arena = arena;
    exchange->config = config;
    exchange->mhd = mhd;
    exchange->connection = connection;
    exchange->request.arena = &exchange->arena;
    exchange->request.connection = connection;
    exchange->request.peer = info->client_addr;
    exchange->request.is_tls = config->tls_key != nullptr;
    exchange->request.tls_version = tls_version(mhd);
    exchange->target_end = (uintptr_t)(target + strlen(target));
    head_set_target(&exchange->request, target);
    return exchange;
}

void exchange_finish(struct exchange *exchange, bool is_sent)
{
    struct connection *connection = exchange->connection;
    bool should_linger = is_sent && exchange->is_input_abandoned;

    exchange->is_over = true;
    if (!is_sent && exchange->send_rc == 0) {
        exchange->send_rc = -ECONNRESET;
    }
    if (is_handler_paused(exchange)) {
        resume_handler(exchange);
    }
    assert(!is_handler_paused(exchange));
    arena_close(&exchange->arena);
    connection_end_request(connection);
    if (should_linger) {
        connection_linger(connection);
    }
}
