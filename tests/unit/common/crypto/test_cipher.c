/* Encryption of what files hold: keys, where they are kept, and bytes. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "common/crypto/inline_cipher.h"
#include "common/crypto/key_file.h"
#include "tests/run_suite.h"

#define SIZE 5000u

/* HMAC-SHA256, as another program has computed it. */
#define REALM_KEY \
    "7e00a587cfb955af40a8e8ac22853cf477e22b8aab21e5a6d5f807c950153105"
#define OBJECT_KEY \
    "8f108af2dcbb259a5c26f27e22363862d04c253c33caa2193f0453e9d2ff60cd"
#define CHECK 0xa11787715a3c84dfu

/* ------------------------------------------------------------------- bytes */

static void print_hex(const uint8_t *bytes, size_t size, char *ret_text)
{
    for (size_t i = 0; i < size; i++) {
        (void)snprintf(ret_text + 2 * i, 3, "%02x", bytes[i]);
    }
}

/* FIPS 197: the block of zeros under the key of zeros. */
START_TEST(it_is_aes_256)
{
    const struct cipher_key key = { { 0 } };
    uint8_t bytes[16] = { 0 };
    char text[33];

    ck_assert_int_eq(cipher_apply(&key, 0, bytes, sizeof bytes, bytes), 0);
    print_hex(bytes, sizeof bytes, text);
    ck_assert_str_eq(text, "dc95c078a2408989ad48a21492842087");
}
END_TEST

/* What has been written must be read by all versions to come. */
START_TEST(keys_are_derived_as_ever)
{
    const struct object_id id = { 0x1005000000000007, 9 };
    struct cipher_key key;
    uint64_t check;
    char text[65];

    for (unsigned i = 0; i < CIPHER_KEY_SIZE; i++) {
        key.bytes[i] = (uint8_t)i;
    }
    ck_assert_int_eq(cipher_key_check_value(&key, &check), 0);
    ck_assert_int_eq(cipher_realm_key(&key, 0x0123456789abcdef, 5, 0, &key), 0);
    print_hex(key.bytes, CIPHER_KEY_SIZE, text);
    ck_assert_str_eq(text, REALM_KEY);
    ck_assert_int_eq(cipher_object_key(&key, &id, &key), 0);
    print_hex(key.bytes, CIPHER_KEY_SIZE, text);
    ck_assert_str_eq(text, OBJECT_KEY);
    ck_assert_uint_eq(check, CHECK);
}
END_TEST

START_TEST(any_range_is_decrypted_by_itself)
{
    const struct cipher_key key = { { 1, 2, 3 } };
    uint8_t plain[SIZE];
    uint8_t encrypted[SIZE];

    for (unsigned i = 0; i < SIZE; i++) {
        plain[i] = (uint8_t)(i / 7);
    }
    ck_assert_int_eq(cipher_apply(&key, 1000, plain, SIZE, encrypted), 0);
    ck_assert_mem_ne(plain, encrypted, SIZE);
    for (unsigned from = 0; from < 40; from++) {
        for (unsigned length = 0; length < SIZE - from; length += 611) {
            uint8_t part[SIZE];

            memcpy(part, encrypted + from, length);
            ck_assert_int_eq(
                cipher_apply(&key, 1000 + from, part, length, part), 0);
            ck_assert(memcmp(part, plain + from, length) == 0);
        }
    }
}
END_TEST

/* --------------------------------------------------------------- object ids */

START_TEST(ids_tell_the_key_and_all_else)
{
    static const uint64_t sessions[] = { 1, OBJECT_SESSION_MAX - 1,
                                         OBJECT_SESSION_SHARD };

    for (size_t i = 0; i < sizeof sessions / sizeof *sessions; i++) {
        for (uint32_t realm = 0; realm < 2049; realm += 683) {
            for (uint32_t key = 1; key <= OBJECT_KEYS_MAX; key++) {
                struct object_id id = { sessions[i], object_serial(63, 1) };

                object_id_set_realm(&id, realm);
                ck_assert_uint_eq(object_id_key(&id), 0);
                object_id_set_key(&id, key);
                ck_assert_uint_eq(object_id_key(&id), key);
                ck_assert_uint_eq(object_id_realm(&id), realm);
                ck_assert_uint_eq(object_id_session(&id), sessions[i]);
                ck_assert_uint_le(id.session, INT64_MAX);
            }
        }
    }
}
END_TEST

/* ------------------------------------------------------------------ key file
 */

static const char template[] = "/tmp/gabion-keys-XXXXXX";
static char path[sizeof template];

static void make_path(void)
{
    int fd;

    memcpy(path, template, sizeof path);
    fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    (void)close(fd);
}

static void remove_path(void)
{
    (void)unlink(path);
}

#define DIGITS \
    "00112233445566778899aabbccddeeff00112233445566778899AABBCCDDEEFF"

