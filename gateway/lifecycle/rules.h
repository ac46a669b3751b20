/* Lifecycle rules in XML. */
#pragma once

#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_reader.h"
#include "gateway/protocol/xml_writer.h"
#include "gateway/store/annotation.h"

/* Set the rules of `lifecycle` from a LifecycleConfiguration that has passed
 * xml_schema_check(), in the request's arena. A rule without an ID gets one
 * from `lifecycle->generation`.
 *
 * Errors: S3_MALFORMED_XML, S3_INVALID_ARGUMENT, S3_INVALID_REQUEST;
 *         those of storage_class_parse() */
MUST_CHECK enum s3_error rules_parse(struct s3_request *request,
                                     const struct xml_node *root,
                                     Gabion__S3__Lifecycle *lifecycle);

#define RULES_MINIMUM_DEFAULT  "all_storage_classes_128K"
#define RULES_MINIMUM_BY_CLASS "varies_by_storage_class"

/* Set the TransitionDefaultMinimumObjectSize to one of these, or with NULL to
 * the default. Errors: S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error rules_parse_minimum(struct s3_request *request,
                                             const char *value,
                                             Gabion__S3__Lifecycle *lifecycle);

/* Add the rules in the form in which they were sent. */
void rules_write(struct xml_writer *xml,
                 const Gabion__S3__Lifecycle *lifecycle);
