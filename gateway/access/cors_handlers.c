/* The subresource ?cors, preflight requests, and the Access-Control-* headers
 * of the Fetch standard. */
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/access/cors.h"
#include "gateway/access/handlers.h"
#include "gateway/auth/payload.h"
#include "gateway/protocol/reply.h"

/* ----------------------------------------------------------- configuration */

enum s3_error handle_get_bucket_cors(struct s3_request *request)
{
    const char *text = request->bucket->settings->cors;

    if (*text == '\0') {
        return S3_NO_SUCH_CORS_CONFIGURATION;
    }
    http_set_header(request->http, "Content-Type", "application/xml");
    http_respond(request->http, 200, text, strlen(text));
    return S3_OK;
}

static enum s3_error set_cors(struct s3_request *,
                              struct bucket *bucket,
                              void *text)
{
    bucket->settings->cors = text;
    return S3_OK;
}

enum s3_error handle_put_bucket_cors(struct s3_request *request)
{
    const struct xml_node *root;
    struct xml_writer xml;
    struct errmsg msg;
    enum s3_error error = payload_read_xml(request, CORS_ROOT, &root);

    if (error != S3_OK) {
        return error;
    }
    error = cors_check(root, &msg);
    if (error != S3_OK) {
        return s3_fail(request, error, "%s", msg.text);
    }
    cors_write(root, request->arena, &xml);
    if (xml.text.size > CORS_SIZE_MAX) {
        return s3_fail(request, S3_MAX_MESSAGE_LENGTH_EXCEEDED,
                       "A CORS configuration may have at most %u bytes.",
                       CORS_SIZE_MAX);
    }
    error = access_update_bucket(request, set_cors, xml.text.data);
    return error != S3_OK ? error : s3_reply_empty(request, 200);
}

enum s3_error handle_delete_bucket_cors(struct s3_request *request)
{
    enum s3_error error = access_update_bucket(
        request, set_cors, arena_strdup(request->arena, ""));

    return error != S3_OK ? error : s3_reply_empty(request, 204);
}

/* ---------------------------------------------------------------- requests */

/* Set a header to the texts of all elements called `name`, if there are any. */
static void set_list(struct s3_request *request,
                     const char *header,
                     const struct xml_node *rule,
                     const char *name)
{
    struct text list = { .arena = request->arena };

    for (const struct xml_node *node = xml_child(rule, name); node != nullptr;
         node = xml_next(node)) {
        text_printf(&list, "%s%s", list.size > 0 ? ", " : "", node->text);
    }
    if (list.size > 0) {
        http_set_header(request->http, header, text_get(&list));
    }
}

/* The configuration that applies to the request, or "". */
static const char *find_rules(const struct s3_request *request)
{
    if (request->bucket != nullptr &&
        *request->bucket->settings->cors != '\0') {
        return request->bucket->settings->cors;
    }
    return request->default_cors != nullptr ? request->default_cors : "";
}

/* Set the headers of the rule that allows `wanted`. Returns false if there is
 * no such rule. */
static bool apply_rules(struct s3_request *request,
                        const struct cors_request *wanted)
{
    const char *text = find_rules(request);
    const struct xml_node *root =
        xml_parse(request->arena, text, strlen(text), CORS_ROOT);
    const char *origin = nullptr;
    const struct xml_node *rule = cors_check(root, nullptr) == S3_OK
                                      ? cors_find_rule(root, wanted, &origin)
                                      : nullptr;
    struct http_request *http = request->http;

    if (rule == nullptr) {
        return false;
    }
    http_set_header(http, "Access-Control-Allow-Origin", origin);
    if (strcmp(origin, "*") != 0) {
        http_set_header(http, "Access-Control-Allow-Credentials", "true");
    }
    if (wanted->headers != nullptr && *wanted->headers != '\0') {
        http_set_header(http, "Access-Control-Allow-Headers", wanted->headers);
    }
    set_list(request, "Access-Control-Allow-Methods", rule, "AllowedMethod");
    set_list(request, "Access-Control-Expose-Headers", rule, "ExposeHeader");
    set_list(request, "Access-Control-Max-Age", rule, "MaxAgeSeconds");
    return true;
}

/* Even a response without CORS headers must not be cached for other origins. */
static void set_vary(struct s3_request *request)
{
    http_set_header(request->http, "Vary",
                    "Origin, Access-Control-Request-Headers, "
                    "Access-Control-Request-Method");
}

enum s3_error handle_preflight(struct s3_request *request)
{
    struct cors_request wanted = {
        .origin = http_header(request->http, "origin"),
        .method = http_header(request->http, "access-control-request-method"),
        .headers = http_header(request->http, "access-control-request-headers"),
    };

    if (wanted.origin == nullptr || wanted.method == nullptr) {
        return s3_fail(request, S3_BAD_REQUEST,
                       "A preflight request needs the headers Origin and "
                       "Access-Control-Request-Method.");
    }
    set_vary(request);
    if (!apply_rules(request, &wanted)) {
        return s3_fail(request, S3_ACCESS_FORBIDDEN,
                       "No CORS rule of the bucket allows this origin, method "
                       "and headers.");
    }
    return s3_reply_empty(request, 200);
}

void add_cors_headers(struct s3_request *request)
{
    struct cors_request wanted = { 0 };

    if (request->operation == S3_OP_PREFLIGHT || *find_rules(request) == '\0') {
        return;
    }
    set_vary(request);
    wanted.origin = http_header(request->http, "origin");
    /* Amazon S3 honours this header in any request. */
    wanted.method = http_header(request->http, "access-control-request-method");
    if (wanted.method == nullptr) {
        wanted.method = request->http->method;
    }
    if (wanted.origin != nullptr) {
        apply_rules(request, &wanted);
    }
}
