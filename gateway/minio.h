/* The paths outside the S3 API that MinIO's clients and health checks use. They
 * are also keys of a bucket "minio", which S3 clients can still reach. */
#pragma once

#include "gateway/protocol/request.h"

enum minio_check {
    MINIO_CHECK_NONE,
    MINIO_CHECK_LIVE,  /* whether the process runs */
    MINIO_CHECK_READY, /* whether it can serve requests */
};

/* Which health check an unsigned GET or HEAD in path style is. */
enum minio_check minio_find_check(const struct s3_request *request);

/* Whether the request is a call of MinIO's administration protocol. `error` is
 * its outcome so far. */
bool minio_is_admin_call(const struct s3_request *request, enum s3_error error);

/* Refuse such a call in that protocol's format, with the command to use. */
void minio_refuse_admin_call(struct s3_request *request);
