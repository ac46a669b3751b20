/* One request and its response: the adapter between libmicrohttpd, which calls
 * back with each piece of a body, and a handler, which is blocking code.
 *
 * The handler runs as a coroutine on the thread of the connection. It pauses
 * when it needs more of the request body, or until its output has been sent.
 * The callbacks of libmicrohttpd, which are the functions below, resume it. So
 * no data is copied and no other thread is involved.
 *
 * libmicrohttpd takes a response either right after the headers, and then
 * closes the connection, or after the whole body. A handler that responds
 * without reading the body gets the first if the client waits for "100
 * Continue" or the body is large. In all other cases the rest of the body is
 * discarded, within one idle timeout, and the connection stays open. */
#pragma once

#include <microhttpd.h>

#include "gateway/http/connection.h"
#include "gateway/http/server.h"

struct exchange;

/* Begin a request whose request line has arrived. All arguments but `target`
 * are borrowed until exchange_finish(). */
struct exchange *exchange_new(const struct http_server_config *config,
                              struct MHD_Connection *mhd,
                              struct connection *connection,
                              const char *target);

/* Continue a request. The first call follows its headers, then one call brings
 * each piece of the body, and a call with `size` 0 follows the body. Returns
 * false if the connection must be closed. `version`, like the target, must be
 * the pointer that libmicrohttpd has supplied. */
bool exchange_advance(struct exchange *exchange,
                      const char *method,
                      const char *version,
                      const void *data,
                      size_t size);

/* Let the handler return, and free the exchange. `is_sent` is whether the
 * whole response has been sent. */
void exchange_finish(struct exchange *exchange, bool is_sent);
