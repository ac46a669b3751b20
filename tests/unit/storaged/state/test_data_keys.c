/* The cluster's keys as a node has them: which it uses and gives out. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/crypto/key_file.h"
#include "storaged/state/data_keys.h"
#include "tests/lib/host_dirs.h"
#include "tests/run_suite.h"

static char path[sizeof dir + 16];
static struct cluster_map *map; /* without keys */
static struct data_keys *keys;

static void setup(void)
{
    struct errmsg msg = { "" };

    make_hosts(1);
    (void)snprintf(path, sizeof path, "%s/data.key", dir);
    ck_assert_msg(key_file_create(path, &msg) == 0, "%s", msg.text);
    map = make_map(7, 1, "copies:1");
    ck_assert_int_eq(data_keys_new(1, path, map, &keys), 0);
}

static void teardown(void)
{
    data_keys_free(keys);
    cluster_map_unref(map);
    remove_hosts();
}

/* Have the cluster use the newest key of the file. */
static int admit(uint32_t expected)
{
    Gabion__ClusterMap *message = cluster_map_encode(map);
    struct errmsg msg = { "" };
    uint32_t number = 0;
    int rc = data_keys_activate(keys, message, &number, &msg);

    if (rc == 0) {
        ck_assert_uint_eq(number, expected);
        cluster_map_unref(map);
        ck_assert_int_eq(cluster_map_decode(message, &map, &msg), 0);
        ck_assert_uint_eq(cluster_map_newest_key(map), expected);
        data_keys_set_map(keys, map);
    }
    gabion__cluster_map__free_unpacked(message, NULL);
    return rc;
}

/* Answers what data_keys_find() does, which tells so in these words. */
static int find(uint32_t number, const char *words)
{
    struct errmsg msg = { "" };
    struct cipher_key key;
    int rc = data_keys_find(keys, 0, number, &key, &msg);

    ck_assert_msg(strstr(msg.text, words) != NULL, "%s", msg.text);
    return rc;
}

static void write_keys(const char *text)
{
    struct errmsg msg = { "" };

    (void)unlink(path);
    ck_assert_int_eq(key_file_save(path, text, &msg), 0);
}

#define ONE "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
#define TWO "10112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"

/* What happens while a job waits for a map: the key arrives, or nothing. */
static uint32_t arriving_key;
static int64_t deadline_ms;

bool __wrap_clock_cond_wait(pthread_cond_t *cond,
                            pthread_mutex_t *lock,
                            int64_t until_ms);

bool __wrap_clock_cond_wait(pthread_cond_t *cond,
                            pthread_mutex_t *lock,
                            int64_t until_ms)
{
    (void)cond;
    deadline_ms = until_ms;
    if (arriving_key == 0) {
        return false;
    }
    (void)pthread_mutex_unlock(lock);
    ck_assert_int_eq(admit(arriving_key), 0);
    (void)pthread_mutex_lock(lock);
    arriving_key = 0;
    return true;
}

static int get_key(uint32_t number)
{
    struct object_id id = { 1, 1 };
    struct cipher_key key;

    object_id_set_key(&id, key_version_in_id(number));
    return key_ring_get(data_keys_ring(keys), &id, number, &key);
}

START_TEST(a_job_waits_for_the_map_with_its_key)
{
    struct object_id id = { 1, 1 };

    write_keys("1 " ONE "\n");
    arriving_key = 1;
    ck_assert_int_eq(
        key_ring_assign(data_keys_ring(keys), &id, &(uint32_t){ 0 }), 0);
    write_keys("1 " ONE "\n2 " TWO "\n");
    arriving_key = 2;
    ck_assert_int_eq(get_key(2), 0);
}
END_TEST

START_TEST(a_key_that_never_comes_is_awaited_once)
{
    int64_t first_ms;

    deadline_ms = 0;
    ck_assert_int_eq(get_key(1), -ENOKEY);
    first_ms = deadline_ms;
    ck_assert_int_gt(first_ms, 0);
    for (int64_t now_ms = clock_mono_ms(); clock_mono_ms() == now_ms;) {
    }
    ck_assert_int_eq(get_key(2), -ENOKEY);
    ck_assert_int_eq(deadline_ms, first_ms);
}
END_TEST

START_TEST(a_key_is_used_once_the_cluster_knows_it)
{
    struct object_id id = { 1, 1 };

    ck_assert_int_eq(find(1, "does not have key 1"), -EAGAIN);
    ck_assert_int_eq(
        key_ring_assign(data_keys_ring(keys), &id, &(uint32_t){ 0 }), -ENOKEY);
    ck_assert_int_eq(admit(1), 0);
    ck_assert_int_eq(admit(1), -EALREADY);
    ck_assert_int_eq(find(1, ""), 0);
    ck_assert_int_eq(
        key_ring_assign(data_keys_ring(keys), &id, &(uint32_t){ 0 }), 0);
    ck_assert_uint_eq(object_id_key(&id), 1);
}
END_TEST

