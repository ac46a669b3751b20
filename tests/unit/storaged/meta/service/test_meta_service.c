/* The metadata service: requests and replies. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>
#include <sqlite3.h>

#include "common/clock.h"
#include "common/crypto/sealed_master.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/service/meta_reads.h"
#include "storaged/meta/shard/shard.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

/* The fixture's map has level 0. */
START_TEST(a_shard_serves_at_the_floor_whatever_the_map_says)
{
    Gabion__CreateDraft draft = GABION__CREATE_DRAFT__INIT;
    Gabion__Annotate seal = GABION__ANNOTATE__INIT;
    uint8_t bytes[sizeof(struct sealed_master)] = { 0 };
    struct mount mount = mount_open();
    Gabion__SubmitReply *reply;
    struct op_box box;

    op_init(&box, mount.session, ++mount.sequence);
    draft.ino = mount.next_ino;
    box.op.body_case = GABION__OP__BODY_CREATE_DRAFT;
    box.op.create_draft = &draft;
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
    seal.ino = META_ROOT_INO;
    seal.expected =
        (ProtobufCBinaryData){ sizeof(struct access_key_master), bytes };
    seal.annotation = (ProtobufCBinaryData){ sizeof bytes, bytes };
    op_init(&box, mount.session, ++mount.sequence);
    box.op.body_case = GABION__OP__BODY_ANNOTATE; /* it needs level 7 */
    box.op.annotate = &seal;
    reply = fixture_submit(&box.pointer, 1);
    ck_assert_int_eq(reply->error, EOPNOTSUPP);
    ck_assert_ptr_nonnull(strstr(reply->detail, "feature level"));
    free_reply(reply);
}
END_TEST

START_TEST(a_mount_below_the_floor_loses_its_session_and_gets_no_other)
{
    Gabion__HeartbeatRequest beat = GABION__HEARTBEAT_REQUEST__INIT;
    struct mount mount = mount_open();
    Gabion__HeartbeatReply *beat_reply;
    Gabion__SubmitReply *reply;
    struct op_box box;

    beat.cluster = FIXTURE_CLUSTER;
    beat.session = mount.session;
    beat_reply = fixture_call(&rpc_meta_heartbeat, &beat.base);
    ck_assert_int_eq(beat_reply->error, ESTALE);
    free_reply(beat_reply);
    op_create(&box, mount.session, ++mount.sequence, "file", mount.next_ino);
    ck_assert_int_eq(fixture_submit_op(&box, NULL), -ESTALE);
    op_open(&box);
    box.body.open.feature_level = FEATURE_LEVEL_FLOOR - 1;
    reply = fixture_submit(&box.pointer, 1);
    ck_assert_int_eq(reply->error, EACCES);
    ck_assert_ptr_nonnull(strstr(reply->detail, "upgrade Gabion"));
    free_reply(reply);
}
END_TEST

START_TEST(names_and_attributes_can_be_written_and_read)
{
    Gabion__LookupRequest lookup = GABION__LOOKUP_REQUEST__INIT;
    Gabion__ReadDirRequest read_dir = GABION__READ_DIR_REQUEST__INIT;
    struct mount mount = mount_open();
    uint64_t ino = mount_create(&mount, "file");
    Gabion__AttrReply *attr;
    Gabion__ReadDirReply *entries;
    char name[] = "file";

    lookup.cluster = FIXTURE_CLUSTER;
    lookup.parent = 1;
    lookup.name = (ProtobufCBinaryData){ 4, (uint8_t *)name };
    attr = fixture_call(&rpc_meta_lookup, &lookup.base);
    ck_assert_int_eq(attr->error, 0);
    ck_assert_uint_eq(attr->attr->ino, ino);
    free_reply(attr);
    ck_assert_int_eq(fixture_get_attr(ino), 0);
    ck_assert_int_eq(fixture_get_attr(ino + 1), -ENOENT);

    read_dir.cluster = FIXTURE_CLUSTER;
    read_dir.ino = 1;
    read_dir.limit = UINT32_MAX;
    read_dir.plus = true;
    entries = fixture_call(&rpc_meta_read_dir, &read_dir.base);
    ck_assert_int_eq(entries->error, 0);
    ck_assert_uint_eq(entries->n_entry, 1);
    ck_assert_uint_eq(entries->entry[0]->attr->ino, ino);
    ck_assert(entries->end);
    free_reply(entries);
}
END_TEST

