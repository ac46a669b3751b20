/* client/api/fs_whole.h: lost replies, expired sessions and failed nodes. */
#include <string.h>

#include "common/clock.h"
#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#include "client/cluster/mount_keys.h"
#include "client/whole/whole_impl.h"

static const size_t sizes[] = { INLINE_SIZE, SHORT_SIZE, STAGED_SIZE };

constexpr int N_SIZES = 3;

enum fault {
    REPLY_LOST,     /* the request is sent twice */
    EXPIRED_AFTER,  /* the reply is lost, and then the session */
    EXPIRED_BEFORE, /* the request is lost, and then the session */
    N_FAULTS,
    FULL_AFTER, /* the reply is lost, and a full leader refuses the retry */
    DELAYED,    /* the call times out, and its op waits in `delayed` */
};

/* The fault that the calling thread's next message with such an op meets. */
static thread_local struct {
    Gabion__Op__BodyCase body; /* 0: none */
    enum fault fault;
    void (*meanwhile)(void); /* runs after the first attempt; may be NULL */
} planned;

static Gabion__Op *delayed;

int __real_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply);
typeof(__real_meta_client_submit) __wrap_meta_client_submit;

void __real_meta_client_heartbeat(struct meta_client *client,
                                  struct meta_heartbeat *beats,
                                  size_t n,
                                  int64_t deadline_ms);
typeof(__real_meta_client_heartbeat) __wrap_meta_client_heartbeat;

/* Sessions are closed here rather than left to expire, so they get no grace
 * period. Instead, no heartbeat allows the shards to free an orphan. */
void __wrap_meta_client_heartbeat(struct meta_client *client,
                                  struct meta_heartbeat *beats,
                                  size_t n,
                                  int64_t deadline_ms)
{
    for (size_t i = 0; i < n; i++) {
        beats[i].request.orphans_seen = 0;
        beats[i].request.n_held = 0;
    }
    __real_meta_client_heartbeat(client, beats, n, deadline_ms);
}

/* Expire the session of `one` at all shards. */
static void expire_session(void)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Op *first = &op;

    op.session = session_number(one->session);
    op.sequence = INT64_MAX;
    op.now_ns = clock_real_ns();
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &body;
    for (uint32_t shard = 0; shard < 2; shard++) {
        struct meta_submission submission = { .shard = shard,
                                              .ops = &first,
                                              .n_ops = 1 };
        Gabion__SubmitReply *reply = nullptr;
        int rc = __real_meta_client_submit(one->meta, &submission, &reply);

        ck_assert(rc == 0 || rc == -ESTALE);
        gabion__submit_reply__free_unpacked(reply, nullptr);
    }
}

static int submit_as_planned(struct meta_client *client,
                             struct meta_submission *submission,
                             Gabion__SubmitReply **ret_reply)
{
    int rc;

    if (submission->ops[submission->n_ops - 1]->body_case != planned.body) {
        return __real_meta_client_submit(client, submission, ret_reply);
    }
    planned.body = 0;
    if (planned.fault == DELAYED) {
        uint8_t bytes[KIB];

        ck_assert_uint_le(gabion__op__get_packed_size(submission->ops[0]),
                          sizeof bytes);
        delayed = gabion__op__unpack(
            nullptr, gabion__op__pack(submission->ops[0], bytes), bytes);
        return -ETIMEDOUT;
    }
    if (planned.fault != EXPIRED_BEFORE) {
        OK(__real_meta_client_submit(client, submission, ret_reply));
        gabion__submit_reply__free_unpacked(*ret_reply, nullptr);
        *ret_reply = nullptr;
    }
    if (planned.meanwhile != nullptr) {
        planned.meanwhile();
    }
    if (planned.fault == FULL_AFTER) {
        submission->attempts++;
        return -ENOSPC;
    }
    if (planned.fault != REPLY_LOST) {
        expire_session();
    }
    rc = __real_meta_client_submit(client, submission, ret_reply);
    submission->attempts++;
    return rc;
}

