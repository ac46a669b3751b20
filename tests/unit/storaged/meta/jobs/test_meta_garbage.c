/* The metadata service: objects without live bytes. */
#include <errno.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/meta/jobs/garbage.h"
#include "storaged/meta/jobs/garbage_gather.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

/* An object of the mount with or without the node in its list. */
static struct object_id find_object(const struct mount *mount,
                                    uint32_t node,
                                    bool with)
{
    struct object_id id = { mount->session, 1 };

    for (;; id.serial++) {
        const uint32_t *nodes = placement_nodes(fixture.map->placement, &id);
        bool found = false;

        for (unsigned i = 0; i < FIXTURE_WIDTH; i++) {
            found = found || nodes[i] == node;
        }
        if (found == with) {
            return id;
        }
    }
}

/* Whether every node of the object's list but `except` was told to delete it,
 * and no other one. */
static bool is_told(const struct object_id *object, uint32_t except)
{
    const uint32_t *nodes = placement_nodes(fixture.map->placement, object);

    for (uint32_t id = 1; id <= FIXTURE_NODES; id++) {
        bool listed = false;

        for (unsigned i = 0; i < FIXTURE_WIDTH; i++) {
            listed = listed || nodes[i] == id;
        }
        if (!listed) {
            ck_assert_uint_eq(
                fake_times_deleted(&fixture.fakes[id - 1], object), 0);
        } else if (id != except &&
                   fake_times_deleted(&fixture.fakes[id - 1], object) == 0) {
            return false;
        }
    }
    return true;
}

START_TEST(garbage_is_deleted_once_from_every_node_of_its_list)
{
    int64_t deadline_ms = clock_mono_ms() + 20000;
    struct mount mount = mount_open();
    struct object_id dead = find_object(&mount, 1, true);
    struct object_id alive = find_object(&mount, 1, false);

    mount_write(&mount, mount_create(&mount, "dead"), &dead);
    mount_write(&mount, mount_create(&mount, "alive"), &alive);
    mount_unlink(&mount, "dead");
    while (fixture_stats().n_objects > 1 || fixture_stats().n_garbage > 0) {
        ck_assert_int_eq(mount_beat(&mount, UINT32_MAX, NULL, 0), 0);
        ck_assert(look_again(deadline_ms));
    }
    ck_assert(is_told(&dead, 0));
    for (unsigned i = 0; i < FIXTURE_NODES; i++) {
        ck_assert_uint_le(fake_times_deleted(&fixture.fakes[i], &dead), 1);
        ck_assert_uint_eq(fake_times_deleted(&fixture.fakes[i], &alive), 0);
    }
}
END_TEST

START_TEST(a_node_that_is_down_holds_up_only_its_own_garbage)
{
    int64_t deadline_ms = clock_mono_ms() + 40000;
    struct mount mount = mount_open();
    struct object_id waiting = find_object(&mount, 2, true);
    struct object_id other = find_object(&mount, 2, false);

    fake_stop(&fixture.fakes[1]);
    mount_write(&mount, mount_create(&mount, "waiting"), &waiting);
    mount_write(&mount, mount_create(&mount, "other"), &other);
    mount_unlink(&mount, "waiting");
    while (!is_told(&waiting, 2)) {
        ck_assert_int_eq(mount_beat(&mount, UINT32_MAX, NULL, 0), 0);
        ck_assert(look_again(deadline_ms));
    }
    mount_unlink(&mount, "other");
    while (fixture_stats().n_objects > 1) {
        ck_assert_int_eq(mount_beat(&mount, UINT32_MAX, NULL, 0), 0);
        ck_assert(look_again(deadline_ms));
    }
    ck_assert(is_told(&other, 0));
    ck_assert_uint_eq(fixture_stats().n_garbage, 1);

    fake_start(&fixture.fakes[1]);
    while (fixture_stats().n_garbage > 0) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert(is_told(&waiting, 0));
    /* Those that had answered were left in peace. */
    for (unsigned i = 0; i < FIXTURE_NODES; i++) {
        ck_assert_uint_le(fake_times_deleted(&fixture.fakes[i], &waiting), 1);
    }
}
END_TEST

/* Overwrite the file with ever higher ids, until `awaited` is deleted. */
static void churn(struct mount *mount,
                  uint64_t ino,
                  struct object_id *id,
                  const struct object_id *awaited)
{
    while (!is_told(awaited, 0)) {
        ck_assert_uint_lt(id->serial, 400);
        mount_write(mount, ino, id);
        id->serial++;
        (void)usleep(50000);
    }
}

