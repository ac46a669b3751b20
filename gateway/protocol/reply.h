/* Responses to S3 requests. Headers are set with http_set_header(), and objects
 * are sent with http_respond_stream(). */
#pragma once

#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_writer.h"

/* Reply without a body. Returns S3_OK. */
enum s3_error s3_reply_empty(struct s3_request *request, unsigned status);

/* End the document and reply with it and status 200. Returns S3_OK. */
enum s3_error s3_reply_xml(struct s3_request *request, struct xml_writer *xml);

/* Like s3_reply_xml(), with another status. */
enum s3_error s3_reply_xml_status(struct s3_request *request,
                                  unsigned status,
                                  struct xml_writer *xml);

/* Keep the client waiting during a copy or CompleteMultipartUpload. Call this
 * between the steps of the work, after the request body has been read.
 *
 * It does nothing for the first few seconds. Then it sends status 200 and the
 * headers set so far, and from then on a space every few seconds. The handler
 * still ends with s3_reply_xml() or an error; clients expect either in the body
 * of such a response. Headers that are set later are lost. */
void s3_keep_alive(struct s3_request *request);

/* Add an element to the error response, such as "ArgumentName". `name` is
 * borrowed and `value` is copied. */
void s3_add_error_detail(struct s3_request *request,
                         const char *name,
                         const char *value);

/* Send an error. If the status has been sent already, the error ends the body
 * that s3_keep_alive() has begun, or else is dropped. */
void s3_reply_error(struct s3_request *request, enum s3_error error);
