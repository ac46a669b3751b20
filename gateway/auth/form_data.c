#include "gateway/auth/form_data.h"

#include <string.h>
#include <strings.h>

#include "common/container.h"

#include "gateway/http/text.h"

constexpr unsigned WINDOW_SIZE = 64u << 10;
constexpr unsigned BOUNDARY_LENGTH_MAX = 70; /* RFC 2046, section 5.1.1 */

#define CRLF        "\r\n"
#define MEDIA_TYPE  "multipart/form-data"
#define DISPOSITION "content-disposition:"

/* A delimiter may span two pieces of the body, so the pieces are copied into a
 * window. */
struct parser {
    struct body_source file;
    struct body_source *body; /* borrowed */
    struct arena *arena;      /* borrowed */
    const char *delimiter;    /* CRLF, two dashes and the boundary */
    size_t prefix_size;       /* consumed before the file */
    size_t start, end;        /* the part of the window not yet consumed */
    char window[WINDOW_SIZE];
};

/* ------------------------------------------------------------------ headers */

/* Parse the token or quoted string at `*cursor`, and advance. Browsers do not
 * escape backslashes in file names, so one is special only before a quote. */
static const char *parse_value(struct arena *arena, const char **cursor)
{
    struct text value = { .arena = arena };
    const char *at = *cursor;

    if (*at != '"') {
        *cursor += strcspn(at, "; \t");
        return arena_copy(arena, at, (size_t)(*cursor - at));
    }
    for (at++; *at != '"' && *at != '\0'; at++) {
        at += at[0] == '\\' && at[1] == '"';
        text_add_char(&value, *at);
    }
    *cursor = at;
    return text_get(&value);
}

/* Return a parameter of a header value such as `form-data; name="key"`, or
 * NULL. */
static const char *find_parameter(struct arena *arena,
                                  const char *header,
                                  const char *name)
{
    for (const char *at = strchr(header, ';'); at != nullptr;
         at = strchr(at, ';')) {
        const char *key = at + 1 + strspn(at + 1, " \t");
        size_t length = strcspn(key, "=;");
        const char *value;

        at = key + length;
        if (*at != '=') {
            continue;
        }
        at++;
        value = parse_value(arena, &at);
        if (length == strlen(name) && strncasecmp(key, name, length) == 0) {
            return value;
        }
    }
    return nullptr;
}

/* -------------------------------------------------------------------- input */

/* Append the next piece of the body to the window. */
static enum s3_error refill(struct parser *parser)
{
    const void *data;
    size_t size;
    enum s3_error error;

    parser->end -= parser->start;
    memmove(parser->window, parser->window + parser->start, parser->end);
    parser->start = 0;
    error = parser->body->read(parser->body, WINDOW_SIZE - parser->end, &data,
                               &size);
    if (error != S3_OK) {
        return error;
    }
    if (size == 0) {
        return S3_MALFORMED_POST_REQUEST;
    }
    memcpy(parser->window + parser->end, data, size);
    parser->end += size;
    return S3_OK;
}

/* Lend the next piece of what precedes `delimiter`. At the delimiter, consume
 * it and set `*ret_size` to 0. */
static enum s3_error read_until(struct parser *parser,
                                const char *delimiter,
                                size_t size_max,
                                const void **ret_data,
                                size_t *ret_size)
{
    size_t length = strlen(delimiter);
    const char *first;
    const char *found;
    size_t size;

    while (parser->end - parser->start < length) {
        enum s3_error error = refill(parser);

        if (error != S3_OK) {
            return error;
        }
    }
    first = parser->window + parser->start;
    size = parser->end - parser->start;
    found = memmem(first, size, delimiter, length);
    size = found != nullptr ? (size_t)(found - first) : size - (length - 1);
    *ret_data = first;
    *ret_size = size < size_max ? size : size_max;
    parser->start += size == 0 ? length : *ret_size;
    return S3_OK;
}

/* Read the text up to `delimiter`, as a part of what precedes the file. */
static enum s3_error read_text(struct parser *parser,
                               const char *delimiter,
                               const char **ret_text)
{
    struct text text = { .arena = parser->arena };

    while (true) {
        const void *data;
        size_t size;
        enum s3_error error =
            read_until(parser, delimiter, WINDOW_SIZE, &data, &size);

        if (error != S3_OK) {
            return error;
        }
        parser->prefix_size += size > 0 ? size : strlen(delimiter);
        if (parser->prefix_size > FORM_DATA_PREFIX_SIZE_MAX) {
            return S3_MAX_POST_PRE_DATA_LENGTH_EXCEEDED;
        }
        if (size == 0) {
            *ret_text = text_get(&text);
            return strlen(*ret_text) == text.size ? S3_OK
                                                  : S3_MALFORMED_POST_REQUEST;
        }
        text_add_bytes(&text, data, size);
    }
}

/* After a delimiter, set `*ret_is_last` if it closes the form. Otherwise the
 * line must end here: a longer line is not a delimiter, and must not pass for
 * the end of a file. */
