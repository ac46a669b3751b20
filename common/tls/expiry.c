#include "common/tls/expiry.h"

#include "common/metrics.h"

#define EXPIRY "gabion_certificate_expiry_timestamp_seconds"

void expiry_set(struct expiry *expiry, const struct identity *identity)
{
    expiry->certificate_ends_s = identity_expires_s(identity);
    expiry->authority_ends_s = identity_authority_expires_s(identity);
}

static void write_end(FILE *page, const char *certificate, int64_t ends_s)
{
    const struct metric_label label = { "certificate", certificate };

    if (ends_s != 0) {
        metric_sample(page, EXPIRY, &label, 1, (double)ends_s);
    }
}

void expiry_write_metrics(const struct expiry *expiry,
                          int64_t https_ends_s,
                          FILE *page)
{
    metric_begin(page, EXPIRY, METRIC_GAUGE,
                 "When a certificate of this program expires");
    write_end(page, "identity", expiry->certificate_ends_s);
    write_end(page, "authority", expiry->authority_ends_s);
    write_end(page, "https", https_ends_s);
    metric_write(page, "gabion_certificate_renewal_failing", METRIC_GAUGE,
                 "1 while the certificate is due and cannot be renewed",
                 expiry->renewal_fails);
}
