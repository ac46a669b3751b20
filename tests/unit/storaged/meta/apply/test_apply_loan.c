/* Loans of objects between shards. The fixture's shard is the owner in some
 * tests and the borrower in others; the test speaks for the other shard. */
#include <errno.h>
#include <stdio.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/query/meta_read_repair.h"
#include "storaged/meta/query/meta_read_verdict.h"
#include "tests/lib/whole_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned OTHER = 6; /* the shard of REMOTE_INO */
constexpr unsigned SIZE = 10000;

static uint64_t file;

static void setup(void)
{
    whole_setup();
    file = meta_fixture_file(&f, ROOT, "file");
}

static int64_t n_rows(const char *from)
{
    char sql[128];

    (void)snprintf(sql, sizeof sql, "SELECT count(*) FROM %s", from);
    return meta_fixture_query(&f, sql);
}

/* Apply an internal op on one loan: END_LOANS or REFUSE_OBJECTS. */
static void run_on_loan(Gabion__Op__BodyCase which, struct meta_loan on)
{
    Gabion__RefuseObjects refuse = GABION__REFUSE_OBJECTS__INIT;
    Gabion__EndLoans end = GABION__END_LOANS__INIT;
    Gabion__Loan loan = GABION__LOAN__INIT;
    Gabion__Loan *loans[] = { &loan };
    void *body = which == GABION__OP__BODY_END_LOANS ? (void *)&end : &refuse;
    uint8_t id[OBJECT_ID_SIZE];

    object_id_encode(&on.object, id);
    loan.id = (ProtobufCBinaryData){ sizeof id, id };
    loan.borrower = on.borrower;
    loan.number = on.number;
    refuse.loan = end.loan = loans;
    refuse.n_loan = end.n_loan = 1;
    ck_assert_int_eq(meta_fixture_apply_own(&f, which, body)->error, 0);
}

/* ---------------------------------------------------------------- as owner */

static const Gabion__OpResult *try_lend(struct object_id object,
                                        uint32_t borrower)
{
    Gabion__LendObjects body = GABION__LEND_OBJECTS__INIT;
    uint8_t id[OBJECT_ID_SIZE];
    ProtobufCBinaryData ids[] = { { sizeof id, id } };

    object_id_encode(&object, id);
    body.borrower = borrower;
    body.id = ids;
    body.n_id = 1;
    return meta_fixture_run(&f, GABION__OP__BODY_LEND_OBJECTS, &body);
}

static struct meta_loan lend(struct object_id object, uint32_t borrower)
{
    const Gabion__OpResult *result = try_lend(object, borrower);

    ck_assert_int_eq(result->error, 0);
    return (struct meta_loan){ object, borrower, result->loan };
}

static struct object_id write_object(void)
{
    ck_assert_int_eq(meta_fixture_write(&f, file, 0, SIZE), 0);
    return (struct object_id){ f.session, f.serial };
}

static size_t n_costly(void)
{
    const struct meta_loan first = { .number = 0 };
    struct meta_loan loans[4];
    size_t n;

    ck_assert_int_eq(meta_read_costly_loans(f.reader, &first, 4, loans, &n), 0);
    return n;
}

