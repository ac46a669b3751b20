#include "storaged/meta/service/meta_submit.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cluster/meta/op.h"
#include "cluster/validate/validate.h"
#include "common/container.h"
#include "common/log.h"
#include "common/rpc/rpc_caller.h"
#include "proto/wire.h"
#include "storaged/access/key_guard.h"
#include "storaged/access/mirror_guard.h"
#include "storaged/access/parity_guard.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/feed/feed_service.h"
#include "storaged/meta/jobs/retention_expiry.h"
#include "storaged/meta/session/lease_rules.h"
#include "storaged/meta/session/session_dormancy.h"
#include "storaged/meta/session/session_limits.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/txn/txn_serve.h"

struct meta_submit {
    struct meta_submit_config config;
    struct txn_shard *txns; /* owned */
};

/* A Submit request in progress. */
struct submission {
    struct meta_submit *submit;   /* borrowed */
    struct rpc_request *rpc;      /* owned; contains the ops */
    struct shard_request request; /* the ops that are not done */
    Gabion__OpResult **results;   /* owned: of all ops, NULL from n_done on; or
                                     NULL as long as none is done */
    size_t n_done;
    uint64_t session; /* of the ops; 0: they open one */
    bool wants_grant;
    bool is_closing; /* the session */
};

/* ------------------------------------------------------------------ checks */

/* Whether mounts may submit the op; the others are internal. */
static bool is_of_mounts(const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_CLOSE_SESSION) {
        return !op->close_session->expired;
    }
    return op_has(op, OP_BY_CLIENT);
}

/* Check that a mount may send these ops together. `*ret_session` is their
 * session, or 0 for OpenSession. Errors: -EINVAL with the reason in `msg` */
static int check_ops(const Gabion__SubmitRequest *request,
                     uint64_t *ret_session,
                     struct errmsg *msg)
{
    uint64_t session = request->n_op > 0 ? request->op[0]->session : 0;

    if (request->n_op > SHARD_OPS_MAX) {
        errmsg_set(msg, "%zu ops in one request, at most %u are allowed",
                   request->n_op, SHARD_OPS_MAX);
        return -EINVAL;
    }
    for (size_t i = 0; i < request->n_op; i++) {
        const Gabion__Op *op = request->op[i];

        if (op->body_case == GABION__OP__BODY_OPEN_SESSION) {
            session = 0;
            if (request->n_op > 1) {
                errmsg_set(msg,
                           "OpenSession must be the only op in its request");
                return -EINVAL;
            }
        } else if (op->session == 0 || op->session != session) {
            errmsg_set(msg, "the ops of a request must belong to one session");
            return -EINVAL;
        }
        if (!is_of_mounts(op)) {
            errmsg_set(msg, "clients may not submit this internal op");
            return -EINVAL;
        }
    }
    *ret_session = session;
    return 0;
}

static bool has_only_probes(const Gabion__SubmitRequest *request)
{
    bool has = true;

    for (size_t i = 0; i < request->n_op && has; i++) {
        has = apply_is_probe(request->op[i]);
    }
    return has;
}

static bool is_closing(const Gabion__SubmitRequest *request)
{
    return request->n_op > 0 &&
           request->op[0]->body_case == GABION__OP__BODY_CLOSE_SESSION;
}

/* A dormant session can be probed and closed without being woken.
 * Errors: those of sessions_touch() */
static int check_session(struct sessions *sessions,
                         const Gabion__SubmitRequest *request,
                         uint64_t session)
{
    return session == 0 || has_only_probes(request) ||
                   (is_closing(request) && request->n_op == 1 &&
                    sessions_is_dormant(sessions, session))
               ? 0
               : sessions_touch(sessions, session);
}

/* Whether a client that is no administrator claims to manage retention, a
 * mirror or an undo. */
static bool exceeds_role(const struct rpc_request *rpc,
                         const Gabion__SubmitRequest *request)
{
    struct rpc_caller caller;

    for (size_t i = 0; i < request->n_op; i++) {
        if (request->is_of_mirror || request->is_undo ||
            request->op[i]->manages_retention) {
            return rpc_request_caller(rpc, &caller) == 0 &&
                   caller.role.kind == ROLE_CLIENT;
        }
    }
    return false;
}

/* Keep ops that need a higher feature level out of the log, because a replica
 * of an older release would stop at them. Errors: -EOPNOTSUPP; -EREMCHG the
 * database was closed */
static int check_level(struct shard *shard,
                       const Gabion__SubmitRequest *request)
{
    for (size_t i = 0; i < request->n_op; i++) {
        uint32_t level = apply_feature_level(request->op[i]);

        if (level > FEATURE_LEVEL_FLOOR && shard_feature_level(shard) < level) {
            return shard_is_below(shard, level) ? -EOPNOTSUPP : -EREMCHG;
        }
    }
    return 0;
}

