#include <errno.h>

#include <check.h>

#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "proto/wire.h"
#include "storaged/meta/service/recall_channel.h"
#include "storaged/meta/shard/meta_reply.h"
#include "tests/run_suite.h"

constexpr unsigned N_SHARDS = 3;
constexpr unsigned SESSION = 5;
constexpr unsigned INO = 77;

struct rpc_request {
    Gabion__RenewSharesRequest request;
    Gabion__RenewSharesReply *reply; /* owned; NULL: none yet */
};

static struct recall_channels *channels;
static struct recall_source sources[N_SHARDS];
static struct rpc_request calls[N_SHARDS];

typeof(rpc_reply) __wrap_rpc_reply;
typeof(rpc_request_message) __wrap_rpc_request_message;
typeof(rpc_request_method) __wrap_rpc_request_method;

void __wrap_rpc_reply(struct rpc_request *rpc,
                      const ProtobufCMessage *reply,
                      struct buf *payload,
                      size_t offset,
                      size_t size)
{
    ck_assert(rpc->reply == nullptr && payload == nullptr &&
              offset + size == 0);
    rpc->reply = wire_clone(reply);
}

const ProtobufCMessage *__wrap_rpc_request_message(
    const struct rpc_request *rpc)
{
    return &rpc->request.base;
}

const struct rpc_method *__wrap_rpc_request_method(const struct rpc_request *)
{
    return &rpc_meta_renew_shares;
}

static void setup(void)
{
    ck_assert_int_eq(recall_channels_new(&channels), 0);
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        struct recall_source *source = &sources[i];

        *source = (struct recall_source){ .channels = channels, .shard = i };
        ck_assert_int_eq(
            shared_leases_new(clock_mono_ms, &source->shared_leases), 0);
        ck_assert_int_eq(
            shared_leases_lead(source->shared_leases, 1, nullptr, 0), 0);
        shared_leases_open(source->shared_leases, SESSION);
        ck_assert_int_eq(lease_queue_new(clock_mono_ms, &source->queue), 0);
        lease_queue_lead(source->queue, true);
    }
}

static void resign(uint32_t shard)
{
    shared_leases_resign(sources[shard].shared_leases);
    recall_channel_notify_all(&sources[shard]);
}

static void teardown(void)
{
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        resign(i);
        shared_leases_free(sources[i].shared_leases);
        lease_queue_free(sources[i].queue);
        gabion__renew_shares_reply__free_unpacked(calls[i].reply, nullptr);
        calls[i].reply = nullptr;
    }
    recall_channels_free(channels);
}

static void ask(uint32_t shard)
{
    gabion__renew_shares_reply__free_unpacked(calls[shard].reply, nullptr);
    calls[shard] = (struct rpc_request){ .request = { .session = SESSION } };
    recall_channel_hold(&sources[shard], &calls[shard], true, INT64_MAX);
}

static void recall(uint32_t shard)
{
    lease_queue_block(
        sources[shard].queue,
        &(struct meta_lease_conflict){ .ino = INO, .holder = SESSION });
    recall_channel_notify(&sources[shard], SESSION);
}

static bool names(uint32_t shard, uint32_t other)
{
    const Gabion__RenewSharesReply *reply = calls[shard].reply;

    return reply != nullptr && reply->n_other_shard == 1 &&
           reply->other_shard[0] == other;
}

START_TEST(one_held_request_serves_all_shards)
{
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        ask(i);
    }
    ck_assert(calls[0].reply->is_replaced && calls[1].reply->is_replaced);
    ck_assert_ptr_null(calls[2].reply);
    recall(0);
    ck_assert(names(2, 0));
    recall(1); /* while no request is held */
    ask(0);
    ck_assert(names(0, 1));
    ck_assert_uint_eq(calls[0].reply->n_exclusive, 1);
    ck_assert_uint_eq(calls[0].reply->exclusive[0], INO);
}
END_TEST

START_TEST(a_lost_leadership_is_news)
{
    ask(0);
    resign(1);
    ck_assert(names(0, 1));
    ask(0);
    resign(0);
    ck_assert_int_eq(calls[0].reply->error, EREMCHG);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("recall_channel");
    TCase *tcase = tcase_create("recall_channel");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, one_held_request_serves_all_shards);
    tcase_add_test(tcase, a_lost_leadership_is_news);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
