/* From damaged objects to files, by shards of which one fails. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/snapshot/snapshot_client.h"
#include "common/feature.h"
#include "common/rpc/rpc_server.h"
#include "ctl/fsck/find_files.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "tests/run_suite.h"

#define KNOWN 100u /* inodes of shard 0: this one's name is there, too */
#define OTHER 200u /* this one's is in shard 1 */

static struct rpc_server *server;
static struct rpc_client *rpc;
static struct cluster_map *map;
static struct damaged_files files;
static int trouble; /* that shard 1 has */
static bool has_history;

/* Both files have a mebibyte of each object of shard 0. */
static void answer_extents(struct rpc_request *request, void *context)
{
    const Gabion__FindExtentsRequest *question =
        (const Gabion__FindExtentsRequest *)rpc_request_message(request);
    Gabion__FindExtentsReply reply;
    Gabion__FoundExtent extents[] = { GABION__FOUND_EXTENT__INIT,
                                      GABION__FOUND_EXTENT__INIT };
    Gabion__FoundExtent *pointers[] = { &extents[0], &extents[1] };

    (void)context;
    gabion__find_extents_reply__init(&reply);
    extents[0].ino = KNOWN;
    extents[1].ino = OTHER;
    extents[0].length = extents[1].length = 1u << 20;
    extents[0].first_snapshot = extents[0].last_snapshot =
        question->in_history ? 2 : 0;
    reply.extent = pointers;
    reply.n_extent =
        question->shard == 0 && (has_history || !question->in_history) ? 2 : 0;
    reply.error = question->shard == 0 ? 0 : trouble;
    reply.end = true;
    rpc_reply(request, &reply.base, NULL, 0, 0);
}

static void answer_names(struct rpc_request *request, void *context)
{
    const Gabion__FindNamesRequest *question =
        (const Gabion__FindNamesRequest *)rpc_request_message(request);
    Gabion__FindNamesReply reply;
    Gabion__FoundName name = GABION__FOUND_NAME__INIT;
    Gabion__FoundName *pointer = &name;
    uint8_t text[] = "file";

    (void)context;
    gabion__find_names_reply__init(&reply);
    name.ino = KNOWN;
    name.parent = 1;
    name.name = (ProtobufCBinaryData){ 4 - question->snapshot, text };
    reply.found = &pointer;
    reply.n_found = question->shard == 0 ? 1 : 0;
    reply.error = question->shard == 0 ? 0 : trouble;
    reply.end = true;
    rpc_reply(request, &reply.base, NULL, 0, 0);
}

/* The snapshots a, b and c of the root, numbered from 1. */
static void answer_snapshots(struct rpc_request *request, void *context)
{
    Gabion__ListSnapshotsReply reply;
    Gabion__Snapshot snapshots[3];
    Gabion__Snapshot *pointers[3];
    char texts[][2] = { "a", "b", "c", "/" };

    (void)context;
    gabion__list_snapshots_reply__init(&reply);
    reply.snapshot = pointers;
    for (size_t i = 0; i < 3; i++) {
        gabion__snapshot__init(&snapshots[i]);
        snapshots[i].id = snapshots[i].number = i + 1;
        snapshots[i].directory = 1;
        snapshots[i].name = texts[i];
        snapshots[i].path = texts[3];
        pointers[reply.n_snapshot++] = &snapshots[i];
    }
    rpc_reply(request, &reply.base, NULL, 0, 0);
}

static void load_map(void)
{
    char path[] = "/tmp/gabion-test-find-XXXXXX";
    int fd = mkstemp(path);
    FILE *file = fdopen(fd, "w");
    struct errmsg msg = { "" };

    ck_assert_ptr_nonnull(file);
    (void)fprintf(file,
                  "[cluster]\nid=0123456789abcdef\npolicy=copies:1\nshards=2\n"
                  "[node 1]\naddress=127.0.0.1:%d\n",
                  rpc_server_port(server));
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &map, &msg) == 0, "%s", msg.text);
    (void)unlink(path);
    map->feature_level = FEATURE_LEVEL_MAX;
}

static void setup(void)
{
    const struct rpc_binding methods[] = {
        { &rpc_meta_find_extents, answer_extents, NULL },
        { &rpc_meta_find_names, answer_names, NULL },
        { &rpc_meta_list_snapshots, answer_snapshots, NULL },
    };
    struct errmsg msg = { "" };

    trouble = 0;
    has_history = false;
    ck_assert_msg(rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" },
                                 methods, 3, 1, &server, &msg) == 0,
                  "%s", msg.text);
    ck_assert_int_eq(rpc_server_start(server), 0);
    load_map();
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
}

static void teardown(void)
{
    damaged_files_clear(&files);
    rpc_client_free(rpc);
    cluster_map_unref(map);
    rpc_server_stop(server, 0);
    rpc_server_free(server);
}

/* Look for the files of a lost object of each shard: the first failure, and
 * what is told of the files. */
static int find(struct errmsg *msg, char text[512])
{
    struct data_damage lost = { 0, 1u << 20, DATA_LOST };
    struct damaged_object objects[] = {
        { { 1, object_serial(1, 7) }, &lost, 1 },
        { { 1, 7 }, &lost, 1 },
    };
    FILE *file = fmemopen(text, 512, "w");
    int rc = find_files(rpc, map, objects, 2, &files, msg);

    damaged_files_print(&files, file);
    ck_assert_int_eq(fclose(file), 0);
    return rc;
}

START_TEST(file_without_a_name_has_been_deleted)
{
    struct errmsg msg = { "" };
    char text[512];

    ck_assert_msg(find(&msg, text) == 0, "%s", msg.text);
    ck_assert_str_eq(text,
                     "  /file: bytes 0-1048575 are lost, the rest is readable\n"
                     "  deleted, but open (inode 200): bytes 0-1048575 are "
                     "lost, the rest is readable\n");
}
END_TEST

START_TEST(what_sound_shards_know_is_told_when_another_fails)
{
    struct errmsg msg = { "" };
    char text[512];

    trouble = EIO;
    ck_assert_int_eq(find(&msg, text), -EIO);
    ck_assert_ptr_nonnull(strstr(msg.text, "shard 1"));
    ck_assert_ptr_nonnull(strstr(text, "/file: bytes"));
    ck_assert_ptr_nonnull(strstr(text, "name not found (inode 200): bytes"));
}
END_TEST

START_TEST(a_damaged_snapshot_is_named_with_its_own_paths)
{
    struct errmsg msg = { "" };
    char text[512];

    has_history = true;
    ck_assert_msg(find(&msg, text) == 0, "%s", msg.text);
    ck_assert_pstr_eq(strstr(text, "snapshot"),
                      "snapshot /@b is affected:\n  /.snapshots/b/fi: bytes "
                      "0-1048575 are lost, the rest is readable\n");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("find_files");
    TCase *tcase = tcase_create("find_files");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, file_without_a_name_has_been_deleted);
    tcase_add_test(tcase, what_sound_shards_know_is_told_when_another_fails);
    tcase_add_test(tcase, a_damaged_snapshot_is_named_with_its_own_paths);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