START_TEST(an_object_lives_until_its_last_loan_ends)
{
    struct object_id object = write_object();
    struct meta_loan first = lend(object, OTHER);
    struct meta_loan second = lend(object, OTHER + 1);

    ck_assert_uint_eq(n_costly(), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    ck_assert_uint_eq(n_costly(), 2);
    run_on_loan(GABION__OP__BODY_END_LOANS, first);
    run_on_loan(GABION__OP__BODY_END_LOANS, first);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(meta_commit_live(&f, object.serial), SIZE);
    run_on_loan(GABION__OP__BODY_END_LOANS, second);
    ck_assert_int_eq(n_rows("object WHERE live = 0"), 1);
    ck_assert_int_eq(n_rows("loan"), 0);
}
END_TEST

START_TEST(a_renewed_loan_survives_the_end_of_its_old_number)
{
    struct object_id object = write_object();
    struct meta_loan old = lend(object, OTHER);
    struct meta_loan renewed = lend(object, OTHER);

    ck_assert_uint_gt(renewed.number, old.number);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    run_on_loan(GABION__OP__BODY_END_LOANS, old);
    ck_assert_int_eq(meta_commit_live(&f, object.serial), SIZE);
}
END_TEST

START_TEST(only_own_live_objects_are_lent)
{
    struct object_id object = write_object();
    struct object_id unknown = { f.session, object.serial + 1 };
    struct object_id foreign = { f.session, object_serial(OTHER, 1) };

    ck_assert_int_eq(try_lend(object, 0)->error, EINVAL);
    ck_assert_int_eq(try_lend(foreign, OTHER + 1)->error, EINVAL);
    ck_assert_int_eq(try_lend(unknown, OTHER)->error, ERR_MUST_COPY);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    ck_assert_int_eq(try_lend(object, OTHER)->error, ERR_MUST_COPY);
    ck_assert_int_eq(n_rows("loan"), 0);
}
END_TEST

/* ------------------------------------------------------------- as borrower */

/* A clone of 9000 bytes at offset 100: 5000 of one object, a hole and inline
 * bytes. It points into itself and must not be moved. */
struct clone {
    Gabion__Clone body;
    Gabion__BorrowedExtents borrowed;
    struct meta_commit content;
    uint64_t loan;
};

static struct meta_loan loan_of(uint64_t count, uint64_t number)
{
    return (struct meta_loan){ { 77, object_serial(OTHER, count) }, 0, number };
}

static void clone_init(struct clone *clone, struct meta_loan loan)
{
    static const struct commit_piece pieces[] = { { 100, 5000, 1, 10 },
                                                  { 8000, 3, 0, 0 } };

    meta_commit_init(&clone->content, &f, 1);
    meta_commit_add(&clone->content, file, pieces, 2, 9100);
    object_id_encode(&loan.object, clone->content.ids[0]);
    clone->loan = loan.number;
    gabion__borrowed_extents__init(&clone->borrowed);
    clone->borrowed.content = &clone->content.body;
    clone->borrowed.loan = &clone->loan;
    clone->borrowed.n_loan = 1;
    clone->borrowed.session = f.session;
    gabion__clone__init(&clone->body);
    clone->body.source = REMOTE_INO;
    clone->body.ino = file;
    clone->body.offset = 100;
    clone->body.length = 9000;
    clone->body.borrowed = &clone->borrowed;
}

static int clone_run(struct clone *clone)
{
    return meta_fixture_run(&f, GABION__OP__BODY_CLONE, &clone->body)->error;
}

static int clone_with(struct meta_loan loan)
{
    struct clone clone;

    clone_init(&clone, loan);
    return clone_run(&clone);
}

static uint32_t verdict(struct meta_loan loan)
{
    uint32_t found;

    ck_assert_int_eq(
        meta_read_loan_verdict(f.reader, &loan.object, loan.number, &found), 0);
    return found;
}

START_TEST(a_borrowed_object_has_a_row_only_while_it_is_used)
{
    struct meta_stored_object listed;
    struct meta_loan loan = loan_of(1, 5);
    size_t n;

    ck_assert_int_eq(clone_with(loan), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, file).size, 9100);
    ck_assert_uint_eq(meta_fixture_attr(&f, file).allocated, 5003);
    run_on_loan(GABION__OP__BODY_REFUSE_OBJECTS, loan);
    ck_assert_uint_eq(verdict(loan), OBJECT_HEALTHY);
    ck_assert_int_eq(n_rows("repair"), 0);
    ck_assert_int_eq(meta_read_objects(f.reader, nullptr, 1, &listed, &n), 0);
    ck_assert_uint_eq(n, 0);

    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    ck_assert_int_eq(n_rows("object"), 0);
    ck_assert_uint_eq(verdict(loan), OBJECT_UNKNOWN);
    run_on_loan(GABION__OP__BODY_REFUSE_OBJECTS, loan);
    ck_assert_uint_eq(verdict(loan), OBJECT_REFUSED);
}
END_TEST

START_TEST(a_clone_that_arrives_after_the_refusal_fails)
{
    run_on_loan(GABION__OP__BODY_REFUSE_OBJECTS, loan_of(1, 5));
    run_on_loan(GABION__OP__BODY_REFUSE_OBJECTS, loan_of(2, 3));
    meta_fixture_reopen(&f);
    ck_assert_int_eq(clone_with(loan_of(1, 5)), ERR_MUST_COPY);
    ck_assert_int_eq(clone_with(loan_of(1, 0)), ERR_MUST_COPY);
    ck_assert_int_eq(n_rows("extent"), 0);
    ck_assert_int_eq(clone_with(loan_of(1, 6)), 0);
    ck_assert_uint_eq(verdict(loan_of(1, 5)), OBJECT_HEALTHY);
}
END_TEST

START_TEST(a_clone_needs_loans_of_its_session_and_the_same_policy)
{
    struct clone clone;

    clone_init(&clone, loan_of(1, 5));
    clone.borrowed.session++;
    ck_assert_int_eq(clone_run(&clone), ERR_MUST_COPY);
    clone.borrowed.session--;
    clone.borrowed.policy = 0x0102;
    ck_assert_int_eq(clone_run(&clone), EOPNOTSUPP);
}
END_TEST

START_TEST(an_own_object_comes_back_only_while_it_is_live)
{
    struct meta_loan own = { .object = write_object() };

    ck_assert_int_eq(clone_with(own), 0);
    ck_assert_int_eq(meta_commit_live(&f, own.object.serial),
                     SIZE - 9000 + 5000);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    ck_assert_int_eq(clone_with(own), ERR_MUST_COPY);
}
END_TEST

