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
