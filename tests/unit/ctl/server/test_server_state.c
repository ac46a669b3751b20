/* What the machine remembers of disks that `gabion disk` has replaced. */
#include <stdlib.h>
#include <sys/stat.h>

#include <check.h>

#include "ctl/server/server_create.h"
#include "ctl/server/server_state.h"
#include "tests/lib/host_dirs.h"
#include "tests/run_suite.h"

static struct server_disks disks;

/* The ABSENT disk at an empty directory, as an operand or an added one. */
static struct server_disk *get_disk(size_t index, bool is_added)
{
    struct server_disk *disk;

    ck_assert_int_eq(server_disks_get(&disks, data_dir(index), &disk, nullptr),
                     0);
    disk->is_added = is_added;
    return disk;
}

static void restart(void)
{
    server_disks_close(&disks);
    disks = (struct server_disks){ .record_lock = -1, .file_watch = -1 };
}

static void open_record(void)
{
    disks.cluster = 0x71;
    (void)snprintf(disks.host, sizeof disks.host, "127.0.0.1");
    disks.record = local_server_find(
        (struct local_server_query){ .cluster = disks.cluster }, &disks.arena);
    ck_assert_int_eq(server_state_open(&disks, nullptr), 0);
}

/* Node 1 moves from the operand 0 to the added disk 1, and on to 2. */
static void replace_twice(void)
{
    make_hosts(3);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): one thread */
    ck_assert_int_eq(setenv("XDG_STATE_HOME", dir, 1), 0);
    disks = (struct server_disks){ .record_lock = -1, .file_watch = -1 };
    open_record();
    server_state_expect(&disks, get_disk(0, false), 1);
    server_state_expect(&disks, get_disk(1, true), 1);
    server_state_expect(&disks, get_disk(2, true), 1);
    restart();
}

static void remove_all(void)
{
    server_disks_close(&disks);
    remove_hosts();
}

START_TEST(replaced_operands_lead_to_the_added_disks)
{
    const struct local_server *record;

    (void)get_disk(0, false);
    ck_assert(!server_create_is_due(&disks));
    record = server_state_find_expected(&disks);
    ck_assert_ptr_nonnull(record);
    ck_assert_uint_eq(record->n_disks, 1);
    ck_assert_str_eq(record->disks[0].path, data_dir(2));
    ck_assert(local_server_has_replaced(record, data_dir(1)));
}
END_TEST

START_TEST(a_path_is_free_once_the_new_disk_is_listed)
{
    open_record();
    server_state_expect(&disks, get_disk(2, false), 1);
    ck_assert_uint_eq(disks.record->n_replaced, 0);
    restart();
    (void)get_disk(0, false);
    ck_assert(server_create_is_due(&disks));
}
END_TEST

START_TEST(a_removed_operand_leads_to_the_added_disks)
{
    open_record();
    server_state_expect(&disks, get_disk(0, false), 2);
    server_state_forget_node(&disks, 2);
    restart();
    (void)get_disk(0, false);
    ck_assert(!server_create_is_due(&disks));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server_state");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, replace_twice, remove_all);
    tcase_add_test(tcase, replaced_operands_lead_to_the_added_disks);
    tcase_add_test(tcase, a_path_is_free_once_the_new_disk_is_listed);
    tcase_add_test(tcase, a_removed_operand_leads_to_the_added_disks);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
