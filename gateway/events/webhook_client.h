/* The connection to a webhook. It follows no redirect and uses no proxy. One
 * thread uses it at a time. */
#pragma once

#include "common/err.h"
#include "common/thread/worker.h"

struct webhook;
struct webhook_client;

/* Whether the text is an HTTP or HTTPS URL. */
bool webhook_client_accepts(const char *url);

/* `worker` is borrowed; a request ends within a second once that is stopping.
 * Errors: -ENOMEM */
MUST_CHECK int webhook_client_new(const struct webhook *webhook,
                                  struct worker *worker,
                                  struct webhook_client **ret_client);
void webhook_client_free(struct webhook_client *client); /* NULL is allowed */

/* POST a JSON document, and ignore the body of the response.
 * Errors: -EIO there is no response with a status of 2xx. `msg` has the reason,
 *         without any text from the URL or the response.
 *         -EBADMSG likewise, and the status is in `drop_on` */
MUST_CHECK int webhook_client_post(struct webhook_client *client,
                                   const char *json,
                                   struct errmsg *msg);
