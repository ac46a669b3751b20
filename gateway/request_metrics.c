#include "gateway/request_metrics.h"

static_assert(S3_OP_COUNT <= METRIC_TABLE_SIZE, "every operation has room");

#define ADD(counter, n) ((void)__atomic_fetch_add(counter, n, __ATOMIC_RELAXED))

static double load(const uint64_t *counter)
{
    return (double)__atomic_load_n(counter, __ATOMIC_RELAXED);
}

int request_metrics_init(struct request_metrics *metrics)
{
    *metrics = (struct request_metrics){ 0 };
    return metric_table_new(&metrics->durations);
}

void request_metrics_close(struct request_metrics *metrics)
{
    metric_table_free(metrics->durations);
}

void request_metrics_begin(struct request_metrics *metrics)
{
    ADD(&metrics->n_active, 1);
}

void request_metrics_end(struct request_metrics *metrics,
                         const struct s3_request *request,
                         enum s3_error error,
                         int64_t duration_ns)
{
    if (error != S3_OK) {
        ADD(&metrics->n_errors[error], 1);
    }
    ADD(&metrics->n_received, request->http->n_received);
    ADD(&metrics->n_sent, request->http->n_sent);
    metric_table_add(metrics->durations, s3_operation_name(request->operation),
                     0, duration_ns);
    (void)__atomic_fetch_sub(&metrics->n_active, 1, __ATOMIC_RELAXED);
}

static void write_errors(const struct request_metrics *metrics, FILE *page)
{
    static const char name[] = "gabion_s3_errors_total";

    metric_begin(page, name, METRIC_COUNTER,
                 "S3 requests that ended with an error, by its code");
    for (enum s3_error error = S3_OK + 1; error < S3_ERROR_COUNT; error++) {
        const struct metric_label label = { "code",
                                            s3_error_info(error)->code };
        double n = load(&metrics->n_errors[error]);

        if (n > 0) {
            metric_sample(page, name, &label, 1, n);
        }
    }
}

void request_metrics_write(const struct request_metrics *metrics, FILE *page)
{
    static const struct metric_table_names names = {
        .seconds = "gabion_s3_request_seconds",
        .label = "operation",
        .help = "S3 requests",
    };

    metric_write_table(page, &names, metrics->durations);
    write_errors(metrics, page);
    metric_write(page, "gabion_s3_active_requests", METRIC_GAUGE,
                 "S3 requests in progress", load(&metrics->n_active));
    metric_write(page, "gabion_s3_received_bytes_total", METRIC_COUNTER,
                 "Bytes of request bodies", load(&metrics->n_received));
    metric_write(page, "gabion_s3_sent_bytes_total", METRIC_COUNTER,
                 "Bytes of response bodies", load(&metrics->n_sent));
}
