/* Ops that are submitted later, against a service that dies, changes its
 * leaders and forgets sessions. */
#include <errno.h>
#include <string.h>
#include <time.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "common/thread/lock_guard.h"
#include "tests/lib/meta_fake.h"
#include "tests/run_suite.h"

#include "client/meta/meta_client.h"
#include "client/meta/session.h"
#include "client/meta/session_impl.h"

/* In one commit. */
#define FILES_MAX 256u

/* Only detects a hang. */
#define PATIENCE_MS 30000

static struct meta_fake fake;
static struct cluster_map *map;
static struct rpc_client *rpc;
static struct meta_client *meta;
static struct session *session;
static unsigned n_refused; /* atomic */
static int refused_rc;
static size_t n_at_settling; /* ops that were deferred then */
static bool interrupted;     /* what programs wait for */
static uint32_t ops_max;     /* atomic */

static bool is_open(void *context, uint64_t ino)
{
    (void)context;
    (void)ino;
    return false;
}

static bool is_any_held(void)
{
    LOCK_GUARD(&fake.lock);
    return fake.n_held > 0;
}

static bool is_interrupted(void)
{
    return interrupted;
}

static void refused(void *context, const Gabion__Op *op, int rc)
{
    (void)context;
    ck_assert(op->body_case == GABION__OP__BODY_LINK ||
              op->body_case == GABION__OP__BODY_CREATE);
    refused_rc = rc;
    (void)__atomic_add_fetch(&n_refused, 1, __ATOMIC_SEQ_CST);
}

static int flush_deferred(void *context, uint64_t ino)
{
    (void)context;
    (void)ino;
    n_at_settling = session_n_deferred(session);
    return 0;
}

/* The first heartbeat brings it. */
static void await_grant(uint32_t shard)
{
    ck_assert_int_eq(session_attach(session, shard, 0), 0);
    while (!session_promise(session, shard, 1, false)) {
        (void)nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, NULL);
    }
    session_promise_end(session, shard, 1);
}

static void connect_to(size_t n_nodes, size_t n_shards)
{
    struct meta_client_config config = { .timeout_ms = PATIENCE_MS,
                                         .is_interrupted = is_interrupted };
    struct session_config session_config = { .host = "test",
                                             .is_open = is_open,
                                             .refused = refused,
                                             .flush_deferred = flush_deferred,
                                             .ops_max = &ops_max };
    struct errmsg msg = { "" };

    n_refused = 0;
    n_at_settling = 0;
    interrupted = false;
    ops_max = 0;
    meta_fake_init(&fake, n_nodes, n_shards);
    map = meta_fake_map(&fake);
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    config.rpc = rpc;
    config.map = map;
    ck_assert_int_eq(meta_client_new(&config, &meta), 0);
    session_config.meta = meta;
    ck_assert_msg(session_open(&session_config, &session, &msg) == 0, "%s",
                  msg.text);
    for (uint32_t i = 0; i < n_shards; i++) {
        await_grant(i);
    }
}

static void connect_to_fake(size_t n_nodes)
{
    connect_to(n_nodes, 1);
}

static void tear_down(void)
{
    meta_client_stop_retrying(meta);
    (void)session_end(session);
    session_free(session);
    meta_client_free(meta);
    rpc_client_free(rpc);
    cluster_map_unref(map);
    meta_fake_close(&fake);
}

/* Defer a Link of inode `ino`. */
static int defer(uint64_t ino)
{
    Gabion__Link body = GABION__LINK__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.ino = ino;
    op.body_case = GABION__OP__BODY_LINK;
    op.link = &body;
    return session_defer(session, &op, &ino, 1, UINT64_MAX, NULL);
}

static int submit(uint64_t ino)
{
    Gabion__Link body = GABION__LINK__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct session_result result;
    int rc;

    body.ino = ino;
    op.body_case = GABION__OP__BODY_LINK;
    op.link = &body;
    rc = session_submit(session, ino, &op, &result);
    session_result_clear(&result);
    return rc;
}