START_TEST(keys_come_one_after_the_other)
{
    write_keys("2 " ONE "\n");
    ck_assert_int_eq(admit(2), 0);
    write_keys("2 " ONE "\n1 " TWO "\n");
    ck_assert_int_eq(admit(1), 0);
    ck_assert_int_eq(find(1, ""), 0);
    ck_assert_int_eq(find(2, ""), 0);
}
END_TEST

START_TEST(who_lacks_the_newest_key_admits_none)
{
    write_keys("1 " ONE "\n");
    ck_assert_int_eq(admit(1), 0);
    write_keys("1 " ONE "\n2 " TWO "\n");
    ck_assert_int_eq(admit(2), 0);
    write_keys("1 " ONE "\n"); /* the old file */
    ck_assert_int_eq(admit(1), -ENOKEY);
    write_keys("1 " ONE "\n3 " TWO "\n");
    ck_assert_int_eq(admit(3), -ENOKEY);
    write_keys("2 " TWO "\n1 " ONE "\n");
    ck_assert_int_eq(admit(1), -ENOKEY);
}
END_TEST

START_TEST(another_key_is_not_taken_for_it)
{
    write_keys("1 " ONE "\n");
    ck_assert_int_eq(admit(1), 0);
    write_keys("1 " TWO "\n");
    ck_assert_int_eq(find(1, "data.key is not the one"), -ENOKEY);
    ck_assert_int_eq(admit(1), -ENOKEY);
    write_keys("2 " ONE "\n");
    ck_assert_int_eq(find(1, "key 1 is not in "), -ENOKEY);
    write_keys("");
    ck_assert_int_eq(admit(0), -ENOKEY);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(find(1, "data.key: "), -ENOKEY);
}
END_TEST

START_TEST(a_node_may_have_no_keys)
{
    data_keys_free(keys);
    ck_assert_int_eq(data_keys_new(1, NULL, map, &keys), 0);
    ck_assert_int_eq(admit(0), -ENOKEY);
}
END_TEST

START_TEST(keys_beyond_the_sixth_are_hidden_from_earlier_releases)
{
    Gabion__ClusterMap *message;

    write_keys("1 " ONE "\n");
    ck_assert_int_eq(admit(1), 0);
    write_keys("1 " ONE "\n2047 " TWO "\n");
    ck_assert_int_eq(admit(2047), 0);
    ck_assert_int_eq(find(2047, ""), 0);
    ck_assert_int_eq(data_keys_confirm(keys, UINT32_MAX, 1, NULL), -ENOKEY);
    write_keys("2047 " TWO "\n2 " ONE "\n");
    ck_assert_int_eq(admit(2), -ENOKEY);
    message = cluster_map_encode(map);
    ck_assert_uint_eq(message->n_key, 1);
    gabion__cluster_map__free_unpacked(message, NULL);
}
END_TEST

START_TEST(a_reused_realm_has_another_key)
{
    struct key_ring *ring = data_keys_ring(keys);
    struct cipher_key found[2];

    ck_assert_int_eq(admit(1), 0);
    for (uint32_t i = 0; i < 2; i++) {
        struct object_id id = { 1, 1 };
        uint32_t version;

        map->n_reuses[5] = i;
        data_keys_set_map(keys, map);
        object_id_set_realm(&id, 5);
        ck_assert_int_eq(key_ring_assign(ring, &id, &version), 0);
        ck_assert_uint_eq(key_version_generation(version), i);
        ck_assert_int_eq(data_keys_find(keys, 5, version, &found[i], NULL), 0);
    }
    ck_assert_mem_ne(&found[0], &found[1], sizeof found[0]);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("data_keys");
    TCase *tcase = tcase_create("data_keys");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_key_is_used_once_the_cluster_knows_it);
    tcase_add_test(tcase, a_job_waits_for_the_map_with_its_key);
    tcase_add_test(tcase, a_key_that_never_comes_is_awaited_once);
    tcase_add_test(tcase, keys_come_one_after_the_other);
    tcase_add_test(tcase, who_lacks_the_newest_key_admits_none);
    tcase_add_test(tcase, another_key_is_not_taken_for_it);
    tcase_add_test(tcase, a_node_may_have_no_keys);
    tcase_add_test(tcase,
                   keys_beyond_the_sixth_are_hidden_from_earlier_releases);
    tcase_add_test(tcase, a_reused_realm_has_another_key);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
