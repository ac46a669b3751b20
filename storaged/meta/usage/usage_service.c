/* The *sender* waits for other shards. The *receiver* serves their requests and
 * waits only for this shard's log, so two shards cannot wait for each other. */
#include "storaged/meta/usage/usage_service.h"

#include <errno.h>
#include <inttypes.h>

#include "cluster/usage/usage_client.h"
#include "common/clock.h"
#include "common/log.h"
#include "proto/services.pb-c.h"
#include "proto/wire.h"
#include "storaged/access/access.h"
#include "storaged/convert/name_pass.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/usage/quota_service.h"
#include "storaged/meta/usage/share_sender.h"

/* How long changes accumulate before they are sent. Delivered ones have waited
 * already, and may have more shards to pass. */
constexpr int SEND_MS = 1000;
constexpr int FORWARD_MS = 250;

constexpr unsigned ROWS_MAX = 512;

/* The name pass runs for this long, and then pauses for as long. */
constexpr int PASS_MS = 100;

/* Disk space for converting one name, in the log and in the database. */
constexpr unsigned NAME_BYTES = 1024;

struct usage_service {
    struct shard_job job; /* the sender */
    struct shard_job receiver;
    struct quota_service *quotas; /* borrowed; NULL except in shard 0 */

    /* The sender's. */
    struct usage_client client;
    struct name_pass pass;
    uint64_t n_deliveries;
};

static const void *message_of(const struct rpc_request *rpc)
{
    return rpc_request_message(rpc);
}

/* Reply with the error, unless `rc` is 0. */
static void refuse(const struct usage_service *service,
                   struct rpc_request *rpc,
                   int rc)
{
    if (rc != 0) {
        meta_reply_result(rpc, service->job.shard, rc, nullptr);
    }
}

/* Errors: -EREMCHG */
static int check_serving(const struct usage_service *service)
{
    return service->job.host->term != 0 ? 0 : -EREMCHG;
}

/* The conversion waits while the disk is full. Sums must follow deletions. */
static int run_op(const struct usage_service *service, Gabion__ChangeUsage *op)
{
    const struct shard_jobs *host = service->job.host;

    if (op->action == GABION__USAGE_ACTION__USAGE_OFFER_NAMES &&
        !host->has_room(host->context, op->n_name * NAME_BYTES)) {
        return -ENOSPC;
    }
    return shard_run_op(host->shard, GABION__OP__BODY_CHANGE_USAGE, op);
}

/* ---------------------------------------------------------------- receiver */

static int serve_read(const struct usage_service *service,
                      struct rpc_request *rpc,
                      usage_query *query)
{
    ProtobufCMessage *reply = wire_new(rpc_request_method(rpc)->reply_type);
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    rc = usage_read_shard(service->job.shard, query,
                          &(struct usage_exchange){ message_of(rpc), reply });
    if (rc == 0) {
        rpc_reply(rpc, reply, nullptr, 0, 0);
    }
    protobuf_c_message_free_unpacked(reply, nullptr);
    return rc;
}

static int serve_change(const struct usage_service *service,
                        struct rpc_request *rpc)
{
    const Gabion__ChangeUsageRequest *request = message_of(rpc);
    Gabion__ChangeUsageReply reply;
    int rc;

    gabion__change_usage_reply__init(&reply);
    access_log_change(rpc);
    rc = request->op->quota != nullptr && service->quotas != nullptr
             ? quota_service_set(service->quotas, request->op, &reply.wait_ms)
             : run_op(service, request->op);
    if (rc == 0) {
        rpc_reply(rpc, &reply.base, nullptr, 0, 0);
    }
    return rc;
}

static int64_t receive(void *context)
{
    struct usage_service *service = context;
    struct shard_job_request request;

    while (shard_job_take(&service->receiver, 1, &request) > 0) {
        struct rpc_request *rpc = request.rpc;
        int rc = check_serving(service);

        if (rc == 0) {
            rc = rpc_request_method(rpc) == &rpc_meta_usage
                     ? serve_read(service, rpc, usage_read_totals)
                     : serve_change(service, rpc);
        }
        refuse(service, rpc, rc);
    }
    return WORKER_NO_TIMER;
}

static int serve_ancestors(struct usage_service *service,
                           struct rpc_request *rpc)
{
    return serve_read(service, rpc, usage_read_ancestors);
}

static int queue_read(struct usage_service *service, struct rpc_request *rpc)
{
    return shard_job_enqueue(&service->receiver, rpc);
}

static int queue_change(struct usage_service *service, struct rpc_request *rpc)
{
    const Gabion__ChangeUsageRequest *request = message_of(rpc);

    return shard_job_enqueue(
        request->op != nullptr ? &service->receiver : &service->job, rpc);
}

static int queue_quota(struct usage_service *service, struct rpc_request *rpc)
{
    const Gabion__ChangeUsageRequest *request = message_of(rpc);

    return request->op != nullptr &&
                   request->op->action == GABION__USAGE_ACTION__USAGE_SET_QUOTA
               ? queue_change(service, rpc)
               : -EINVAL;
}

static int serve_allowance(struct usage_service *service,
                           struct rpc_request *rpc)
{
    return service->quotas != nullptr
               ? quota_service_allow(service->quotas, rpc)
               : -EINVAL;
}

static int serve_quotas(struct usage_service *service, struct rpc_request *rpc)
{
    return service->quotas != nullptr ? quota_service_list(service->quotas, rpc)
                                      : -EINVAL;
}

