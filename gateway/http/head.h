/* The head of a request: its request line and headers. */
#pragma once

#include "gateway/http/http.h"

/* Set the path and query of a request from its target. */
void head_set_target(struct http_request *request, const char *target);

/* Make a header in the form of `struct http_request`. */
struct http_header head_make_header(struct arena *arena,
                                    const char *name,
                                    const char *value);

/* Check a request whose target and headers are set, and set its `flaw` and
 * `body_size`. libmicrohttpd before 1.0 accepts requests whose end a proxy
 * could determine differently, so these are refused here (RFC 9112, 6.3). */
void head_check(struct http_request *request);

/* Join the lines of each header that is a list, such as If-None-Match (RFC
 * 9110, 5.3), and return the new count. Signatures join them in the same way.
 */
size_t head_join_lists(struct arena *arena,
                       struct http_header *headers,
                       size_t n);
