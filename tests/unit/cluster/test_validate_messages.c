/* Form checks of what carries ops and answers, and of random bytes, which never
 * do harm. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "common/object/ec.h"
#include "proto/wire.h"
#include "tests/lib/valid_op.h"
#include "tests/run_suite.h"

START_TEST(objects_are_judged_by_their_shard)
{
    Gabion__JudgeObjectsRequest request = GABION__JUDGE_OBJECTS_REQUEST__INIT;
    Gabion__JudgeObjectsReply reply;
    Gabion__HeldObject object = GABION__HELD_OBJECT__INIT;
    Gabion__HeldObject *objects[CLASSIFY_OBJECTS_MAX + 1];
    const struct object_id id = { 1, object_serial(3, 1) };
    uint8_t bytes[OBJECT_ID_SIZE];
    uint32_t verdict = OBJECT_REFUSED;

    object_id_encode(&id, bytes);
    object.id = (ProtobufCBinaryData){ sizeof bytes, bytes };
    for (size_t i = 0; i <= CLASSIFY_OBJECTS_MAX; i++) {
        objects[i] = &object;
    }
    request.shard = 3;
    request.object = objects;
    ck_assert_int_eq(validate_classify_request(&request, NULL), -EINVAL);
    request.n_object = CLASSIFY_OBJECTS_MAX;
    ck_assert_int_eq(validate_classify_request(&request, NULL), 0);
    request.n_object++;
    ck_assert_int_eq(validate_classify_request(&request, NULL), -EINVAL);
    request.n_object = 1;
    request.shard = 2;
    ck_assert_int_eq(validate_classify_request(&request, NULL), -EINVAL);
    request.shard = 3;
    object.damaged = EC_BLOCKS_MAX + 1;
    ck_assert_int_eq(validate_classify_request(&request, NULL), -EINVAL);

    gabion__judge_objects_reply__init(&reply);
    reply.n_verdict = 1;
    reply.verdict = &verdict;
    ck_assert_int_eq(validate_classify_reply(&reply, 1, NULL), 0);
    ck_assert_int_eq(validate_classify_reply(&reply, 2, NULL), -EINVAL);
    verdict++;
    ck_assert_int_eq(validate_classify_reply(&reply, 1, NULL), -EINVAL);
    verdict = 0;
    ck_assert_int_eq(validate_classify_reply(&reply, 1, NULL), -EINVAL);
}
END_TEST

START_TEST(lists_of_objects_go_on)
{
    Gabion__ListObjectsReply reply;
    Gabion__ObjectInfo object = GABION__OBJECT_INFO__INIT;
    Gabion__ObjectInfo *objects[2] = { &object, &object };
    const struct object_id id = { 1, 2 };
    const struct object_id before = { 1, 1 };
    protobuf_c_boolean marked[2] = { 0 };
    uint8_t bytes[OBJECT_ID_SIZE];

    gabion__list_objects_reply__init(&reply);
    ck_assert_int_eq(validate_objects_list(&reply, NULL, NULL), -EINVAL);
    reply.end = true;
    ck_assert_int_eq(validate_objects_list(&reply, NULL, NULL), 0);
    object_id_encode(&id, bytes);
    object.id = (ProtobufCBinaryData){ sizeof bytes, bytes };
    object.size = object.k = 1;
    object.unit = 4096;
    reply.end = false;
    reply.object = objects;
    reply.marked = marked;
    reply.n_object = reply.n_marked = 1;
    ck_assert_int_eq(validate_objects_list(&reply, &before, NULL), 0);
    ck_assert_int_eq(validate_objects_list(&reply, &id, NULL), -EINVAL);
    reply.n_marked = 0;
    ck_assert_int_eq(validate_objects_list(&reply, &before, NULL), -EINVAL);
    reply.n_object = reply.n_marked = 2;
    ck_assert_int_eq(validate_objects_list(&reply, &before, NULL), -EINVAL);
}
END_TEST

START_TEST(found_names_are_names_and_go_on)
{
    Gabion__FindNamesRequest request = GABION__FIND_NAMES_REQUEST__INIT;
    Gabion__FindNamesReply reply;
    Gabion__FoundName name = GABION__FOUND_NAME__INIT;
    Gabion__FoundName *names = &name;

    gabion__find_names_reply__init(&reply);
    request.parent = 7;
    reply.parent = 6;
    ck_assert_int_eq(validate_found_names(&request, &reply, NULL), -EINVAL);
    reply.parent = 7;
    ck_assert_int_eq(validate_found_names(&request, &reply, NULL), 0);
    reply.found = &names;
    reply.n_found = 1;
    name.ino = name.parent = 7;
    name.name = text("a/b");
    ck_assert_int_eq(validate_found_names(&request, &reply, NULL), -EINVAL);
    name.name = text("a");
    ck_assert_int_eq(validate_found_names(&request, &reply, NULL), 0);
    name.ino = 0;
    ck_assert_int_eq(validate_found_names(&request, &reply, NULL), -EINVAL);
}
END_TEST

START_TEST(found_extents_are_of_what_was_asked_for)
{
    Gabion__FindExtentsRequest request = GABION__FIND_EXTENTS_REQUEST__INIT;
    Gabion__FindExtentsReply reply;
    Gabion__FoundExtent extent = GABION__FOUND_EXTENT__INIT;
    Gabion__FoundExtent *extents = &extent;

    gabion__find_extents_reply__init(&reply);
    request.n_object = 1;
    request.ino = 7;
    request.offset = 5;
    reply.ino = 7;
    reply.offset = 5;
    ck_assert_int_eq(validate_found_extents(&request, &reply, NULL), -EINVAL);
    reply.offset = 6;
    ck_assert_int_eq(validate_found_extents(&request, &reply, NULL), 0);
    reply.extent = &extents;
    reply.n_extent = 1;
    extent.ino = 7;
    extent.length = 1;
    ck_assert_int_eq(validate_found_extents(&request, &reply, NULL), 0);
    extent.object = 1;
    ck_assert_int_eq(validate_found_extents(&request, &reply, NULL), -EINVAL);
    extent.object = 0;
    extent.object_offset = OBJECT_SIZE_MAX;
    ck_assert_int_eq(validate_found_extents(&request, &reply, NULL), -EINVAL);
}
END_TEST

/* ------------------------------------------------------- submit and layout */

