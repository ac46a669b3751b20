/* The rewriter of a shard, with blocks of nodes in memory. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include <check.h>

#include "common/clock.h"
#include "common/object/objio.h"
#include "common/object/objio_impl.h"
#include "common/object/policy.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/jobs/object_copier.h"
#include "tests/lib/block_fake.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

#define SOON_MS   120000
#define FILE_SIZE 400000u

static struct block_fake *fake;
static struct objio *objio;
static struct mount mount;
static uint64_t file;
static uint64_t serial;                /* of the last object */
static uint8_t content[2 * FILE_SIZE]; /* that the file has */
static void (*while_copying)(void);    /* runs once */

static struct disk_scheduler scheduler;

/* The scheduler's clock: on the rewriter's thread, around each stripe. */
static int64_t hooked_clock(void)
{
    void (*run)(void) = while_copying;

    while_copying = NULL;
    if (run != NULL) {
        run();
    }
    return 0;
}

static void setup(void)
{
    struct objio_config config = { .timeout_ms = SOON_MS };
    struct object_copier_config copier = { .scheduler = &scheduler };

    serial = 0;
    memset(content, 0, sizeof content);
    while_copying = NULL;
    fixture_setup();
    mount = mount_open();
    file = mount_create(&mount, "file");
    fake = block_fake_new(FIXTURE_NODES, 1);
    config.io = block_fake_io(fake);
    config.placement = fixture.map->placement;
    ck_assert_int_eq(objio_new(&config, &objio), 0);
    disk_scheduler_init(&scheduler, hooked_clock);
    copier.objio = objio;
    ck_assert_int_eq(object_copier_new(&copier, &fixture.copier), 0);
}

static void teardown(void)
{
    fixture_teardown();
    object_copier_free(fixture.copier);
    objio_free(objio);
    block_fake_free(fake);
}

static void begin_after(uint32_t rewrite_after_s)
{
    fixture_stop();
    fixture.map->rewrite_after_s = rewrite_after_s;
    fixture_start();
}

/* From now on files are rewritten, and only the rewriter touches blocks. */
static void begin(void)
{
    begin_after(1);
}

/* Store the bytes as an object. */
static struct object_id put_object(const uint8_t *bytes, size_t size)
{
    struct objio_policy policy = fixture.map->policy;
    struct object_id id = { mount.session, ++serial };
    size_t stripe_size = (size_t)policy.k * policy.unit;
    struct object_writer *writer;

    ck_assert_int_eq(object_writer_new(objio, &policy, &id, &writer), 0);
    for (uint32_t i = 0; i * stripe_size < size; i++) {
        struct buf *buf = buf_new(objio_stripe_buf_size(&policy));
        size_t left = size - i * stripe_size;
        size_t length = left < stripe_size ? left : stripe_size;

        memcpy(buf->data, bytes + i * stripe_size, length);
        ck_assert_int_eq(object_writer_put(writer, i, buf, length), 0);
        buf_unref(buf);
    }
    object_writer_free(writer);
    return id;
}

/* Have the file refer to the object at this offset. */
static void commit(uint64_t ino,
                   const struct object_id *id,
                   uint64_t offset,
                   size_t size)
{
    struct op_box box;

    op_commit(&box, mount.session, ++mount.sequence, ino, id);
    box.object.size = box.extent.length = size;
    box.extent.offset = offset;
    box.file.end = offset + size;
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
}

static struct object_id write_file(uint64_t offset, size_t size)
{
    struct object_id id;

    for (size_t i = 0; i < size; i++) {
        content[offset + i] = (uint8_t)(serial * 31 + i * 7 + i / 255);
    }
    id = put_object(content + offset, size);
    commit(file, &id, offset, size);
    return id;
}

static Gabion__GetLayoutReply *get_layout(void)
{
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    Gabion__GetLayoutReply *reply;

    request.cluster = FIXTURE_CLUSTER;
    request.ino = file;
    request.limit = 100;
    reply = fixture_call(&rpc_meta_get_layout, &request.base);
    ck_assert_int_eq(reply->error, 0);
    return reply;
}

/* Whether the file refers to the object. */
static bool refers_to(const struct object_id *id)
{
    Gabion__GetLayoutReply *reply = get_layout();
    uint8_t bytes[OBJECT_ID_SIZE];
    bool does = false;

    object_id_encode(id, bytes);
    for (size_t i = 0; i < reply->n_object; i++) {
        does =
            does || memcmp(reply->object[i]->id.data, bytes, sizeof bytes) == 0;
    }
    free_reply(reply);
    return does;
}

static void wait_until_left(const struct object_id *id)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    while (refers_to(id)) {
        ck_assert(look_again(deadline_ms));
    }
}

