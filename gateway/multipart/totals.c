#include "gateway/multipart/totals.h"

#include <inttypes.h>
#include <strings.h>

#include "gateway/protocol/encoding.h"

struct kind {
    enum s3_checksum_algorithm algorithm;
    enum s3_checksum_type type;
};

static enum s3_error check_size(struct s3_request *request,
                                const struct part_list *list)
{
    const char *text = s3_header(request, "x-amz-mp-object-size");
    uint64_t size = 0;
    uint64_t stated;

    for (size_t i = 0; i < list->n_parts; i++) {
        size += list->parts[i].size;
    }
    if (text != nullptr &&
        (!decimal_parse(text, UINT64_MAX, &stated) || stated != size)) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "The parts have %" PRIu64 " bytes, not '%s'.", size,
                       text);
    }
    return S3_OK;
}

/* Find the checksum that the request states for the object, if any. */
static enum s3_error parse_stated(struct s3_request *request,
                                  struct s3_checksum *ret_checksum)
{
    *ret_checksum = (struct s3_checksum){ 0 };
    for (size_t i = 0; i < request->n_headers; i++) {
        const struct http_header *header = &request->headers[i];
        enum s3_checksum_algorithm algorithm =
            s3_checksum_by_header(header->name);

        if (algorithm == S3_CHECKSUM_NONE) {
            continue;
        }
        if (ret_checksum->algorithm != S3_CHECKSUM_NONE) {
            return s3_fail(request, S3_INVALID_REQUEST,
                           "A request may have only one checksum.");
        }
        if (s3_checksum_parse(algorithm, header->value, ret_checksum) != 0) {
            return s3_fail(request, S3_BAD_DIGEST, "The %s '%s' is malformed.",
                           header->name, header->value);
        }
    }
    return S3_OK;
}

static enum s3_error choose_kind(struct s3_request *request,
                                 const struct upload *upload,
                                 const struct s3_checksum *stated,
                                 struct kind *ret_kind)
{
    const char *type = s3_header(request, "x-amz-checksum-type");

    *ret_kind = (struct kind){ upload_checksum_algorithm(upload),
                               upload_checksum_type(upload) };
    if (ret_kind->algorithm != S3_CHECKSUM_NONE) {
        const char *expected = s3_checksum_type_name(ret_kind->type);

        return type == nullptr || strcasecmp(type, expected) == 0
                   ? S3_OK
                   : s3_fail(request, S3_BAD_DIGEST,
                             "The upload's checksum type is %s.", expected);
    }
    ret_kind->algorithm = stated->algorithm;
    if (stated->algorithm != S3_CHECKSUM_NONE &&
        s3_checksum_choose_type(stated->algorithm, type, &ret_kind->type) !=
            0) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "The checksum type '%s' cannot be used with %s.", type,
                       s3_checksum_name(stated->algorithm));
    }
    return S3_OK;
}

static enum s3_error combine(struct s3_request *request,
                             const struct part_list *list,
                             struct kind kind,
                             struct s3_checksum *ret_checksum)
{
    struct s3_checksum_state state;
    int rc;

    for (size_t i = 0; i < list->n_parts; i++) {
        if (list->parts[i].checksum.algorithm != kind.algorithm) {
            return s3_fail(request, S3_INVALID_REQUEST,
                           "Part %u was uploaded without a %s checksum.",
                           list->parts[i].number,
                           s3_checksum_name(kind.algorithm));
        }
    }
    rc = s3_checksum_init(&state, kind.algorithm);
    for (size_t i = 0; rc == 0 && i < list->n_parts; i++) {
        s3_checksum_add_part(&state, kind.type, &list->parts[i].checksum,
                             list->parts[i].size);
    }
    if (rc == 0) {
        rc = s3_checksum_finish(&state, ret_checksum);
    }
    s3_checksum_close(&state);
    return s3_fail_errno(request, rc);
}

enum s3_error totals_check(struct s3_request *request,
                           const struct upload *upload,
                           const struct part_list *list,
                           struct s3_checksum *ret_checksum)
{
    struct s3_checksum stated;
    struct kind kind;
    enum s3_error error = check_size(request, list);

    *ret_checksum = (struct s3_checksum){ 0 };
    if (error == S3_OK) {
        error = parse_stated(request, &stated);
    }
    if (error == S3_OK) {
        error = choose_kind(request, upload, &stated, &kind);
    }
    if (error != S3_OK || kind.algorithm == S3_CHECKSUM_NONE) {
        return error;
    }
    error = combine(request, list, kind, ret_checksum);
    if (error != S3_OK || stated.algorithm == S3_CHECKSUM_NONE) {
        return error;
    }
    if (!s3_checksum_is_equal(&stated, ret_checksum) ||
        (stated.n_parts != 0 && stated.n_parts != ret_checksum->n_parts)) {
        return s3_fail(request, S3_BAD_DIGEST,
                       "The %s checksum does not match the parts.",
                       s3_checksum_name(stated.algorithm));
    }
    return S3_OK;
}
