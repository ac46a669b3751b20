/* `gabion fsck` against a server that answers as a node would. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "common/rpc/rpc_server.h"
#include "ctl/fsck/fsck.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "tests/run_suite.h"

/* What the node answers, in turn; the last one again and again. */
struct answer {
    int error;
    const char *detail;
    bool done;
    size_t n_findings;
};

#define SOUND_JSON                                           \
    "\"between_shards\":{\"checked\":true,\"n_findings\":0," \
    "\"findings\":[]}}\n"

static struct rpc_server *server;
static struct rpc_client *rpc;
static struct cluster_map *map;
static const struct answer *answers;
static size_t n_answers;
static uint64_t asked[8]; /* the numbers that came */
static size_t n_asked;

static void answer(struct rpc_request *request, void *context)
{
    const Gabion__CheckShardRequest *question =
        (const Gabion__CheckShardRequest *)rpc_request_message(request);
    const struct answer *now =
        &answers[n_asked < n_answers ? n_asked : n_answers - 1];
    Gabion__CheckShardReply reply;
    char *texts[] = { (char *)(uintptr_t) "inode 1: \"odd\"\n",
                      (char *)(uintptr_t) "inode 2" };

    (void)context;
    gabion__check_shard_reply__init(&reply);
    asked[n_asked++ % 8] = question->check;
    reply.error = now->error;
    reply.detail = (char *)(uintptr_t)now->detail;
    reply.done = now->done;
    reply.check = 40 + n_asked;
    reply.n_findings = now->n_findings;
    reply.n_finding = now->n_findings < 2 ? now->n_findings : 2;
    reply.finding = texts;
    rpc_reply(request, &reply.base, NULL, 0, 0);
}

/* ----------------------------------------------------------- between shards */

/* What the shard lists. */
static struct {
    int error;           /* of each answer */
    unsigned n_lost;     /* listings that are lost on their way */
    uint64_t n_dangling; /* in pages of one name */
    bool is_there;       /* the inode that the first leads to, with nlink 1 */
} lists;
static uint64_t listing; /* the latest */

static void fill_name(Gabion__ListCrossingsReply *reply,
                      Gabion__CrossingName *name,
                      uint64_t after)
{
    reply->done = true;
    reply->n_name = after < lists.n_dangling ? 1 : 0;
    name->ino = 1000 + after;
    name->parent = 1;
    name->type = S_IFREG;
    reply->next = after + 1 < lists.n_dangling ? after + 1 : 0;
}

static void answer_list(struct rpc_request *request, void *context)
{
    const Gabion__ListCrossingsRequest *question =
        (const Gabion__ListCrossingsRequest *)rpc_request_message(request);
    Gabion__ListCrossingsReply reply;
    Gabion__CrossingName name = GABION__CROSSING_NAME__INIT;
    Gabion__CrossingName *names[] = { &name };

    (void)context;
    gabion__list_crossings_reply__init(&reply);
    reply.name = names;
    reply.error = lists.error;
    if (question->listing != listing) {
        listing = question->listing; /* it is begun */
    } else if (lists.n_lost > 0 && question->after == 1) {
        lists.n_lost--;
        listing = 0;
        reply.error = ESTALE;
    } else {
        fill_name(&reply, &name, question->after);
    }
    rpc_reply(request, &reply.base, NULL, 0, 0);
}

static void answer_attr(struct rpc_request *request, void *context)
{
    const Gabion__GetAttrRequest *question =
        (const Gabion__GetAttrRequest *)rpc_request_message(request);
    Gabion__AttrReply reply;
    Gabion__Attr attr = GABION__ATTR__INIT;

    (void)context;
    gabion__attr_reply__init(&reply);
    attr.ino = question->ino;
    attr.mode = S_IFREG | 0644;
    attr.nlink = 1;
    if (lists.is_there && question->ino == 1000) {
        reply.attr = &attr;
    } else {
        reply.error = ENOENT;
    }
    rpc_reply(request, &reply.base, NULL, 0, 0);
}