START_TEST(symlinks_and_xattrs_can_be_written_and_read)
{
    Gabion__ReadLinkRequest read_link = GABION__READ_LINK_REQUEST__INIT;
    Gabion__GetXattrRequest get_xattr = GABION__GET_XATTR_REQUEST__INIT;
    struct mount mount = mount_open();
    uint64_t ino = mount.next_ino++;
    Gabion__ReadLinkReply *target;
    Gabion__GetXattrReply *xattr;
    Gabion__SetXattr body = GABION__SET_XATTR__INIT;
    struct op_box box;
    char bytes[] = "user.some value";

    op_create(&box, mount.session, ++mount.sequence, "link", ino);
    box.body.create.mode = S_IFLNK | 0777;
    box.body.create.target = (ProtobufCBinaryData){ 4, (uint8_t *)bytes };
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
    read_link.cluster = FIXTURE_CLUSTER;
    read_link.ino = ino;
    target = fixture_call(&rpc_meta_read_link, &read_link.base);
    ck_assert_int_eq(target->error, 0);
    ck_assert_uint_eq(target->target.len, 4);
    ck_assert_mem_eq(target->target.data, "user", 4);
    free_reply(target);

    ino = mount_create(&mount, "file");
    op_init(&box, mount.session, ++mount.sequence);
    body.ino = ino;
    body.name = (ProtobufCBinaryData){ 9, (uint8_t *)bytes };
    body.value = (ProtobufCBinaryData){ 5, (uint8_t *)bytes + 10 };
    box.op.body_case = GABION__OP__BODY_SET_XATTR;
    box.op.set_xattr = &body;
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
    get_xattr.cluster = FIXTURE_CLUSTER;
    get_xattr.ino = ino;
    get_xattr.name = body.name;
    xattr = fixture_call(&rpc_meta_get_xattr, &get_xattr.base);
    ck_assert_int_eq(xattr->error, 0);
    ck_assert_mem_eq(xattr->value.data, "value", 5);
    free_reply(xattr);
}
END_TEST

static Gabion__GetLayoutReply *get_layout(uint64_t ino, uint64_t offset)
{
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    Gabion__GetLayoutReply *reply;

    request.cluster = FIXTURE_CLUSTER;
    request.ino = ino;
    request.offset = offset;
    request.limit = UINT32_MAX;
    reply = fixture_call(&rpc_meta_get_layout, &request.base);
    ck_assert_int_eq(reply->error, 0);
    return reply;
}

START_TEST(committed_extents_are_in_the_layout)
{
    struct mount mount = mount_open();
    uint64_t ino = mount_create(&mount, "file");
    struct object_id object = { mount.session, 1 };
    Gabion__GetLayoutReply *layout;

    mount_write(&mount, ino, &object);
    layout = get_layout(ino, 0);
    ck_assert_uint_eq(layout->n_extent, 1);
    ck_assert_uint_eq(layout->n_object, 1);
    ck_assert_uint_eq(layout->extent[0]->length, 65536);
    ck_assert(layout->end);
    free_reply(layout);
}
END_TEST

START_TEST(a_layout_reply_of_inline_bytes_stays_below_4_mib)
{
    enum {
        EXTENTS = 400,
        SIZE = 16384
    };
    static uint8_t bytes[SIZE];
    struct mount mount = mount_open();
    uint64_t ino = mount_create(&mount, "file");
    Gabion__GetLayoutReply *layout;
    uint64_t offset = 0;
    unsigned n = 0;
    struct op_box box;
    bool end;

    for (unsigned i = 0; i < EXTENTS; i++) {
        op_commit(&box, mount.session, ++mount.sequence, ino,
                  &(struct object_id){ 1, 1 });
        box.body.commit.n_object = 0;
        box.extent.object = 0;
        /* Holes between them: they are not one extent. */
        box.extent.offset = i * 2ull * SIZE;
        box.extent.length = SIZE;
        box.extent.data = (ProtobufCBinaryData){ SIZE, bytes };
        box.file.end = box.extent.offset + SIZE;
        ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
    }
    do {
        layout = get_layout(ino, offset);
        ck_assert_uint_gt(layout->n_extent, 0);
        ck_assert_uint_le(gabion__get_layout_reply__get_packed_size(layout),
                          4u << 20);
        n += (unsigned)layout->n_extent;
        offset = layout->extent[layout->n_extent - 1]->offset + SIZE;
        end = layout->end;
        free_reply(layout);
    } while (!end);
    ck_assert_uint_eq(n, EXTENTS);
}
END_TEST

