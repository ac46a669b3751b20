/* PutObject, and PostObject, which authentication has made to look like it. */
#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/object/body.h"
#include "gateway/object/expiration.h"
#include "gateway/object/handlers.h"
#include "gateway/object/metadata.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/reply.h"

/* Store the body as an object, and set the response headers. */
static enum s3_error upload(struct s3_request *request,
                            struct object *ret_object)
{
    struct put put;
    enum s3_error error = metadata_parse(request, &put);

    if (error == S3_OK) {
        error = payload_begin(request, S3_CHECKSUM_NONE, BODY_SIZE_MAX);
    }
    if (error == S3_OK) {
        error = put_begin(request, &put);
    }
    if (error == S3_OK) {
        error = body_receive(request, &put);
    }
    if (error == S3_OK) {
        error = access_commit(request, &put, ret_object);
    }
    if (error != S3_OK) {
        return error;
    }
    http_set_header(request->http, "ETag", ret_object->etag);
    metadata_reply_new_version(request, ret_object);
    expiration_reply(request, ret_object, put.record);
    metadata_reply_checksum(request, &ret_object->checksum);
    metadata_reply_checksum_type(request, ret_object);
    return S3_OK;
}

enum s3_error handle_put_object(struct s3_request *request)
{
    struct object object;
    enum s3_error error;

    /* Ignoring these would replace the object by a part of it. */
    if (s3_header(request, "x-amz-write-offset-bytes") != nullptr ||
        s3_header(request, "content-range") != nullptr) {
        return s3_fail(request, S3_NOT_IMPLEMENTED,
                       "An object can only be written as a whole.");
    }
    error = upload(request, &object);
    return error != S3_OK ? error : s3_reply_empty(request, 200);
}

/* The URL to which a form sends the browser, or NULL. As in S3, one that cannot
 * be followed is ignored. */
static const char *redirect_url(const struct s3_request *request)
{
    const char *url = s3_header(request, "success_action_redirect");

    if (url == nullptr) {
        url = s3_header(request, "redirect");
    }
    if (url == nullptr ||
        (strncasecmp(url, "http://", strlen("http://")) != 0 &&
         strncasecmp(url, "https://", strlen("https://")) != 0)) {
        return nullptr;
    }
    return url;
}

static enum s3_error reply_redirect(struct s3_request *request,
                                    const char *url,
                                    const struct object *object)
{
    struct arena *arena = request->arena;
    size_t length = strcspn(url, "#");

    http_set_headerf(request->http, "Location",
                     "%.*s%cbucket=%s&key=%s&etag=%s%s", (int)length, url,
                     memchr(url, '?', length) != nullptr ? '&' : '?',
                     url_encode(arena, request->bucket_name),
                     url_encode(arena, request->key),
                     url_encode(arena, object->etag), url + length);
    return s3_reply_empty(request, 303);
}

static const char *object_url(const struct s3_request *request)
{
    struct text url = { .arena = request->arena };
    const char *host = http_header(request->http, "host");

    if (host != nullptr) {
        text_printf(&url, "%s://%s", request->is_secure ? "https" : "http",
                    host);
    }
    if (!request->is_virtual_host) {
        text_printf(&url, "/%s", url_encode(url.arena, request->bucket_name));
    }
    text_printf(&url, "/%s", url_encode_path(url.arena, request->key));
    return text_get(&url);
}

static enum s3_error reply_form(struct s3_request *request,
                                const struct object *object)
{
    const char *status = s3_header(request, "success_action_status");
    const char *url = object_url(request);
    struct xml_writer xml;

    http_set_header(request->http, "Location", url);
    if (status == nullptr || strcmp(status, "201") != 0) {
        bool wants_ok = status != nullptr && strcmp(status, "200") == 0;

        return s3_reply_empty(request, wants_ok ? 200 : 204);
    }
    xml_begin_plain(&xml, request->arena, "PostResponse");
    xml_add(&xml, "Location", url);
    xml_add(&xml, "Bucket", request->bucket_name);
    xml_add(&xml, "Key", request->key);
    xml_add(&xml, "ETag", object->etag);
    return s3_reply_xml_status(request, 201, &xml);
}

enum s3_error handle_post_object(struct s3_request *request)
{
    const char *url = redirect_url(request);
    struct object object;
    enum s3_error error = upload(request, &object);

    if (error != S3_OK) {
        return error;
    }
    return url != nullptr ? reply_redirect(request, url, &object)
                          : reply_form(request, &object);
}