/* Node 2 answers, the others are dead. The shard prefers it when it has more
 * weight than 100, else node 1. */
static void load_map(unsigned n_replicas, unsigned weight)
{
    char path[] = "/tmp/gabion-test-fsck-XXXXXX";
    int fd = mkstemp(path);
    FILE *file = fdopen(fd, "w");
    struct errmsg msg = { "" };

    ck_assert_ptr_nonnull(file);
    (void)fprintf(file,
                  "[cluster]\nid=0123456789abcdef\npolicy=ec:2+1\n"
                  "shards=1\nreplicas=%u\n"
                  "[node 1]\naddress=127.0.0.1:1\n"
                  "[node 2]\naddress=127.0.0.1:%d\nweight=%u\n"
                  "[node 3]\naddress=127.0.0.1:2\n",
                  n_replicas, rpc_server_port(server), weight);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &map, &msg) == 0, "%s", msg.text);
    (void)unlink(path);
}

static void setup(void)
{
    const struct rpc_binding methods[] = {
        { &rpc_meta_check_shard, answer, NULL },
        { &rpc_meta_list_crossings, answer_list, NULL },
        { &rpc_meta_get_attr, answer_attr, NULL },
    };
    struct errmsg msg = { "" };

    n_asked = 0;
    memset(&lists, 0, sizeof lists);
    ck_assert_msg(rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" },
                                 methods, 3, 1, &server, &msg) == 0,
                  "%s", msg.text);
    ck_assert_int_eq(rpc_server_start(server), 0);
    load_map(1, 200);
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
}

static void teardown(void)
{
    rpc_client_free(rpc);
    cluster_map_unref(map);
    rpc_server_stop(server, 0);
    rpc_server_free(server);
}

static void expect(const struct answer *list,
                   size_t n,
                   bool json,
                   enum fsck_result result,
                   const char *text)
{
    char *said = NULL;
    size_t size = 0;
    FILE *file = open_memstream(&said, &size);

    ck_assert_ptr_nonnull(file);
    answers = list;
    n_answers = n;
    ck_assert_int_eq(
        fsck_run(rpc, map,
                 &(struct fsck_options){ .metadata = true, .json = json }, NULL,
                 file),
        result);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_str_eq(said, text);
    free(said);
}

START_TEST(a_check_is_waited_for)
{
    const struct answer list[] = { { .done = false, .detail = "" },
                                   { .done = false, .detail = "" },
                                   { .done = true, .detail = "" } };

    expect(list, 3, false, FSCK_CLEAN,
           "shard 0 on node 2: clean\nbetween shards: clean\n");
    ck_assert_uint_eq(n_asked, 3);
    ck_assert_uint_eq(asked[0], 0);
    ck_assert_uint_eq(asked[1], 41);
    ck_assert_uint_eq(asked[2], 42);
}
END_TEST

START_TEST(a_check_lost_in_a_restart_is_begun_anew)
{
    const struct answer list[] = { { .done = false, .detail = "" },
                                   { .error = ESTALE, .detail = "" },
                                   { .done = true, .detail = "" } };

    expect(list, 3, true, FSCK_CLEAN,
           "{\"shards\":[{\"shard\":0,\"node\":2,\"checked\":true,\"n_"
           "findings\":0,"
           "\"findings\":[]}]," SOUND_JSON);
    ck_assert_uint_eq(asked[2], 0);
}
END_TEST

START_TEST(findings_are_told)
{
    const struct answer list[] = {
        { .done = true, .detail = "", .n_findings = 3 }
    };

    expect(list, 1, false, FSCK_ERRORS,
           "shard 0 on node 2: 3 errors\n"
           "  inode 1: \"odd\"?\n  inode 2\n  ...\n"
           "between shards: clean\n");
    expect(list, 1, true, FSCK_ERRORS,
           "{\"shards\":[{\"shard\":0,\"node\":2,\"checked\":true,\"n_"
           "findings\":3,"
           "\"findings\":[\"inode 1: \\\"odd\\\"\\n\",\"inode "
           "2\"]}]," SOUND_JSON);
}
END_TEST

