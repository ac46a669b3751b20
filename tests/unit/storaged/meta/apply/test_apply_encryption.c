/* What a shard enforces against a client that moves plaintext into an encrypted
 * directory. tests/mount/security/encrypted_moves.sh covers transactions. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "common/feature.h"
#include "common/object/policy.h"
#include "common/op_flags.h"
#include "tests/lib/apply_world.h"

#define OK(call) ck_assert_int_eq(call, 0)

enum way {
    RENAME,
    EXCHANGE,
    LINK,
    PUBLISH,
    N_WAYS,
};

static uint64_t vault;

static void set_policy(uint64_t ino, uint32_t policy)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;

    set.ino = ino;
    set.valid = SET_ATTR_POLICY;
    set.policy = policy;
    OK(meta_fixture_run(&f, GABION__OP__BODY_SET_ATTR, &set)->error);
}

/* The directory gets a plaintext file before it is encrypted. */
static void begin(uint32_t level)
{
    meta_fixture_migrate(&f, level);
    vault = meta_fixture_directory(&f, ROOT, "vault");
    (void)meta_fixture_file(&f, vault, "early");
    set_policy(vault, policy_encrypt(policy_pack(2, 1)));
    (void)meta_fixture_file(&f, vault, "own");
}

static int enter(enum way way, uint64_t ino)
{
    Gabion__Publish publish = GABION__PUBLISH__INIT;

    publish.ino = ino;
    publish.parent = vault;
    publish.name = meta_fixture_bytes("it");
    publish.source = GABION__PUBLISH_SOURCE__PUBLISH_LINKED;
    switch (way) {
    case RENAME:
        return meta_fixture_rename(&f, ROOT, "it", vault, "it", 0);
    case EXCHANGE:
        return meta_fixture_rename(&f, vault, "own", ROOT, "it",
                                   RENAME_FLAG_EXCHANGE);
    case LINK:
        return meta_fixture_link(&f, ino, vault, "it");
    default:
        return meta_fixture_run(&f, GABION__OP__BODY_PUBLISH, &publish)->error;
    }
}

/* Replicas of 0.6.0 apply the entries below level 7, and must agree. */
START_TEST(a_file_that_enters_is_encrypted_and_rewritten)
{
    bool has_level = _i >= N_WAYS;
    uint64_t ino;

    begin(has_level ? FEATURE_LEVEL_DORMANCY : FEATURE_LEVEL_NARROW);
    ino = meta_fixture_file(&f, ROOT, "it");
    OK(meta_fixture_write(&f, ino, 0, 100));
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM rewrite"), 0);
    OK(enter((enum way)(_i % N_WAYS), ino));
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).policy,
                      has_level ? meta_fixture_attr(&f, vault).policy : 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM rewrite"),
                     has_level);
}
END_TEST

START_TEST(a_file_keeps_its_own_coding)
{
    uint64_t ino;

    begin(FEATURE_LEVEL_DORMANCY);
    ino = meta_fixture_file(&f, ROOT, "it");
    set_policy(ino, policy_pack(1, 2));
    OK(enter(RENAME, ino));
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).policy,
                      policy_encrypt(policy_pack(1, 2)));
}
END_TEST

START_TEST(only_an_encrypted_directory_enters)
{
    uint64_t ino;

    begin(FEATURE_LEVEL_DORMANCY);
    ino = meta_fixture_directory(&f, ROOT, "it");
    ck_assert_int_eq(enter((enum way)_i, ino), EXDEV);
    set_policy(ino, policy_encrypt(policy_pack(1, 2)));
    OK(enter((enum way)_i, ino));
}
END_TEST

START_TEST(a_rename_within_the_directory_changes_no_policy)
{
    begin(FEATURE_LEVEL_DORMANCY);
    OK(meta_fixture_rename(&f, vault, "early", vault, "later", 0));
    ck_assert_uint_eq(last()->attr[0]->policy, 0);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_loop_test(tcase, a_file_that_enters_is_encrypted_and_rewritten, 0,
                        2 * N_WAYS);
    tcase_add_test(tcase, a_file_keeps_its_own_coding);
    tcase_add_loop_test(tcase, only_an_encrypted_directory_enters, RENAME,
                        EXCHANGE + 1);
    tcase_add_test(tcase, a_rename_within_the_directory_changes_no_policy);
}

int main(void)
{
    return run_apply_suite("apply_encryption", add_tests);
}
