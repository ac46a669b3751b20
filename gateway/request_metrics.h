/* The metrics of S3 requests. Thread-safe. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/metrics.h"

#include "gateway/protocol/request.h"

struct request_metrics {
    struct metric_table *durations;    /* owned: by operation */
    uint64_t n_errors[S3_ERROR_COUNT]; /* atomic */
    uint64_t n_active;                 /* atomic */
    uint64_t n_received, n_sent;       /* atomic: bytes of bodies */
};

/* The metrics must be closed even if this fails. Errors: -ENOMEM */
MUST_CHECK int request_metrics_init(struct request_metrics *metrics);
void request_metrics_close(struct request_metrics *metrics);

/* Count the beginning and the end of a request. */
void request_metrics_begin(struct request_metrics *metrics);
void request_metrics_end(struct request_metrics *metrics,
                         const struct s3_request *request,
                         enum s3_error error,
                         int64_t duration_ns);

void request_metrics_write(const struct request_metrics *metrics, FILE *page);