/* Compare the bytes of the file to what was written. The rewriter is stopped
 * meanwhile. */
static void check_content(void)
{
    Gabion__GetLayoutReply *reply = get_layout();
    static uint8_t bytes[FILE_SIZE];

    fixture_stop();
    memset(bytes, 0, sizeof bytes);
    for (size_t i = 0; i < reply->n_extent; i++) {
        const Gabion__Extent *extent = reply->extent[i];
        const Gabion__ObjectInfo *object = reply->object[extent->object - 1];
        struct object_info info = { .size = object->size,
                                    .k = object->k,
                                    .m = object->m,
                                    .unit = object->unit };

        object_id_decode(object->id.data, &info.id);
        ck_assert_int_eq(objio_read(objio, &info, extent->object_offset,
                                    extent->length, bytes + extent->offset),
                         0);
    }
    free_reply(reply);
    ck_assert_mem_eq(bytes, content, sizeof bytes);
    fixture_start();
}

static void wait_until_deleted(const struct object_id *id)
{
    uint32_t home = placement_nodes(fixture.map->placement, id)[0];
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    while (fake_times_deleted(&fixture.fakes[home - 1], id) == 0) {
        ck_assert(look_again(deadline_ms));
    }
}

START_TEST(the_rest_of_a_sparse_object_moves)
{
    struct object_id old = write_file(0, FILE_SIZE);
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    (void)write_file(0, 150000);
    (void)write_file(200000, 100000);
    begin();
    wait_until_left(&old);
    while (fixture_stats().rewrite_bytes_per_s == 0) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_uint_le(fixture_stats().rewrite_bytes_per_s, FILE_SIZE);
    check_content();
    wait_until_deleted(&old);
    ck_assert_uint_eq(fixture_stats().n_rewrite, 0);
}
END_TEST

START_TEST(an_object_that_is_mostly_live_stays)
{
    struct object_id old = write_file(0, FILE_SIZE);
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    (void)write_file(0, 150000);
    ck_assert_uint_eq(fixture_stats().n_rewrite, 1); /* the file is noted */
    begin();
    while (fixture_stats().n_rewrite > 0) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert(refers_to(&old));
}
END_TEST

START_TEST(fragments_are_joined)
{
    struct object_id first = write_file(0, 40000);
    Gabion__GetLayoutReply *reply;

    for (uint64_t at = 40000; at < FILE_SIZE; at += 40000) {
        (void)write_file(at, 40000);
    }
    begin();
    wait_until_left(&first);
    reply = get_layout();
    ck_assert_uint_eq(reply->n_extent, 1);
    free_reply(reply);
    check_content();
}
END_TEST

static size_t count_objects(void)
{
    Gabion__GetLayoutReply *reply = get_layout();
    size_t n = reply->n_object;

    free_reply(reply);
    return n;
}

START_TEST(fragments_are_joined_across_holes)
{
    struct object_id first = write_file(0, 30000);

    for (uint64_t at = 40000; at < FILE_SIZE; at += 40000) {
        (void)write_file(at, 30000);
    }
    begin();
    wait_until_left(&first);
    ck_assert_uint_eq(count_objects(), 1);
    check_content();
}
END_TEST

/* The copy of a file with holes has as many extents as the original. */
START_TEST(fragments_that_are_adjacent_in_their_object_stay)
{
    struct object_id copy = { OBJECT_SESSION_SHARD, 1 };
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    for (uint64_t at = 0; at < FILE_SIZE; at += 40000) {
        (void)write_file(at, 30000);
    }
    begin();
    while (fixture_stats().n_rewrite > 0) {
        ck_assert(look_again(deadline_ms));
    }
    (void)write_file(FILE_SIZE, 1000);
    while (fixture_stats().n_rewrite > 0) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert(refers_to(&copy));
}
END_TEST

/* Change the file's size and ctime without touching blocks. */
static void grow_to(uint64_t size)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    struct op_box box;

    op_init(&box, mount.session, ++mount.sequence);
    box.op.body_case = GABION__OP__BODY_SET_ATTR;
    box.op.now_ns = clock_real_ns();
    set.ino = file;
    set.valid = 8;
    set.size = size;
    box.op.set_attr = &set;
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
}