/* Commit bytes of `n` inodes, from `first`. */
static int submit_writes_until(uint64_t first, size_t n, uint64_t last)
{
    Gabion__FileWrite file[FILES_MAX];
    Gabion__FileWrite *files[FILES_MAX];
    Gabion__CommitWrites body = GABION__COMMIT_WRITES__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct session_commit commit = { .op = &op,
                                     .last = last,
                                     .losses_max = UINT64_MAX };

    for (size_t i = 0; i < n; i++) {
        gabion__file_write__init(&file[i]);
        file[i].ino = first + i;
        files[i] = &file[i];
    }
    body.file = files;
    body.n_file = n;
    op.body_case = GABION__OP__BODY_COMMIT_WRITES;
    op.commit_writes = &body;
    session_submit_writes(session, meta_client_shard(meta, first), last,
                          &commit, 1);
    session_result_clear(&commit.result);
    return commit.rc;
}

static int submit_writes_of(uint64_t first, size_t n)
{
    return submit_writes_until(
        first, n, session_last_deferred_on(session, first + n - 1, UINT64_MAX));
}

static int submit_writes(uint64_t ino)
{
    return submit_writes_of(ino, 1);
}

static int flush(void)
{
    return session_flush(session, UINT32_MAX, session_last_deferred(session));
}

/* What the shard has applied, in this order and no more, each once. */
static void check_applied(const uint64_t *inos, size_t n)
{
    const struct meta_fake_shard *shard = &fake.shards[0];

    (void)pthread_mutex_lock(&fake.lock);
    ck_assert_uint_eq(shard->n_ops, n);
    for (size_t i = 0; i < n; i++) {
        ck_assert_uint_eq(shard->ops[i].ino, inos[i]);
    }
    (void)pthread_mutex_unlock(&fake.lock);
}

/* Reading such an inode would wait for the write-back of the others. */
START_TEST(other_inodes_rarely_count_as_deferred)
{
    unsigned n_false = 0;

    connect_to_fake(1);
    for (uint64_t ino = 2; ino < 2002; ino++) {
        ck_assert_int_eq(defer(ino), 0);
    }
    for (uint64_t ino = 2002; ino < 12002; ino++) {
        n_false += session_has_deferred(session, ino);
    }
    ck_assert_uint_lt(n_false, 20);
    ck_assert(session_has_deferred(session, 2001));
}
END_TEST

START_TEST(deferred_ops_go_in_order_when_they_must)
{
    connect_to_fake(1);
    for (uint64_t i = 1; i <= 3; i++) {
        ck_assert_int_eq(defer(i), 0);
    }
    check_applied(NULL, 0);
    ck_assert_uint_eq(session_n_deferred(session), 3);
    ck_assert(session_has_deferred(session, 2));
    ck_assert_int_eq(flush(), 0);
    ck_assert(!session_has_deferred(session, 2));
    check_applied((const uint64_t[]){ 1, 2, 3 }, 3);
    ck_assert_int_eq(flush(), 0);
    check_applied((const uint64_t[]){ 1, 2, 3 }, 3);
}
END_TEST

START_TEST(an_op_comes_after_those_that_concern_its_inode)
{
    connect_to_fake(1);
    for (uint64_t i = 1; i <= 3; i++) {
        ck_assert_int_eq(defer(i), 0);
    }
    ck_assert_int_eq(submit(2), 0);
    check_applied((const uint64_t[]){ 1, 2, 2 }, 3);
    ck_assert_int_eq(submit(9), 0);
    check_applied((const uint64_t[]){ 1, 2, 2, 9 }, 4);
    ck_assert_int_eq(flush(), 0);
    check_applied((const uint64_t[]){ 1, 2, 2, 9, 3 }, 5);
}
END_TEST

START_TEST(a_lock_takes_no_names_along_without_their_bytes)
{
    Gabion__LockFile body = GABION__LOCK_FILE__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct session_result result;

    connect_to_fake(1);
    ck_assert_int_eq(defer(1), 0);
    ck_assert_int_eq(defer(2), 0);
    body.ino = 2;
    op.body_case = GABION__OP__BODY_LOCK_FILE;
    op.lock_file = &body;
    ck_assert_int_eq(session_submit(session, 2, &op, &result), 0);
    session_result_clear(&result);
    ck_assert_uint_eq(n_at_settling, 2);
}
END_TEST

