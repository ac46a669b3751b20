/* How the leader changes the identities of S3 users in the cluster map. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <check.h>

#include "cluster/map/cluster_revoked.h"
#include "cluster/map/cluster_s3.h"
#include "common/feature.h"
#include "proto/wire.h"
#include "storaged/membership/client_change.h"
#include "tests/run_suite.h"

constexpr unsigned N_CLIENTS = 60;

/* A request for a user with two keys, of which the first is unrestricted. */
struct change {
    char name[8], ids[2][ACCESS_KEY_ID_SIZE];
    Gabion__S3Key keys[2], *key_list[2];
    Gabion__S3Identity identity;
    Gabion__S3User user;
    Gabion__ChangeS3User s3;
    Gabion__ChangeClientRequest request;
};

static Gabion__ClusterMap *map;
static char policy[CLUSTER_S3_TEXT_SIZE_MAX + 2];

static void make_change(unsigned client, struct change *change)
{
    (void)snprintf(change->name, sizeof change->name, "c%u", client % 1000);
    gabion__s3_identity__init(&change->identity);
    gabion__s3_user__init(&change->user);
    gabion__change_s3_user__init(&change->s3);
    gabion__change_client_request__init(&change->request);
    for (unsigned i = 0; i < 2; i++) {
        (void)snprintf(change->ids[i], ACCESS_KEY_ID_SIZE, "GAB%017u",
                       2 * client + i);
        gabion__s3_key__init(&change->keys[i]);
        change->keys[i].access_key = change->ids[i];
        change->key_list[i] = &change->keys[i];
    }
    change->keys[1].policy = policy;
    change->identity.revision = 1;
    change->identity.key = change->key_list;
    change->identity.n_key = 2;
    change->user.access_key = change->ids[0];
    change->user.identity = &change->identity;
    change->s3.user = &change->user;
    change->request.name = change->name;
    change->request.id = client;
    change->request.s3 = &change->s3;
}

static int apply(const struct change *change)
{
    static const struct realm_set resting;
    uint32_t number;

    return client_change_apply(map, &change->request, &resting, &number,
                               nullptr);
}

static void set_up(void)
{
    memset(policy, 0, sizeof policy);
    memset(policy, ' ', CLUSTER_S3_TEXT_SIZE_MAX);
    map = wire_new(&gabion__cluster_map__descriptor);
    map->feature_level = FEATURE_LEVEL_FLOOR;
    for (unsigned i = 1; i <= N_CLIENTS; i++) {
        struct change change;

        make_change(i, &change);
        change.request.s3 = nullptr;
        ck_assert_int_eq(apply(&change), 0);
    }
}

static void tear_down(void)
{
    gabion__cluster_map__free_unpacked(map, nullptr);
}

START_TEST(an_identity_changes_only_from_its_revision)
{
    struct change change;

    make_change(1, &change);
    ck_assert_int_eq(apply(&change), 0);
    ck_assert_int_eq(apply(&change), -EALREADY); /* its reply was lost */
    change.s3.previous_key = change.ids[0];
    change.identity.revision = 2;
    ck_assert_int_eq(apply(&change), -EBUSY);
    change.user.identity = nullptr; /* as release 0.5.0 sends it */
    ck_assert_int_eq(apply(&change), -EBUSY);
    change.s3.previous_revision = 1;
    ck_assert_int_eq(apply(&change), 0);
    ck_assert_ptr_null(map->client[0]->s3->identity);
}
END_TEST

START_TEST(an_unsafe_or_malformed_identity_is_refused)
{
    struct change other, change;

    make_change(2, &other);
    ck_assert_int_eq(apply(&other), 0);
    make_change(1, &change);
    switch (_i) {
    case 0: /* the next three would show a restricted key to old gateways */
        change.identity.policy = policy;
        break;
    case 1:
        change.keys[0].expires_s = 1;
        break;
    case 2:
        change.user.access_key = change.ids[1];
        break;
    case 3:
        change.keys[1].access_key = other.ids[1];
        break;
    case 4:
        change.key_list[1] = &change.keys[0];
        break;
    case 5:
        policy[CLUSTER_S3_TEXT_SIZE_MAX] = ' ';
        break;
    default:
        change.keys[1].imported_key = change.ids[1]; /* without a secret */
    }
    ck_assert_int_eq(apply(&change), -EINVAL);
    ck_assert_ptr_null(map->client[0]->s3);
}
END_TEST

START_TEST(all_identities_together_have_a_limit)
{
    struct change change;
    unsigned n = 0;
    int rc;

    do {
        make_change(++n, &change);
        rc = apply(&change);
    } while (rc == 0);
    ck_assert_int_eq(rc, -E2BIG);
    ck_assert_uint_eq(n - 1,
                      CLUSTER_S3_TOTAL_SIZE_MAX / CLUSTER_S3_TEXT_SIZE_MAX);
    policy[1] = '\0';
    ck_assert_int_eq(apply(&change), 0);
}
END_TEST

