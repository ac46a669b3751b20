#include "gateway/auth/aws_chunked.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/container.h"

#include "gateway/auth/signature_v4.h"
#include "gateway/http/text.h"

/* Requested from the encoded source. */
constexpr unsigned PIECE_SIZE = 1u << 20;

constexpr unsigned LINE_SIZE = 256;
constexpr unsigned SIZE_DIGITS_MAX = 16;
constexpr unsigned TRAILER_LINES_MAX = 8;

#define CHUNK_SIGNATURE   ";chunk-signature="
#define TRAILER_SIGNATURE "x-amz-trailer-signature"

struct decoder {
    struct body_source source;
    struct body_source *encoded; /* borrowed */
    const char *input;           /* borrowed from `encoded`: not yet consumed */
    size_t n_input;
    bool is_input_done;
    bool is_in_chunk; /* its header has been read, but not its end */
    uint64_t n_left;  /* bytes of the chunk */

    /* Used only if the chunks are signed. */
    bool is_signed;
    struct signature signature;
    struct digest *sha256;    /* owned by the arena: of the chunk */
    char previous[LINE_SIZE]; /* the last signature that was verified */
    char provided[LINE_SIZE]; /* the signature to verify next */
};

static enum s3_error malformed(const struct decoder *decoder, const char *what)
{
    return s3_fail(decoder->source.request, S3_INCOMPLETE_BODY,
                   "The aws-chunked body is invalid: %s.", what);
}

/* -------------------------------------------------------------------- input */

/* Make input available, unless it has ended. */
static enum s3_error fill(struct decoder *decoder)
{
    const void *data = nullptr;
    enum s3_error error;

    if (decoder->n_input > 0 || decoder->is_input_done) {
        return S3_OK;
    }
    error = decoder->encoded->read(decoder->encoded, PIECE_SIZE, &data,
                                   &decoder->n_input);
    decoder->input = data;
    decoder->is_input_done = error != S3_OK || decoder->n_input == 0;
    return error;
}

/* Read a line, without its LF or CRLF. The end of the input also ends a line.
 */
static enum s3_error read_line(struct decoder *decoder,
                               char ret_line[LINE_SIZE])
{
    size_t length = 0;
    enum s3_error error;

    while ((error = fill(decoder)) == S3_OK && !decoder->is_input_done) {
        char c = *decoder->input++;

        decoder->n_input--;
        if (c == '\n') {
            break;
        }
        if (c == '\0' || length == LINE_SIZE - 1) {
            error = malformed(decoder, "expected a short line of text");
            break;
        }
        ret_line[length++] = c;
    }
    if (length > 0 && ret_line[length - 1] == '\r') {
        length--;
    }
    ret_line[length] = '\0';
    return error;
}

/* --------------------------------------------------------------- signatures */

static void free_digest(void *digest)
{
    digest_free(digest);
}

static enum s3_error begin_signed_chunk(struct decoder *decoder,
                                        const char *extension)
{
    struct s3_request *request = decoder->source.request;

    if (!text_starts_with(extension, CHUNK_SIGNATURE)) {
        return s3_fail(request, S3_SIGNATURE_DOES_NOT_MATCH,
                       "A chunk has no signature.");
    }
    (void)snprintf(decoder->provided, LINE_SIZE, "%s",
                   extension + strlen(CHUNK_SIGNATURE));
    if (decoder->sha256 == nullptr) {
        int rc = digest_new(DIGEST_SHA256, &decoder->sha256);

        if (rc != 0) {
            return s3_fail_errno(request, rc);
        }
        arena_defer(request->arena, free_digest, decoder->sha256);
    }
    return S3_OK;
}

/* Verify `provided` as the signature of the bytes that were hashed. */
static enum s3_error verify(struct decoder *decoder,
                            enum signature_v4_link link)
{
    struct s3_request *request = decoder->source.request;
    uint8_t sha256[DIGEST_SHA256_SIZE];
    enum s3_error error;
    int rc;

    if (!decoder->is_signed) {
        return S3_OK;
    }
    rc = digest_finish(decoder->sha256, sha256);
    if (rc != 0) {
        return s3_fail_errno(request, rc);
    }
    error = signature_v4_verify_link(request, &decoder->signature, link, sha256,
                                     decoder->previous, decoder->provided);
    memcpy(decoder->previous, decoder->provided, LINE_SIZE);
    decoder->provided[0] = '\0';
    return error;
}

/* ------------------------------------------------------------------- chunks */

static enum s3_error begin_chunk(struct decoder *decoder)
{
    char line[LINE_SIZE];
    enum s3_error error = read_line(decoder, line);
    size_t n_digits = strspn(line, "0123456789abcdefABCDEF");