START_TEST(a_limited_client_defers_what_takes_a_second)
{
    connect_to_fake(1);
    __atomic_store_n(&ops_max, 3, __ATOMIC_RELAXED);
    for (uint64_t i = 1; i <= 3; i++) {
        ck_assert_int_eq(defer(i), 0);
    }
    ck_assert_int_eq(defer(4), -EAGAIN);
    ck_assert_int_eq(flush(), 0);
    ck_assert_int_eq(defer(4), 0);
}
END_TEST

/* Names that are made while bytes are committed have theirs later. */
START_TEST(a_flush_ends_where_it_was_told_to)
{
    uint64_t last;

    connect_to_fake(1);
    ck_assert_int_eq(defer(1), 0);
    ck_assert_int_eq(defer(2), 0);
    last = session_last_deferred(session);
    ck_assert_int_eq(defer(3), 0);
    ck_assert_int_eq(session_flush(session, UINT32_MAX, last), 0);
    check_applied((const uint64_t[]){ 1, 2 }, 2);
    ck_assert_int_eq(flush(), 0);
    check_applied((const uint64_t[]){ 1, 2, 3 }, 3);
}
END_TEST

START_TEST(only_one_shard_has_deferred_ops)
{
    uint64_t far = ino_make(METADATA_SLOTS - 1, 5);

    connect_to(1, 2);
    ck_assert_uint_eq(meta_client_shard(meta, far), 1);
    ck_assert_int_eq(defer(far), 0);
    ck_assert_int_eq(defer(1), -EAGAIN); /* W5 */
    meta_fake_lead(&fake, 1, 0);
    ck_assert_int_eq(session_flush(session, 0, session_last_deferred(session)),
                     0);
    meta_fake_set_timeout(meta, 300);
    ck_assert_int_eq(flush(), -ETIMEDOUT);
}
END_TEST

/* As when the mount was suspended, and so could not return its leases. */
START_TEST(nothing_overtakes_the_ops_that_a_move_has_left_behind)
{
    struct cluster_map *moved;

    connect_to(1, 2);
    ck_assert_int_eq(defer(1), 0);
    ck_assert_int_eq(defer(2), 0);
    moved = meta_fake_map(&fake);
    moved->slot_shard[ino_slot(1)] = 1;
    moved->slots_version++;
    ck_assert_int_eq(meta_client_set_map(meta, moved), 0);
    cluster_map_unref(moved);
    ck_assert_uint_eq(meta_client_shard(meta, 1), 1);
    ck_assert_int_eq(_i == 0 ? submit_writes(1) : submit(1), 0);
    check_applied((const uint64_t[]){ 1 }, 1);
}
END_TEST

START_TEST(bytes_take_along_what_they_need_and_no_more)
{
    connect_to_fake(1);
    for (uint64_t i = 1; i <= 4; i++) {
        ck_assert_int_eq(defer(i), 0);
    }
    ck_assert_int_eq(submit_writes(2), 0);
    check_applied((const uint64_t[]){ 1, 2, 2 }, 3);
    ck_assert_uint_eq(session_n_deferred(session), 2);
    ck_assert_int_eq(submit_writes(77), 0); /* needs none */
    check_applied((const uint64_t[]){ 1, 2, 2, 77 }, 4);
    ck_assert_int_eq(flush(), 0);
    check_applied((const uint64_t[]){ 1, 2, 2, 77, 3, 4 }, 6);
}
END_TEST

/* As when a file is moved after its bytes have been taken: another one was made
 * before that, whose bytes are not among these. */
START_TEST(bytes_take_along_nothing_that_came_after_them)
{
    uint64_t last;

    connect_to_fake(1);
    ck_assert_int_eq(defer(1), 0);
    last = session_last_deferred(session);
    ck_assert_int_eq(defer(2), 0);
    ck_assert_int_eq(defer(1), 0);
    ck_assert_int_eq(submit_writes_until(1, 1, last), 0);
    check_applied((const uint64_t[]){ 1, 1 }, 2);
    ck_assert_int_eq(flush(), 0);
    check_applied((const uint64_t[]){ 1, 1, 2, 1 }, 4);
}
END_TEST

