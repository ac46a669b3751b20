#include "gateway/auth/post_form.h"

#include <inttypes.h>
#include <string.h>

#include "common/container.h"

#include "gateway/auth/payload.h"
#include "gateway/auth/post_policy.h"
#include "gateway/http/text.h"
#include "gateway/protocol/address.h"
#include "gateway/protocol/encoding.h"

#define FILENAME_VARIABLE "${filename}"

/* A file whose size must be within a range. */
struct sized_file {
    struct body_source source;
    struct body_source *file; /* borrowed */
    struct post_policy_range range;
    uint64_t size; /* so far */
};

static enum s3_error set_key(struct s3_request *request, const char *filename)
{
    const char *pattern = s3_header(request, "key");
    struct text key = { .arena = request->arena };

    while (pattern != nullptr && *pattern != '\0' &&
           key.size <= S3_KEY_SIZE_MAX) {
        if (text_starts_with(pattern, FILENAME_VARIABLE)) {
            text_add(&key, filename);
            pattern += strlen(FILENAME_VARIABLE);
        } else {
            text_add_char(&key, *pattern++);
        }
    }
    if (key.size > S3_KEY_SIZE_MAX) {
        return S3_KEY_TOO_LONG;
    }
    if (key.size == 0 || !utf8_is_valid(text_get(&key))) {
        return s3_fail(
            request, S3_INVALID_ARGUMENT,
            "The form needs the field 'key', in UTF-8, before the file.");
    }
    request->key = text_get(&key);
    return S3_OK;
}

enum s3_error post_form_read(struct s3_request *request,
                             struct form_data *ret_form)
{
    enum s3_error error =
        form_data_parse(body_source_http(request),
                        http_header(request->http, "content-type"), ret_form);

    if (error != S3_OK) {
        return error;
    }
    request->headers = ret_form->fields;
    request->n_headers = ret_form->n_fields;
    return set_key(request, ret_form->filename);
}

static enum s3_error read_sized(struct body_source *source,
                                size_t size_max,
                                const void **ret_data,
                                size_t *ret_size)
{
    struct sized_file *sized = CONTAINER_OF(source, struct sized_file, source);
    enum s3_error error =
        sized->file->read(sized->file, size_max, ret_data, ret_size);

    if (error != S3_OK) {
        return error;
    }
    sized->size += *ret_size;
    if (sized->size > sized->range.size_max) {
        return s3_fail(source->request, S3_ENTITY_TOO_LARGE,
                       "The policy allows at most %" PRIu64 " bytes.",
                       sized->range.size_max);
    }
    if (*ret_size == 0 && sized->size < sized->range.size_min) {
        return s3_fail(source->request, S3_ENTITY_TOO_SMALL,
                       "The policy demands at least %" PRIu64 " bytes.",
                       sized->range.size_min);
    }
    return S3_OK;
}

enum s3_error post_form_accept(struct s3_request *request,
                               struct form_data *form)
{
    struct sized_file *sized = ARENA_NEW(request->arena, struct sized_file, 1);
    const char *policy = s3_header(request, "policy");
    const char *acl = s3_header(request, "acl");

    sized->range.size_max = UINT64_MAX;
    if (policy != nullptr) {
        enum s3_error error = post_policy_check(request, policy, &sized->range);

        if (error != S3_OK) {
            return error;
        }
    }
    /* The form's policy is about the key as it was sent. */
    request->key = address_trim_key(request->key);
    if (acl != nullptr) {
        form->fields[form->n_fields++] =
            (struct http_header){ "x-amz-acl", acl };
        request->n_headers = form->n_fields;
    }
    sized->source = *form->file;
    sized->source.read = read_sized;
    sized->file = form->file;
    payload_attach(request, &sized->source, nullptr);
    return S3_OK;
}