START_TEST(a_log_is_compacted_while_it_grows)
{
    struct object_id first = write_file(0, 1000);
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    uint64_t end = 1000;

    for (; end < 10000; end += 1000) {
        (void)write_file(end, 1000);
    }
    grow_to(++end);
    begin();
    while (refers_to(&first)) {
        grow_to(++end);
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_uint_eq(count_objects(), 1);
}
END_TEST

START_TEST(an_overwritten_image_is_compacted_while_it_is_in_use)
{
    struct object_id first = write_file(0, FILE_SIZE);
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    for (uint64_t at = 0; at < FILE_SIZE; at += 40000) {
        (void)write_file(at, 4096);
    }
    grow_to(FILE_SIZE);
    begin();
    while (refers_to(&first)) {
        grow_to(FILE_SIZE);
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_uint_eq(count_objects(), 1);
    check_content();
}
END_TEST

static void set_policy(uint64_t ino, uint32_t policy)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    struct op_box box;

    op_init(&box, mount.session, ++mount.sequence);
    box.op.body_case = GABION__OP__BODY_SET_ATTR;
    set.ino = ino;
    set.valid = 64;
    set.policy = policy;
    box.op.set_attr = &set;
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
}

/* Also when others are not rewritten at all. */
START_TEST(a_file_is_stored_anew_by_its_new_policy)
{
    struct object_id old = write_file(0, FILE_SIZE);
    Gabion__GetLayoutReply *reply;

    set_policy(file, policy_pack(1, 1));
    begin_after((uint32_t)_i);
    wait_until_left(&old);
    reply = get_layout();
    for (size_t i = 0; i < reply->n_object; i++) {
        ck_assert_uint_eq(reply->object[i]->k, 1);
        ck_assert_uint_eq(reply->object[i]->m, 1);
    }
    free_reply(reply);
    check_content();
}
END_TEST

static uint64_t earlier_file; /* precedes `file` in the queue */
static struct object_id awaited;
static _Atomic bool is_appending;

/* The new data has the old coding, which renews the marks of both files. */
static void append_to_both(void)
{
    const uint64_t inos[] = { earlier_file, file };

    for (size_t i = 0; i < 2; i++) {
        struct object_id id = put_object(content, 1000);

        commit(inos[i], &id, FILE_SIZE + serial * 1000, 1000);
    }
    while_copying = refers_to(&awaited) ? append_to_both : NULL;
    is_appending = while_copying != NULL;
}

START_TEST(a_file_that_is_written_during_every_round_gets_its_turn)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    uint64_t other = mount_create(&mount, "other");

    earlier_file = MIN(file, other);
    file = MAX(file, other);
    awaited = write_file(0, 1000);
    set_policy(earlier_file, policy_pack(1, 1));
    set_policy(file, policy_pack(1, 2));
    append_to_both();
    begin();
    while (is_appending) {
        ck_assert(look_again(deadline_ms));
    }
}
END_TEST

static void overwrite_some(void)
{
    (void)write_file(310000, 1000);
}

START_TEST(what_is_written_meanwhile_is_kept)
{
    struct object_id old = write_file(0, FILE_SIZE);

    (void)write_file(0, 300000);
    while_copying = overwrite_some;
    begin();
    wait_until_left(&old);
    ck_assert(while_copying == NULL);
    check_content();
}
END_TEST

/* An object of which no node has a block. */
START_TEST(what_cannot_be_read_holds_up_nothing_else)
{
    struct object_id lost = { mount.session, ++serial };
    struct object_id old;

    commit(file, &lost, 0, 200000);
    old = write_file(200000, 200000);
    (void)write_file(0, 150000);
    (void)write_file(200000, 150000);
    begin();
    wait_until_left(&old);
    ck_assert(refers_to(&lost));
}
END_TEST

/* Choose the serial of the next object so that its list has both the nodes, or
 * not. */
static void choose_serial(uint32_t first, uint32_t second, bool both)
{
    bool has[2];

    do {
        struct object_id id = { mount.session, ++serial };
        const uint32_t *nodes = placement_nodes(fixture.map->placement, &id);

        has[0] = has[1] = false;
        for (uint32_t i = 0; i < FIXTURE_WIDTH; i++) {
            has[0] = has[0] || nodes[i] == first;
            has[1] = has[1] || nodes[i] == second;
        }
    } while ((has[0] && has[1]) != both);
    serial--;
}

/* Two nodes are away, so that one of the objects cannot be read. */
START_TEST(what_cannot_be_reached_holds_up_nothing_else)
{
    struct object_id away;
    struct object_id old;

    choose_serial(1, 2, true);
    away = write_file(0, 200000);
    choose_serial(1, 2, false);
    old = write_file(200000, 200000);
    (void)write_file(0, 150000);
    (void)write_file(200000, 150000);
    objio->config.timeout_ms = 300; /* for the nodes that are down */
    block_fake_set_mode(fake, 1, FAKE_DOWN);
    block_fake_set_mode(fake, 2, FAKE_DOWN);
    begin();
    wait_until_left(&old);
    ck_assert(refers_to(&away));
}
END_TEST