/* A crash must not leave names without their bytes. */
START_TEST(files_fit_into_a_message_with_their_names)
{
    connect_to_fake(1);
    for (uint64_t i = 1; i <= 600; i++) {
        ck_assert_int_eq(defer(i), 0);
    }
    ck_assert_uint_eq(session_message_limit(session, 1, 1, false), 255);
    ck_assert_uint_eq(session_message_limit(session, 1, 10, false), 255);
    ck_assert_uint_eq(session_message_limit(session, 1, 201, false), 455);
    ck_assert_uint_eq(session_message_limit(session, 1, 500, false), 600);
}
END_TEST

START_TEST(bytes_of_many_files_take_along_no_more_either)
{
    connect_to_fake(1);
    for (uint64_t i = 1; i <= 1200; i++) {
        ck_assert_int_eq(defer(i), 0);
    }
    ck_assert_int_eq(submit_writes_of(1, 200), 0);
    ck_assert_uint_eq(session_n_deferred(session), 1000);
}
END_TEST

/* Go runtimes interrupt their own system calls, and try again at once. */
START_TEST(bytes_given_up_in_numbers_do_not_wedge_the_mount)
{
    connect_to_fake(1);
    for (uint64_t i = 1; i <= 100; i++) {
        ck_assert_int_eq(defer(i), 0);
    }
    meta_fake_lead(&fake, 0, 0);
    interrupted = true;
    ck_assert_int_eq(flush(), -EINTR);
    for (unsigned i = 0; i < 600; i++) {
        ck_assert_int_eq(submit_writes(5), -EINTR);
    }
    interrupted = false;
    meta_fake_lead(&fake, 0, 1);
    ck_assert_int_eq(submit_writes(5), 0);
    ck_assert_int_eq(flush(), 0);
    ck_assert_uint_eq(session_n_deferred(session), 0);
    ck_assert_uint_eq(n_refused, 0);
}
END_TEST

START_TEST(many_ops_go_in_several_messages)
{
    uint64_t inos[1500];

    connect_to_fake(1);
    for (uint64_t i = 0; i < 1500; i++) {
        inos[i] = i + 1;
        ck_assert_int_eq(defer(inos[i]), 0);
    }
    ck_assert_int_eq(flush(), 0);
    check_applied(inos, 1500);
}
END_TEST

START_TEST(a_refusal_is_told)
{
    connect_to_fake(1);
    fake.op_error = ENOSPC;
    ck_assert_int_eq(defer(1), 0);
    ck_assert_int_eq(defer(2), 0);
    ck_assert_int_eq(flush(), 0);
    ck_assert_uint_eq(n_refused, 2);
    ck_assert_uint_eq(session_n_lost(session), 2);
    ck_assert_int_eq(refused_rc, -ENOSPC);
    ck_assert_int_eq(defer(3), 0);
    ck_assert_int_eq(submit(3), -ENOSPC);
    ck_assert_uint_eq(n_refused, 3);
}
END_TEST

START_TEST(what_has_no_room_does_not_hold_up_the_others)
{
    connect_to_fake(1);
    fake.too_big = 2;
    for (uint64_t i = 1; i <= 3; i++) {
        ck_assert_int_eq(defer(i), 0);
    }
    ck_assert_int_eq(flush(), 0);
    check_applied((const uint64_t[]){ 1, 3 }, 2);
    ck_assert_uint_eq(n_refused, 1);
    ck_assert_int_eq(refused_rc, -ENOSPC);
    ck_assert_int_eq(defer(4), 0);
    ck_assert_int_eq(submit_writes(2), -ENOSPC);
    ck_assert_uint_eq(session_n_lost(session), 1);
}
END_TEST

/* Else it would be sent for ever, and all others with it. */
START_TEST(an_op_that_no_shard_takes_is_refused)
{
    connect_to_fake(1);
    fake.too_big = 2;
    fake.too_big_error = EINVAL;
    for (uint64_t i = 1; i <= 3; i++) {
        ck_assert_int_eq(defer(i), 0);
    }
    ck_assert_int_eq(flush(), 0);
    check_applied((const uint64_t[]){ 1, 3 }, 2);
    ck_assert_int_eq(refused_rc, -EINVAL);
}
END_TEST

static int defer_set_attr(uint64_t ino)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.ino = ino;
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &body;
    return session_defer(session, &op, &ino, 1, UINT64_MAX, NULL);
}