static _Atomic unsigned n_invalid; /* messages that were refused with EINVAL */

/* The mount learns the right generation after the second refusal. */
int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    int rc = submit_as_planned(client, submission, ret_reply);

    if (rc == -EINVAL && ++n_invalid >= 2) {
        key_ring_set_generation(mount_keys_ring(mounted.client->keys), 0, 0);
    }
    return rc;
}

static void plan(Gabion__Op__BodyCase body, int fault, void (*meanwhile)(void))
{
    planned.body = body;
    planned.fault = (enum fault)fault;
    planned.meanwhile = meanwhile;
}

static void expect_fault_has_happened(void)
{
    ck_assert_int_eq(planned.body, 0);
}

/* Replace "f" with pattern 9, through the other client. */
static void replace_file(void)
{
    struct fs_draft *draft = make_draft(two, dir, 9, 10);

    OK(publish(draft, at("f"), ANY, nullptr));
    fs_draft_free(draft);
}

START_TEST(a_removal_that_is_applied_after_its_timeout_is_visible)
{
    struct meta_submission submission = { .ops = &delayed, .n_ops = 1 };
    Gabion__SubmitReply *reply;
    struct fs_info info = put(at("f"), 1, INLINE_SIZE);

    plan(GABION__OP__BODY_REMOVE, DELAYED, nullptr);
    FAILS(fs_whole_remove(one, at("f"), ANY, nullptr), ETIMEDOUT);
    OK(fs_whole_lookup(one, at("f"), &info));
    OK(fs_whole_lookup(one, at("f"), &info));
    OK(__real_meta_client_submit(one->meta, &submission, &reply));
    OK(reply->result[0]->error);
    FAILS(fs_whole_lookup(one, at("f"), &info), ENOENT);
    gabion__submit_reply__free_unpacked(reply, nullptr);
    gabion__op__free_unpacked(delayed, nullptr);
}
END_TEST

START_TEST(an_applied_conditional_publish_succeeds)
{
    size_t size = sizes[_i % N_SIZES];
    struct fs_draft *draft = make_draft(one, dir, 1, size);

    plan(GABION__OP__BODY_PUBLISH, _i / N_SIZES, nullptr);
    OK(publish(draft, at("f"), ABSENT, nullptr));
    expect_fault_has_happened();
    fs_draft_free(draft);
    expect_file(at("f"), 1, size);
}
END_TEST

START_TEST(a_publish_is_not_applied_twice)
{
    struct fs_draft *draft = make_draft(one, dir, 1, sizes[_i % N_SIZES]);

    plan(GABION__OP__BODY_PUBLISH, _i / N_SIZES, replace_file);
    OK(publish(draft, at("f"), ANY, nullptr));
    expect_fault_has_happened();
    fs_draft_free(draft);
    expect_file(at("f"), 9, 10);
}
END_TEST

/* A new file that does not exist may have been published and freed. */
START_TEST(only_a_staged_draft_is_published_in_the_next_session)
{
    struct fs_draft *draft = make_draft(one, dir, 1, sizes[_i]);
    struct fs_info info;

    plan(GABION__OP__BODY_PUBLISH, EXPIRED_BEFORE, nullptr);
    if (sizes[_i] == STAGED_SIZE) {
        OK(publish(draft, at("f"), ABSENT, nullptr));
        expect_file(at("f"), 1, STAGED_SIZE);
    } else {
        FAILS(publish(draft, at("f"), ABSENT, nullptr), EIO);
        FAILS(publish(draft, at("f"), ABSENT, nullptr), EIO);
        FAILS(fs_whole_lookup(two, at("f"), &info), ENOENT);
    }
    fs_draft_free(draft);
}
END_TEST