static enum s3_error check_delimiter(struct parser *parser, bool *ret_is_last)
{
    const char *next;

    while (parser->end - parser->start < 2) {
        enum s3_error error = refill(parser);

        if (error != S3_OK) {
            return error;
        }
    }
    next = parser->window + parser->start;
    *ret_is_last = memcmp(next, "--", 2) == 0;
    if (!*ret_is_last && memcmp(next, CRLF, 2) != 0) {
        return S3_MALFORMED_POST_REQUEST;
    }
    parser->start += 2;
    return S3_OK;
}

/* -------------------------------------------------------------------- parts */

static enum s3_error read_file(struct body_source *source,
                               size_t size_max,
                               const void **ret_data,
                               size_t *ret_size)
{
    struct parser *parser = CONTAINER_OF(source, struct parser, file);
    enum s3_error error =
        read_until(parser, parser->delimiter, size_max, ret_data, ret_size);
    bool is_last;

    return error == S3_OK && *ret_size == 0 ? check_delimiter(parser, &is_last)
                                            : error;
}

/* Read from a delimiter to the bytes of the next part. `*ret_disposition` is
 * its Content-Disposition, or "". */
static enum s3_error read_part_headers(struct parser *parser,
                                       const char **ret_disposition)
{
    bool is_last;
    enum s3_error error = check_delimiter(parser, &is_last);

    if (error == S3_OK && is_last) {
        return s3_fail(parser->body->request, S3_INVALID_ARGUMENT,
                       "The form has no field called 'file'.");
    }
    *ret_disposition = "";
    while (error == S3_OK) {
        const char *line = "";

        error = read_text(parser, CRLF, &line);
        if (line[0] == '\0') {
            break;
        }
        if (strncasecmp(line, DISPOSITION, strlen(DISPOSITION)) == 0) {
            *ret_disposition = line;
        }
    }
    return error;
}

static enum s3_error read_field(struct parser *parser,
                                const char *name,
                                struct form_data *form)
{
    struct http_header *field = &form->fields[form->n_fields];
    const char *lower = text_lower(parser->arena, name);

    for (size_t i = 0; i < form->n_fields; i++) {
        if (strcmp(form->fields[i].name, lower) == 0) {
            return s3_fail(parser->body->request, S3_INVALID_ARGUMENT,
                           "The form repeats the field '%s'.", name);
        }
    }
    if (form->n_fields == FORM_DATA_FIELDS_MAX) {
        return S3_MAX_POST_PRE_DATA_LENGTH_EXCEEDED;
    }
    form->n_fields++;
    field->name = lower;
    return read_text(parser, parser->delimiter, &field->value);
}

static const char *base_name(const char *path)
{
    const char *name = path != nullptr ? path : "";

    while (strpbrk(name, "/\\") != nullptr) {
        name = strpbrk(name, "/\\") + 1;
    }
    return name;
}

static enum s3_error read_parts(struct parser *parser, struct form_data *form)
{
    const char *preamble;
    enum s3_error error = read_text(parser, parser->delimiter, &preamble);

    while (error == S3_OK) {
        const char *disposition = "";
        const char *name;

        error = read_part_headers(parser, &disposition);
        if (error != S3_OK) {
            return error;
        }
        name = find_parameter(parser->arena, disposition, "name");
        if (name == nullptr) {
            return S3_MALFORMED_POST_REQUEST;
        }
        if (strcasecmp(name, "file") == 0) {
            form->filename = base_name(
                find_parameter(parser->arena, disposition, "filename"));
            form->file = &parser->file;
            return S3_OK;
        }
        error = read_field(parser, name, form);
    }
    return error;
}

enum s3_error form_data_parse(struct body_source *body,
                              const char *content_type,
                              struct form_data *ret_form)
{
    struct arena *arena = body->request->arena;
    struct parser *parser;
    const char *boundary;

    if (content_type == nullptr ||
        strncasecmp(content_type, MEDIA_TYPE, strlen(MEDIA_TYPE)) != 0) {
        return s3_fail(body->request, S3_PRECONDITION_FAILED,
                       "A POST to a bucket must be of type " MEDIA_TYPE ".");
    }
    boundary = find_parameter(arena, content_type, "boundary");
    if (boundary == nullptr || boundary[0] == '\0' ||
        strlen(boundary) > BOUNDARY_LENGTH_MAX) {
        return S3_MALFORMED_POST_REQUEST;
    }
    parser = ARENA_NEW(arena, struct parser, 1);
    parser->file.read = read_file;
    parser->file.request = body->request;
    parser->file.size = HTTP_SIZE_UNKNOWN;
    parser->body = body;
    parser->arena = arena;
    parser->delimiter = arena_printf(arena, CRLF "--%s", boundary);

    /* The first delimiter need not follow a line break. */
    parser->end = strlen(CRLF);
    memcpy(parser->window, CRLF, parser->end);

    *ret_form = (struct form_data){
        .fields =
            ARENA_NEW(arena, struct http_header, FORM_DATA_FIELDS_MAX + 1),
    };
    return read_parts(parser, ret_form);
}