START_TEST(a_reply_lists_no_more_entries_than_the_limit)
{
    Gabion__ReadDirRequest request = GABION__READ_DIR_REQUEST__INIT;
    struct mount mount = mount_open();
    struct op_box *boxes = calloc(500, sizeof *boxes);
    Gabion__Op *ops[500];
    Gabion__ReadDirReply *reply;
    unsigned n = 0;
    char name[32];

    for (unsigned i = 0; i < 5000; i++) {
        (void)snprintf(name, sizeof name, "f%u", i);
        op_create(&boxes[i % 500], mount.session, ++mount.sequence, name,
                  mount.next_ino++);
        ops[i % 500] = &boxes[i % 500].op;
        if (i % 500 == 499) {
            Gabion__SubmitReply *done = fixture_submit(ops, 500);

            ck_assert_int_eq(done->error, 0);
            ck_assert_uint_eq(done->n_result, 500);
            ck_assert_int_eq(done->result[499]->error, 0);
            free_reply(done);
        }
    }
    request.cluster = FIXTURE_CLUSTER;
    request.ino = 1;
    request.limit = 100000;
    do {
        reply = fixture_call(&rpc_meta_read_dir, &request.base);
        ck_assert_int_eq(reply->error, 0);
        ck_assert_uint_le(reply->n_entry, META_DIR_LIMIT);
        ck_assert_uint_gt(reply->n_entry, 0);
        n += (unsigned)reply->n_entry;
        request.after = reply->entry[reply->n_entry - 1]->cookie;
        if (reply->end) {
            request.limit = 0;
        }
        free_reply(reply);
    } while (request.limit > 0);
    ck_assert_uint_eq(n, 5000);
    free(boxes);
}
END_TEST

#define ROW(name, ...) { &(name) },

static const struct {
    const struct rpc_method *method;
} methods_table[] = { { &rpc_meta_submit },      { &rpc_meta_heartbeat },
                      { &rpc_meta_shard_stats }, { &rpc_meta_renew_shares },
                      { &rpc_meta_check_shard }, RPCS_OF_META_READS(ROW, 0) };

#define N_METHODS ((int)(sizeof methods_table / sizeof *methods_table))

/* Errors are field 1 of every reply: read it through any type. */
static int reply_error(const struct rpc_method *method,
                       const ProtobufCMessage *request)
{
    char *reply = fixture_call(method, request);
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(method->reply_type,
                                                        "error");
    int32_t error;

    memcpy(&error, reply + field->offset, sizeof error);
    free_reply(reply);
    return error;
}

/* Any request, for this cluster and shard. */
static int ask(int method, uint64_t cluster, uint32_t shard)
{
    const ProtobufCMessageDescriptor *type =
        methods_table[method].method->request_type;
    union {
        ProtobufCMessage base;
        char bytes[512];
    } request;

    protobuf_c_message_init(type, &request);
    memcpy(request.bytes +
               protobuf_c_message_descriptor_get_field_by_name(type, "cluster")
                   ->offset,
           &cluster, sizeof cluster);
    memcpy(request.bytes +
               protobuf_c_message_descriptor_get_field_by_name(type, "shard")
                   ->offset,
           &shard, sizeof shard);
    return reply_error(methods_table[method].method, &request.base);
}

START_TEST(requests_for_another_cluster_are_refused)
{
    ck_assert_int_eq(ask(_i, 0, 0), ESTALE);
    ck_assert_int_eq(ask(_i, FIXTURE_CLUSTER + 1, 0), ESTALE);
}
END_TEST

START_TEST(requests_for_a_shard_that_is_not_here_are_refused)
{
    ck_assert_int_eq(ask(_i, FIXTURE_CLUSTER, 1), EREMCHG);
    ck_assert_int_eq(ask(_i, FIXTURE_CLUSTER, 100000), EREMCHG);
    ck_assert_int_eq(ask(_i, FIXTURE_CLUSTER, UINT32_MAX), EREMCHG);
    ck_assert_int_ne(ask(_i, FIXTURE_CLUSTER, 0), EREMCHG);
}
END_TEST

