/* The values of an s3_file that are JSON or XML. Such a value is either the
 * document itself, or the name of a file that has it. Errors are -EINVAL, and
 * are described in the file's message. */
#pragma once

#include <jansson.h>

#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_reader.h"
#include "transfer/s3/s3_file.h"

/* Everything is in, or released with, the arena of the request. */
struct document {
    struct s3_file *file;
    const char *path; /* where the text is */
    unsigned line;    /* of its start */
    const char *text;
    json_t *json; /* NULL if it is XML */
};

/* Whether a value is a document, and not the name of a file. */
bool document_is_inline(const char *text);

/* Read a document, and parse it if it is JSON. The variable of a template is
 * refused. */
MUST_CHECK int document_load(struct arena *arena,
                             struct s3_file *file,
                             const struct s3_value *value,
                             struct document *ret_document);

/* Call document_load(), and take the policy out of the output of `aws s3api
 * get-bucket-policy`, `aws iam get-policy-version` or `get-user-policy`. */
MUST_CHECK int document_load_policy(struct arena *arena,
                                    struct s3_file *file,
                                    const struct s3_value *value,
                                    struct document *ret_document);

/* Get the document as XML that has passed xml_schema_check(). JSON is converted
 * from the form that the AWS CLI and mc use. A value that would vanish in XML,
 * such as null, is refused, because a filter without it selects more. */
MUST_CHECK int document_to_xml(struct s3_request *request,
                               const struct document *document,
                               const char *root_name,
                               const struct xml_node **ret_root);

/* Parse the policy of `bucket`, or with NULL, an identity policy. Returns NULL
 * after an error. */
const struct bucket_policy *document_to_policy(struct arena *arena,
                                               const struct document *document,
                                               const char *bucket);

/* Describe a mistake, in the line of the first element or value that `reason`
 * names, or else in the document's first. */
MUST_CHECK int document_fail(const struct document *document,
                             const char *reason);

/* Make the arena release a value, which is returned. Jansson fails only for
 * lack of memory here, which ends the process as it does in the arena. */
json_t *document_keep(struct arena *arena, json_t *json);

/* Print JSON into the arena, with the flags of json_dumps(). */
char *document_print(struct arena *arena, const json_t *json, size_t flags);

/* The policy language treats a single value like an array of one. Return an
 * array for either, and an empty one for NULL. */
json_t *document_list(struct arena *arena, json_t *json);

/* Parse "2027-06-01", or that with a time, as in ISO 8601. The default zone is
 * UTC, so that the file means the same on all machines. */
bool document_parse_time(struct arena *arena,
                         const char *text,
                         int64_t *ret_ms);