static int validate(struct clone *clone)
{
    Gabion__Op op = GABION__OP__INIT;
    struct errmsg msg = { "" };

    op.session = op.sequence = 1;
    op.body_case = GABION__OP__BODY_CLONE;
    op.clone = &clone->body;
    return validate_op(&op, &msg);
}

/* Apply the first `n` ops of a group that truncates the file and clones twice.
 */
static int run_group(size_t n, uint64_t last_loan)
{
    Gabion__Op ops[] = { GABION__OP__INIT, GABION__OP__INIT, GABION__OP__INIT };
    Gabion__Op *list[] = { &ops[0], &ops[1], &ops[2] };
    Gabion__SetAttr truncation = GABION__SET_ATTR__INIT;
    Gabion__Batch batch = GABION__BATCH__INIT;
    struct clone clones[2];

    truncation.ino = file;
    truncation.valid = SET_ATTR_SIZE;
    ops[0].body_case = GABION__OP__BODY_SET_ATTR;
    ops[0].set_attr = &truncation;
    ops[0].group_size = 3;
    for (size_t i = 1; i < 3; i++) {
        clone_init(&clones[i - 1], loan_of(i, i == 1 ? 9 : last_loan));
        ops[i].body_case = GABION__OP__BODY_CLONE;
        ops[i].clone = &clones[i - 1].body;
        ops[i].continues_group = true;
    }
    for (size_t i = 0; i < n; i++) {
        ops[i].session = f.session;
        ops[i].sequence = ++f.sequence;
    }
    batch.version = apply_version(&ops[1]);
    batch.op = list;
    batch.n_op = n;
    meta_fixture_apply_batch(&f, &batch);
    return f.results.results[n - 1]->error;
}

START_TEST(a_group_with_a_refused_or_missing_clone_changes_nothing)
{
    struct object_id object;

    meta_fixture_migrate(&f, FEATURE_LEVEL_REVOCATION);
    object = write_object();
    run_on_loan(GABION__OP__BODY_REFUSE_OBJECTS, loan_of(2, 5));
    ck_assert_int_eq(run_group(3, 5), ERR_MUST_COPY);
    ck_assert_int_eq(run_group(2, 9), ERR_MUST_COPY);
    ck_assert_int_eq(meta_commit_live(&f, object.serial), SIZE);
    ck_assert_int_eq(run_group(3, 9), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, file).size, 9100);
}
END_TEST

START_TEST(a_malformed_clone_is_invalid)
{
    struct meta_loan of_another_realm = loan_of(1, 5);
    struct clone clone;

    clone_init(&clone, loan_of(1, 5));
    ck_assert_int_eq(validate(&clone), 0);
    clone.borrowed.n_loan = 0;
    ck_assert_int_eq(validate(&clone), -EINVAL);
    clone.borrowed.n_loan = 1;
    clone.body.offset++;
    clone.body.length--;
    ck_assert_int_eq(validate(&clone), -EINVAL);
    clone.borrowed.content = nullptr;
    ck_assert_int_eq(validate(&clone), -EINVAL);

    object_id_set_realm(&of_another_realm.object, 3);
    clone_init(&clone, of_another_realm);
    ck_assert_int_eq(validate(&clone), -EINVAL);
}
END_TEST

START_TEST(loans_need_their_feature_level)
{
    meta_fixture_open(&f);
    file = meta_fixture_file(&f, ROOT, "file");
    ck_assert_int_eq(try_lend(write_object(), OTHER)->error, EOPNOTSUPP);
    ck_assert_int_eq(clone_with(loan_of(1, 5)), EOPNOTSUPP);
    ck_assert_uint_eq(n_costly(), 0);
    meta_fixture_check_and_close(&f);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_loan");
    TCase *tcase = tcase_create("loans");
    TCase *old = tcase_create("old_level");

    tcase_set_timeout(tcase, 60);
    tcase_set_timeout(old, 60);
    tcase_add_checked_fixture(tcase, setup, whole_teardown);
    tcase_add_test(tcase, an_object_lives_until_its_last_loan_ends);
    tcase_add_test(tcase, a_renewed_loan_survives_the_end_of_its_old_number);
    tcase_add_test(tcase, only_own_live_objects_are_lent);
    tcase_add_test(tcase, a_borrowed_object_has_a_row_only_while_it_is_used);
    tcase_add_test(tcase, a_clone_that_arrives_after_the_refusal_fails);
    tcase_add_test(tcase,
                   a_clone_needs_loans_of_its_session_and_the_same_policy);
    tcase_add_test(tcase, an_own_object_comes_back_only_while_it_is_live);
    tcase_add_test(tcase,
                   a_group_with_a_refused_or_missing_clone_changes_nothing);
    tcase_add_test(tcase, a_malformed_clone_is_invalid);
    tcase_add_test(old, loans_need_their_feature_level);
    suite_add_tcase(suite, tcase);
    suite_add_tcase(suite, old);
    return run_suite(suite);
}