START_TEST(reads_out_of_range_are_refused)
{
    Gabion__GetAttrRequest attr = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__LookupRequest lookup = GABION__LOOKUP_REQUEST__INIT;
    Gabion__ReadDirRequest dir_request = GABION__READ_DIR_REQUEST__INIT;
    Gabion__GetLayoutRequest layout = GABION__GET_LAYOUT_REQUEST__INIT;
    static uint8_t long_name[256] = { 'a' };
    const struct {
        const struct rpc_method *method;
        const ProtobufCMessage *request;
    } bad[] = {
        { &rpc_meta_get_attr, &attr.base },
        { &rpc_meta_lookup, &lookup.base },
        { &rpc_meta_read_dir, &dir_request.base },
        { &rpc_meta_get_layout, &layout.base },
    };

    attr.cluster = lookup.cluster = FIXTURE_CLUSTER;
    dir_request.cluster = layout.cluster = FIXTURE_CLUSTER;
    attr.ino = UINT64_MAX;
    lookup.parent = 1;
    lookup.name = (ProtobufCBinaryData){ 256, long_name };
    dir_request.ino = 1; /* limit 0 */
    layout.ino = 1;
    layout.limit = 1;
    layout.offset = UINT64_MAX;
    for (unsigned i = 0; i < sizeof bad / sizeof *bad; i++) {
        ck_assert_int_eq(reply_error(bad[i].method, bad[i].request), EINVAL);
    }
}
END_TEST

/* A Submit of these ops is refused as a whole. */
static void refused(Gabion__Op **ops, size_t n, int error)
{
    Gabion__SubmitReply *reply = fixture_submit(ops, n);

    ck_assert_int_eq(reply->error, error);
    ck_assert_str_ne(reply->detail, "");
    ck_assert_uint_eq(reply->n_result, 0);
    free_reply(reply);
}

START_TEST(ops_that_a_mount_may_not_send_are_refused)
{
    struct mount mount = mount_open();
    struct mount other = mount_open();
    static Gabion__Op *many[SHARD_OPS_MAX + 1];
    struct op_box box[2];
    Gabion__Op *two[2] = { &box[0].op, &box[1].op };

    op_create(&box[0], mount.session, 3, "a", mount.next_ino);
    op_create(&box[1], other.session, 3, "b", other.next_ino);
    refused(two, 2, EINVAL); /* of two sessions */
    op_open(&box[1]);
    refused(two, 2, EINVAL); /* OpenSession among others */
    op_create(&box[0], 0, 3, "a", mount.next_ino);
    refused(two, 1, EINVAL); /* of no session */
    op_init(&box[0], mount.session, 3);
    refused(two, 1, EINVAL); /* nothing in it */
    op_close(&box[0], mount.session, 3);
    box[0].body.close.expired = true;
    refused(two, 1, EINVAL); /* not the mount's to say */
    op_init(&box[0], mount.session, 3);
    gabion__reap_orphans__init(&box[0].body.reap);
    box[0].op.body_case = GABION__OP__BODY_REAP_ORPHANS;
    box[0].op.reap_orphans = &box[0].body.reap;
    refused(two, 1, EINVAL);
    op_create(&box[0], mount.session, 3, "a/b", mount.next_ino);
    refused(two, 1, EINVAL); /* no such name */
    op_create(&box[0], 999999, 3, "a", mount.next_ino);
    refused(two, 1, ESTALE); /* unknown session */
    op_create(&box[0], mount.session, 3, "a", mount.next_ino);
    for (unsigned i = 0; i <= SHARD_OPS_MAX; i++) {
        many[i] = &box[0].op;
    }
    refused(many, SHARD_OPS_MAX + 1, EINVAL);
    (void)mount_create(&mount, "a");
}
END_TEST

START_TEST(refused_requests_are_logged_once)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    char text[4096] = "";
    int saved = dup(STDERR_FILENO);
    FILE *log = tmpfile();
    const char *found;

    ck_assert_ptr_nonnull(log);
    (void)dup2(fileno(log), STDERR_FILENO);
    request.cluster = FIXTURE_CLUSTER;
    for (unsigned i = 0; i < 3; i++) { /* inode 0 is none */
        free_reply(fixture_call(&rpc_meta_get_attr, &request.base));
    }
    (void)dup2(saved, STDERR_FILENO);
    (void)close(saved);
    rewind(log);
    ck_assert_uint_gt(fread(text, 1, sizeof text - 1, log), 0);
    (void)fclose(log);
    found = strstr(text, "request refused");
    ck_assert_ptr_nonnull(found);
    ck_assert_ptr_null(strstr(found + 1, "request refused"));
}
END_TEST