START_TEST(what_cannot_be_checked_is_told)
{
    const struct answer list[] = { { .error = EIO, .detail = "bad disk" } };

    expect(list, 1, false, FSCK_INCOMPLETE,
           "shard 0 on node 2: not checked, bad disk\n"
           "between shards: clean\n");
    rpc_server_stop(server, 0);
    expect(list, 1, true, FSCK_INCOMPLETE,
           "{\"shards\":[{\"shard\":0,\"node\":2,\"checked\":false,\"error\":"
           "\"Node is unreachable\"}],\"between_shards\":{\"checked\":false,"
           "\"error\":\"shard 0: no leader is reachable\"}}\n");
}
END_TEST

START_TEST(another_replica_is_checked_when_the_first_is_down)
{
    const struct answer list[] = { { .done = true, .detail = "" } };

    cluster_map_unref(map);
    load_map(3, 100);
    ck_assert_uint_eq(map->shards[0].replicas[0], 1);
    expect(list, 1, false, FSCK_CLEAN,
           "shard 0 on node 2: clean\nbetween shards: clean\n");
}
END_TEST

START_TEST(findings_between_shards_are_told)
{
    const struct answer list[] = { { .done = true, .detail = "" } };

    lists.n_dangling = 2;
    lists.is_there = true;
    expect(list, 1, false, FSCK_ERRORS,
           "shard 0 on node 2: clean\nbetween shards: 2 errors\n"
           "  inode 1000: nlink 1, but 2 entries in all shards\n"
           "  directory 1: an entry refers to missing inode 1001\n");
}
END_TEST

START_TEST(a_list_lost_between_its_pages_is_begun_anew)
{
    const struct answer list[] = { { .done = true, .detail = "" } };

    lists.n_dangling = 2;
    lists.n_lost = 1;
    expect(list, 1, false, FSCK_ERRORS,
           "shard 0 on node 2: clean\nbetween shards: 2 errors\n"
           "  directory 1: an entry refers to missing inode 1000\n"
           "  directory 1: an entry refers to missing inode 1001\n");
    ck_assert_uint_eq(lists.n_lost, 0);
}
END_TEST

START_TEST(the_first_hundred_findings_between_shards_are_told)
{
    const struct answer list[] = { { .done = true, .detail = "" } };
    char *said = NULL;
    size_t size = 0;
    FILE *file = open_memstream(&said, &size);

    ck_assert_ptr_nonnull(file);
    answers = list;
    n_answers = 1;
    lists.n_dangling = 101;
    ck_assert_int_eq(
        fsck_run(rpc, map,
                 &(struct fsck_options){ .metadata = true, .json = false },
                 NULL, file),
        FSCK_ERRORS);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_ptr_nonnull(strstr(said, "101 errors"));
    ck_assert_ptr_nonnull(strstr(said, "missing inode 1099\n  ...\n"));
    free(said);
}
END_TEST

START_TEST(trouble_between_shards_is_told)
{
    const struct answer list[] = { { .done = true, .detail = "" } };

    lists.error = EIO;
    expect(list, 1, false, FSCK_INCOMPLETE,
           "shard 0 on node 2: clean\n"
           "between shards: not checked, shard 0: Input/output error\n");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fsck");
    TCase *tcase = tcase_create("fsck");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 30);
    tcase_add_test(tcase, a_check_is_waited_for);
    tcase_add_test(tcase, a_check_lost_in_a_restart_is_begun_anew);
    tcase_add_test(tcase, findings_are_told);
    tcase_add_test(tcase, what_cannot_be_checked_is_told);
    tcase_add_test(tcase, another_replica_is_checked_when_the_first_is_down);
    tcase_add_test(tcase, findings_between_shards_are_told);
    tcase_add_test(tcase, a_list_lost_between_its_pages_is_begun_anew);
    tcase_add_test(tcase, the_first_hundred_findings_between_shards_are_told);
    tcase_add_test(tcase, trouble_between_shards_is_told);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
