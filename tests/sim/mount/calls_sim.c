/* The way from mounts to shards_sim.h, in place of client/meta/meta_call.c and
 * client/meta/shard_routes.c. */
#include "tests/sim/mount/calls_sim.h"

#include <assert.h>
#include <errno.h>

#include "cluster/meta/op.h"
#include "cluster/validate/validate.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/meta/sequence_window.h"

#define NS_PER_MS INT64_C(1000000)

static void travel(void)
{
    if (thread_sim_random(4) == 0) {
        thread_sim_sleep_ms(
            (int64_t)thread_sim_random(thread_sim_random(32) == 0 ? 200 : 3));
    }
}

/* A meta_client begins with its meta_caller. */
static const void *faulty_caller;
static enum calls_sim_fault current_fault;

void calls_sim_set_fault(const struct meta_client *client,
                         enum calls_sim_fault fault)
{
    faulty_caller = client;
    current_fault = fault;
}

static bool has_commit(const Gabion__SubmitRequest *request)
{
    bool has = false;

    for (size_t i = 0; i < request->n_op; i++) {
        has =
            has || request->op[i]->body_case == GABION__OP__BODY_COMMIT_WRITES;
    }
    return has;
}

/* Whether an op crosses to a shard without a leader. The shard that receives it
 * would wait. It also checks that those ops are valid. */
static bool lacks_participant(const Gabion__SubmitRequest *request)
{
    bool lacks = false;

    for (size_t i = 0; i < request->n_op; i++) {
        const Gabion__Op *op = request->op[i];
        uint64_t inos[3];

        if (op->cross_shard == NULL) {
            continue;
        }
        assert(validate_op(op, NULL) == 0);
        if (op->body_case == GABION__OP__BODY_RENAME) {
            inos[0] = op->rename->parent;
            inos[1] = op->rename->new_parent;
            inos[2] = op->rename->ino;
        } else if (op->body_case == GABION__OP__BODY_LINK) {
            inos[0] = op->link->parent;
            inos[1] = inos[2] = op->link->ino;
        } else if (op->body_case == GABION__OP__BODY_UNLINK) {
            inos[0] = op->unlink->parent;
            inos[1] = inos[2] = op->unlink->ino;
        } else {
            inos[0] = inos[1] = inos[2] = op_home(op);
        }
        for (size_t j = 0; j < 3; j++) {
            lacks = lacks || !shards_sim_serves(inos[j]);
        }
    }
    return lacks;
}

static bool is_one_link(const Gabion__SubmitRequest *request)
{
    return request->n_op == 1 &&
           request->op[0]->body_case == GABION__OP__BODY_LINK;
}

/* The ops belong to the client, which must not see the change. */
static int serve_squashed(const struct meta_call *call,
                          ProtobufCMessage **ret_reply)
{
    const Gabion__SubmitRequest *request = (const void *)call->request;
    const size_t n = request->n_op;
    bool ignored[SEQUENCE_WINDOW_SIZE];
    int rc;

    for (size_t i = 0; i < n; i++) {
        ignored[i] = request->op[i]->ignores_flags;
        request->op[i]->ignores_flags = false;
    }
    rc = shards_sim_serve(call, ret_reply);
    for (size_t i = 0; i < n; i++) {
        request->op[i]->ignores_flags = ignored[i];
    }
    return rc;
}

/* shards_sim_serve() behind the fault. Errors also: -EREMCHG for a timeout */
static int serve(const struct meta_caller *caller,
                 const struct meta_call *call,
                 ProtobufCMessage **ret_reply)
{
    enum calls_sim_fault fault =
        caller == faulty_caller ? current_fault : CALLS_SIM_NONE;
    bool is_submit =
        call->request->descriptor == &gabion__submit_request__descriptor;
    bool is_commit = is_submit && has_commit((const void *)call->request);
    int rc;

    if (fault == CALLS_SIM_PARTITION ||
        (is_submit && lacks_participant((const void *)call->request)) ||
        (fault == CALLS_SIM_SQUASH_LOSE_LINKS && is_submit &&
         is_one_link((const void *)call->request)) ||
        (fault == CALLS_SIM_LOSE_COMMITS && is_commit)) {
        return -EREMCHG;
    }
    rc = (fault == CALLS_SIM_SQUASH || fault == CALLS_SIM_SQUASH_LOSE_LINKS) &&
                 is_submit
             ? serve_squashed(call, ret_reply)
             : shards_sim_serve(call, ret_reply);
    if (rc == 0 && ((fault == CALLS_SIM_LOSE_RESULTS && is_submit) ||
                    (fault == CALLS_SIM_LOSE_COMMIT_RESULTS && is_commit))) {
        protobuf_c_message_free_unpacked(*ret_reply, NULL);
        return -EREMCHG;
    }
    return rc;
}

