/* The kinds of stores. The caller frees `*ret_store` also after an error. */
#pragma once

#include "transfer/store/store.h"

#define STORE_S3_SCHEME "s3://"

MUST_CHECK int folder_store_new(const struct store_config *config,
                                struct store **ret_store,
                                struct errmsg *msg);
MUST_CHECK int s3_store_new(const struct store_config *config,
                            struct store **ret_store,
                            struct errmsg *msg);

/* store_find_address() for a bucket. `endpoint` may be "". */
MUST_CHECK int s3_store_address(const char *location,
                                const char *endpoint,
                                char **ret_address,
                                struct errmsg *msg);
