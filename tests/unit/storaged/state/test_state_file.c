/* Small files that are whole or absent. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "proto/cluster.pb-c.h"
#include "storaged/state/state_file.h"
#include "tests/run_suite.h"

#define NAME "state"

static char path[64];
static int dir;

static void make_dir(void)
{
    (void)snprintf(path, sizeof path, "/tmp/gabion-test-state-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(path));
    dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ck_assert_int_ge(dir, 0);
}

static void remove_dir(void)
{
    char command[96];

    (void)close(dir);
    (void)snprintf(command, sizeof command, "rm -rf %s", path);
    ck_assert_int_eq(system(command), 0);
}

/* A node with this id and an address of `size` bytes. */
static int save(uint32_t id, size_t size)
{
    Gabion__Node node;
    char *address = malloc(size + 1);
    int rc;

    memset(address, 'a', size);
    address[size] = '\0';
    gabion__node__init(&node);
    node.id = id;
    node.address = address;
    rc = state_file_save(dir, NAME, &node.base);
    free(address);
    return rc;
}

/* 0 with the id, or what state_file_load() says. */
static int load(uint32_t *ret_id, struct errmsg *msg)
{
    ProtobufCMessage *message = NULL;
    int rc =
        state_file_load(dir, NAME, &gabion__node__descriptor, &message, msg);

    ck_assert_int_eq(rc == 0, message != NULL);
    if (rc == 0) {
        *ret_id = ((Gabion__Node *)message)->id;
        protobuf_c_message_free_unpacked(message, NULL);
    }
    return rc;
}

static void check_holds(uint32_t id)
{
    struct errmsg msg = { "" };
    uint32_t found = 0;

    ck_assert_msg(load(&found, &msg) == 0, "%s", msg.text);
    ck_assert_uint_eq(found, id);
}

static size_t get_bytes(char *bytes, size_t size)
{
    int fd = openat(dir, NAME, O_RDONLY | O_CLOEXEC);
    ssize_t n = read(fd, bytes, size);

    ck_assert_int_gt(n, 0);
    (void)close(fd);
    return (size_t)n;
}

static void put_bytes(const char *name, const char *bytes, size_t size)
{
    int fd = openat(dir, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    ck_assert_int_eq(write(fd, bytes, size), (ssize_t)size);
    (void)close(fd);
}

START_TEST(the_last_message_saved_is_loaded)
{
    struct errmsg msg = { "" };
    uint32_t id;

    ck_assert_int_eq(load(&id, &msg), -ENOENT);
    ck_assert_int_eq(save(7, 100), 0);
    check_holds(7);
    ck_assert_int_eq(save(8, 300000), 0);
    check_holds(8);
    ck_assert_int_eq(save(9, 1), 0);
    check_holds(9);
    ck_assert_int_ne(faccessat(dir, NAME ".tmp", F_OK, 0), 0);
}
END_TEST

START_TEST(a_write_that_was_cut_short_is_no_obstacle)
{
    ck_assert_int_eq(save(7, 100), 0);
    put_bytes(NAME ".tmp", "GabionS", 7);
    check_holds(7);
    ck_assert_int_eq(save(8, 1), 0);
    check_holds(8);
}
END_TEST

START_TEST(any_damage_is_found)
{
    char good[256];
    char bad[256];
    size_t size;
    struct errmsg msg;
    uint32_t id;

    ck_assert_int_eq(save(7, 50), 0);
    size = get_bytes(good, sizeof good);
    for (size_t i = 0; i < size; i++) {
        int rc;

        memcpy(bad, good, size);
        bad[i] = (char)(bad[i] ^ 2);
        put_bytes(NAME, bad, size);
        rc = load(&id, &msg);
        ck_assert_int_eq(rc, i == 7 ? -EINVAL : -EBADMSG);
        ck_assert_str_eq(msg.text,
                         i == 7 ? "written by a newer Gabion: upgrade this node"
                                : "damaged");
    }
    for (size_t n = 0; n < size; n++) {
        put_bytes(NAME, good, n);
        ck_assert_int_eq(load(&id, &msg), -EBADMSG);
    }
    memcpy(bad, good, size);
    put_bytes(NAME, bad, size + 1);
    ck_assert_int_eq(load(&id, &msg), -EBADMSG);
}
END_TEST

/* The disk takes no more than 4 KiB: stands for a full one. */
START_TEST(a_failed_write_leaves_the_old_content)
{
    pid_t child;
    int status = 0;

    ck_assert_int_eq(save(7, 100), 0);
    child = fork();
    if (child == 0) {
        struct rlimit limit = { 4096, 4096 };

        (void)signal(SIGXFSZ, SIG_IGN);
        _exit(setrlimit(RLIMIT_FSIZE, &limit) != 0 || save(8, 9000) != -EFBIG);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    check_holds(7);
    ck_assert_int_ne(faccessat(dir, NAME ".tmp", F_OK, 0), 0);
}
END_TEST

START_TEST(what_cannot_be_read_is_told)
{
    struct errmsg msg = { "" };
    uint32_t id;

    ck_assert_int_eq(mkdirat(dir, NAME, 0700), 0);
    ck_assert_int_eq(load(&id, &msg), -EIO);
    ck_assert(!state_file_is_damage(-EIO)); /* or the node would delete it */
    ck_assert_str_ne(msg.text, "");
    ck_assert_int_lt(save(1, 1), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("state_file");
    TCase *tcase = tcase_create("state_file");

    tcase_add_checked_fixture(tcase, make_dir, remove_dir);
    tcase_add_test(tcase, the_last_message_saved_is_loaded);
    tcase_add_test(tcase, a_write_that_was_cut_short_is_no_obstacle);
    tcase_add_test(tcase, any_damage_is_found);
    tcase_add_test(tcase, a_failed_write_leaves_the_old_content);
    tcase_add_test(tcase, what_cannot_be_read_is_told);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