START_TEST(a_lost_publish_still_has_its_condition)
{
    struct fs_draft *draft = make_draft(one, dir, 1, STAGED_SIZE);

    plan(GABION__OP__BODY_PUBLISH, EXPIRED_BEFORE, replace_file);
    FAILS(publish(draft, at("f"), ABSENT, nullptr), EUCLEAN);
    fs_draft_free(draft);
    expect_file(at("f"), 9, 10);
}
END_TEST

/* The first attempt reaches a shard that has dropped the session. */
START_TEST(a_draft_outlives_its_session)
{
    struct fs_draft *draft = make_draft(one, dir, 1, sizes[_i]);

    expire_session();
    OK(publish(draft, at("f"), ABSENT, nullptr));
    fs_draft_free(draft);
    expect_file(at("f"), 1, sizes[_i]);
}
END_TEST

static void remove_subdirectory(void)
{
    struct fs_info info;

    OK(fs_whole_lookup(two, at("d"), &info));
    OK(fs_whole_remove(two, (struct fs_name){ info.ino, "f" }, ANY, nullptr));
    OK(fs_whole_rmdir(two, at("d"), &info));
    fs_info_clear(&info);
}

START_TEST(an_applied_publish_does_not_report_a_missing_directory)
{
    struct fs_name name = { make_dir("d", 0), "f" };
    struct fs_draft *draft = make_draft(one, dir, 1, sizes[_i]);

    plan(GABION__OP__BODY_PUBLISH, EXPIRED_AFTER, remove_subdirectory);
    ck_assert_int_eq(publish(draft, name, ABSENT, nullptr),
                     sizes[_i] == STAGED_SIZE ? -EIO : 0);
    fs_draft_free(draft);
}
END_TEST

START_TEST(a_removal_is_not_applied_twice)
{
    (void)put(at("f"), 1, 10);
    plan(GABION__OP__BODY_REMOVE, _i, replace_file);
    ck_assert_int_eq(fs_whole_remove(one, at("f"), ANY, nullptr),
                     _i == REPLY_LOST ? 0 : -EIO);
    expect_file(at("f"), 9, 10);
}
END_TEST

START_TEST(an_applied_removal_does_not_fail_its_condition)
{
    struct fs_info info = put(at("f"), 1, 10);

    plan(GABION__OP__BODY_REMOVE, _i, nullptr);
    ck_assert_int_eq(fs_whole_remove(one, at("f"), unchanged(&info), nullptr),
                     _i == EXPIRED_AFTER ? -EIO : 0);
    expect_fault_has_happened();
    FAILS(fs_whole_lookup(two, at("f"), &info), ENOENT);
}
END_TEST

START_TEST(other_changes_succeed_despite_the_fault)
{
    struct fs_info source = put(at("source"), 1, SHORT_SIZE);
    struct fs_range range = { source.ino, source.content_version, 0,
                              SHORT_SIZE };
    struct fs_name name = { 0, "f" };
    struct fs_info target;
    struct fs_draft *draft;

    plan(GABION__OP__BODY_CREATE, _i == REPLY_LOST ? REPLY_LOST : EXPIRED_AFTER,
         nullptr);
    name.parent = make_dir("d", 1);
    expect_fault_has_happened();

    target = put(name, 2, 10);
    plan(GABION__OP__BODY_PUBLISH, _i, nullptr);
    OK(fs_whole_link(one, &source, name, unchanged(&target)));
    expect_fault_has_happened();

    replace_file(); /* a shard without any session would free the draft */
    plan(GABION__OP__BODY_CREATE_DRAFT, _i, nullptr);
    OK(fs_draft_new(one, dir, &draft));
    OK(whole_draft_stage(draft));
    expect_fault_has_happened();

    plan(GABION__OP__BODY_CLONE, _i, nullptr);
    OK(fs_draft_append(draft, &range, 1));
    expect_fault_has_happened();
    OK(publish(draft, at("copy"), ABSENT, nullptr));
    fs_draft_free(draft);
    expect_file(at("copy"), 1, SHORT_SIZE);
}
END_TEST