START_TEST(no_client_makes_ops_of_shards)
{
    struct valid_op f;
    Gabion__Op *ops[] = { &f.op };
    Gabion__SubmitRequest request;

    valid_op_init(&f, (Gabion__Op__BodyCase)_i);
    gabion__submit_request__init(&request);
    request.n_op = 1;
    request.op = ops;
    ck_assert_int_eq(validate_submit(&request, NULL), -EINVAL);
}
END_TEST

START_TEST(a_shard_asks_in_a_form_of_its_own)
{
    struct valid_op f;
    Gabion__TxnRequest request;
    Gabion__TxnPeek peek;

    valid_op_init(&f, GABION__OP__BODY_TXN_PREPARE);
    gabion__txn_request__init(&request);
    ck_assert_int_eq(validate_txn_request(&request, NULL), -EINVAL);
    request.body_case = GABION__TXN_REQUEST__BODY_OP;
    request.op = &f.op;
    ck_assert_int_eq(validate_txn_request(&request, NULL), 0);
    f.prepare.number = 0;
    ck_assert_int_eq(validate_txn_request(&request, NULL), -EINVAL);
    valid_op_init(&f, GABION__OP__BODY_CREATE);
    ck_assert_int_eq(validate_txn_request(&request, NULL), -EINVAL);
    gabion__txn_peek__init(&peek);
    request.body_case = GABION__TXN_REQUEST__BODY_PEEK;
    request.peek = &peek;
    ck_assert_int_eq(validate_txn_request(&request, NULL), 0);
    peek.name = text("..");
    ck_assert_int_eq(validate_txn_request(&request, NULL), -EINVAL);
    peek.name = text("a");
    peek.ino = UINT64_MAX;
    ck_assert_int_eq(validate_txn_request(&request, NULL), -EINVAL);
    request.body_case = GABION__TXN_REQUEST__BODY_STATUS;
    request.status = NULL;
    ck_assert_int_eq(validate_txn_request(&request, NULL), -EINVAL);
}
END_TEST

