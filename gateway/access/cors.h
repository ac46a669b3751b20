/* The CORS configuration of a bucket. Its parsed XML serves as the list of
 * rules. Pure. */
#pragma once

#include <stddef.h>

#include "common/err.h"

#include "gateway/protocol/error.h"
#include "gateway/protocol/xml_reader.h"
#include "gateway/protocol/xml_writer.h"

constexpr unsigned CORS_SIZE_MAX = 64u << 10;
constexpr unsigned CORS_RULES_MAX = 100;

/* The root element of a configuration. */
#define CORS_ROOT "CORSConfiguration"

/* What a browser wants to do. The strings are borrowed. */
struct cors_request {
    const char *origin;
    const char *method;
    const char *headers; /* names separated by commas, or NULL */
};

/* Check a configuration; `root` is NULL if the XML was malformed. The other
 * functions require one that has passed.
 *
 * Errors, with the reason in `msg`: S3_MALFORMED_XML, S3_INVALID_REQUEST */
MUST_CHECK enum s3_error cors_check(const struct xml_node *root,
                                    struct errmsg *msg);

/* Write the whole document, in the form that is stored and returned. */
void cors_write(const struct xml_node *root,
                struct arena *arena,
                struct xml_writer *xml);

/* Whether `text` can be an AllowedOrigin that some origin matches. */
bool cors_is_origin(const char *text);

/* A configuration that allows everything to `origins`, which end with NULL. */
const char *cors_allow_origins(struct arena *arena, const char *const *origins);

/* The first CORSRule that allows the request, or NULL. `*ret_origin` is then
 * the value for Access-Control-Allow-Origin. */
const struct xml_node *cors_find_rule(const struct xml_node *root,
                                      const struct cors_request *request,
                                      const char **ret_origin);
