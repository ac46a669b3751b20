#include <sys/stat.h>

#include <check.h>

#include "common/memory/arena.h"
#include "common/object/policy.h"
#include "proto/annotation.pb-c.h"
#include "tests/run_suite.h"

#include "transfer/apply/protections.h"

static Gabion__Attr attr;
static Gabion__InodeInfo present;
static struct protections merge;
static struct arena arena;

static void set_up(void)
{
    gabion__attr__init(&attr);
    gabion__inode_info__init(&present);
    attr.ino = 7;
    attr.mode = S_IFDIR | 0755;
    present.attr = &attr;
    merge = (struct protections){ .at = PROPERTY_AT_ROLLBACK,
                                  .present = &present,
                                  .default_policy = policy_pack(4, 2) };
}

static void tear_down(void)
{
    arena_close(&arena);
}

static ProtobufCBinaryData pack(Gabion__S3__Bucket *bucket)
{
    Gabion__S3__Annotation annotation = GABION__S3__ANNOTATION__INIT;
    uint8_t *data = arena_alloc(&arena, 256);

    annotation.format = 1;
    annotation.bucket = bucket;
    return (ProtobufCBinaryData){
        gabion__s3__annotation__pack(&annotation, data), data
    };
}

static const Gabion__S3__Bucket *roll_back(Gabion__S3__Bucket *now,
                                           Gabion__S3__Bucket *old)
{
    const struct stream_inode inode = { .annotation = pack(old) };
    const Gabion__S3__Annotation *result;
    struct properties wanted = { 0 };

    present.annotation = pack(now);
    ck_assert_int_eq(properties_copy(&inode, &wanted), 0);
    ck_assert_int_eq(protections_merge(&merge, &wanted), 0);
    result =
        arena_unpack(&arena, &gabion__s3__annotation__descriptor,
                     wanted.inode.annotation.data, wanted.inode.annotation.len);
    properties_clear(&wanted);
    return result->bucket;
}

START_TEST(coding_and_encryption_are_merged_separately)
{
    ck_assert_uint_eq(protections_merge_policy(&merge, policy_pack(8, 2)), 0);
    attr.policy = policy_encrypt(policy_pack(2, 1));
    ck_assert_uint_eq(protections_merge_policy(&merge, 0),
                      policy_encrypt(policy_pack(4, 2)));
    attr.policy = policy_pack(8, 3);
    ck_assert_uint_eq(
        protections_merge_policy(&merge, policy_encrypt(policy_pack(2, 1))),
        policy_encrypt(policy_pack(8, 3)));
}
END_TEST

START_TEST(a_bucket_regains_versioning_locks_and_encryption)
{
    Gabion__S3__ObjectLock lock = GABION__S3__OBJECT_LOCK__INIT;
    const Gabion__S3__Bucket *result;
    Gabion__S3__Bucket now;
    Gabion__S3__Bucket old;

    gabion__s3__bucket__init(&now);
    old = now;
    now.versioning = GABION__S3__BUCKET__VERSIONING__SUSPENDED;
    old.versioning = GABION__S3__BUCKET__VERSIONING__ENABLED;
    old.object_lock = &lock;
    old.encrypts = true;
    result = _i == 0 ? roll_back(&now, &old) : roll_back(&old, &now);
    ck_assert(result->versioning == old.versioning && result->encrypts &&
              result->object_lock != nullptr);
}
END_TEST

START_TEST(a_user_who_took_the_name_of_a_bucket_does_not_get_its_data)
{
    Gabion__S3__Acl acls[] = { GABION__S3__ACL__INIT, GABION__S3__ACL__INIT };
    Gabion__S3__Bucket buckets[2];

    for (size_t i = 0; i < 2; i++) {
        gabion__s3__bucket__init(&buckets[i]);
        buckets[i].acl = &acls[i];
        acls[i].owner = i + 1;
    }
    ck_assert_uint_eq(roll_back(&buckets[0], &buckets[1])->acl->owner, 2);
    ck_assert(merge.revives_bucket);
    merge.is_same_inode = true;
    ck_assert_uint_eq(roll_back(&buckets[0], &buckets[1])->acl->owner, 1);
}
END_TEST

START_TEST(only_lifecycle_rules_that_both_have_stay)
{
    Gabion__S3__LifecycleRule rules[3];
    Gabion__S3__LifecycleRule *list[] = { &rules[0], &rules[1], &rules[2] };
    Gabion__S3__Lifecycle lifecycles[2];
    const Gabion__S3__Lifecycle *result;
    Gabion__S3__Bucket buckets[2];

    for (uint32_t i = 0; i < 3; i++) {
        gabion__s3__lifecycle_rule__init(&rules[i]);
        rules[i].days = i + 1;
    }
    for (size_t i = 0; i < 2; i++) {
        gabion__s3__bucket__init(&buckets[i]);
        gabion__s3__lifecycle__init(&lifecycles[i]);
        buckets[i].lifecycle = &lifecycles[i];
        lifecycles[i].rules = &list[i];
        lifecycles[i].n_rules = 2;
    }
    result = roll_back(&buckets[0], &buckets[1])->lifecycle;
    ck_assert(result->n_rules == 1 && result->rules[0]->days == 2);
    ck_assert_uint_ne(result->generation, lifecycles[0].generation);
    ck_assert_ptr_null(roll_back(&buckets[0], nullptr)->lifecycle);
    buckets[0].lifecycle = nullptr;
    ck_assert_ptr_null(roll_back(&buckets[0], &buckets[1])->lifecycle);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("protections");
    TCase *tcase = tcase_create("protections");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, coding_and_encryption_are_merged_separately);
    tcase_add_loop_test(tcase, a_bucket_regains_versioning_locks_and_encryption,
                        0, 2);
    tcase_add_test(tcase,
                   a_user_who_took_the_name_of_a_bucket_does_not_get_its_data);
    tcase_add_test(tcase, only_lifecycle_rules_that_both_have_stay);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
