/* The limits on the entries that a node keeps in memory and on disk. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "tests/lib/raft_nodes.h"
#include "tests/run_suite.h"

constexpr size_t ENTRY_SIZE = (size_t)64 << 10;
constexpr unsigned N_ENTRIES = 48; /* three times FAKE_MEMORY */

static struct fake_world world;

static void setup(void)
{
    fake_open(&world, 3, 1, 3);
}

static void teardown(void)
{
    fake_check(&world, 1);
    fake_close(&world);
}

static struct fake_machine *machine_of(uint32_t number)
{
    return &world.node[number].machine[1];
}

static bool has_applied(struct fake_world *in, uint32_t number, uint64_t value)
{
    return fake_find(&in->node[number].machine[1], value) != 0;
}

static void commit_all(void)
{
    for (uint64_t value = 1; value <= N_ENTRIES; value++) {
        fake_commit_bytes(&world, 1, value, ENTRY_SIZE);
    }
}

static int get_memory(struct raft_group *group, uint64_t, void *ret_bytes)
{
    *(uint64_t *)ret_bytes = raft_group_release(group, UINT64_MAX);
    return 0;
}

/* Entries are released when a later one is stored. */
static bool keeps_at_most(struct fake_world *in,
                          uint32_t number,
                          uint64_t limit)
{
    static uint64_t value = 1000;
    uint64_t bytes = UINT64_MAX;

    fake_commit(in, 1, ++value);
    return raft_node_call(in->node[number].raft, 1, get_memory, &bytes) == 0 &&
           bytes <= limit;
}

START_TEST(a_follower_catches_up_on_entries_that_have_left_memory)
{
    fake_stop(&world, 3);
    commit_all();
    fake_wait(&world, keeps_at_most, 1, FAKE_MEMORY, "released");
    fake_wait(&world, keeps_at_most, 2, FAKE_MEMORY, "released");
    fake_start(&world, 3);
    fake_wait(&world, has_applied, 3, N_ENTRIES, "caught up");
}
END_TEST

START_TEST(a_starting_node_leaves_applied_entries_on_the_disk)
{
    fake_stop(&world, 3);
    commit_all();
    fake_commit(&world, 1, 1000);
    for (uint32_t i = 1; i <= 2; i++) {
        uint64_t bytes = UINT64_MAX;

        fake_wait(&world, has_applied, i, 1000, "applied");
        fake_stop(&world, i);
        fake_start(&world, i);
        ck_assert_int_eq(
            raft_node_call(world.node[i].raft, 1, get_memory, &bytes), 0);
        ck_assert_uint_lt(bytes, ENTRY_SIZE);
    }
    fake_start(&world, 3);
    fake_wait(&world, has_applied, 3, 1000, "caught up");
}
END_TEST

/* The leader sends at most 32 entries that are not acknowledged. */
START_TEST(a_follower_that_applies_slowly_is_sent_no_more)
{
    fake_stop(&world, 3);
    commit_all();
    commit_all();
    fake_commit(&world, 1, 1000);
    machine_of(3)->backlog = 2 * FAKE_MEMORY;
    fake_start(&world, 3);
    for (uint64_t value = 2000; value < 2050; value++) {
        fake_commit(&world, 1, value);
    }
    ck_assert(!has_applied(&world, 3, N_ENTRIES));
    machine_of(3)->backlog = 0;
    fake_wait(&world, has_applied, 3, 2049, "caught up");
}
END_TEST

static bool was_quiet(struct fake_world *in, uint32_t number, uint64_t n_times)
{
    return in->node[number].machine[1].n_quiet >= n_times;
}

static int trim(struct raft_group *group, uint64_t now_ms, void *index)
{
    /* An earlier snapshot at that index does not prevent it. */
    int rc = raft_group_snapshot(group, now_ms, *(uint64_t *)index);

    return rc != 0 ? rc : raft_group_trim(group, now_ms, *(uint64_t *)index);
}

static bool can_trim(struct fake_world *in, uint32_t number, uint64_t)
{
    uint64_t index = in->node[number].machine[1].trim_index;

    return index >= N_ENTRIES &&
           raft_node_call(in->node[number].raft, 1, trim, &index) == 0;
}

static bool has_log_below(struct fake_world *in, uint32_t number, uint64_t size)
{
    struct stat status;

    return stat(in->node[number].path, &status) == 0 &&
           (uint64_t)status.st_size < size;
}

START_TEST(a_quiet_group_trims_its_log_once_every_member_has_it)
{
    fake_stop(&world, 3);
    commit_all();
    fake_stop(&world, 2); /* closing the log checkpoints it */
    fake_start(&world, 2);
    ck_assert(!has_log_below(&world, 2, ENTRY_SIZE * (N_ENTRIES - 1)));
    fake_wait(&world, was_quiet, 1, machine_of(1)->n_quiet + 20, "quiet");
    ck_assert_uint_eq(machine_of(1)->trim_index, 0);

    fake_start(&world, 3);
    for (uint32_t i = 1; i <= 3; i++) {
        fake_wait(&world, can_trim, i, 0, "trimmed");
        fake_wait(&world, has_log_below, i, 512u << 10, "shrunk");
    }
    fake_stop(&world, 2);
    fake_start(&world, 2);
    fake_commit(&world, 1, 1000);
    fake_wait(&world, has_applied, 2, 1000, "applied");
}
END_TEST

static bool may_trim(struct fake_world *in, uint32_t number, uint64_t index)
{
    return in->node[number].machine[1].trim_index >= index;
}

START_TEST(a_later_entry_does_not_prevent_the_trim)
{
    commit_all();
    fake_wait(&world, may_trim, 1, N_ENTRIES, "paused");
    fake_stop(&world, 3);
    fake_commit(&world, 1, 1000);
    fake_wait(&world, has_applied, 1, 1000, "applied");
    machine_of(1)->trim_index = 0;
    fake_wait(&world, may_trim, 1, N_ENTRIES, "offered again");
    fake_stop(&world, 1);
    ck_assert_uint_lt(machine_of(1)->trim_index, machine_of(1)->applied);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_memory");
    TCase *tcase = tcase_create("raft_memory");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 100);
    tcase_add_test(tcase,
                   a_follower_catches_up_on_entries_that_have_left_memory);
    tcase_add_test(tcase, a_later_entry_does_not_prevent_the_trim);
    tcase_add_test(tcase, a_starting_node_leaves_applied_entries_on_the_disk);
    tcase_add_test(tcase, a_follower_that_applies_slowly_is_sent_no_more);
    tcase_add_test(tcase, a_quiet_group_trims_its_log_once_every_member_has_it);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
