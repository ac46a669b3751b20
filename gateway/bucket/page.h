/* What the listings of objects, versions and uploads have in common: a prefix,
 * a delimiter, a limit and the encoding of keys.
 *
 * A page consists of *items*, each of which is a key or a common prefix. All
 * keys that have the delimiter after the prefix, and are equal up to its end,
 * form one common prefix. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_writer.h"

constexpr unsigned PAGE_ITEMS_MAX = 1000;

/* The strings are borrowed, and empty if the client has sent none. */
struct page_query {
    const char *prefix;
    const char *delimiter; /* valid UTF-8 */
    uint32_t n_items_max;
    bool is_url_encoded;
    bool needs_xml_keys; /* see page_can_list() */
};

/* The value of a query parameter, or "". */
const char *page_param(const struct s3_request *request, const char *name);

/* Parse a limit such as "max-keys". It defaults to PAGE_ITEMS_MAX, and larger
 * values are reduced to that. Errors: S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error page_parse_limit(struct s3_request *request,
                                          const char *name,
                                          uint32_t *ret_limit);

/* Errors: S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error page_parse_query(struct s3_request *request,
                                          const char *limit_name,
                                          struct page_query *ret_query);

/* Decode the parameter "continuation-token" into the `from` that was given to
 * page_add_token(), or "" without a token. Errors: S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error page_parse_token(struct s3_request *request,
                                          const char **ret_from);

/* Whether the response can carry a key. Without encoding-type=url, a key that
 * XML cannot express is left out: any substitute would name another key, and as
 * a marker it would skip or repeat entries. */
bool page_can_list(const struct page_query *query, const char *key);

/* The size of the common prefix that `key` belongs to, or 0 if it has none. */
size_t page_common_size(const struct page_query *query, const char *key);

/* The lowest string above `key`. */
const char *page_after_key(struct arena *arena, const char *key);

/* The lowest string above all that start with the first `size` bytes of `key`.
 * The last of these bytes must not be 0xff. */
const char *page_after_prefix(struct arena *arena,
                              const char *key,
                              size_t size);

/* The lowest key that a listing continues with after `marker`. A marker inside
 * a common prefix skips the rest of it. */
const char *page_after_marker(struct arena *arena,
                              const struct page_query *query,
                              const char *marker);

/* Add an element that contains a key or a part of one, in the encoding that the
 * client has chosen. Adds nothing if `key` is NULL. */
void page_add_key(struct xml_writer *xml,
                  const struct page_query *query,
                  const char *name,
                  const char *key);

/* Add an element with a continuation token, unless `from` is NULL. */
void page_add_token(struct xml_writer *xml, const char *name, const char *from);

/* Add a CommonPrefixes element. */
void page_add_common_prefix(struct xml_writer *xml,
                            const struct page_query *query,
                            const char *prefix);

/* Repeat the delimiter, the encoding, and the limit as `limit_name`. */
void page_add_query(struct xml_writer *xml,
                    const struct page_query *query,
                    const char *limit_name);
