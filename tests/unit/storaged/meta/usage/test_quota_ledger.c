/* The ledger with eight writers, whose commits, reports and measurements
 * interleave at random. */
#include <check.h>

#include "common/mix64.h"
#include "proto/wire.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/usage/quota_ledger.h"
#include "tests/run_suite.h"

constexpr unsigned KEY = 7;
constexpr unsigned LIMIT = 100000;
constexpr unsigned WRITE = 100;
constexpr unsigned N_WRITERS = 8;

struct writer {
    uint64_t session;
    uint64_t left;
    uint64_t unsaved;
    uint64_t saved;
    uint64_t nameless;
    uint64_t unlinked;
    bool is_refused;
};

static struct quota_ledger ledger;
static int64_t now_ms;

static void load(uint64_t limit)
{
    Gabion__ListQuotasReply list;
    Gabion__Quota quota = GABION__QUOTA__INIT;

    gabion__list_quotas_reply__init(&list);
    quota.id = KEY;
    quota.bytes_max = limit;
    list.quota = &(Gabion__Quota *){ &quota };
    list.n_quota = 1;
    ck_assert_int_eq(quota_ledger_load(&ledger, wire_clone(&list.base)), 0);
}

static void setup(void)
{
    now_ms = 0;
    load(LIMIT);
}

static void teardown(void)
{
    quota_ledger_close(&ledger);
}

static void set_used(uint64_t bytes, bool is_measured)
{
    quota_ledger_set_used(&ledger, KEY, (struct quota_amount){ bytes, 0 },
                          is_measured);
}

static void claim(struct writer *writer, uint64_t need, bool loses_reply)
{
    Gabion__AllowanceRequest request = GABION__ALLOWANCE_REQUEST__INIT;
    Gabion__AllowanceReply reply;
    Gabion__AllowanceClaim body = GABION__ALLOWANCE_CLAIM__INIT;
    Gabion__Allowance allowance = GABION__ALLOWANCE__INIT;

    gabion__allowance_reply__init(&reply);
    body.key = KEY;
    body.unsaved_bytes = writer->unsaved;
    body.saved_bytes = writer->saved;
    body.nameless_bytes = writer->nameless;
    body.unlinked_bytes = writer->unlinked;
    body.needed_bytes = need;
    body.wants_more = true;
    request.session = writer->session;
    request.claim = &(Gabion__AllowanceClaim *){ &body };
    request.n_claim = 1;
    reply.allowance = &(Gabion__Allowance *){ &allowance };
    ck_assert_int_eq(quota_ledger_claim(&ledger, &request, now_ms, &reply), 0);
    writer->left = loses_reply ? 0 : allowance.bytes;
    writer->saved = loses_reply ? writer->saved : 0;
    writer->is_refused = reply.is_exceeded;
}

START_TEST(writers_fill_the_quota_and_never_exceed_it)
{
    struct writer writers[N_WRITERS] = { 0 };
    uint64_t written = 0;
    uint64_t committed = 0;
    uint64_t summed = 0; /* what a measurement in progress will find */

    for (; !writers[0].is_refused && now_ms < 100000; now_ms++) {
        uint64_t random = mix64((uint64_t)_i << 32 | (uint64_t)now_ms);
        struct writer *writer = &writers[random % N_WRITERS];
        uint64_t event = (random >> 8) % 64;

        writer->session = 1 + random % N_WRITERS;
        if (event == 0) {
            quota_ledger_begin_measurement(&ledger);
            summed = committed;
        } else if (event < 3) {
            set_used(summed, event == 1);
        } else if (event < 8) {
            committed += writer->unsaved;
            writer->saved += writer->unsaved;
            writer->unsaved = 0;
        } else if (event < 12 || writer->left < WRITE) {
            claim(writer, event < 10 ? 0 : WRITE, event % 9 == 2);
        } else {
            writer->left -= WRITE;
            writer->unsaved += WRITE;
            written += WRITE;
        }
    }
    ck_assert(writers[0].is_refused);
    ck_assert_uint_eq(written, LIMIT);
}
END_TEST

START_TEST(a_dead_writers_allowance_returns_after_a_measurement)
{
    struct writer dead = { .session = 1 };
    struct writer other = { .session = 2 };

    set_used(0, true);
    claim(&dead, WRITE, false);
    load(LIMIT + 1); /* keeps the holds */
    claim(&other, LIMIT, false);
    ck_assert(other.left == 0 && !other.is_refused);
    quota_ledger_begin_measurement(&ledger);
    now_ms += QUOTA_HOLD_MS;
    claim(&other, LIMIT, false);
    ck_assert(other.left == 0 && ledger.wants_measurement);
    quota_ledger_begin_measurement(&ledger);
    set_used(0, true);
    claim(&other, LIMIT, false);
    ck_assert_uint_eq(other.left, LIMIT);
}
END_TEST

START_TEST(a_new_leader_grants_nothing_at_first)
{
    struct writer writer = { .session = 1 };

    claim(&writer, WRITE, false);
    ck_assert_uint_eq(writer.left, 0);
    set_used(0, true);
    ledger.closed_until_ms = QUOTA_TERM_MS;
    claim(&writer, WRITE, false);
    ck_assert_uint_eq(writer.left, 0);
    now_ms = QUOTA_TERM_MS;
    claim(&writer, WRITE, false);
    ck_assert_uint_gt(writer.left, WRITE);
}
END_TEST

START_TEST(a_nameless_file_counts_once_until_its_users_are_gone)
{
    const uint64_t half = LIMIT / 2;
    struct writer first = { .session = 1, .nameless = half, .unlinked = half };
    struct writer second = { .session = 2, .nameless = half };
    struct writer other = { .session = 3 };

    set_used(0, true);
    claim(&second, 0, false);
    ck_assert_uint_eq(ledger.list->quota[0]->bytes, half);
    claim(&first, 0, false);
    ck_assert_uint_eq(ledger.list->quota[0]->bytes, half);
    second.unlinked = half; /* so it is another file */
    claim(&second, 0, false);
    claim(&other, WRITE, false);
    ck_assert(other.is_refused);
    quota_ledger_expire(&ledger, now_ms + QUOTA_HOLD_MS);
    ck_assert_uint_eq(ledger.list->quota[0]->bytes, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("quota_ledger");
    TCase *tcase = tcase_create("quota_ledger");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, writers_fill_the_quota_and_never_exceed_it, 0,
                        16);
    tcase_add_test(tcase, a_dead_writers_allowance_returns_after_a_measurement);
    tcase_add_test(tcase, a_new_leader_grants_nothing_at_first);
    tcase_add_test(tcase, a_nameless_file_counts_once_until_its_users_are_gone);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