START_TEST(new_garbage_does_not_hold_up_lower_ids)
{
    struct mount mount = mount_open();
    const struct object_id old = { mount.session, 1 };
    const struct object_id first = { mount.session, 2 };
    struct object_id id = first;
    uint64_t ino = mount_create(&mount, "old");

    for (unsigned i = 0; i < FIXTURE_NODES; i++) {
        fixture.fakes[i].delay_ms = 500;
    }
    mount_write(&mount, ino, &old);
    churn(&mount, mount_create(&mount, "busy"), &id, &first);
    churn(&mount, ino, &id, &old);
}
END_TEST

/* Commit the object to a new file. 0 or -errno. */
static int commit_again(struct mount *mount,
                        const char *name,
                        const struct object_id *id)
{
    struct op_box box;
    uint64_t ino = mount_create(mount, name);

    op_commit(&box, mount->session, ++mount->sequence, ino, id);
    return fixture_submit_op(&box, NULL);
}

/* Write a file and delete it, until its object is forgotten. */
static void write_and_delete(struct mount *mount, const struct object_id *id)
{
    int64_t deadline_ms = clock_mono_ms() + 20000;

    mount_write(mount, mount_create(mount, "dead"), id);
    mount_unlink(mount, "dead");
    while (fixture_stats().n_objects > 0) {
        ck_assert_int_eq(mount_beat(mount, UINT32_MAX, NULL, 0), 0);
        ck_assert(look_again(deadline_ms));
    }
}

START_TEST(what_is_deleted_is_refused_in_the_end)
{
    struct mount mount = mount_open();
    struct object_id first = { mount.session, 1 };
    struct object_id id = first;

    fixture_stop();
    fixture.map->orphan_after_s = 1;
    fixture_start();
    write_and_delete(&mount, &first);
    ck_assert_int_eq(commit_again(&mount, "0", &first), 0);
    while (commit_again(&mount, "1", &first) == 0) {
        mount_unlink(&mount, "1");
        id.serial++;
        write_and_delete(&mount, &id);
    }
    mount_unlink(&mount, "1");
    ck_assert_int_eq(commit_again(&mount, "1", &first), -ESTALE);
}
END_TEST

START_TEST(little_garbage_waits_on_a_hard_disk)
{
    struct mount mount = mount_open();
    const struct object_id id = { mount.session, 1 };
    int64_t start_ms;

    deletion_window_note_probe(&fixture.deletions, 20, UINT64_MAX);
    deletion_window_note_probe(&fixture.deletions, 20, UINT64_MAX);

    /* The pause after an earlier pass would delay the deletion too. */
    (void)usleep(1000 * GARBAGE_PERIOD_MS / 2);
    start_ms = clock_mono_ms();
    write_and_delete(&mount, &id);
    ck_assert_int_ge(clock_mono_ms() - start_ms, GARBAGE_PERIOD_MS);
}
END_TEST

/* The garbage that successive passes find, on six nodes. */
static const struct {
    uint64_t sizes_mib[8];
    const char *actions; /* w: the pass waits; d: it deletes */
} gatherings[] = {
    { { 0, 0 }, "dd" },
    { { 1, 57, 57, 1, 1 }, "wwdwd" },
    { { 95, 96, 1000 }, "wdd" },
    { { 1, 2, 3, 4, 5, 1, 2 }, "wwwwdww" },
};

START_TEST(garbage_waits_only_while_it_is_small_and_growing)
{
    const char *actions = gatherings[_i].actions;
    struct garbage_gather gather = { 0 };

    for (size_t i = 0; actions[i] != '\0'; i++) {
        uint64_t size = gatherings[_i].sizes_mib[i] << 20;

        ck_assert_int_eq(garbage_gather_should_wait(&gather, size, 6),
                         actions[i] == 'w');
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_garbage");
    TCase *tcase = tcase_create("meta_garbage");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase, garbage_is_deleted_once_from_every_node_of_its_list);
    tcase_add_test(tcase, a_node_that_is_down_holds_up_only_its_own_garbage);
    tcase_add_test(tcase, what_is_deleted_is_refused_in_the_end);
    tcase_add_test(tcase, new_garbage_does_not_hold_up_lower_ids);
    tcase_add_test(tcase, little_garbage_waits_on_a_hard_disk);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("gather");
    tcase_add_loop_test(tcase, garbage_waits_only_while_it_is_small_and_growing,
                        0, sizeof gatherings / sizeof *gatherings);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
