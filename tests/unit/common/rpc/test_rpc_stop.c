#include <dlfcn.h>
#include <errno.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "tests/lib/rpc_world.h"
#include "tests/run_suite.h"

/* gRPC calls this function to store an armed request, after it has checked that
 * the server is running. */
#define PUSH                                                     \
    "_ZN9grpc_core38LockedMultiProducerSingleConsumerQueue4Push" \
    "EPNS_32MultiProducerSingleConsumerQueue4NodeE"

static atomic_bool delays_next_request;

bool delayed_push(void *requests, void *request) __asm__(PUSH);

bool delayed_push(void *requests, void *request)
{
    void *symbol = dlsym(RTLD_NEXT, PUSH);
    bool (*next)(void *, void *);

    if (atomic_exchange(&delays_next_request, false)) {
        (void)usleep(300000);
    }
    memcpy(&next, &symbol, sizeof next);
    return next(requests, request);
}

/* A request that gRPC stores after the shutdown never completes, so its queue
 * would never end. */
START_TEST(stop_does_not_overtake_the_arming_of_a_request)
{
    struct rpc_call call = { 0 };

    rpc_sync_until_served(SOON_MS);
    delays_next_request = true;
    rpc_start_sync(queue, peer, &call, ORDER_ANSWER, clock_mono_ms() + SOON_MS);
    while (delays_next_request) {
        ck_assert_int_lt(clock_mono_ms(), call.deadline_ms);
        (void)usleep(1000);
    }
    world_stop(&world);
    rpc_await(&call);
    ck_assert_msg(call.rc == 0 || call.rc == -EHOSTUNREACH, "%d", call.rc);
    rpc_call_clear(&call);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rpc_stop");
    TCase *tc = tcase_create("rpc_stop");

    tcase_add_checked_fixture(tc, rpc_setup, rpc_teardown);
    tcase_add_test(tc, stop_does_not_overtake_the_arming_of_a_request);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