START_TEST(a_submit_is_of_one_session_in_order)
{
    struct valid_op a;
    struct valid_op b;
    Gabion__Op *ops[] = { &a.op, &b.op };
    Gabion__SubmitRequest request;

    gabion__submit_request__init(&request);
    ck_assert_int_eq(validate_submit(&request, NULL), 0);
    request.n_op = 2;
    request.op = ops;
    valid_op_init(&a, GABION__OP__BODY_LINK);
    valid_op_init(&b, GABION__OP__BODY_UNLINK);
    b.op.sequence = 3;
    ck_assert_int_eq(validate_submit(&request, NULL), 0);
    b.op.sequence = 2;
    ck_assert_int_eq(validate_submit(&request, NULL), -EINVAL);
    b.op.sequence = 3;
    b.op.session = 6;
    ck_assert_int_eq(validate_submit(&request, NULL), -EINVAL);
    b.op.session = 5;
    b.unlink.parent = 0;
    ck_assert_int_eq(validate_submit(&request, NULL), -EINVAL);
}
END_TEST

static void layout_init(struct valid_op *f,
                        Gabion__Attr *attr,
                        Gabion__GetLayoutReply *reply)
{
    valid_op_init(f, GABION__OP__BODY_COMMIT_WRITES);
    gabion__attr__init(attr);
    attr->ino = 7;
    attr->mode = S_IFREG | 0644;
    attr->size = INT64_MAX;
    gabion__get_layout_reply__init(reply);
    reply->attr = attr;
    reply->n_object = 2;
    reply->object = f->objects;
    reply->n_extent = 3;
    reply->extent = f->extents;
    reply->end = true;
}

/* Lists of an answer about two groups, and what is to be said to it. */
static const struct {
    size_t n_replicas;
    size_t n_terms;
    uint64_t replica;
    uint64_t term;
    int32_t error;
    int rc;
} term_replies[] = {
    { 2, 2, 7, INT64_MAX, 0, 0 },
    { 2, 2, 7, 0, 0, 0 },
    { 2, 2, 0, 0, 0, 0 },
    { 2, 2, 0, 1, 0, -EINVAL },
    { 2, 2, 7, (uint64_t)INT64_MAX + 1, 0, -EINVAL },
    { 1, 2, 7, 1, 0, -EINVAL },
    { 2, 1, 7, 1, 0, -EINVAL },
    { 3, 3, 7, 1, 0, -EINVAL },
    { 0, 0, 0, 0, 0, -EINVAL },
    { 0, 0, 0, 0, ESTALE, 0 },
    { 2, 2, 7, 1, ESTALE, -EINVAL },
    { 0, 0, 0, 0, -1, -EINVAL },
    { 0, 0, 0, 0, 4096, -EINVAL },
};

START_TEST(a_term_check_is_answered_group_by_group)
{
    uint64_t replicas[3] = { 9, term_replies[_i].replica, 9 };
    uint64_t terms[3] = { 1, term_replies[_i].term, 1 };
    Gabion__TermCheckReply reply = GABION__TERM_CHECK_REPLY__INIT;

    reply.error = term_replies[_i].error;
    reply.replica = replicas;
    reply.n_replica = term_replies[_i].n_replicas;
    reply.term = terms;
    reply.n_term = term_replies[_i].n_terms;
    ck_assert_int_eq(validate_term_check_reply(&reply, 2, NULL),
                     term_replies[_i].rc);
}
END_TEST

START_TEST(a_term_check_is_of_1024_groups_at_most)
{
    Gabion__TermCheckRequest request = GABION__TERM_CHECK_REQUEST__INIT;

    request.n_group = 1024;
    ck_assert_int_eq(validate_term_check(&request, NULL), 0);
    request.n_group = 1025;
    ck_assert_int_eq(validate_term_check(&request, NULL), -EINVAL);
}
END_TEST

START_TEST(a_layout_is_checked_like_a_commit)
{
    struct valid_op f;
    Gabion__Attr attr;
    Gabion__GetLayoutReply reply;

    layout_init(&f, &attr, &reply);
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), 0);
    f.extent[0].object_offset = 1;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), -EINVAL);
    layout_init(&f, &attr, &reply);
    f.object[1].k = 0;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), -EINVAL);
    layout_init(&f, &attr, &reply);
    attr.ino = 0;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), -EINVAL);
    layout_init(&f, &attr, &reply);
    attr.mode = 0;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), -EINVAL);
    layout_init(&f, &attr, &reply);
    attr.size = UINT64_MAX;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), -EINVAL);
    layout_init(&f, &attr, &reply);
    reply.attr = NULL;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), -EINVAL);
    layout_init(&f, &attr, &reply);
    reply.n_extent = 0;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), 0);
    reply.end = false;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), -EINVAL);
}
END_TEST