START_TEST(the_latest_removed_copies_are_remembered_until_they_return)
{
    struct change change;
    Gabion__Client client;
    char name[8];

    make_change(1, &change);
    gabion__client__init(&client);
    client.name = name;
    client.s3 = &change.user;
    (void)snprintf(name, sizeof name, "local");
    ck_assert_int_eq(cluster_s3_track_copy(map, &client, nullptr), 0);
    ck_assert_ptr_null(map->removed_copies);
    change.identity.source = 7;
    for (unsigned i = 0; i <= CLUSTER_S3_REMOVED_MAX; i++) {
        (void)snprintf(name, sizeof name, "u%u", i);
        change.identity.source_id = i;
        ck_assert_int_eq(cluster_s3_track_copy(map, &client, nullptr), 0);
    }
    ck_assert_uint_eq(map->removed_copies->n_copy, CLUSTER_S3_REMOVED_MAX);
    ck_assert_uint_eq(map->removed_copies->copy[0]->source_id, 1);
    (void)snprintf(name, sizeof name, "u1");
    client.s3 = nullptr;
    ck_assert_int_eq(cluster_s3_track_copy(map, &client, &change.user), 0);
    ck_assert_uint_eq(map->removed_copies->n_copy, CLUSTER_S3_REMOVED_MAX - 1);
    ck_assert_str_eq(map->removed_copies->copy[0]->name, "u2");
}
END_TEST

START_TEST(a_key_that_is_not_only_dropped_by_a_stream_stays_revoked)
{
    bool is_copying = _i != 0;
    struct change change;

    map->feature_level = FEATURE_LEVEL_REVOKED_KEYS;
    make_change(1, &change);
    ck_assert_int_eq(apply(&change), 0);
    change.s3.previous_key = change.ids[0];
    change.s3.previous_revision = change.identity.revision++;
    change.s3.is_copying = is_copying;
    change.identity.n_key = 1;
    ck_assert_int_eq(apply(&change), 0);
    change.s3.previous_revision = change.identity.revision++;
    change.identity.n_key = 2;
    ck_assert_int_eq(apply(&change), is_copying ? 0 : -EKEYREVOKED);
}
END_TEST

START_TEST(a_full_list_takes_own_revocations_but_no_foreign_ones)
{
    Gabion__RemovedCopies foreign = GABION__REMOVED_COPIES__INIT;
    struct change merge, change;
    char first[ACCESS_KEY_ID_SIZE];
    int rc = 0;

    map->feature_level = FEATURE_LEVEL_REVOKED_KEYS;
    for (unsigned i = 0; i <= CLUSTER_REVOKED_MAX / 2; i++) {
        ck_assert_int_eq(rc, 0);
        make_change(1000 + i, &merge);
        foreign.key = merge.key_list;
        foreign.n_key = 2;
        merge.s3.revoked = &foreign;
        rc = apply(&merge);
    }
    ck_assert_int_eq(rc, -EALREADY);
    (void)snprintf(first, sizeof first, "GAB%017u", 2000u);
    ck_assert_ptr_nonnull(cluster_revoked_find_key(map->removed_copies, first));
    make_change(1, &change);
    ck_assert_int_eq(apply(&change), 0);
    change.request.s3 = nullptr;
    change.request.id = 0;
    ck_assert_int_eq(apply(&change), 0);
    ck_assert_uint_eq(map->removed_copies->n_key, CLUSTER_REVOKED_MAX);
    ck_assert_ptr_null(cluster_revoked_find_key(map->removed_copies, first));
    ck_assert_ptr_nonnull(
        cluster_revoked_find_key(map->removed_copies, change.ids[1]));
    ck_assert(cluster_revoked_has_user(map->removed_copies, 1));
    merge.keys[0].sealed_secret = wire_text("short");
    ck_assert_int_eq(apply(&merge), -EINVAL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("s3_identity_change");
    TCase *tcase = tcase_create("s3_identity_change");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, an_identity_changes_only_from_its_revision);
    tcase_add_loop_test(tcase, an_unsafe_or_malformed_identity_is_refused, 0,
                        7);
    tcase_add_test(tcase, all_identities_together_have_a_limit);
    tcase_add_test(tcase,
                   the_latest_removed_copies_are_remembered_until_they_return);
    tcase_add_loop_test(
        tcase, a_key_that_is_not_only_dropped_by_a_stream_stays_revoked, 0, 2);
    tcase_add_test(tcase,
                   a_full_list_takes_own_revocations_but_no_foreign_ones);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