/* A file that has been removed, and closed before its attributes arrive. */
START_TEST(nobody_misses_attributes_of_what_is_gone)
{
    connect_to_fake(1);
    fake.op_error = ENOENT;
    ck_assert_int_eq(defer_set_attr(1), 0);
    ck_assert_int_eq(flush(), 0);
    ck_assert_uint_eq(session_n_lost(session), 0);
}
END_TEST

START_TEST(what_was_not_answered_is_sent_again_and_applied_once)
{
    connect_to_fake(1);
    ck_assert_int_eq(defer(1), 0);
    ck_assert_int_eq(defer(2), 0);
    fake.holds_answers = true;
    meta_fake_set_timeout(meta, 300);
    do { /* a request can time out before it is sent */
        ck_assert_int_lt(flush(), 0);
    } while (!is_any_held());
    ck_assert_int_eq(defer(3), -EAGAIN); /* the shard is in trouble */
    fake.holds_answers = false;
    meta_fake_set_timeout(meta, PATIENCE_MS);
    ck_assert_int_eq(flush(), 0);
    ck_assert_int_eq(defer(3), 0);
    ck_assert_int_eq(flush(), 0);
    check_applied((const uint64_t[]){ 1, 2, 3 }, 3);
    ck_assert_uint_ge(fake.shards[0].ops[0].times, 2);
}
END_TEST

/* Bytes that were sent in vain must not be applied after newer ones. */
START_TEST(what_was_given_up_is_told_while_older_ops_are_under_way)
{
    const struct meta_fake_op *ops = fake.shards[0].ops;

    connect_to_fake(1);
    ck_assert_int_eq(defer(1), 0);
    fake.holds_answers = true;
    meta_fake_set_timeout(meta, 1000);
    ck_assert_int_lt(submit_writes(1), 0);
    fake.holds_answers = false;
    meta_fake_set_timeout(meta, PATIENCE_MS);
    ck_assert_uint_eq(ops[0].given_up, 0);
    ck_assert_int_eq(submit_writes(1), 0);
    check_applied((const uint64_t[]){ 1, 1, 1 }, 3);
    ck_assert_uint_eq(ops[0].given_up, ops[1].sequence);
    ck_assert_int_eq(submit_writes(1), 0);
    ck_assert_msg(ops[3].acked >= ops[1].sequence && ops[3].given_up == 0,
                  "the mark says it");
}
END_TEST

START_TEST(a_new_leader_gets_the_rest)
{
    connect_to_fake(2);
    ck_assert_int_eq(defer(1), 0);
    meta_fake_lead(&fake, 0, 2);
    meta_fake_stop(&fake, 1);
    ck_assert_int_eq(defer(2), 0);
    ck_assert_int_eq(flush(), 0);
    check_applied((const uint64_t[]){ 1, 2 }, 2);
}
END_TEST

static void lose_session(void)
{
    (void)pthread_mutex_lock(&fake.lock);
    fake.shards[0].lost_session = session_number(session);
    (void)pthread_mutex_unlock(&fake.lock);
}

START_TEST(the_next_session_goes_on_with_what_was_deferred)
{
    connect_to_fake(1);
    ck_assert_int_eq(defer(1), 0);
    ck_assert_int_eq(defer(2), 0);
    lose_session();
    ck_assert_int_eq(flush(), 0);
    ck_assert_uint_eq(n_refused, 0);
    check_applied((const uint64_t[]){ 1, 2 }, 2);
    ck_assert_uint_eq(fake.shards[0].ops[0].session, session_number(session));
    ck_assert_int_eq(defer(3), 0);
    lose_session();
    ck_assert_msg(submit_writes(3) == -EIO, "they may have been applied");
    ck_assert_int_eq(submit_writes(3), 0);
    check_applied((const uint64_t[]){ 1, 2, 3, 3 }, 4);
}
END_TEST

/* The keeper may open the new session while an answer is on its way that says
 * that the old one is lost. */
START_TEST(nothing_is_lost_whoever_opens_the_next_session)
{
    connect_to_fake(1);
    for (uint64_t i = 1; i <= 200; i++) {
        ck_assert_int_eq(defer(i), 0);
        lose_session();
        ck_assert_int_eq(flush(), 0);
        ck_assert_uint_eq(session_n_lost(session), 0);
    }
    ck_assert_uint_eq(n_refused, 0);
}
END_TEST

