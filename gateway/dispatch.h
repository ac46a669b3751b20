/* The stages that an S3 request passes, from routing to its handler. */
#pragma once

#include "gateway/memory.h"
#include "gateway/options.h"
#include "gateway/protocol/request.h"

/* Authenticate, admit, authorize and handle a routed request. The result is
 * that of an s3_handler. */
MUST_CHECK enum s3_error dispatch(struct s3_request *request,
                                  const struct gateway_options *options,
                                  struct quota *connections,
                                  struct memory_pool *memory);