/* Each node leads a shard or stores a block that the transfers need. */
START_TEST(transfers_continue_when_a_node_stops)
{
    struct fs_draft *drafts[N_SIZES];
    struct fs_reader *reader;

    (void)put(at("old"), 7, STAGED_SIZE);
    reader = open_reader(two, at("old"));
    for (unsigned i = 0; i < N_SIZES; i++) {
        drafts[i] = make_draft(one, dir, i, sizes[i]);
    }
    node_world_stop(&world, (uint32_t)_i);
    ck_assert(has_pattern(reader, 0, STAGED_SIZE, 7, 0));
    fs_reader_close(reader);
    for (unsigned i = 0; i < N_SIZES; i++) {
        OK(publish(drafts[i], at("f"), ANY, nullptr));
        fs_draft_free(drafts[i]);
        expect_file(at("f"), i, sizes[i]);
    }
    node_world_start(&world, (uint32_t)_i);
    node_world_settle(&world);
}
END_TEST

START_TEST(a_mount_with_an_outdated_key_encrypts_its_data_again)
{
    uint64_t ino;

    set_policy(dir, "default,encrypted");
    ino = put(at("f"), 1, 0).ino;
    n_invalid = 0;
    key_ring_set_generation(mount_keys_ring(mounted.client->keys), 0,
                            KEY_GENERATION_MAX);
    mount_write(ino, 1, 0, sizes[_i]);
    expect_file(at("f"), 1, sizes[_i]);
    ck_assert_uint_ge(n_invalid, 2);
}
END_TEST

START_TEST(an_applied_message_does_not_fail_for_lack_of_space)
{
    static const char *const names[] = { "f", "g" };

    plan(GABION__OP__BODY_PUBLISH, FULL_AFTER, nullptr);
    (void)put(at("f"), 1, INLINE_SIZE);
    expect_fault_has_happened();
    expect_file(at("f"), 1, INLINE_SIZE);

    (void)put(at("g"), 2, INLINE_SIZE);
    plan(GABION__OP__BODY_REMOVE, FULL_AFTER, nullptr);
    OK(fs_whole_remove_all(one, dir, names, 2));
    expect_fault_has_happened();
}

int main(void)
{
    Suite *suite = suite_create("whole_faults");
    TCase *calls = add_whole_case(suite);

    tcase_add_loop_test(calls, an_applied_conditional_publish_succeeds, 0,
                        EXPIRED_BEFORE * N_SIZES);
    tcase_add_loop_test(calls, a_publish_is_not_applied_twice, 0,
                        EXPIRED_BEFORE * N_SIZES);
    tcase_add_loop_test(calls,
                        only_a_staged_draft_is_published_in_the_next_session, 0,
                        N_SIZES);
    tcase_add_test(calls, a_lost_publish_still_has_its_condition);
    tcase_add_test(calls,
                   a_removal_that_is_applied_after_its_timeout_is_visible);
    tcase_add_test(calls, an_applied_message_does_not_fail_for_lack_of_space);
    tcase_add_loop_test(calls, a_draft_outlives_its_session, 0, N_SIZES);
    tcase_add_loop_test(calls,
                        an_applied_publish_does_not_report_a_missing_directory,
                        0, N_SIZES);
    tcase_add_loop_test(calls, a_removal_is_not_applied_twice, 0, N_FAULTS);
    tcase_add_loop_test(calls, an_applied_removal_does_not_fail_its_condition,
                        0, N_FAULTS);
    tcase_add_loop_test(calls, other_changes_succeed_despite_the_fault, 0,
                        N_FAULTS);
    tcase_add_loop_test(calls,
                        a_mount_with_an_outdated_key_encrypts_its_data_again, 0,
                        N_SIZES);
    tcase_add_loop_test(calls, transfers_continue_when_a_node_stops, 1,
                        1 + (int)test_sized(1, 3));
    return run_suite(suite);
}