/* A handler consumes the request unless it fails. */
static int (*const handlers[])(struct usage_service *, struct rpc_request *) = {
    RPC_HANDLERS(RPCS_OF_USAGE_SERVICE)
};

void usage_service_serve(struct usage_service *service, struct rpc_request *rpc)
{
    int rc = check_serving(service);

    refuse(service, rpc,
           rc != 0 ? rc : handlers[rpc_request_method(rpc)->id](service, rpc));
}

bool usage_service_announce(struct usage_service *service)
{
    return service->quotas != nullptr &&
           quota_service_announce(service->quotas);
}

Gabion__ListQuotasReply *usage_service_figures(struct usage_service *service)
{
    return service->quotas != nullptr ? quota_service_figures(service->quotas)
                                      : nullptr;
}

/* ------------------------------------------------------------------ sender */

static int host_read(void *context, usage_query *query, void *argument)
{
    const struct usage_service *service = context;

    return shard_job_should_abort(context)
               ? -ECANCELED
               : usage_read_shard(service->job.shard, query, argument);
}

static int host_change(void *context, uint32_t shard, Gabion__ChangeUsage *op)
{
    struct usage_service *service = context;

    return shard == shard_number(service->job.shard)
               ? run_op(service, op)
               : usage_client_change(&service->client, shard, op, nullptr);
}

static int host_query(void *context,
                      uint32_t shard,
                      Gabion__UsageRequest *request,
                      Gabion__UsageReply **ret_reply)
{
    struct usage_service *service = context;

    return usage_client_read(&service->client, shard, request, ret_reply);
}

static int send_shares(struct usage_service *service,
                       const struct usage_host *host)
{
    struct shard_job_request flushes[SHARD_JOB_REQUESTS_MAX];
    size_t n = shard_job_take(&service->job, SHARD_JOB_REQUESTS_MAX, flushes);
    Gabion__ChangeUsageReply reply;
    int rc = share_sender_run(host, &service->n_deliveries);

    gabion__change_usage_reply__init(&reply);
    reply.n_deliveries = service->n_deliveries;
    reply.error = shard_has_stepped_down(rc) ? EREMCHG : 0;
    for (size_t i = 0; i < n; i++) {
        rpc_reply(flushes[i].rpc, &reply.base, nullptr, 0, 0);
    }
    return rc;
}

/* Returns the time until the next step. */
static int64_t run_jobs(struct usage_service *service,
                        const struct usage_host *host)
{
    int rc = send_shares(service, host);
    int64_t end_ms = clock_mono_ms() + PASS_MS;
    int pass_rc;

    do {
        pass_rc = name_pass_step(&service->pass, host);
    } while (pass_rc == 0 && clock_mono_ms() < end_ms);
    if (pass_rc == 0) {
        return PASS_MS;
    }
    if (rc == 0 && pass_rc == -EALREADY) {
        return WORKER_NO_TIMER;
    }
    log_debug("usage sums are delayed shard=%" PRIu32 " error=\"%s\"",
              host->shard, err_text(rc != 0 ? rc : pass_rc));
    return SEND_MS;
}

static int64_t send_all(void *context)
{
    struct usage_service *service = context;
    struct usage_host host = { .shard = shard_number(service->job.shard),
                               .rows_max = ROWS_MAX,
                               .read = host_read,
                               .change = host_change,
                               .query = host_query,
                               .context = service };
    struct cluster_map *map;
    int64_t wait_ms;

    if (check_serving(service) != 0) {
        shard_job_redirect(&service->job);
        return WORKER_NO_TIMER;
    }
    service->client.map = map = shard_job_map(&service->job);
    host.n_shards = (uint32_t)map->n_shards;
    host.slot_shard = map->slot_shard;
    wait_ms = run_jobs(service, &host);
    cluster_map_unref(map);
    return wait_ms;
}

void usage_service_wake(struct usage_service *service,
                        const Gabion__Batch *batch)
{
    int64_t delay_ms = SEND_MS;

    if (service->job.host->term == 0) {
        return;
    }
    /* What reaches shard 0 has mostly arrived at the root. */
    for (size_t i = 0;
         batch != nullptr && service->quotas == nullptr && i < batch->n_op;
         i++) {
        const Gabion__Op *op = batch->op[i];

        if (op->body_case == GABION__OP__BODY_CHANGE_USAGE &&
            op->change_usage->action == GABION__USAGE_ACTION__USAGE_DELIVER) {
            delay_ms = FORWARD_MS;
        }
    }
    worker_wake_in(&service->job.worker, delay_ms);
    if (service->quotas != nullptr) {
        quota_service_wake(service->quotas);
    }
}

/* --------------------------------------------------------------- lifecycle */

static const struct shard_job_type receiver_job = { .name = "usage-receiver",
                                                    .lead = receive };

static int init_job(void *state)
{
    struct usage_service *service = state;

    service->client =
        (struct usage_client){ .rpc = service->job.host->rpc,
                               .timeout_ms = USAGE_CALL_MS,
                               .should_abort = shard_job_should_abort,
                               .context = service };
    shard_job_add(&service->job, &service->receiver, &receiver_job);
    if (shard_number(service->job.shard) == 0) {
        service->quotas = shard_job_new(service->job.host, &quota_service_job);
    }
    return service->job.host->rc;
}

const struct shard_job_type usage_service_job = {
    .name = "usage-sender",
    .size = sizeof(struct usage_service),
    .lead = send_all,
    .init = init_job,
};
