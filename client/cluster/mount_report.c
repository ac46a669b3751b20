#include "client/cluster/mount_report.h"

#include <stdio.h>
#include <unistd.h>

#include "common/feature.h"

#include "client/api/client_load.h"

void mount_report_init(struct mount_report *report,
                       const struct client_description *description,
                       int64_t now_ms)
{
    Gabion__MountReport *message = &report->message;

    *report = (struct mount_report){ .load = description->load,
                                     .measured_ms = now_ms };
    gabion__mount_report__init(message);
    message->feature_level = FEATURE_LEVEL_MAX;
    message->pid = (uint32_t)getpid();
    if (description->load == nullptr) {
        return;
    }
    (void)snprintf(report->version, sizeof report->version, "%s",
                   description->version);
    (void)snprintf(report->location, sizeof report->location, "%s",
                   description->location);
    message->https_ends_s = description->https_ends_s;
    message->version = report->version;
    message->location = report->location;
    message->kind = description->is_gateway ? GABION__MOUNT_KIND__MOUNT_S3
                                            : GABION__MOUNT_KIND__MOUNT_FUSE;
}

/* Set `*total` to the counter, and return its rise per second, rounded up. */
static uint64_t measure(const uint64_t *counter, uint64_t *total, uint64_t ms)
{
    uint64_t before = *total;

    *total = __atomic_load_n(counter, __ATOMIC_RELAXED);
    return ((*total - before) * 1000 + ms - 1) / ms;
}

Gabion__MountReport *mount_report_update(struct mount_report *report,
                                         uint64_t session,
                                         const struct expiry *expiry,
                                         int64_t now_ms)
{
    Gabion__MountReport *message = &report->message;
    const struct client_load *load = report->load;
    uint64_t ms = (uint64_t)(now_ms - report->measured_ms);

    if (message->id == 0) {
        message->id = session;
    }
    if (load != nullptr && ms >= MOUNT_REPORT_PERIOD_MS) {
        message->ops_per_s = measure(&load->n_ops, &message->ops, ms);
        message->read_bytes_per_s =
            measure(&load->read_bytes, &message->read_bytes, ms);
        message->written_bytes_per_s =
            measure(&load->written_bytes, &message->written_bytes, ms);
        report->measured_ms = now_ms;
    }
    message->certificate_ends_s = expiry->certificate_ends_s;
    message->authority_ends_s = expiry->authority_ends_s;
    message->renewal_fails = expiry->renewal_fails;
    return message;
}
