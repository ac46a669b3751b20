/* Certificates that expire soon or cannot be renewed: those of the authority,
 * of nodes, of mounts and gateways, and of the clients and administrators that
 * the nodes have seen. */
#include <inttypes.h>
#include <string.h>

#include "cluster/conditions/finders.h"
#include "common/clock.h"
#include "common/text/time_text.h"

/* Replacing the authority's certificate affects every machine, so its warning
 * comes earlier. */
constexpr int WARN_DAYS = 30;
constexpr int AUTHORITY_WARN_DAYS = 180;
constexpr int64_t DAY_S = 86400;

struct check {
    const struct cluster_status *status; /* borrowed */
    struct findings *findings;           /* borrowed */
    int64_t authority_ends_s;            /* the earliest so far; 0: none */
};

static bool ends_within(int64_t ends_s, int64_t days)
{
    return ends_s > 0 && ends_s - clock_real_s() <= days * DAY_S;
}

static void warn(const struct check *check,
                 enum condition_id id,
                 const char *holder,
                 const char *what,
                 int64_t ends_s)
{
    findings_add(check->findings, id, "%s: its %s %s on %s%s", holder, what,
                 ends_s > clock_real_s() ? "expires" : "expired",
                 time_text("%F", ends_s).text,
                 id == CONDITION_RENEWAL_FAILING ? "; renewal fails" : "");
}

static bool is_admin(const char *identity)
{
    return strncmp(identity, "admin/", strlen("admin/")) == 0;
}

static void warn_of_caller(const struct check *check,
                           const char *holder,
                           const char *identity,
                           int64_t ends_s)
{
    warn(check, CONDITION_CALLER_EXPIRING, holder, "certificate", ends_s);
    findings_advise(check->findings, "%s",
                    is_admin(identity)
                        ? "replace it: see gabion identity --help"
                        : "replace it with gabion client renew");
}

static void note_authority(struct check *check, int64_t ends_s)
{
    if (ends_s > 0 &&
        (check->authority_ends_s == 0 || ends_s < check->authority_ends_s)) {
        check->authority_ends_s = ends_s;
    }
}

static void check_node(struct check *check, const Gabion__NodeStatsReply *node)
{
    struct errmsg holder;

    errmsg_set(&holder, "node %" PRIu32, node->node);
    if (node->renewal_fails) {
        warn(check, CONDITION_RENEWAL_FAILING, holder.text, "certificate",
             node->certificate_ends_s);
    } else if (ends_within(node->certificate_ends_s, WARN_DAYS)) {
        warn(check, CONDITION_CERTIFICATE_EXPIRING, holder.text, "certificate",
             node->certificate_ends_s);
        findings_advise(check->findings,
                        "no node with authority.pem has renewed it: "
                        "see gabion node --help");
    }
    note_authority(check, node->authority_ends_s);
}

static void check_mount(struct check *check, const Gabion__MountInfo *mount)
{
    const Gabion__MountReport *report = mount->report;
    struct errmsg holder;

    errmsg_set(&holder, "%s %s on %s%s%s",
               report->kind == GABION__MOUNT_KIND__MOUNT_S3 ? "gateway"
                                                            : "mount",
               report->location, mount->host,
               mount->identity[0] != '\0' ? " as " : "", mount->identity);
    if (report->renewal_fails) {
        warn(check, CONDITION_RENEWAL_FAILING, holder.text, "certificate",
             report->certificate_ends_s);
    } else if (ends_within(report->certificate_ends_s, WARN_DAYS)) {
        warn_of_caller(check, holder.text, mount->identity,
                       report->certificate_ends_s);
    }
    if (ends_within(report->https_ends_s, WARN_DAYS)) {
        warn(check, CONDITION_CERTIFICATE_EXPIRING, holder.text,
             "HTTPS certificate", report->https_ends_s);
        findings_advise(check->findings, "replace it, and restart the gateway");
    }
    note_authority(check, report->authority_ends_s);
}

/* Whether a mount reports this certificate, or a client's newer one. */
static bool is_mounted(const Gabion__ListMountsReply *mounts,
                       const Gabion__CallerCertificate *caller)
{
    for (size_t i = 0; mounts != nullptr && i < mounts->n_mount; i++) {
        int64_t ends_s = mounts->mount[i]->report->certificate_ends_s;

        if (strcmp(mounts->mount[i]->identity, caller->identity) == 0 &&
            (ends_s == caller->ends_s ||
             (ends_s > caller->ends_s && !is_admin(caller->identity)))) {
            return true;
        }
    }
    return false;
}

/* Whether the node at `index` is the first that has seen the caller's newest
 * certificate. */
static bool is_newest(const struct cluster_status *status,
                      size_t index,
                      const Gabion__CallerCertificate *caller)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *node = status->nodes[i].reply;

        for (size_t j = 0; node != nullptr && j < node->n_caller; j++) {
            const Gabion__CallerCertificate *other = node->caller[j];

            if (strcmp(other->identity, caller->identity) == 0 &&
                (other->ends_s > caller->ends_s ||
                 (other->ends_s == caller->ends_s && i < index))) {
                return false;
            }
        }
    }
    return true;
}

static void check_callers(const struct check *check, size_t index)
{
    const Gabion__NodeStatsReply *node = check->status->nodes[index].reply;

    for (size_t i = 0; i < node->n_caller; i++) {
        const Gabion__CallerCertificate *caller = node->caller[i];

        if (ends_within(caller->ends_s, WARN_DAYS) &&
            is_newest(check->status, index, caller) &&
            !is_mounted(check->status->mounts, caller)) {
            warn_of_caller(check, caller->identity, caller->identity,
                           caller->ends_s);
        }
    }
}

void find_certificates(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    struct check check = { status, findings, 0 };

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (status->nodes[i].reply != nullptr) {
            check_node(&check, status->nodes[i].reply);
            check_callers(&check, i);
        }
    }
    for (size_t i = 0; status->mounts != nullptr && i < status->mounts->n_mount;
         i++) {
        check_mount(&check, status->mounts->mount[i]);
    }
    if (ends_within(check.authority_ends_s, AUTHORITY_WARN_DAYS)) {
        warn(&check, CONDITION_AUTHORITY_EXPIRING, "the certificate authority",
             "certificate", check.authority_ends_s);
    }
}
