#include <ctype.h>
#include <errno.h>

#include <check.h>

#include "tests/run_suite.h"

#include "transfer/mirror/mirror_plan.h"

constexpr unsigned ROOT = 7;

static char hold[] = "mirror-1";

struct fixture {
    struct site site;
    Gabion__ListSnapshotsReply list;
    Gabion__Snapshot snapshots[16];
    Gabion__Snapshot *pointers[16];
};

/* Each letter is a snapshot with that origin. A capital one is held, and '!' is
 * temporary. */
static void fill(struct fixture *fixture, const char *letters)
{
    static char temporary[] = "diff-2027-01-31-235900";
    static char *holds[] = { hold };

    gabion__list_snapshots_reply__init(&fixture->list);
    fixture->list.snapshot = fixture->pointers;
    fixture->site = (struct site){ .root = ROOT, .list = &fixture->list };
    for (size_t i = 0; letters[i] != '\0'; i++) {
        Gabion__Snapshot *snapshot = &fixture->snapshots[i];

        gabion__snapshot__init(snapshot);
        snapshot->directory = ROOT;
        snapshot->origin = (uint64_t)tolower(letters[i]);
        snapshot->hold = holds;
        snapshot->n_hold = isupper(letters[i]) != 0;
        if (letters[i] == '!') {
            snapshot->name = temporary;
        }
        fixture->pointers[fixture->list.n_snapshot++] = snapshot;
    }
}

static int letter_of(const Gabion__Snapshot *snapshot)
{
    return snapshot != nullptr ? (int)snapshot->origin : '-';
}

static const struct {
    const char *source;
    const char *target;
    char base;
    char next;
} plans[] = {
    { "", "a", '-', '-' },
    { "abc", "", '-', 'c' }, /* the first transfer */
    { "aBc", "", '-', 'b' }, /* which was interrupted */
    { "Abc", "a", 'a', 'b' },
    { "AB!", "ab", 'b', '-' },
    { "Abcdefghi", "a", 'a', 'b' },
    { "Abcdefghij", "a", 'a', 'j' }, /* too far behind */
    { "AbCdefghij", "a", 'a', 'c' },
    { "aBx", "abcd", 'b', 'x' }, /* a failback */
};

START_TEST(a_plan_continues_from_the_newest_common_snapshot)
{
    struct fixture source;
    struct fixture target;
    struct mirror_plan plan;

    fill(&source, plans[_i].source);
    fill(&target, plans[_i].target);
    plan = mirror_plan_make(&source.site, &target.site, hold);
    ck_assert_int_eq(letter_of(plan.base), plans[_i].base);
    ck_assert_int_eq(letter_of(plan.copy), plans[_i].base);
    ck_assert_int_eq(letter_of(plan.next), plans[_i].next);
}
END_TEST

START_TEST(a_recovery_point_is_no_newer_than_its_arrival)
{
    Gabion__Snapshot snapshot;

    gabion__snapshot__init(&snapshot);
    snapshot.created_ms = 2000;
    snapshot.origin_ms = 1000;
    ck_assert_int_eq(mirror_plan_taken_ms(&snapshot), 1000);
    snapshot.origin_ms = 3000;
    ck_assert_int_eq(mirror_plan_taken_ms(&snapshot), 2000);
}
END_TEST

START_TEST(only_a_transfer_that_is_stuck_is_abandoned)
{
    struct mirror_retry retry = { 0 };
    struct stream_token token = { 0 };
    struct fixture source;
    struct fixture target;
    struct mirror_plan plan;

    fill(&source, "ABc");
    fill(&target, "a");
    plan = mirror_plan_make(&source.site, &target.site, hold);
    for (int i = 0; i < 3; i++) {
        token.next.offset++;
        ck_assert(mirror_plan_retry(&retry, &plan, &token, -EIO));
        ck_assert(!mirror_plan_retry(&retry, &plan, &token, -EHOSTUNREACH));
        ck_assert_int_eq(retry.way, MIRROR_IN_ORDER);
    }
    ck_assert(mirror_plan_retry(&retry, &plan, &token, -EIO));
    ck_assert_int_eq(retry.way, MIRROR_NEWEST);
    plan.next = plan.newest;
    ck_assert(!mirror_plan_retry(&retry, &plan, &token, -ENOSPC));
    ck_assert(mirror_plan_retry(&retry, &plan, &token, -EUCLEAN));
    ck_assert(mirror_plan_retry(&retry, &plan, &token, -EUCLEAN));
    ck_assert_int_eq(retry.way, MIRROR_IN_FULL);
    ck_assert(!mirror_plan_retry(&retry, &plan, &token, -EUCLEAN));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mirror_plan");
    TCase *tcase = tcase_create("mirror_plan");

    tcase_add_loop_test(tcase, a_plan_continues_from_the_newest_common_snapshot,
                        0, sizeof plans / sizeof *plans);
    tcase_add_test(tcase, a_recovery_point_is_no_newer_than_its_arrival);
    tcase_add_test(tcase, only_a_transfer_that_is_stuck_is_abandoned);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