static int read_text(const char *text, struct key_file *file)
{
    struct errmsg msg = { "" };
    int rc;

    (void)unlink(path);
    rc = key_file_save(path, text, &msg);
    ck_assert_msg(rc == 0, "%s", msg.text);
    rc = key_file_read(path, file, &msg);
    ck_assert(rc == 0 || strstr(msg.text, path) != NULL);
    return rc;
}

START_TEST(the_last_key_is_for_new_data)
{
    struct key_file file;

    ck_assert_int_eq(
        read_text("# ours\n\n3 " DIGITS "\n1\t" DIGITS "\n", &file), 0);
    ck_assert_uint_eq(file.newest, 1);
    for (unsigned i = 0; i <= KEY_NUMBER_MAX; i++) {
        ck_assert_int_eq(file.is_present[i], i == 1 || i == 3);
    }
    ck_assert_uint_eq(file.keys[3].bytes[1], 0x11);
    ck_assert_uint_eq(file.keys[3].bytes[31], 0xff);
    ck_assert_int_eq(read_text("", &file), 0);
    ck_assert_uint_eq(file.newest, 0);
}
END_TEST

static const char *const bad_files[] = {
    "1",
    "1 \n",
    "0 " DIGITS,
    "2048 " DIGITS,
    "4294967297 " DIGITS,
    "x " DIGITS,
    "1 " DIGITS "0",
    "1 " DIGITS " 2",
    "1 x0112233445566778899aabbccddeeff00112233445566778899aabbccddeeff",
    "1 " DIGITS "\n1 " DIGITS,
    DIGITS,
    "1 " DIGITS DIGITS DIGITS,
};

START_TEST(what_is_no_key_is_refused)
{
    struct key_file file;

    ck_assert_int_eq(read_text(bad_files[_i], &file), -EINVAL);
    ck_assert_ptr_null(memchr(file.is_present, true, sizeof file.is_present));
}
END_TEST

#define OTHER "10112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"

/* What is there, and what is to take its place. */
static const struct {
    const char *old;
    const char *new;
    int rc;
} changes[] = {
    { "", "1 " DIGITS "\n", 0 },
    { "1 " DIGITS "\n", "# ours\n2 " OTHER "\n1 " DIGITS "\n", 0 },
    { "1 " DIGITS "\n", "1 " OTHER "\n", -EEXIST },
    { "1 " DIGITS "\n2 " OTHER "\n", "1 " DIGITS "\n", -EEXIST },
    { "1 " DIGITS "\n", "", -EEXIST },
    { "1 " DIGITS "\n", "1 " DIGITS "0\n", -EINVAL },
    { "my secret\n", "1 " DIGITS "\n", -EINVAL },
};

START_TEST(no_key_is_overwritten)
{
    struct errmsg msg = { "" };
    char text[256] = "";
    FILE *file = fopen(path, "w");

    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(changes[_i].old, file), 0);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_int_eq(key_file_save(path, changes[_i].new, &msg),
                     changes[_i].rc);
    file = fopen(path, "r");
    ck_assert_ptr_nonnull(file);
    (void)!fread(text, 1, sizeof text - 1, file);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_str_eq(text,
                     changes[_i].rc == 0 ? changes[_i].new : changes[_i].old);
}
END_TEST

START_TEST(keys_are_secret)
{
    struct errmsg msg = { "" };
    struct key_file file;

    ck_assert_int_eq(chmod(path, 0644), 0);
    ck_assert_int_eq(key_file_read(path, &file, &msg), -EACCES);
    ck_assert_int_eq(key_file_create(path, &msg), -EEXIST);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(key_file_read(path, &file, &msg), -ENOENT);
    ck_assert_int_eq(key_file_create(path, &msg), 0);
    ck_assert_int_eq(key_file_read(path, &file, &msg), 0);
    ck_assert_uint_eq(file.newest, 1);
}
END_TEST

/* ---------------------------------------------------------------- key ring */

static unsigned n_found;

/* key_source.find: there is no key 6. */
static int find(void *context,
                uint32_t realm,
                uint32_t number,
                struct cipher_key *ret_key)
{
    (void)context;
    n_found++;
    *ret_key = (struct cipher_key){ { (uint8_t)realm, (uint8_t)number } };
    return number != 6 ? 0 : -ENOKEY;
}

static struct key_ring *new_ring(void)
{
    const struct key_source source = { .find = find };
    struct key_ring *ring;

    ck_assert_int_eq(key_ring_new(&source, &ring), 0);
    n_found = 0;
    return ring;
}