static int defer_name(Gabion__Op__BodyCase which, uint64_t ino)
{
    Gabion__Create create = GABION__CREATE__INIT;
    Gabion__Link link = GABION__LINK__INIT;
    Gabion__Op op = GABION__OP__INIT;

    create.ino = link.ino = ino;
    op.body_case = which;
    if (which == GABION__OP__BODY_CREATE) {
        op.create = &create;
    } else {
        op.link = &link;
    }
    return session_defer(session, &op, &ino, 1, UINT64_MAX, NULL);
}

static const Gabion__Op__BodyCase names[] = { GABION__OP__BODY_CREATE,
                                              GABION__OP__BODY_LINK };

/* The shard says so when it finds the same inode. */
START_TEST(what_the_lost_session_had_done_is_no_loss)
{
    connect_to_fake(1);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(defer_name(names[_i], 7), 0);
        lose_session();
        fake.op_error = EEXIST;
        fake.says_created = i == 0;
        ck_assert_int_eq(flush(), 0);
        ck_assert_uint_eq(session_n_lost(session), i);
        fake.op_error = 0;
    }
    fake.says_created = true;
    fake.op_error = EEXIST;
    ck_assert_int_eq(defer_name(names[_i], 7), 0);
    ck_assert_int_eq(flush(), 0);
    ck_assert_msg(session_n_lost(session) == 2, "the session was not lost");
}
END_TEST

START_TEST(a_refused_renewal_in_mid_message_keeps_the_rest)
{
    connect_to_fake(1);
    ck_assert_int_eq(defer(10), 0);
    ck_assert_int_eq(defer(11), 0);
    (void)pthread_mutex_lock(&fake.lock);
    fake.expires_at = 11;
    (void)pthread_mutex_unlock(&fake.lock);
    ck_assert_int_eq(session_flush(session, 0, UINT64_MAX), -ENOSPC);
    ck_assert_uint_eq(session_n_deferred(session), 1);
    ck_assert_uint_eq(n_refused, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("session_defer");
    TCase *tcase = tcase_create("session_defer");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, NULL, tear_down);
    tcase_add_test(tcase, other_inodes_rarely_count_as_deferred);
    tcase_add_test(tcase, deferred_ops_go_in_order_when_they_must);
    tcase_add_test(tcase, an_op_comes_after_those_that_concern_its_inode);
    tcase_add_test(tcase, a_flush_ends_where_it_was_told_to);
    tcase_add_test(tcase, a_lock_takes_no_names_along_without_their_bytes);
    tcase_add_test(tcase, a_limited_client_defers_what_takes_a_second);
    tcase_add_test(tcase, only_one_shard_has_deferred_ops);
    tcase_add_loop_test(
        tcase, nothing_overtakes_the_ops_that_a_move_has_left_behind, 0, 2);
    tcase_add_test(tcase, bytes_take_along_what_they_need_and_no_more);
    tcase_add_test(tcase, bytes_take_along_nothing_that_came_after_them);
    tcase_add_test(tcase, files_fit_into_a_message_with_their_names);
    tcase_add_test(tcase, bytes_of_many_files_take_along_no_more_either);
    tcase_add_test(tcase, bytes_given_up_in_numbers_do_not_wedge_the_mount);
    tcase_add_test(tcase, many_ops_go_in_several_messages);
    tcase_add_test(tcase, a_refusal_is_told);
    tcase_add_test(tcase, a_refused_renewal_in_mid_message_keeps_the_rest);
    tcase_add_test(tcase, what_has_no_room_does_not_hold_up_the_others);
    tcase_add_test(tcase, an_op_that_no_shard_takes_is_refused);
    tcase_add_test(tcase, nobody_misses_attributes_of_what_is_gone);
    tcase_add_test(tcase, what_was_not_answered_is_sent_again_and_applied_once);
    tcase_add_test(tcase,
                   what_was_given_up_is_told_while_older_ops_are_under_way);
    tcase_add_test(tcase, a_new_leader_gets_the_rest);
    tcase_add_test(tcase, the_next_session_goes_on_with_what_was_deferred);
    tcase_add_test(tcase, nothing_is_lost_whoever_opens_the_next_session);
    tcase_add_loop_test(tcase, what_the_lost_session_had_done_is_no_loss, 0,
                        sizeof names / sizeof *names);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