START_TEST(a_submit_without_ops_is_answered)
{
    struct mount mount = mount_open();
    Gabion__SubmitReply *reply;

    (void)mount_create(&mount, "a");
    reply = fixture_submit(NULL, 0);
    ck_assert_int_eq(reply->error, 0);
    free_reply(reply);
}
END_TEST

static Gabion__CheckShardReply *ask_check(uint64_t check)
{
    Gabion__CheckShardRequest request = GABION__CHECK_SHARD_REQUEST__INIT;

    request.cluster = FIXTURE_CLUSTER;
    request.check = check;
    return fixture_call(&rpc_meta_check_shard, &request.base);
}

/* Begin a check and wait until it is done. */
static Gabion__CheckShardReply *check_shard(void)
{
    int64_t deadline_ms = clock_mono_ms() + 20000;
    Gabion__CheckShardReply *reply = ask_check(0);

    while (reply->error == 0 && !reply->done) {
        uint64_t check = reply->check;

        ck_assert_uint_ne(check, 0);
        ck_assert(look_again(deadline_ms));
        free_reply(reply);
        reply = ask_check(check);
    }
    return reply;
}

START_TEST(the_database_is_checked_on_request)
{
    struct mount mount = mount_open();
    Gabion__CheckShardReply *reply = ask_check(7);
    uint64_t check;
    sqlite3 *sqlite;

    ck_assert_msg(reply->error == ESTALE, "there is no check yet");
    free_reply(reply);
    (void)mount_create(&mount, "a");
    reply = check_shard();
    ck_assert_int_eq(reply->error, 0);
    ck_assert_uint_eq(reply->n_findings, 0);
    check = reply->check;
    free_reply(reply);

    ck_assert_int_eq(sqlite3_open(fixture.path, &sqlite), SQLITE_OK);
    (void)sqlite3_busy_timeout(sqlite, 10000);
    ck_assert_int_eq(sqlite3_exec(sqlite,
                                  "UPDATE inode SET n_xattrs = 5 WHERE ino > 1",
                                  NULL, NULL, NULL),
                     SQLITE_OK);
    (void)sqlite3_close(sqlite);
    reply = ask_check(check);
    ck_assert_msg(reply->done && reply->n_findings == 0, "the result is kept");
    free_reply(reply);
    reply = check_shard();
    ck_assert_uint_eq(reply->check, check + 1);
    ck_assert_uint_eq(reply->n_findings, 1);
    ck_assert_ptr_nonnull(strstr(reply->finding[0], "n_xattrs 5, counted 0"));
    free_reply(reply);
}
END_TEST

static Gabion__ListCrossingsReply *ask_list(uint64_t listing, uint64_t after)
{
    Gabion__ListCrossingsRequest request = GABION__LIST_CROSSINGS_REQUEST__INIT;

    request.cluster = FIXTURE_CLUSTER;
    request.listing = listing;
    request.after = after;
    return fixture_call(&rpc_meta_list_crossings, &request.base);
}

/* The first page of a list, which is begun if there is none. */
static Gabion__ListCrossingsReply *wait_for_list(uint64_t listing)
{
    int64_t deadline_ms = clock_mono_ms() + 20000;
    Gabion__ListCrossingsReply *reply = ask_list(listing, 0);

    while (reply->error == 0 && !reply->done) {
        ck_assert(look_again(deadline_ms));
        free_reply(reply);
        reply = ask_list(listing, 0);
    }
    return reply;
}

START_TEST(what_leads_to_other_shards_is_listed_on_request)
{
    struct mount mount = mount_open();
    uint64_t ino = mount_create(&mount, "a");
    Gabion__ListCrossingsReply *reply;
    char sql[64];
    sqlite3 *sqlite;

    (void)snprintf(sql, sizeof sql, "UPDATE inode SET nlink = 2 WHERE ino = %d",
                   (int)ino);
    ck_assert_int_eq(sqlite3_open(fixture.path, &sqlite), SQLITE_OK);
    (void)sqlite3_busy_timeout(sqlite, 10000);
    ck_assert_int_eq(sqlite3_exec(sqlite, sql, NULL, NULL, NULL), SQLITE_OK);
    (void)sqlite3_close(sqlite);
    for (uint64_t listing = 7; listing < 9; listing++) {
        reply = wait_for_list(listing);
        ck_assert_int_eq(reply->error, 0);
        ck_assert_uint_eq(reply->n_inode, 1);
        ck_assert_uint_eq(reply->inode[0]->ino, ino);
        ck_assert_uint_eq(reply->inode[0]->n_names, 1);
        ck_assert_uint_eq(reply->next, 0);
        free_reply(reply);
    }
}
END_TEST