/* ----------------------------------------------------------- in their place */

int __wrap_meta_call_run(struct meta_caller *caller,
                         struct meta_call *call,
                         ProtobufCMessage **ret_reply);
void __wrap_meta_call_scatter(struct meta_caller *caller,
                              struct meta_scatter_call *shots,
                              size_t n,
                              int64_t deadline_ms);
int __wrap_shard_routes_new(struct rpc_client *rpc,
                            const struct cluster_map *map,
                            struct shard_routes **ret_routes);
void __wrap_shard_routes_free(struct shard_routes *routes);
size_t __wrap_shard_routes_count(const struct shard_routes *routes);
uint32_t __wrap_shard_routes_of_slot(const struct shard_routes *routes,
                                     unsigned slot);
uint64_t __wrap_shard_routes_slots_version(struct shard_routes *routes);

int __wrap_meta_call_run(struct meta_caller *caller,
                         struct meta_call *call,
                         ProtobufCMessage **ret_reply)
{
    int64_t give_up_ns =
        call->deadline_ms != 0
            ? call->deadline_ms * NS_PER_MS
            : thread_sim_now_ns() + caller->timeout_ms * NS_PER_MS;

    for (;;) {
        int rc;

        call->attempts++;
        travel();
        rc = serve(caller, call, ret_reply);
        if (shards_sim_loses(call)) {
            if (rc == 0) {
                protobuf_c_message_free_unpacked(*ret_reply, NULL);
            }
            thread_sim_sleep_ms((int64_t)thread_sim_random(1000));
            rc = -ETIMEDOUT;
        }
        travel();
        if (rc != -EREMCHG && rc != -ETIMEDOUT) {
            return rc;
        }
        if (thread_sim_now_ns() >= give_up_ns || caller->stopping) {
            return -ETIMEDOUT;
        }
        thread_sim_sleep_ms(10 + (int64_t)thread_sim_random(200));
    }
}

void __wrap_meta_call_scatter(struct meta_caller *caller,
                              struct meta_scatter_call *shots,
                              size_t n,
                              int64_t deadline_ms)
{
    size_t n_left = n;

    for (size_t i = 0; i < n; i++) {
        shots[i].is_done = false;
    }
    while (n_left > 0) {
        for (size_t i = 0; i < n; i++) {
            if (shots[i].is_done) {
                continue;
            }
            travel();
            shots[i].reply = NULL;
            shots[i].rc = serve(caller, &shots[i].call, &shots[i].reply);
            shots[i].is_done = shots[i].rc != -EREMCHG ||
                               thread_sim_now_ns() >= deadline_ms * NS_PER_MS;
            shots[i].rc = shots[i].rc == -EREMCHG ? -ETIMEDOUT : shots[i].rc;
            n_left -= shots[i].is_done;
        }
        if (n_left > 0) {
            thread_sim_sleep_ms(50);
        }
    }
}

int __wrap_shard_routes_new(struct rpc_client *rpc,
                            const struct cluster_map *map,
                            struct shard_routes **ret_routes)
{
    (void)rpc;
    (void)map;
    *ret_routes = NULL;
    return 0;
}

void __wrap_shard_routes_free(struct shard_routes *routes)
{
    (void)routes;
}

size_t __wrap_shard_routes_count(const struct shard_routes *routes)
{
    (void)routes;
    return shards_sim_count();
}

uint32_t __wrap_shard_routes_of_slot(const struct shard_routes *routes,
                                     unsigned slot)
{
    (void)routes;
    return slot % shards_sim_count();
}

uint64_t __wrap_shard_routes_slots_version(struct shard_routes *routes)
{
    (void)routes;
    return 0;
}