    if (error != S3_OK) {
        return error;
    }
    if (n_digits == 0 || n_digits > SIZE_DIGITS_MAX || decoder->is_input_done ||
        (line[n_digits] != '\0' && line[n_digits] != ';')) {
        return malformed(decoder, "expected the size of a chunk");
    }
    decoder->n_left = strtoull(line, nullptr, 16);
    decoder->is_in_chunk = true;
    return decoder->is_signed ? begin_signed_chunk(decoder, line + n_digits)
                              : S3_OK;
}

static enum s3_error end_chunk(struct decoder *decoder)
{
    char line[LINE_SIZE];
    enum s3_error error = read_line(decoder, line);

    if (error != S3_OK) {
        return error;
    }
    if (line[0] != '\0') {
        return malformed(decoder, "a chunk is longer than its size");
    }
    decoder->is_in_chunk = false;
    return verify(decoder, SIGNATURE_V4_CHUNK);
}

/* Take a line of the trailer, "NAME:VALUE". */
static enum s3_error take_trailer(struct decoder *decoder, char *line)
{
    struct arena *arena = decoder->source.request->arena;
    struct http_header *trailer = &decoder->source.trailer;
    const char *name = strsep(&line, ":");

    if (line == nullptr) {
        return S3_MALFORMED_TRAILER;
    }
    line += strspn(line, " \t");
    if (strcasecmp(name, TRAILER_SIGNATURE) == 0) {
        (void)snprintf(decoder->provided, LINE_SIZE, "%s", line);
        return S3_OK;
    }
    if (trailer->name != nullptr) {
        return S3_MALFORMED_TRAILER;
    }
    trailer->name = arena_strdup(arena, name);
    trailer->value = arena_strdup(arena, line);
    if (decoder->is_signed) {
        const char *text = arena_printf(arena, "%s:%s\n", name, line);

        digest_update(decoder->sha256, text, strlen(text));
    }
    return S3_OK;
}

/* Read all that follows the last chunk. Clients differ in the empty lines that
 * they send around the trailer. */
static enum s3_error read_trailer(struct decoder *decoder)
{
    enum s3_error error = verify(decoder, SIGNATURE_V4_CHUNK);

    for (unsigned i = 0; error == S3_OK && !decoder->is_input_done; i++) {
        char line[LINE_SIZE];

        if (i == TRAILER_LINES_MAX) {
            return S3_MALFORMED_TRAILER;
        }
        error = read_line(decoder, line);
        if (error == S3_OK && line[0] != '\0') {
            error = take_trailer(decoder, line);
        }
    }
    if (error == S3_OK && decoder->source.trailer.name != nullptr) {
        error = verify(decoder, SIGNATURE_V4_TRAILER);
    }
    return error;
}

static enum s3_error read_decoded(struct body_source *source,
                                  size_t size_max,
                                  const void **ret_data,
                                  size_t *ret_size)
{
    struct decoder *decoder = CONTAINER_OF(source, struct decoder, source);
    enum s3_error error = S3_OK;
    size_t size;

    *ret_size = 0;
    if (decoder->is_in_chunk && decoder->n_left == 0) {
        error = end_chunk(decoder);
    }
    if (error == S3_OK && !decoder->is_in_chunk) {
        error = begin_chunk(decoder);
    }
    if (error == S3_OK && decoder->n_left == 0) {
        return read_trailer(decoder);
    }
    if (error == S3_OK) {
        error = fill(decoder);
    }
    if (error != S3_OK) {
        return error;
    }
    if (decoder->is_input_done) {
        return malformed(decoder, "it ends within a chunk");
    }
    size = decoder->n_input < size_max ? decoder->n_input : size_max;
    size = decoder->n_left < size ? (size_t)decoder->n_left : size;
    if (decoder->is_signed) {
        digest_update(decoder->sha256, decoder->input, size);
    }
    *ret_data = decoder->input;
    *ret_size = size;
    decoder->input += size;
    decoder->n_input -= size;
    decoder->n_left -= size;
    return S3_OK;
}

struct body_source *aws_chunked_open(struct body_source *encoded,
                                     uint64_t size,
                                     const struct signature *signature)
{
    struct decoder *decoder =
        ARENA_NEW(encoded->request->arena, struct decoder, 1);

    decoder->source.read = read_decoded;
    decoder->source.request = encoded->request;
    decoder->source.size = size;
    decoder->encoded = encoded;
    if (signature != nullptr) {
        decoder->is_signed = true;
        decoder->signature = *signature;
        (void)snprintf(decoder->previous, LINE_SIZE, "%s", signature->value);
    }
    return &decoder->source;
}
