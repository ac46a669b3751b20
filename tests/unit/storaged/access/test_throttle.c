#include <check.h>

#include "common/hash_table.h"
#include "proto/services.pb-c.h"
#include "storaged/access/throttle.h"
#include "tests/run_suite.h"

static int64_t now_ns;
static size_t n_accounts;
static bool is_served;

void __real_hash_table_insert(struct hash_table *table,
                              struct hash_link *link,
                              uint64_t hash);
void __wrap_hash_table_insert(struct hash_table *table,
                              struct hash_link *link,
                              uint64_t hash);
void __wrap_hash_table_insert(struct hash_table *table,
                              struct hash_link *link,
                              uint64_t hash)
{
    __real_hash_table_insert(table, link, hash);
    n_accounts = table->n_entries;
}

int64_t __wrap_clock_mono_ns(void);
int64_t __wrap_clock_mono_ns(void)
{
    return now_ns;
}

const ProtobufCMessage *__wrap_rpc_request_message(
    const struct rpc_request *request);
const ProtobufCMessage *__wrap_rpc_request_message(const struct rpc_request *)
{
    static const Gabion__PutBlockRequest put = GABION__PUT_BLOCK_REQUEST__INIT;

    return &put.base;
}

const struct rpc_method *__wrap_rpc_request_method(
    const struct rpc_request *request);
const struct rpc_method *__wrap_rpc_request_method(const struct rpc_request *)
{
    return &rpc_block_put_block;
}

size_t __wrap_rpc_request_payload_size(const struct rpc_request *request);
size_t __wrap_rpc_request_payload_size(const struct rpc_request *)
{
    return 1;
}

void __wrap_rpc_reject(struct rpc_request *request,
                       int error,
                       const char *text);
void __wrap_rpc_reject(struct rpc_request *, int, const char *)
{
}

static void serve(struct rpc_request *, void *)
{
    is_served = true;
}

static bool submit(struct throttle *throttle, uint64_t client, uint32_t ops)
{
    const struct throttle_call call = {
        .client = client, .limits.ops = ops, .k = 1, .handler = serve
    };

    is_served = false;
    throttle_submit(throttle, &call);
    return is_served;
}

START_TEST(only_idle_accounts_are_freed)
{
    struct throttle *throttle = nullptr;

    ck_assert_int_eq(throttle_new(&throttle), 0);
    for (unsigned i = 0; i < 11; i++) {
        ck_assert(submit(throttle, 1, 10));
    }
    for (unsigned client = 2; client < 3 * MAP_CLIENTS_MAX; client++) {
        now_ns += 1000;
        ck_assert(submit(throttle, client, 100000));
    }
    ck_assert_uint_le(n_accounts, 2 * (size_t)MAP_CLIENTS_MAX);
    ck_assert(!submit(throttle, 1, 10));
    throttle_stop(throttle);
    throttle_free(throttle);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("throttle");
    TCase *tcase = tcase_create("throttle");

    tcase_add_test(tcase, only_idle_accounts_are_freed);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