/* ----------------------------------------------------------------- replies */

/* Record the inodes that the op makes known to its session, beyond those that
 * it has read or changed. */
static void disclose(struct sessions *sessions,
                     const Gabion__Op *op,
                     const Gabion__OpResult *result)
{
    for (size_t i = 0; i < result->n_attr; i++) {
        sessions_disclose(sessions, op->session, result->attr[i]->ino);
    }
    if (op->body_case == GABION__OP__BODY_CREATE) {
        sessions_disclose(sessions, op->session, op->create->ino);
    } else if (op->body_case == GABION__OP__BODY_CREATE_DRAFT) {
        sessions_disclose(sessions, op->session, op->create_draft->ino);
    }
}

/* Track a session that the op has opened, used or closed. */
static void note_session(struct meta_submit *submit,
                         const Gabion__Op *op,
                         Gabion__OpResult *result)
{
    if (result->error != 0) {
        return;
    }
    if (op->body_case == GABION__OP__BODY_OPEN_SESSION) {
        /* Only the reads of a mount are certain to name their session. */
        int rc = (op->open_session->takes_shares
                      ? sessions_add_new
                      : sessions_add)(submit->config.sessions, result->ino);

        sessions_allow_dormancy(submit->config.sessions, result->ino,
                                op->open_session->may_be_dormant);
        /* -EEXIST: a retry. After -ENOMEM the session expires under the next
         * leader. */
        result->error = rc == -EEXIST ? 0 : -rc;
        log_info("session opened session=%" PRIx64 " host=\"%s\"", result->ino,
                 op->open_session->host);
    } else if (op->body_case == GABION__OP__BODY_CLOSE_SESSION) {
        sessions_remove(submit->config.sessions, op->session);
        log_info("session closed session=%" PRIx64, op->session);
    } else {
        disclose(submit->config.sessions, op, result);
    }
}

static void submission_free(struct submission *submission)
{
    for (size_t i = 0; i < submission->n_done; i++) {
        gabion__op_result__free_unpacked(submission->results[i], nullptr);
    }
    free(submission->results);
    free(submission);
}

static void reply_results(struct submission *submission,
                          Gabion__OpResult **results,
                          size_t n)
{
    Gabion__SubmitReply reply;

    gabion__submit_reply__init(&reply);
    reply.n_result = n;
    reply.result = results;
    reply.has_feed = feed_service_is_on(submission->submit->config.shard);
    if (submission->wants_grant) {
        reply.grant =
            meta_admission_grant(submission->submit->config.admission,
                                 submission->session, !submission->is_closing);
    }
    lease_service_reply(submission->submit->config.lease_service,
                        submission->session, submission->rpc, &reply.base);
    submission_free(submission);
}

static void reply_failure(struct submission *submission, int rc)
{
    struct shard *shard = submission->submit->config.shard;

    meta_reply_result(submission->rpc, shard, rc == -ETIMEDOUT ? -EREMCHG : rc,
                      nullptr);
    submission_free(submission);
}

/* Keep the first results, while others are still to come. Errors: -ENOMEM */
static int keep_results(struct submission *submission,
                        Gabion__OpResult **results,
                        size_t n)
{
    size_t n_ops = submission->n_done + submission->request.n_ops;

    if (submission->results == nullptr) {
        submission->results = calloc(n_ops, sizeof(Gabion__OpResult *));
    }
    if (submission->results == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        submission->results[submission->n_done++] = results[i];
        results[i] = nullptr;
    }
    submission->request.ops += n;
    submission->request.n_ops -= n;
    return 0;
}

/* Reply with the saved results followed by `results`. */
static void reply_all(struct submission *submission,
                      Gabion__OpResult **results,
                      size_t n)
{
    if (submission->n_done == 0) {
        reply_results(submission, results, n);
    } else if (keep_results(submission, results, n) != 0) {
        reply_failure(submission, -ENOMEM);
    } else {
        reply_results(submission, submission->results, submission->n_done);
    }
}

/* Keep a copy of the next op's result. Errors: -ENOMEM */
static int keep_copy(struct submission *submission,
                     const Gabion__OpResult *result)
{
    Gabion__OpResult *copy = wire_clone(&result->base);
    int rc;

    if (copy == nullptr) {
        return -ENOMEM;
    }
    note_session(submission->submit, submission->request.ops[0], copy);
    rc = keep_results(submission, &copy, 1);
    if (rc != 0) {
        gabion__op_result__free_unpacked(copy, nullptr);
    }
    return rc;
}