START_TEST(an_error_of_a_layout_is_an_errno)
{
    Gabion__GetLayoutReply reply;

    gabion__get_layout_reply__init(&reply);
    reply.error = ENOENT;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), 0);
    reply.error = -ENOENT;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), -EINVAL);
    reply.error = 4096;
    ck_assert_int_eq(validate_layout_reply(&reply, NULL), -EINVAL);
}
END_TEST

/* ------------------------------------------------------------ random bytes */

/* The extents that passed must be safe to use. */
static bool extents_are_safe(Gabion__Extent *const *extents,
                             size_t n,
                             Gabion__ObjectInfo *const *objects,
                             size_t n_objects)
{
    uint64_t end = 0;

    for (size_t i = 0; i < n; i++) {
        const Gabion__Extent *e = extents[i];

        if (e->offset < end || e->object > n_objects ||
            e->offset + e->length > INT64_MAX ||
            e->offset + e->length <= e->offset) {
            return false;
        }
        end = e->offset + e->length;
        if (e->object == 0
                ? e->data.len != e->length
                : e->object_offset + e->length > objects[e->object - 1]->size) {
            return false;
        }
    }
    return true;
}

/* Unpack and validate what may be anything. */
static void try_submit(const uint8_t *bytes, size_t size, unsigned *n_passed)
{
    Gabion__SubmitRequest *request =
        gabion__submit_request__unpack(NULL, size, bytes);

    if (request == NULL) {
        return;
    }
    if (validate_submit(request, NULL) == 0) {
        ++*n_passed;
        for (size_t i = 0; i < request->n_op; i++) {
            const Gabion__CommitWrites *commit = request->op[i]->commit_writes;

            if (request->op[i]->body_case != GABION__OP__BODY_COMMIT_WRITES) {
                continue;
            }
            for (size_t j = 0; j < commit->n_file; j++) {
                ck_assert(extents_are_safe(commit->file[j]->extent,
                                           commit->file[j]->n_extent,
                                           commit->object, commit->n_object));
            }
        }
    }
    gabion__submit_request__free_unpacked(request, NULL);
}

static void try_layout(const uint8_t *bytes, size_t size, unsigned *n_passed)
{
    Gabion__GetLayoutReply *reply =
        gabion__get_layout_reply__unpack(NULL, size, bytes);

    if (reply == NULL) {
        return;
    }
    if (validate_layout_reply(reply, NULL) == 0) {
        ++*n_passed;
        ck_assert(reply->error != 0 ||
                  extents_are_safe(reply->extent, reply->n_extent,
                                   reply->object, reply->n_object));
    }
    gabion__get_layout_reply__free_unpacked(reply, NULL);
}

/* Every truncation, then thousands of random changes of one to four bytes. */
static void mutate(const ProtobufCMessage *message,
                   void (*try)(const uint8_t *bytes,
                               size_t size,
                               unsigned *n_passed))
{
    size_t size = protobuf_c_message_get_packed_size(message);
    uint8_t *good = malloc(size);
    uint8_t *bytes = malloc(size);
    uint32_t state = 1;
    unsigned n_passed = 0;

    ck_assert_uint_eq(protobuf_c_message_pack(message, good), size);
    for (size_t length = 0; length <= size; length++) {
        memcpy(bytes, good, length);
        try(bytes, length, &n_passed);
    }
    ck_assert_uint_ge(n_passed, 1); /* the whole message at least */
    for (int round = 0; round < 20000; round++) {
        memcpy(bytes, good, size);
        for (int change = 0; change <= round % 4; change++) {
            state = state * 1664525 + 1013904223;
            bytes[(state >> 12) % size] = (uint8_t)(state >> 4);
        }
        try(bytes, size, &n_passed);
    }
    free(good);
    free(bytes);
}

START_TEST(mutated_submits_are_refused_or_safe)
{
    struct valid_op f;
    Gabion__Op *ops[] = { &f.op };
    Gabion__SubmitRequest request;

    gabion__submit_request__init(&request);
    valid_op_init(&f, (Gabion__Op__BodyCase)_i);
    f.set_xattr.value.len = 100;
    request.n_op = 1;
    request.op = ops;
    mutate(&request.base, try_submit);
}
END_TEST

