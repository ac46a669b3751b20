/* The elements that each XML request may contain.
 *
 * A request that asks for a protection or a deletion must be understood in
 * full: an ignored element could protect less, or delete more, than the client
 * intends. Handlers check the values, and which elements are required. */
#pragma once

#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_reader.h"

/* Check a result of xml_parse(), whose root must be in the table of documents.
 * Errors: S3_MALFORMED_XML `root` is NULL; an element is unknown, misplaced or
 *         repeated; or one has text in place of elements */
MUST_CHECK enum s3_error xml_schema_check(struct s3_request *request,
                                          const struct xml_node *root);