START_TEST(a_key_is_asked_for_once)
{
    struct object_id first = { 1, 1 };
    struct object_id second = { 1, 2 };
    struct key_ring *ring = new_ring();
    struct cipher_key a;
    struct cipher_key b;

    ck_assert_int_eq(key_ring_assign(ring, &first, &(uint32_t){ 0 }), -ENOKEY);
    ck_assert_int_eq(key_ring_assign(NULL, &first, &(uint32_t){ 0 }), -ENOKEY);
    key_ring_set_newest(ring, 2);
    key_ring_set_newest(ring, 0);
    ck_assert_int_eq(key_ring_assign(ring, &first, &(uint32_t){ 0 }), 0);
    ck_assert_int_eq(key_ring_assign(ring, &second, &(uint32_t){ 0 }), 0);
    ck_assert_uint_eq(object_id_key(&second), 2);
    ck_assert_int_eq(key_ring_get(ring, &first, object_id_key(&first), &a), 0);
    ck_assert_int_eq(key_ring_get(ring, &second, object_id_key(&second), &b),
                     0);
    ck_assert_mem_ne(&a, &b, sizeof a);
    ck_assert_uint_eq(n_found, 1);
    object_id_set_key(&first, 6);
    ck_assert_int_eq(key_ring_get(ring, &first, object_id_key(&first), &a),
                     -ENOKEY);
    ck_assert_int_eq(key_ring_get(ring, &first, object_id_key(&first), &a),
                     -ENOKEY);
    ck_assert_uint_eq(n_found, 3);
    key_ring_free(ring);
}
END_TEST

/* ------------------------------------------------------------ inline bytes */

START_TEST(inline_bytes_are_decrypted_in_parts)
{
    static const char text[] = "Gabions are cages of stones. Gabions stand.";
    struct key_ring *ring = new_ring();
    struct inline_position place;
    struct inline_position other;
    uint8_t bytes[sizeof text];
    uint8_t again[sizeof text];

    key_ring_set_newest(ring, 3);
    ck_assert_int_eq(inline_encrypt(ring, 8, (const uint8_t *)text, sizeof text,
                                    bytes, &place),
                     0);
    ck_assert_int_eq(inline_encrypt(ring, 8, (const uint8_t *)text, sizeof text,
                                    again, &other),
                     0);
    ck_assert(inline_position_is_valid(&place));
    ck_assert_uint_eq(place.stream >> OBJECT_KEY_SHIFT, 3);
    ck_assert_mem_ne(bytes, text, sizeof text);
    ck_assert_mem_ne(bytes, again, sizeof text);
    place.position += 12;
    ck_assert_int_eq(inline_decrypt(ring, 8, &place, bytes + 12,
                                    sizeof text - 12, bytes + 12),
                     0);
    ck_assert_str_eq((const char *)bytes + 12, text + 12);
    ck_assert_int_eq(inline_decrypt(ring, 9, &other, again, sizeof text, again),
                     0);
    ck_assert_mem_ne(again, text, sizeof text);
    key_ring_free(ring);
}
END_TEST

START_TEST(plain_inline_bytes_stay_as_they_are)
{
    const struct inline_position nowhere = { 0, 0 };
    uint8_t bytes[4];

    ck_assert(inline_position_is_valid(&nowhere));
    ck_assert_int_eq(inline_decrypt(NULL, 0, &nowhere, (const uint8_t *)"abc",
                                    sizeof bytes, bytes),
                     0);
    ck_assert_str_eq((const char *)bytes, "abc");
}
END_TEST

START_TEST(places_that_cannot_be_are_refused)
{
    static const struct inline_position bad[] = {
        { 0, 1 },
        { 1, 0 },
        { UINT64_C(7) << OBJECT_KEY_SHIFT, 0 },
        { UINT64_MAX, 0 },
        { UINT64_C(1) << OBJECT_KEY_SHIFT, INT64_MAX },
    };

    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        ck_assert(!inline_position_is_valid(&bad[i]));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cipher");
    TCase *bytes = tcase_create("bytes");
    TCase *files = tcase_create("files");

    tcase_add_test(bytes, it_is_aes_256);
    tcase_add_test(bytes, keys_are_derived_as_ever);
    tcase_add_test(bytes, any_range_is_decrypted_by_itself);
    tcase_add_test(bytes, ids_tell_the_key_and_all_else);
    tcase_add_test(bytes, a_key_is_asked_for_once);
    tcase_add_test(bytes, inline_bytes_are_decrypted_in_parts);
    tcase_add_test(bytes, plain_inline_bytes_stay_as_they_are);
    tcase_add_test(bytes, places_that_cannot_be_are_refused);
    suite_add_tcase(suite, bytes);
    tcase_add_checked_fixture(files, make_path, remove_path);
    tcase_add_test(files, the_last_key_is_for_new_data);
    tcase_add_loop_test(files, what_is_no_key_is_refused, 0,
                        sizeof bad_files / sizeof *bad_files);
    tcase_add_loop_test(files, no_key_is_overwritten, 0,
                        sizeof changes / sizeof *changes);
    tcase_add_test(files, keys_are_secret);
    suite_add_tcase(suite, files);
    return run_suite(suite);
}
