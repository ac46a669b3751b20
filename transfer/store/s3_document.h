/* Reads the XML replies of an S3 server. */
#pragma once

#include "transfer/store/store.h"

/* Called at the end of each element. `path` is like "/Error/Code". */
typedef int s3_element_cb(void *context, const char *path, const char *text);

/* Errors: -EPROTO malformed, nested too deeply, or with a document type;
 * -ENOMEM; those of `visit` */
MUST_CHECK int s3_document_read(const struct store_buffer *document,
                                s3_element_cb *visit,
                                void *context);