START_TEST(a_copy_lacks_no_block_because_of_slow_nodes)
{
    struct object_id old = write_file(0, FILE_SIZE);
    Gabion__GetLayoutReply *reply;

    (void)write_file(0, 300000);
    block_fake_set_mode(fake, 1, FAKE_SLOW);
    block_fake_set_mode(fake, 2, FAKE_SLOW);
    begin();
    wait_until_left(&old);
    reply = get_layout();
    for (size_t i = 0; i < reply->n_object; i++) {
        ck_assert_uint_eq(reply->object[i]->missing, 0);
    }
    free_reply(reply);
}
END_TEST

START_TEST(objects_are_emptied_when_nodes_are_full)
{
    struct object_id old = write_file(0, FILE_SIZE);

    (void)write_file(0, 300000);
    for (uint32_t node = 1; node <= FIXTURE_NODES; node++) {
        block_fake_set_mode(fake, node, FAKE_FULL);
    }
    begin();
    wait_until_left(&old);
}
END_TEST

static int change_hold(Gabion__HoldAction action)
{
    Gabion__HoldRequest request = GABION__HOLD_REQUEST__INIT;
    Gabion__ChangeHold change = GABION__CHANGE_HOLD__INIT;
    Gabion__HoldReply *reply;
    int error;

    change.action = action;
    change.ms = 3600000;
    request.cluster = FIXTURE_CLUSTER;
    request.change = &change;
    reply = fixture_call(&rpc_meta_hold, &request.base);
    error = reply->error;
    free_reply(reply);
    return error;
}

START_TEST(full_nodes_take_no_copy_of_what_a_backup_holds)
{
    struct object_id held = write_file(0, 200000);
    struct object_id newer;

    ck_assert_int_eq(change_hold(GABION__HOLD_ACTION__HOLD_AGE), EINVAL);
    ck_assert_int_eq(change_hold(GABION__HOLD_ACTION__HOLD_OPEN), 0);
    ck_assert_int_eq(change_hold(GABION__HOLD_ACTION__HOLD_SEAL), 0);
    newer = write_file(200000, 200000);
    (void)write_file(50000, 300000);
    for (uint32_t node = 1; node <= FIXTURE_NODES; node++) {
        block_fake_set_mode(fake, node, FAKE_FULL);
    }
    begin();
    wait_until_left(&newer);
    ck_assert(refers_to(&held));
}
END_TEST

/* An object whose last stripes no node has: the copy is given up half-way. */
START_TEST(what_cannot_be_read_takes_no_space_and_not_all_the_time)
{
    struct object_id first = { OBJECT_SESSION_SHARD, 1 };
    struct object_id second = { OBJECT_SESSION_SHARD, 2 };
    struct object_id torn = put_object(content, 131072);
    struct object_id old;

    commit(file, &torn, 0, FILE_SIZE);
    (void)write_file(100000, 250000);
    begin();
    wait_until_deleted(&first);
    ck_assert(refers_to(&torn));

    old = write_file(FILE_SIZE, 200000);
    (void)write_file(FILE_SIZE, 150000);
    wait_until_left(&old);
    ck_assert(refers_to(&second));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_rewriter");
    TCase *tcase = tcase_create("meta_rewriter");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 150);
    tcase_add_test(tcase, the_rest_of_a_sparse_object_moves);
    tcase_add_test(tcase, an_object_that_is_mostly_live_stays);
    tcase_add_test(tcase, fragments_are_joined);
    tcase_add_test(tcase, fragments_are_joined_across_holes);
    tcase_add_test(tcase, fragments_that_are_adjacent_in_their_object_stay);
    tcase_add_test(tcase, a_log_is_compacted_while_it_grows);
    tcase_add_test(tcase, an_overwritten_image_is_compacted_while_it_is_in_use);
    tcase_add_loop_test(tcase, a_file_is_stored_anew_by_its_new_policy, 0, 2);
    tcase_add_test(tcase, what_is_written_meanwhile_is_kept);
    tcase_add_test(tcase, what_cannot_be_read_holds_up_nothing_else);
    tcase_add_test(tcase, what_cannot_be_reached_holds_up_nothing_else);
    tcase_add_test(tcase, a_copy_lacks_no_block_because_of_slow_nodes);
    tcase_add_test(tcase, objects_are_emptied_when_nodes_are_full);
    tcase_add_test(tcase, full_nodes_take_no_copy_of_what_a_backup_holds);
    tcase_add_test(tcase,
                   what_cannot_be_read_takes_no_space_and_not_all_the_time);
    tcase_add_test(tcase,
                   a_file_that_is_written_during_every_round_gets_its_turn);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