static const struct {
    uint64_t listing;
    uint64_t after;
    int error;
} odd_lists[] = {
    { 0, 0, EINVAL },
    { 7, UINT64_MAX, EINVAL },
    { 7, 1, ESTALE }, /* it has not been begun */
};

START_TEST(a_list_begins_with_its_first_page)
{
    Gabion__ListCrossingsReply *reply =
        ask_list(odd_lists[_i].listing, odd_lists[_i].after);

    ck_assert_int_eq(reply->error, odd_lists[_i].error);
    free_reply(reply);
}
END_TEST

START_TEST(a_list_is_kept_for_who_has_asked_for_it)
{
    Gabion__ListCrossingsReply *reply = ask_list(7, 0);

    free_reply(reply);
    for (unsigned i = 0; i < 20; i++) {
        reply = ask_list(8, 0);
        ck_assert(reply->error == 0 && !reply->done);
        free_reply(reply);
    }
    free_reply(wait_for_list(7));
    free_reply(wait_for_list(8));
}
END_TEST

START_TEST(a_full_node_takes_only_what_takes_away)
{
    struct mount mount = mount_open();
    uint64_t ino = mount_create(&mount, "a");
    struct op_box box;

    (void)mount_create(&mount, "b");
    fixture_stop();
    fixture.reserve = INT64_MAX;
    fixture_start();

    op_create(&box, mount.session, ++mount.sequence, "c", mount.next_ino);
    ck_assert_int_eq(fixture_submit_op(&box, NULL), -ENOSPC);
    op_commit(&box, mount.session, ++mount.sequence, ino,
              &(struct object_id){ mount.session, 1 });
    ck_assert_int_eq(fixture_submit_op(&box, NULL), -ENOSPC);
    ck_assert_int_eq(fixture_get_attr(ino), 0);
    mount_unlink(&mount, "b");
    (void)mount_open();

    fixture_stop();
    fixture.reserve = 0;
    fixture_start();
    (void)mount_create(&mount, "c");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_service");
    TCase *tcase = tcase_create("meta_service");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 60);
    /* First, as without forks the others use up its message. */
    tcase_add_test(tcase, refused_requests_are_logged_once);
    tcase_add_loop_test(tcase, requests_for_another_cluster_are_refused, 0,
                        N_METHODS);
    tcase_add_loop_test(
        tcase, requests_for_a_shard_that_is_not_here_are_refused, 0, N_METHODS);
    tcase_add_test(tcase, a_shard_serves_at_the_floor_whatever_the_map_says);
    tcase_add_test(tcase,
                   a_mount_below_the_floor_loses_its_session_and_gets_no_other);
    tcase_add_test(tcase, names_and_attributes_can_be_written_and_read);
    tcase_add_test(tcase, symlinks_and_xattrs_can_be_written_and_read);
    tcase_add_test(tcase, committed_extents_are_in_the_layout);
    tcase_add_test(tcase, a_layout_reply_of_inline_bytes_stays_below_4_mib);
    tcase_add_test(tcase, a_reply_lists_no_more_entries_than_the_limit);
    tcase_add_test(tcase, the_database_is_checked_on_request);
    tcase_add_test(tcase, what_leads_to_other_shards_is_listed_on_request);
    tcase_add_loop_test(tcase, a_list_begins_with_its_first_page, 0,
                        (int)(sizeof odd_lists / sizeof odd_lists[0]));
    tcase_add_test(tcase, a_list_is_kept_for_who_has_asked_for_it);
    tcase_add_test(tcase, reads_out_of_range_are_refused);
    tcase_add_test(tcase, ops_that_a_mount_may_not_send_are_refused);
    tcase_add_test(tcase, a_submit_without_ops_is_answered);
    tcase_add_test(tcase, a_full_node_takes_only_what_takes_away);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
