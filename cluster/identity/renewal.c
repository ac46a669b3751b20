#include "cluster/identity/renewal.h"

#include <errno.h>
#include <time.h>

#include "cluster/calls/routes.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"

constexpr int CALL_MS = 5000;

/* The initial and maximum backoff after no node has issued a certificate. */
constexpr int RETRY_MS_MIN = 4000;
constexpr int RETRY_MS_MAX = 3600000;

static bool is_due(const struct identity *identity)
{
    int64_t half_s =
        (identity_issued_s(identity) + identity_expires_s(identity)) / 2;

    return identity_role(identity)->kind != ROLE_ADMIN &&
           (clock_real_s() >= half_s || !identity_is_in_date(identity));
}

/* Verify the new certificate before it replaces a working one: the issuer's
 * clock may be wrong. */
static int check(uint32_t node,
                 const struct key_request *key,
                 const char *certificates)
{
    struct identity *identity = nullptr;
    struct errmsg msg = { "out of memory" };
    int rc = key_request_to_identity(key, certificates, &identity, &msg);

    if (rc == 0 && node != 0 && identity_role(identity)->id != node) {
        errmsg_set(&msg, "it is for another node");
        rc = -EPROTO;
    }
    identity_unref(identity);
    if (rc != 0) {
        log_warn("renewed certificate is invalid error=\"%s\"", msg.text);
    }
    return rc;
}

/* Request a certificate from one node.
 *
 * Errors: -ENOSYS it has no authority; -EPROTO it rejects the request; others
 * of rpc_call_sync(), key_request_to_identity() and `keep` */
static int ask(const struct renewal *renewal,
               const struct cluster_node *node,
               const struct key_request *key)
{
    struct node_call call =
        NODE_CALL(renewal->rpc, 0, node->id, node->address, CALL_MS);
    Gabion__RenewReply *reply;
    int rc = CALL_RENEW(to_node(&call), &reply, .node = renewal->node,
                        .certificate = stub_text(key_request_text(key)));

    if (rc != 0 && call.has_replied) {
        rc = -EPROTO;
    }
    if (rc == 0) {
        rc = check(renewal->node, key, reply->certificates);
    }
    if (rc == 0) {
        rc = renewal->keep(renewal->context, key, reply->certificates);
    }
    gabion__renew_reply__free_unpacked(reply, nullptr);
    if (rc != 0 && rc != -ENOSYS) {
        log_debug("certificate renewal failed from=%s error=\"%s\"",
                  node->address, err_text(rc));
    }
    return rc;
}

int renewal_request(const struct renewal *renewal,
                    const struct cluster_map *map)
{
    struct key_request *key = nullptr;
    int rc = key_request_new(&key);

    if (rc == 0) {
        rc = -ENOSYS;
        for (size_t i = 0; i < map->n_nodes && rc != 0 &&
                           (renewal->should_abort == nullptr ||
                            !renewal->should_abort(renewal->context));
             i++) {
            rc = ask(renewal, &map->nodes[i], key);
        }
    }
    key_request_free(key);
    return rc;
}

int renewal_step(struct renewal *renewal,
                 struct identity *identity,
                 const struct cluster_map *map)
{
    int rc;

    if (!is_due(identity) && !renewal->has_reverted) {
        renewal->pause_ms = 0;
        renewal->retry_ms = 0;
        return -EALREADY;
    }
    if (clock_mono_ms() < renewal->retry_ms) {
        return -EALREADY;
    }
    identity = identity_ref(identity); /* `keep` may release it */
    rc = renewal_request(renewal, map);
    if (rc == 0) {
        identity_unref(renewal->replaced);
        renewal->replaced = identity;
        renewal->has_reverted = false;
        renewal->pause_ms = 0;
        return 0;
    }
    identity_unref(identity);
    log_warn("certificate renewal failed, retrying error=\"%s\"",
             rc == -ENOSYS ? "no node with the authority has issued one"
                           : err_text(rc));
    renewal->pause_ms =
        backoff_next(renewal->pause_ms, RETRY_MS_MIN, RETRY_MS_MAX);
    renewal->retry_ms = clock_mono_ms() + renewal->pause_ms;
    return rc;
}

bool renewal_is_failing(const struct renewal *renewal)
{
    return renewal->pause_ms != 0;
}

struct identity *renewal_revert(struct renewal *renewal,
                                struct identity *current)
{
    struct identity *replaced = renewal->replaced;

    if (replaced == nullptr || identity_is_in_date(current) ||
        !identity_is_in_date(replaced)) {
        return nullptr;
    }
    log_warn("the time has changed and the certificate is not valid, returning "
             "to the previous one");
    renewal->replaced = identity_ref(current);
    renewal->has_reverted = true;
    renewal->retry_ms = 0;
    return replaced;
}

void renewal_close(struct renewal *renewal)
{
    identity_unref(renewal->replaced);
}