START_TEST(mutated_layouts_are_refused_or_safe)
{
    struct valid_op f;
    Gabion__Attr attr;
    Gabion__GetLayoutReply reply;

    layout_init(&f, &attr, &reply);
    mutate(&reply.base, try_layout);
}
END_TEST

#define N(table) ((int)(sizeof(table) / sizeof *(table)))

static const struct {
    uint64_t new_parent, ino, replaces;
    uint32_t type, flags, realm;
    int rc;
} stated_renames[] = {
    { 11, 20, 0, S_IFREG, 1, 0, 0 },
    { 11, 20, 21, S_IFLNK, 0, 0, 0 },
    { 10, 20, 0, S_IFDIR, 0, 0, 0 },
    { 11, 20, 0, S_IFDIR, 0, 0, -EINVAL },  /* needs a cycle check */
    { 10, 20, 21, S_IFDIR, 0, 0, -EINVAL }, /* replaces with a directory */
    { 11, 0, 0, S_IFREG, 0, 0, -EINVAL },   /* states no inode */
    { 11, 20, 0, 0, 0, 0, -EINVAL },        /* states no type */
    { 11, 20, 20, S_IFREG, 0, 0, -EINVAL }, /* replaces itself */
    { 11, 20, 0, S_IFREG, 2, 0, -EINVAL },  /* exchanges */
    { 11, 20, 0, S_IFREG, 0, 1, -EINVAL },  /* an inode of another realm */
};

START_TEST(only_plain_renames_cross_shards_without_planning)
{
    Gabion__CrossShard cross = GABION__CROSS_SHARD__INIT;
    Gabion__Rename body = GABION__RENAME__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.parent = 10;
    body.name = wire_text("old");
    body.new_parent = stated_renames[_i].new_parent;
    body.new_name = wire_text("new");
    body.ino = ino_in_realm(stated_renames[_i].ino, stated_renames[_i].realm);
    body.replaces = stated_renames[_i].replaces;
    body.flags = stated_renames[_i].flags;
    cross.type = stated_renames[_i].type;
    op.session = 1;
    op.sequence = 2;
    op.body_case = GABION__OP__BODY_RENAME;
    op.rename = &body;
    ck_assert_int_eq(validate_op(&op, NULL), 0);
    op.cross_shard = &cross;
    ck_assert_int_eq(validate_op(&op, NULL), stated_renames[_i].rc);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("validate_messages");
    TCase *tcase = tcase_create("validate_messages");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, no_client_makes_ops_of_shards,
                        GABION__OP__BODY_TXN_BEGIN,
                        GABION__OP__BODY_TXN_FORGET + 1);
    tcase_add_test(tcase, a_shard_asks_in_a_form_of_its_own);
    tcase_add_loop_test(tcase, only_plain_renames_cross_shards_without_planning,
                        0, N(stated_renames));
    tcase_add_test(tcase, a_submit_is_of_one_session_in_order);
    tcase_add_test(tcase, objects_are_judged_by_their_shard);
    tcase_add_test(tcase, lists_of_objects_go_on);
    tcase_add_test(tcase, found_extents_are_of_what_was_asked_for);
    tcase_add_test(tcase, found_names_are_names_and_go_on);
    tcase_add_test(tcase, a_layout_is_checked_like_a_commit);
    tcase_add_loop_test(tcase, a_term_check_is_answered_group_by_group, 0,
                        N(term_replies));
    tcase_add_test(tcase, a_term_check_is_of_1024_groups_at_most);
    tcase_add_test(tcase, an_error_of_a_layout_is_an_errno);
    tcase_add_loop_test(tcase, mutated_submits_are_refused_or_safe,
                        GABION__OP__BODY_CREATE, GABION__OP__BODY_SET_MAP + 1);
    tcase_add_loop_test(tcase, mutated_submits_are_refused_or_safe,
                        GABION__OP__BODY_TAKE_LEASE,
                        GABION__OP__BODY_NOTE_READS + 1);
    tcase_add_loop_test(tcase, mutated_submits_are_refused_or_safe,
                        GABION__OP__BODY_LOCK_FILE,
                        GABION__OP__BODY_LOCK_FILE + 1);
    tcase_add_test(tcase, mutated_layouts_are_refused_or_safe);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
