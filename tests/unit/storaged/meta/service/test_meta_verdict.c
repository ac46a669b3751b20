/* The metadata service: what nodes are told of the objects whose blocks they
 * hold. */
#include <errno.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "proto/services.pb-c.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

#define N 3u

/* Ask about objects 1..N of a session. */
static Gabion__JudgeObjectsReply *ask(uint64_t session,
                                      bool is_old,
                                      uint32_t damaged)
{
    Gabion__JudgeObjectsRequest request = GABION__JUDGE_OBJECTS_REQUEST__INIT;
    Gabion__HeldObject objects[N];
    Gabion__HeldObject *pointers[N];
    uint8_t bytes[N][OBJECT_ID_SIZE];

    for (uint32_t i = 0; i < N; i++) {
        const struct object_id id = { session, i + 1 };

        gabion__held_object__init(&objects[i]);
        object_id_encode(&id, bytes[i]);
        objects[i].id = (ProtobufCBinaryData){ OBJECT_ID_SIZE, bytes[i] };
        objects[i].is_old = is_old;
        objects[i].damaged = damaged;
        pointers[i] = &objects[i];
    }
    request.cluster = FIXTURE_CLUSTER;
    request.n_object = N;
    request.object = pointers;
    return fixture_call(&rpc_meta_judge_objects, &request.base);
}

static void check_verdicts(Gabion__JudgeObjectsReply *reply,
                           uint32_t first,
                           uint32_t others)
{
    ck_assert_int_eq(reply->error, 0);
    ck_assert_uint_eq(reply->n_verdict, N);
    for (uint32_t i = 0; i < N; i++) {
        ck_assert_uint_eq(reply->verdict[i], i == 0 ? first : others);
    }
    free_reply(reply);
}

START_TEST(old_unknown_objects_are_refused_before_they_are_given_up)
{
    struct mount mount = mount_open();
    const struct object_id committed = { mount.session, 1 };
    uint64_t ino = mount_create(&mount, "file");

    mount_write(&mount, ino, &committed);
    check_verdicts(ask(mount.session, false, 0), OBJECT_MISPLACED,
                   OBJECT_UNKNOWN);
    check_verdicts(ask(mount.session, true, 0), OBJECT_MISPLACED,
                   OBJECT_REFUSED);
    /* And stay so. */
    check_verdicts(ask(mount.session, false, 0), OBJECT_MISPLACED,
                   OBJECT_REFUSED);
}
END_TEST

START_TEST(damage_is_noted_before_the_answer)
{
    struct mount mount = mount_open();
    const struct object_id committed = { mount.session, 1 };

    mount_write(&mount, mount_create(&mount, "file"), &committed);
    ck_assert_int_eq(fixture_stats().margin, 1);
    check_verdicts(ask(mount.session, false, 1), OBJECT_MISPLACED,
                   OBJECT_UNKNOWN);
    ck_assert_int_eq(fixture_stats().margin, 0);
}
END_TEST

START_TEST(bad_question_is_told)
{
    Gabion__JudgeObjectsRequest request = GABION__JUDGE_OBJECTS_REQUEST__INIT;
    Gabion__JudgeObjectsReply *reply;

    request.cluster = FIXTURE_CLUSTER;
    reply = fixture_call(&rpc_meta_judge_objects, &request.base);
    ck_assert_int_eq(reply->error, EINVAL);
    free_reply(reply);
    reply = ask(0, false, 0);
    ck_assert_int_eq(reply->error, EINVAL);
    free_reply(reply);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_judge");
    TCase *tcase = tcase_create("meta_judge");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase,
                   old_unknown_objects_are_refused_before_they_are_given_up);
    tcase_add_test(tcase, damage_is_noted_before_the_answer);
    tcase_add_test(tcase, bad_question_is_told);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