/* A txn_answer_cb: the coordinator has completed the next ops. */
static void txn_answer(void *cookie,
                       int rc,
                       Gabion__OpResult *const *results,
                       size_t n)
{
    struct submission *submission = cookie;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = keep_copy(submission, results[i]);
    }
    if (rc != 0) {
        reply_failure(submission, rc);
    } else if (submission->request.n_ops == 0) {
        reply_results(submission, submission->results, submission->n_done);
    } else {
        submission->request.ops[0]->follows = false;
        shard_submit(submission->submit->config.shard, &submission->request);
    }
}

/* How many of the ops are done; the one after them is for the coordinator. */
static size_t count_done(const struct shard_request *request)
{
    for (size_t i = 0; i < request->n_ops; i++) {
        int error = request->results[i]->error;

        if (error == ERR_CROSS_SHARD || error == EINPROGRESS) {
            return i;
        }
    }
    return request->n_ops;
}

static void submit_done(struct shard_request *request)
{
    struct submission *submission =
        CONTAINER_OF(request, struct submission, request);
    struct meta_submit *submit = submission->submit;
    size_t n;
    int error;

    if (request->rc != 0) {
        reply_failure(submission, request->rc);
        return;
    }
    n = count_done(request);
    for (size_t i = 0; i < n; i++) {
        note_session(submit, request->ops[i], request->results[i]);
    }
    if (n == request->n_ops) {
        reply_all(submission, request->results, n);
        return;
    }
    error = request->results[n]->error;
    if (keep_results(submission, request->results, n) != 0) {
        reply_failure(submission, -ENOMEM);
        return;
    }
    request->ops[0]->follows = false; /* those before it are done */
    txn_shard_start(submit->txns, request->ops, request->n_ops, error,
                    submission);
}

/* ------------------------------------------------------------------ serving */

/* Set the fields that the leader decides: each op waits for the previous one,
 * leases are granted in turn, retention follows the agreed time, and a
 * deadlock between leases ends. */
static void complete(struct meta_submit *submit,
                     const Gabion__SubmitRequest *request)
{
    lease_queue_decide(lease_service_queue(submit->config.lease_service),
                       request->op, request->n_op);
    for (size_t i = 0; i < request->n_op; i++) {
        Gabion__Op *op = request->op[i];

        op->follows = i > 0;
        if (op->body_case == GABION__OP__BODY_SET_RETENTION) {
            op->set_retention->agreed_ms =
                retention_expiry_now_ms(submit->config.time);
        }
    }
}

/* Follows complete(). Errors: -EROFS; those of key_guard_check() */
static int guard_volumes(const struct cluster_view *view,
                         const Gabion__SubmitRequest *request,
                         struct errmsg *msg)
{
    struct cluster_map *map =
        view != nullptr ? view->map(view->context) : nullptr;
    int rc = 0;

    if (map != nullptr) {
        mirror_guard_deny_leases(map, request);
        parity_guard_mark(map, request);
        rc = mirror_guard_check(map, request);
        rc = rc != 0 ? rc : key_guard_check(map, request, msg);
        cluster_map_unref(map);
    }
    return rc;
}

static void begin(struct meta_submit *submit,
                  struct rpc_request *rpc,
                  const Gabion__SubmitRequest *request,
                  uint64_t session)
{
    struct submission *submission = calloc(1, sizeof *submission);
    struct errmsg msg = { "" };
    int rc;

    if (submission == nullptr) {
        meta_reply_error(rpc, ENOMEM, nullptr);
        return;
    }
    complete(submit, request);
    rc = guard_volumes(submit->config.view, request, &msg);
    if (rc != 0) {
        meta_reply_error(rpc, -rc, msg.text[0] != '\0' ? msg.text : nullptr);
        free(submission);
        return;
    }
    submission->submit = submit;
    submission->rpc = rpc;
    submission->session = session;
    submission->wants_grant = request->wants_grant && session != 0;
    submission->is_closing = is_closing(request);
    submission->request = (struct shard_request){ .ops = request->op,
                                                  .n_ops = request->n_op,
                                                  .done = submit_done };
    if (txn_shard_is_cross_shard(submit->txns, request->op, request->n_op)) {
        txn_shard_start(submit->txns, request->op, request->n_op, 0,
                        submission);
    } else {
        shard_submit_here(submit->config.shard, &submission->request);
    }
}

/* The first inode that the ops specify, or 0. */
static uint64_t first_inode(const Gabion__SubmitRequest *request)
{
    for (size_t i = 0; i < request->n_op; i++) {
        if (op_n_inodes(request->op[i]) > 0) {
            return op_inode(request->op[i], 0);
        }
    }
    return 0;
}

