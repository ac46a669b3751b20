#include "ctl/status/status_certificates.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "cli/admin/mount_list.h"
#include "common/clock.h"

/* Replacing the authority's certificate affects every machine, so its warning
 * comes earlier. packaging/monitoring/alerts.yml has the same periods. */
#define WARN_DAYS           30
#define AUTHORITY_WARN_DAYS 180
#define DAY_S               INT64_C(86400)

#define RENEWAL_FAILS \
    "renewal fails: check that a node with authority.pem is up"

struct check {
    const struct cluster_status *status; /* borrowed */
    status_warning_cb *report;
    void *context;            /* borrowed, for `report` */
    int64_t authority_ends_s; /* the earliest so far; 0: none */
};

static bool ends_within(int64_t ends_s, int64_t days)
{
    return ends_s > 0 && ends_s - clock_real_s() <= days * DAY_S;
}

static void warn(const struct check *check,
                 const char *holder,
                 const char *what,
                 int64_t ends_s,
                 const char *remedy)
{
    time_t end = (time_t)ends_s;
    struct errmsg warning;
    char date[32] = "?";
    struct tm tm;

    if (gmtime_r(&end, &tm) != NULL) {
        (void)strftime(date, sizeof date, "%F", &tm);
    }
    errmsg_set(&warning, "%s: its %s %s on %s; %s", holder, what,
               end > clock_real_s() ? "expires" : "expired", date, remedy);
    check->report(warning.text, check->context);
}

static bool is_admin(const char *identity)
{
    return strncmp(identity, "admin/", strlen("admin/")) == 0;
}

static const char *remedy_for(const char *identity)
{
    return is_admin(identity) ? "replace it: see gabion identity --help"
                              : "replace it with gabion client renew";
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
    if (node->renewal_fails ||
        ends_within(node->certificate_ends_s, WARN_DAYS)) {
        warn(check, holder.text, "certificate", node->certificate_ends_s,
             node->renewal_fails ? RENEWAL_FAILS
                                 : "no node with authority.pem has renewed it: "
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
    if (report->renewal_fails ||
        ends_within(report->certificate_ends_s, WARN_DAYS)) {
        warn(check, holder.text, "certificate", report->certificate_ends_s,
             report->renewal_fails ? RENEWAL_FAILS
                                   : remedy_for(mount->identity));
    }
    if (ends_within(report->https_ends_s, WARN_DAYS)) {
        warn(check, holder.text, "HTTPS certificate", report->https_ends_s,
             "replace it, and restart the gateway");
    }
    note_authority(check, report->authority_ends_s);
}

/* Whether a mount reports this certificate, or a client's newer one. */
static bool is_mounted(const Gabion__ListMountsReply *mounts,
                       const Gabion__CallerCertificate *caller)
{
    for (size_t i = 0; mounts != NULL && i < mounts->n_mount; i++) {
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

        for (size_t j = 0; node != NULL && j < node->n_caller; j++) {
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
            warn(check, caller->identity, "certificate", caller->ends_s,
                 remedy_for(caller->identity));
        }
    }
}

void status_certificates_warn(const struct cluster_status *status,
                              status_warning_cb *report,
                              void *context)
{
    struct check check = { status, report, context, 0 };

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (status->nodes[i].reply != NULL) {
            check_node(&check, status->nodes[i].reply);
            check_callers(&check, i);
        }
    }
    for (size_t i = 0; status->mounts != NULL && i < status->mounts->n_mount;
         i++) {
        check_mount(&check, status->mounts->mount[i]);
    }
    if (ends_within(check.authority_ends_s, AUTHORITY_WARN_DAYS)) {
        warn(
            &check, "the certificate authority", "certificate",
            check.authority_ends_s,
            "all connections fail from then on: see security.md in the manual");
    }
}

/* Whether a node has listed just one caller, a client: then this program has
 * that identity, and a request for the mounts would be logged as refused. */
static bool is_client(const struct cluster_status *status)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *node = status->nodes[i].reply;

        if (node != NULL && node->n_caller == 1) {
            return !is_admin(node->caller[0]->identity);
        }
    }
    return false;
}

void status_certificates_fetch_mounts(struct cluster_status *status,
                                      struct rpc_client *rpc,
                                      int64_t deadline_ms)
{
    Gabion__ListMountsReply *mounts;
    struct errmsg ignored;

    if (status->shards[0].leader != NULL && !is_client(status) &&
        mount_list_fetch(rpc, status->map, deadline_ms, &mounts, &ignored) ==
            0) {
        status->mounts = mounts;
    }
}
