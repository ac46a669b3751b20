#include "gateway/protocol/reply.h"

#include <assert.h>
#include <string.h>

#include "common/clock.h"

/* Well below the read timeouts of clients and load balancers. */
constexpr int KEEP_ALIVE_MS = 5000;

struct s3_error_detail {
    struct s3_error_detail *next;
    const char *name;
    const char *value;
};

enum s3_error s3_reply_empty(struct s3_request *request, unsigned status)
{
    http_respond(request->http, status, nullptr, 0);
    return S3_OK;
}

enum s3_error s3_reply_xml_status(struct s3_request *request,
                                  unsigned status,
                                  struct xml_writer *xml)
{
    const size_t n_sent = strlen(XML_DECLARATION);

    xml_end(xml);
    if (request->is_kept_alive) {
        (void)http_write(request->http, xml->text.data + n_sent,
                         xml->text.size - n_sent);
    } else {
        http_set_header(request->http, "Content-Type", "application/xml");
        http_respond(request->http, status, xml->text.data, xml->text.size);
    }
    return S3_OK;
}

enum s3_error s3_reply_xml(struct s3_request *request, struct xml_writer *xml)
{
    return s3_reply_xml_status(request, 200, xml);
}

void s3_keep_alive(struct s3_request *request)
{
    int64_t now_ms = clock_mono_ms();

    if (request->keep_alive_ms == 0) {
        request->keep_alive_ms = now_ms + KEEP_ALIVE_MS;
    }
    if (now_ms < request->keep_alive_ms) {
        return;
    }
    request->keep_alive_ms = now_ms + KEEP_ALIVE_MS;
    if (request->is_kept_alive) {
        (void)http_write(request->http, " ", 1);
        return;
    }
    /* No white space may precede the declaration. */
    request->is_kept_alive = true;
    http_set_header(request->http, "Content-Type", "application/xml");
    http_respond_chunked(request->http, 200);
    (void)http_write(request->http, XML_DECLARATION, strlen(XML_DECLARATION));
}

void s3_add_error_detail(struct s3_request *request,
                         const char *name,
                         const char *value)
{
    struct s3_error_detail **link = &request->error_details;

    while (*link != nullptr) {
        link = &(*link)->next;
    }
    *link = ARENA_NEW(request->arena, struct s3_error_detail, 1);
    (*link)->name = name;
    (*link)->value = arena_strdup(request->arena, value);
}

/* Add text that may come from the client, and that it may print. */
static void add_printable(struct xml_writer *xml,
                          const char *name,
                          const char *value)
{
    if (value != nullptr) {
        char *copy = arena_strdup(xml->text.arena, value);

        for (char *c = copy; *c != '\0'; c++) {
            if ((unsigned char)*c < ' ' && *c != '\n') {
                *c = '?';
            }
        }
        xml_add(xml, name, copy);
    }
}

/* Remove the headers that describe an object's bytes, which an error replaces.
 */
static void remove_content_headers(struct http_request *http,
                                   enum s3_error error)
{
    static const char *const names[] = {
        "Cache-Control",    "Content-Disposition",
        "Content-Encoding", "Content-Language",
        "Expires",
    };

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        http_remove_header(http, names[i]);
    }
    if (error != S3_INVALID_RANGE) {
        http_remove_header(http, "Content-Range");
    }
}

static void reply_sts_error(struct s3_request *request, enum s3_error error)
{
    const struct s3_error_info *info = s3_error_info(error);
    struct xml_writer xml;

    xml_begin_in(&xml, request->arena, "ErrorResponse", XML_STS_NAMESPACE);
    xml_open(&xml, "Error");
    xml_add(&xml, "Type", info->status < 500 ? "Sender" : "Receiver");
    xml_add(&xml, "Code", info->code);
    add_printable(&xml, "Message", s3_error_message(request, error));
    xml_close(&xml);
    xml_add(&xml, "RequestId", request->id);
    (void)s3_reply_xml_status(request, info->status, &xml);
}

void s3_reply_error(struct s3_request *request, enum s3_error error)
{
    const struct s3_error_info *info = s3_error_info(error);
    struct xml_writer xml;

    assert(error != S3_OK);
    if (request->http->status != 0 && !request->is_kept_alive) {
        return;
    }
    if (s3_operation_is_sts(request->operation)) {
        reply_sts_error(request, error);
        return;
    }
    /* The declared length may have been wrong, too. The rest of the body would
     * then be taken for the next request. */
    if (error == S3_BAD_DIGEST || error == S3_X_AMZ_CONTENT_SHA256_MISMATCH) {
        http_set_header(request->http, "Connection", "close");
    }
    remove_content_headers(request->http, error);
    xml_begin_plain(&xml, request->arena, "Error");
    xml_add(&xml, "Code", info->code);
    add_printable(&xml, "Message", s3_error_message(request, error));
    for (const struct s3_error_detail *detail = request->error_details;
         detail != nullptr; detail = detail->next) {
        add_printable(&xml, detail->name, detail->value);
    }
    add_printable(&xml, "BucketName", request->bucket_name);
    add_printable(&xml, "Key", request->key);
    add_printable(&xml, "Resource", request->http->path);
    xml_add(&xml, "RequestId", request->id);
    (void)s3_reply_xml_status(request, info->status, &xml);
}
