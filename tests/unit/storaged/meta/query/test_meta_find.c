/* The metadata service: what those ask who check all data. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

#define FILES 5u

static struct mount mount;
static uint64_t inos[FILES];
static struct object_id ids[FILES];

static void setup(void)
{
    fixture_setup();
    mount = mount_open();
    for (uint32_t i = 0; i < FILES; i++) {
        char name[8];

        (void)snprintf(name, sizeof name, "f%u", i);
        ids[i] = (struct object_id){ mount.session, i + 1 };
        inos[i] = mount_create(&mount, name);
        mount_write(&mount, inos[i], &ids[i]);
    }
}

static Gabion__ListObjectsReply *list(const struct object_id *after,
                                      uint32_t limit)
{
    Gabion__ListObjectsRequest request = GABION__LIST_OBJECTS_REQUEST__INIT;
    uint8_t id[OBJECT_ID_SIZE];

    request.cluster = FIXTURE_CLUSTER;
    request.limit = limit;
    if (after != NULL) {
        object_id_encode(after, id);
        request.after = (ProtobufCBinaryData){ sizeof id, id };
    }
    return fixture_call(&rpc_meta_list_objects, &request.base);
}

START_TEST(objects_are_listed_page_by_page)
{
    Gabion__ListObjectsReply *reply = list(NULL, 3);
    struct object_id id;

    ck_assert_int_eq(reply->error, 0);
    ck_assert_int_eq(validate_objects_list(reply, NULL, NULL), 0);
    ck_assert_uint_eq(reply->n_object, 3);
    ck_assert(!reply->end);
    ck_assert_uint_eq(reply->object[0]->size, 65536);
    object_id_decode(reply->object[2]->id.data, &id);
    free_reply(reply);
    mount_unlink(&mount, "f3");
    reply = list(&id, 3);
    ck_assert_int_eq(validate_objects_list(reply, &id, NULL), 0);
    ck_assert_uint_eq(reply->n_object, 1); /* garbage is none of them */
    ck_assert(reply->end);
    object_id_decode(reply->object[0]->id.data, &id);
    ck_assert_int_eq(object_id_compare(&id, &ids[4]), 0);
    free_reply(reply);
}
END_TEST

START_TEST(extents_of_objects_are_found)
{
    Gabion__FindExtentsRequest request = GABION__FIND_EXTENTS_REQUEST__INIT;
    uint8_t bytes[2][OBJECT_ID_SIZE];
    ProtobufCBinaryData wanted[2];
    Gabion__FindExtentsReply *reply;

    for (uint32_t i = 0; i < 2; i++) {
        object_id_encode(&ids[2 * i + 1], bytes[i]);
        wanted[i] = (ProtobufCBinaryData){ OBJECT_ID_SIZE, bytes[i] };
    }
    request.cluster = FIXTURE_CLUSTER;
    request.object = wanted;
    request.n_object = 2;
    reply = fixture_call(&rpc_meta_find_extents, &request.base);
    ck_assert_int_eq(reply->error, 0);
    ck_assert_int_eq(validate_found_extents(&request, reply, NULL), 0);
    ck_assert(reply->end);
    ck_assert_uint_eq(reply->n_extent, 2);
    ck_assert_uint_eq(reply->extent[0]->ino, inos[1]);
    ck_assert_uint_eq(reply->extent[1]->ino, inos[3]);
    ck_assert_uint_eq(reply->extent[1]->object, 1);
    ck_assert_uint_eq(reply->extent[1]->length, 65536);
    free_reply(reply);
    request.ino = inos[1]; /* behind the first */
    reply = fixture_call(&rpc_meta_find_extents, &request.base);
    ck_assert_uint_eq(reply->n_extent, 1);
    free_reply(reply);
}
END_TEST

START_TEST(names_of_inodes_are_found)
{
    Gabion__FindNamesRequest request = GABION__FIND_NAMES_REQUEST__INIT;
    Gabion__FindNamesReply *reply;

    request.cluster = FIXTURE_CLUSTER;
    request.ino = &inos[2];
    request.n_ino = 1;
    reply = fixture_call(&rpc_meta_find_names, &request.base);
    ck_assert_int_eq(reply->error, 0);
    ck_assert_int_eq(validate_found_names(&request, reply, NULL), 0);
    ck_assert(reply->end);
    ck_assert_uint_eq(reply->n_found, 1);
    ck_assert_uint_eq(reply->found[0]->parent, 1);
    ck_assert_uint_eq(reply->found[0]->name.len, 2);
    ck_assert_mem_eq(reply->found[0]->name.data, "f2", 2);
    free_reply(reply);
}
END_TEST

START_TEST(questions_out_of_form_are_refused)
{
    Gabion__FindNamesRequest names = GABION__FIND_NAMES_REQUEST__INIT;
    Gabion__FindExtentsRequest extents = GABION__FIND_EXTENTS_REQUEST__INIT;
    uint64_t twice[2] = { 5, 5 };
    Gabion__FindNamesReply *names_reply;
    Gabion__FindExtentsReply *extents_reply;
    Gabion__ListObjectsReply *list_reply = list(NULL, 0);

    ck_assert_int_eq(list_reply->error, EINVAL);
    free_reply(list_reply);
    extents.cluster = FIXTURE_CLUSTER;
    extents_reply = fixture_call(&rpc_meta_find_extents, &extents.base);
    ck_assert_int_eq(extents_reply->error, EINVAL);
    free_reply(extents_reply);
    names.cluster = FIXTURE_CLUSTER;
    names.ino = twice;
    names.n_ino = 2;
    names_reply = fixture_call(&rpc_meta_find_names, &names.base);
    ck_assert_int_eq(names_reply->error, EINVAL);
    free_reply(names_reply);
}
END_TEST

START_TEST(repair_on_demand_looks_at_all_objects)
{
    Gabion__RepairRequest request = GABION__REPAIR_REQUEST__INIT;
    int64_t deadline_ms = 0;
    Gabion__RepairReply *reply;

    request.cluster = FIXTURE_CLUSTER;
    reply = fixture_call(&rpc_meta_repair, &request.base);
    ck_assert_int_eq(reply->error, 0);
    ck_assert_uint_gt(reply->pass, 0);
    deadline_ms = clock_mono_ms() + 30000;
    while (fixture_stats().n_passes < reply->pass) {
        ck_assert(look_again(deadline_ms));
    }
    free_reply(reply);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_find");
    TCase *tcase = tcase_create("meta_find");

    tcase_add_checked_fixture(tcase, setup, fixture_teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, objects_are_listed_page_by_page);
    tcase_add_test(tcase, extents_of_objects_are_found);
    tcase_add_test(tcase, names_of_inodes_are_found);
    tcase_add_test(tcase, questions_out_of_form_are_refused);
    tcase_add_test(tcase, repair_on_demand_looks_at_all_objects);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