void meta_submit_serve(struct meta_submit *submit, struct rpc_request *rpc)
{
    const Gabion__SubmitRequest *request =
        (const Gabion__SubmitRequest *)rpc_request_message(rpc);
    struct errmsg msg = { "" };
    uint64_t session = 0;
    int rc;

    if (validate_submit(request, &msg) < 0 ||
        check_ops(request, &session, &msg) < 0) {
        meta_reply_error(rpc, EINVAL, msg.text);
        return;
    }
    if (exceeds_role(rpc, request)) {
        meta_reply_error(
            rpc, EACCES,
            "only administrators may manage mirrors, retention or the trash");
        return;
    }
    if (check_session(submit->config.sessions, request, session) < 0) {
        meta_reply_error(rpc, ESTALE, "the session has expired");
        return;
    }
    sessions_note_ops(submit->config.sessions, session, request->n_op);
    shard_count_request(submit->config.shard, first_inode(request));
    if (request->n_op > 0 && session == 0 &&
        shard_number(submit->config.shard) == 0) {
        request->op[0]->session = 0; /* OpenSession: shard 0 chooses */
    }
    rc = check_level(submit->config.shard, request);
    if (rc == -EOPNOTSUPP) {
        meta_reply_error(rpc, EOPNOTSUPP,
                         "the cluster's feature level is too low for this op; "
                         "it rises once all nodes are upgraded and running");
        return;
    }
    if (rc == 0) {
        rc = session_limits_check(submit->config.sessions, submit->config.shard,
                                  request);
    }
    if (rc == 0) {
        rc = meta_admission_take(submit->config.admission, request);
    }
    if (rc == -EREMCHG) {
        meta_reply_not_leader(rpc, 0);
        return;
    }
    if (rc < 0) {
        meta_reply_result(rpc, submit->config.shard, rc, nullptr);
        return;
    }
    begin(submit, rpc, request, session);
}

/* ------------------------------------------- requests of other coordinators */

struct foreign {
    struct txn_job job;
    struct lease_service *lease_service; /* borrowed */
    struct rpc_request *rpc;             /* owned; contains the message */
};

static void foreign_done(struct txn_job *job, const Gabion__TxnReply *reply)
{
    struct foreign *foreign = CONTAINER_OF(job, struct foreign, job);
    uint64_t session =
        reply->result != nullptr ? lease_rules_session(job->op) : 0;

    lease_service_reply(foreign->lease_service, session, foreign->rpc,
                        &reply->base);
    free(foreign);
}

void meta_submit_serve_txn(struct meta_submit *submit, struct rpc_request *rpc)
{
    const Gabion__TxnRequest *request =
        (const Gabion__TxnRequest *)rpc_request_message(rpc);
    struct errmsg msg = { "" };
    struct foreign *foreign;

    if (validate_txn_request(request, &msg) < 0) {
        meta_reply_error(rpc, EINVAL, msg.text);
        return;
    }
    if (request->body_case == GABION__TXN_REQUEST__BODY_OP &&
        !op_is_of_peer(request->op)) {
        meta_reply_error(rpc, EINVAL,
                         "clients may not submit this internal op");
        return;
    }
    if (meta_admission_take_chunk(submit->config.admission, request) != 0) {
        meta_reply_error(rpc, ENOSPC, nullptr);
        return;
    }
    foreign = calloc(1, sizeof *foreign);
    if (foreign == nullptr) {
        meta_reply_error(rpc, ENOMEM, nullptr);
        return;
    }
    foreign->rpc = rpc;
    foreign->lease_service = submit->config.lease_service;
    foreign->job.message = request;
    foreign->job.done = foreign_done;
    txn_serve(submit->config.shard, &foreign->job);
}

/* --------------------------------------------------------------- lifecycle */

int meta_submit_new(const struct meta_submit_config *config,
                    struct meta_submit **ret_submit)
{
    struct meta_submit *submit = calloc(1, sizeof *submit);
    int rc = -ENOMEM;

    if (submit != nullptr) {
        submit->config = *config;
        rc = txn_runner_add(config->txns, config->shard, config->shared_leases,
                            txn_answer, &submit->txns);
    }
    if (rc != 0) {
        free(submit);
        return rc;
    }
    *ret_submit = submit;
    return 0;
}

void meta_submit_free(struct meta_submit *submit)
{
    if (submit != nullptr) {
        txn_runner_remove(submit->txns);
        free(submit);
    }
}

void meta_submit_lead(struct meta_submit *submit, bool leads)
{
    txn_shard_lead(submit->txns, leads);
}

struct txn_shard *meta_submit_txns(struct meta_submit *submit)
{
    return submit->txns;
}
