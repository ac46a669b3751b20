/* The tags of objects and buckets, in XML and in the header x-amz-tagging.
 *
 * A tag has a key of 1 to 128 characters and a value of up to 256. Keys are
 * unique, and do not start with "aws:". Parsed tags are sorted by key. */
#pragma once

#include <stddef.h>

#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_reader.h"
#include "gateway/store/annotation.h"

constexpr unsigned TAGS_PER_OBJECT_MAX = 10;
constexpr unsigned TAGS_PER_BUCKET_MAX = 50;

struct tags {
    Gabion__S3__Pair **pairs; /* in the request's arena */
    size_t n_pairs;
};

/* Parse the Tag elements in `set`. Errors: S3_MALFORMED_XML, S3_INVALID_TAG */
MUST_CHECK enum s3_error tags_parse_set(struct s3_request *request,
                                        const struct xml_node *set,
                                        size_t n_max,
                                        struct tags *ret_tags);

/* Parse a Tagging element. Errors: S3_MALFORMED_XML, S3_INVALID_TAG */
MUST_CHECK enum s3_error tags_parse_xml(struct s3_request *request,
                                        const struct xml_node *tagging,
                                        size_t n_max,
                                        struct tags *ret_tags);

/* Parse the tags of a new object: the header x-amz-tagging, or the field
 * `tagging` of a form. Errors: S3_INVALID_ARGUMENT, S3_MALFORMED_XML,
 * S3_INVALID_TAG */
MUST_CHECK enum s3_error tags_parse_header(struct s3_request *request,
                                           struct tags *ret_tags);

/* Reply with a Tagging document. Returns S3_OK. */
enum s3_error tags_reply(struct s3_request *request, struct tags tags);
