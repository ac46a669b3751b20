/* Form checks of names and ops: each valid one passes, each broken field is
 * refused. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <check.h>

#include "common/object/ec.h"
#include "tests/lib/valid_op.h"
#include "tests/run_suite.h"

static const uint8_t zero_id[16];

/* ------------------------------------------------------------------- names */

START_TEST(names_are_those_of_posix)
{
    static const struct {
        const char *name;
        size_t size;
        int rc;
    } names[] = {
        { "a", 1, 0 },        { "...", 3, 0 },       { ".a", 2, 0 },
        { "..a", 3, 0 },      { "\xff\xfe", 2, 0 },  { " \n", 2, 0 },
        { "", 0, -EINVAL },   { ".", 1, -EINVAL },   { "..", 2, -EINVAL },
        { "/", 1, -EINVAL },  { "a/b", 3, -EINVAL }, { "a\0b", 3, -EINVAL },
        { "\0", 1, -EINVAL },
    };
    ProtobufCBinaryData name;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        name = data_of(names[i].name, names[i].size);
        ck_assert_int_eq(validate_name(&name, NULL), names[i].rc);
    }
    name = many_a(NAME_LENGTH_MAX);
    ck_assert_int_eq(validate_name(&name, NULL), 0);
    name = many_a(NAME_LENGTH_MAX + 1);
    ck_assert_int_eq(validate_name(&name, NULL), -EINVAL);
    name = data_of(NULL, 0);
    ck_assert_int_eq(validate_name(&name, NULL), -EINVAL);
}
END_TEST

START_TEST(block_keys_are_decoded_or_refused)
{
    Gabion__BlockKey key;
    struct block_key decoded;
    struct errmsg msg = { "" };

    gabion__block_key__init(&key);
    key.object = data_of(good_id, 16);
    key.stripe = STRIPES_MAX - 1;
    key.index = 23;
    ck_assert_int_eq(validate_block_key(&key, &decoded, &msg), 0);
    ck_assert_uint_eq(decoded.object.session, 5);
    ck_assert_uint_eq(decoded.object.serial, 1);
    ck_assert_uint_eq(decoded.stripe, STRIPES_MAX - 1);
    ck_assert_uint_eq(decoded.index, 23);
    key.stripe = STRIPES_MAX;
    ck_assert_int_eq(validate_block_key(&key, &decoded, &msg), -EINVAL);
    key.stripe = 0;
    key.index = 24;
    ck_assert_int_eq(validate_block_key(&key, &decoded, &msg), -EINVAL);
    key.index = 0;
    key.object.len = 15;
    ck_assert_int_eq(validate_block_key(&key, &decoded, &msg), -EINVAL);
    key.object = data_of(zero_id, 16);
    ck_assert_int_eq(validate_block_key(&key, &decoded, &msg), -EINVAL);
    ck_assert_int_eq(validate_block_key(NULL, &decoded, &msg), -EINVAL);
    ck_assert_str_ne(msg.text, "");
}
END_TEST

START_TEST(a_map_is_replaced_by_the_next_version)
{
    struct valid_op f;
    struct errmsg msg = { "" };

    valid_op_init(&f, GABION__OP__BODY_SET_MAP);
    ck_assert_msg(validate_op(&f.op, &msg) == 0, "%s", msg.text);
    f.set_map.version = 6;
    ck_assert_int_eq(validate_op(&f.op, &msg), -EINVAL);
    f.set_map.version = 8;
    ck_assert_int_eq(validate_op(&f.op, &msg), -EINVAL);
    f.set_map.version = 7;
    f.set_map.map.len -= 3;
    ck_assert_int_eq(validate_op(&f.op, &msg), -EINVAL);
    f.set_map.map.len = 0;
    ck_assert_int_eq(validate_op(&f.op, &msg), -EINVAL);
}
END_TEST

/* What a shard says to itself of objects that are to be repaired. */
START_TEST(marks_and_settlements_are_checked)
{
    uint8_t id[OBJECT_ID_SIZE] = { [7] = 1, [15] = 1 };
    Gabion__Op op = GABION__OP__INIT;
    Gabion__MarkObjects mark = GABION__MARK_OBJECTS__INIT;
    Gabion__MarkedObject marked = GABION__MARKED_OBJECT__INIT;
    Gabion__MarkedObject *all_marked = &marked;
    Gabion__SettleObjects settle = GABION__SETTLE_OBJECTS__INIT;
    Gabion__SettledObject settled = GABION__SETTLED_OBJECT__INIT;
    Gabion__SettledObject *all_settled = &settled;

    marked.id = settled.id = (ProtobufCBinaryData){ sizeof id, id };
    mark.n_object = settle.n_object = 1;
    mark.object = &all_marked;
    settle.object = &all_settled;
    settle.layout = 1;
    op.body_case = GABION__OP__BODY_MARK_OBJECTS;
    op.mark_objects = &mark;
    ck_assert_int_eq(validate_op(&op, NULL), 0);
    marked.lacking = EC_BLOCKS_MAX + 1;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL);
    marked.lacking = 0;
    marked.id.len--;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL);
    op.body_case = GABION__OP__BODY_SETTLE_OBJECTS;
    op.settle_objects = &settle;
    ck_assert_int_eq(validate_op(&op, NULL), 0);
    settled.id.len--;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL);
    settled.id.len++;
    settle.layout = 0;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL);
}
END_TEST

/* The second piece of an object of 200 bytes: the first is 100 bytes of
 * inode 5.
 */
static const struct {
    uint64_t ino, offset, length;
    uint32_t old;
    uint64_t old_offset;
    int rc;
} seconds[] = {
    { 5, 100, 100, 0, 0, 0 },
    { 6, 0, 100, 0, 0, 0 },
    { 5, 300, 100, 0, OBJECT_SIZE_MAX - 100, 0 },
    { 5, 99, 100, 0, 0, -EINVAL },  /* overlaps */
    { 4, 500, 100, 0, 0, -EINVAL }, /* goes back */
    { 0, 500, 100, 0, 0, -EINVAL },
    { 5, 100, 99, 0, 0, -EINVAL }, /* less than the object */
    { 5, 100, 0, 0, 0, -EINVAL },
    { 5, 100, 100, 1, 0, -EINVAL }, /* of an object that is not named */
    { 5, 100, 100, 0, OBJECT_SIZE_MAX - 99, -EINVAL },
    { 5, INT64_MAX, 100, 0, 0, -EINVAL },
};

START_TEST(pieces_that_are_moved_make_up_the_object)
{
    uint8_t id[OBJECT_ID_SIZE] = { [7] = 1, [15] = 1 };
    ProtobufCBinaryData old = { sizeof id, id };
    Gabion__Op op = GABION__OP__INIT;
    Gabion__MoveExtents body = GABION__MOVE_EXTENTS__INIT;
    Gabion__ObjectInfo object = GABION__OBJECT_INFO__INIT;
    Gabion__MovedPiece pieces[2] = { GABION__MOVED_PIECE__INIT,
                                     GABION__MOVED_PIECE__INIT };
    Gabion__MovedPiece *pointers[2] = { &pieces[0], &pieces[1] };

    op.body_case = GABION__OP__BODY_MOVE_EXTENTS;
    op.move_extents = &body;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL); /* to nowhere */
    object.id = old;
    object.size = 200;
    object.k = 4;
    object.m = 2;
    object.unit = 262144;
    pieces[0].ino = 5;
    pieces[0].length = 100;
    pieces[1].ino = seconds[_i].ino;
    pieces[1].offset = seconds[_i].offset;
    pieces[1].length = seconds[_i].length;
    pieces[1].old = seconds[_i].old;
    pieces[1].old_offset = seconds[_i].old_offset;
    body.object = &object;
    body.n_old = 1;
    body.old = &old;
    body.n_piece = 2;
    body.piece = pointers;
    ck_assert_int_eq(validate_op(&op, NULL), seconds[_i].rc);
    old.len--;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL);
}
END_TEST

START_TEST(claims_and_settled_files_have_numbers)
{
    Gabion__Op op = GABION__OP__INIT;
    Gabion__ClaimObject claim = GABION__CLAIM_OBJECT__INIT;
    Gabion__SettleFiles settle = GABION__SETTLE_FILES__INIT;
    Gabion__NotedFile file = GABION__NOTED_FILE__INIT;
    Gabion__NotedFile *files = &file;

    op.body_case = GABION__OP__BODY_CLAIM_OBJECT;
    op.claim_object = &claim;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL);
    claim.number = 1;
    ck_assert_int_eq(validate_op(&op, NULL), 0);
    claim.number = (uint64_t)1 << OBJECT_SHARD_SHIFT;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL);
    op.body_case = GABION__OP__BODY_SETTLE_FILES;
    op.settle_files = &settle;
    settle.n_file = 1;
    settle.file = &files;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL);
    file.ino = 1;
    ck_assert_int_eq(validate_op(&op, NULL), 0);
}
END_TEST

START_TEST(a_pass_has_a_number)
{
    Gabion__Op op = GABION__OP__INIT;
    Gabion__SetLayout body = GABION__SET_LAYOUT__INIT;

    op.body_case = GABION__OP__BODY_SET_LAYOUT;
    op.set_layout = &body;
    ck_assert_int_eq(validate_op(&op, NULL), -EINVAL);
    body.pass = 1;
    ck_assert_int_eq(validate_op(&op, NULL), 0);
}
END_TEST

START_TEST(every_kind_of_op_has_a_valid_form)
{
    struct valid_op f;
    struct errmsg msg = { "" };

    valid_op_init(&f, (Gabion__Op__BodyCase)_i);
    ck_assert_msg(validate_op(&f.op, &msg) == 0, "%s", msg.text);
}
END_TEST

/* Each breaks one thing of a valid op of its kind. */
#define BREAK(name, statement)           \
    static void name(struct valid_op *f) \
    {                                    \
        statement;                       \
    }

BREAK(no_body, f->op.body_case = GABION__OP__BODY__NOT_SET)
BREAK(null_body, f->op.create = NULL)
BREAK(unknown_body, f->op.body_case = (Gabion__Op__BodyCase)99)
BREAK(no_sequence, f->op.sequence = 0)
BREAK(acked_itself, f->op.acked = 2)
BREAK(create_parent_0, f->create.parent = 0)
BREAK(create_parent_big, f->create.parent = (uint64_t)1 << 63)
BREAK(create_name, f->create.name = text("a/b"))
BREAK(create_ino_0, f->create.ino = 0)
BREAK(create_no_type, f->create.mode = 0644)
BREAK(create_two_types, f->create.mode = S_IFMT | 0644)
BREAK(create_high_bits, f->create.mode |= 1u << 16)
BREAK(create_umask, f->create.umask = 01000)
BREAK(create_uid, f->create.uid = UINT32_MAX)
BREAK(create_gid, f->create.gid = UINT32_MAX)
BREAK(create_rdev, f->create.rdev = 5)
BREAK(create_target, f->create.target = text("x"))
BREAK(symlink_no_target, f->create.mode = S_IFLNK | 0777)
BREAK(symlink_long, f->create.mode = S_IFLNK | 0777;
      f->create.target = many_a(SYMLINK_LENGTH_MAX + 1))
BREAK(symlink_nul, f->create.mode = S_IFLNK | 0777;
      f->create.target = data_of("a\0b", 3))
BREAK(link_ino, f->link.ino = (uint64_t)INT64_MAX + 1)
BREAK(link_parent, f->link.parent = 0)
BREAK(link_name, f->link.name = text(""))
BREAK(unlink_parent, f->unlink.parent = 0)
BREAK(unlink_name, f->unlink.name = text(".."))
BREAK(rename_parent, f->rename.parent = 0)
BREAK(rename_name, f->rename.name = text("."))
BREAK(rename_new_parent, f->rename.new_parent = 0)
BREAK(rename_new_name, f->rename.new_name = text("/"))
BREAK(rename_flags, f->rename.flags = 3)
BREAK(attr_ino, f->set_attr.ino = 0)
BREAK(attr_valid, f->set_attr.valid = 128)
BREAK(attr_policy_k, f->set_attr.policy = 17 << 8)
BREAK(attr_policy_m, f->set_attr.policy = 1 << 8 | 9)
BREAK(attr_policy_0, f->set_attr.policy = 1)
BREAK(attr_mode, f->set_attr.mode = 010000)
BREAK(attr_uid, f->set_attr.uid = UINT32_MAX)
BREAK(attr_gid, f->set_attr.gid = UINT32_MAX)
BREAK(attr_size, f->set_attr.size = (uint64_t)INT64_MAX + 1)
BREAK(xattr_ino, f->set_xattr.ino = 0)
BREAK(xattr_name, f->set_xattr.name = text(""))
BREAK(xattr_name_long, f->set_xattr.name = many_a(NAME_LENGTH_MAX + 1))
BREAK(xattr_name_nul, f->set_xattr.name = data_of("a\0", 2))
BREAK(xattr_value, f->set_xattr.value = many_a(XATTR_VALUE_MAX + 1))
BREAK(xattr_flags, f->set_xattr.flags = 3)
BREAK(remove_ino, f->remove_xattr.ino = 0)
BREAK(remove_name, f->remove_xattr.name = text(""))
BREAK(file_set_ino, f->file_set.ino = 8)
BREAK(file_set_size, f->file_set.valid = 8)
BREAK(file_set_mtime, f->file_set.valid = 32)
BREAK(file_set_mode, f->file_set.mode = 010000)
BREAK(object_id_short, f->object[1].id.len = 15)
BREAK(object_id_zero, f->object[1].id = data_of(zero_id, 16))
BREAK(object_empty, f->object[0].size = 0)
BREAK(object_big, f->object[0].size = OBJECT_SIZE_MAX + 1)
BREAK(object_k0, f->object[0].k = 0)
BREAK(object_k17, f->object[0].k = 17)
BREAK(object_m9, f->object[0].m = 9)
BREAK(object_huge_code, f->object[0].k = UINT32_MAX; f->object[0].m = 5)
BREAK(object_unit_0, f->object[0].unit = 0)
BREAK(object_unit_odd, f->object[0].unit = 4095)
BREAK(object_unit_big, f->object[0].unit = (1 << 20) + 4096)
BREAK(object_missing, f->object[0].missing = 0x40)
BREAK(object_layout, f->object[1].missing = 1)
BREAK(file_ino, f->file.ino = 0)
BREAK(file_end, f->file.end = (uint64_t)1 << 63)
BREAK(extent_empty, f->extent[0].length = 0)
BREAK(extent_of_no_object, f->extent[0].object = 3)
BREAK(extent_past_object, f->extent[0].object_offset = 1)
BREAK(extent_far_past_object, f->extent[0].object_offset = UINT64_MAX - 5)
BREAK(extent_long, f->extent[2].length = 101)
BREAK(extent_wraps, f->extent[2].offset = UINT64_MAX - 50)
BREAK(extent_past_files, f->extent[2].offset = INT64_MAX - 99)
BREAK(extent_overlaps, f->extent[1].offset--)
BREAK(extent_goes_back, f->extent[2].offset = 0)
BREAK(extent_both, f->extent[0].data = many_a(5))
BREAK(inline_short, f->extent[1].data = many_a(9))
BREAK(inline_long, f->extent[1].length = 16385;
      f->extent[1].data = many_a(16385))
BREAK(inline_offset, f->extent[1].object_offset = 1)
BREAK(allocate_ino, f->allocate.ino = 0)
BREAK(allocate_nothing, f->allocate.length = 0)
BREAK(allocate_far, f->allocate.offset = 1)
BREAK(allocate_wraps, f->allocate.offset = UINT64_MAX)
BREAK(allocate_how_0, f->allocate.how = 0)
BREAK(allocate_how_6, f->allocate.how = 6)
BREAK(clone_source, f->clone.source = 0)
BREAK(clone_ino, f->clone.ino = 0)
BREAK(clone_nothing, f->clone.length = 0)
BREAK(clone_far, f->clone.offset++)
BREAK(clone_source_far, f->clone.source_offset = INT64_MAX - 4)
BREAK(host_newline, f->open.host = (char *)(uintptr_t) "a\nerror forged")
BREAK(host_quote, f->open.host = (char *)(uintptr_t) "a\" b=\"")
BREAK(host_space, f->open.host = (char *)(uintptr_t) "a b")
BREAK(host_binary, f->open.host = (char *)(uintptr_t) "a\x80")
BREAK(reserve_none, f->reserve.count = 0)
BREAK(reserve_many, f->reserve.count = 1048577)
BREAK(reap_0, f->inodes[1] = 0)
BREAK(take_0, f->take.ino = 0)
BREAK(give_0, f->inodes[0] = 0)
BREAK(give_many, f->give.n_ino = GIVE_LEASES_MAX + 1)
BREAK(reads_0, f->inodes[0] = 0)
BREAK(reads_many, f->reads.n_ino = f->reads.n_atime_ns = NOTE_READS_MAX + 1)
BREAK(reads_uneven, f->reads.n_atime_ns--)
BREAK(lock_0, f->lock.ino = 0)
BREAK(lock_type, f->lock.type = 3)
BREAK(lock_backwards, f->lock.first = f->lock.last + 1)
BREAK(lock_far, f->lock.last = UINT64_MAX)
BREAK(forget_short, f->ids[1].len = 3)
BREAK(begin_no_parts, f->begin.n_shard = 0)
BREAK(begin_many_parts, f->begin.n_shard = TXN_PARTS_MAX + 1)
BREAK(begin_last, f->begin.last = 2)
BREAK(begin_error, f->begin.error = 5000)
BREAK(begin_create, f->create.parent = 0)
BREAK(step_kind, f->step[0].kind = 8)
BREAK(step_kind_0, f->step[0].kind = 0)
BREAK(step_ino, f->step[0].ino = 0)
BREAK(step_place, f->step[0].place = TXN_RESULTS_MAX + 1)
BREAK(step_name, f->step[0].name = text("a/b"))
BREAK(step_old_ino, f->step[0].old_ino = UINT64_MAX)
BREAK(step_new_ino, f->step[0].new_ino = UINT64_MAX)
BREAK(step_new_type, f->step[0].new_type = 0)
BREAK(step_new_mode, f->step[0].new_type = S_IFREG | 1)
BREAK(step_refuse, f->step[0].refuse = 5000)
BREAK(step_no_inode, f->step[1].inode = NULL)
BREAK(step_no_attr, f->new_inode.attr = NULL)
BREAK(step_other_ino, f->new_attr.ino = 8)
BREAK(step_attr, f->new_attr.mode = 0)
BREAK(step_acl, f->new_inode.default_acl = many_a(XATTR_VALUE_MAX + 1))
BREAK(step_parent, f->step[1].kind = TXN_STEP_MOVE;
      f->step[1].parent = UINT64_MAX)
BREAK(step_moves, f->step[1].kind = TXN_STEP_MOVES)
BREAK(steps_many, f->prepare.n_step = TXN_STEPS_MAX + 1)
BREAK(prepare_number, f->prepare.number = 0; f->prepare.low = 0)
BREAK(prepare_part, f->prepare.part = TXN_PARTS_MAX)
BREAK(prepare_low, f->prepare.low = 10)
BREAK(commit_number, f->txn_commit.number = 0)
BREAK(commit_places, f->txn_commit.n_place = 0)
BREAK(commit_place_0, f->places[0] = 0)
BREAK(commit_place, f->places[0] = TXN_RESULTS_MAX + 1)
BREAK(commit_attr, f->new_attr.mode = 0)
BREAK(abort_error, f->abort.error = 5000)
BREAK(finish_number, f->finish.number = 0)
BREAK(finish_part, f->finish.part = TXN_PARTS_MAX)
BREAK(txn_forget_number, f->txn_forget.number = 0)

static const struct {
    Gabion__Op__BodyCase body;
    void (*breaks)(struct valid_op *f);
} broken[] = {
    { GABION__OP__BODY_CREATE, no_body },
    { GABION__OP__BODY_CREATE, null_body },
    { GABION__OP__BODY_CREATE, unknown_body },
    { GABION__OP__BODY_CREATE, no_sequence },
    { GABION__OP__BODY_CREATE, acked_itself },
    { GABION__OP__BODY_CREATE, create_parent_0 },
    { GABION__OP__BODY_CREATE, create_parent_big },
    { GABION__OP__BODY_CREATE, create_name },
    { GABION__OP__BODY_CREATE, create_ino_0 },
    { GABION__OP__BODY_CREATE, create_no_type },
    { GABION__OP__BODY_CREATE, create_two_types },
    { GABION__OP__BODY_CREATE, create_high_bits },
    { GABION__OP__BODY_CREATE, create_umask },
    { GABION__OP__BODY_CREATE, create_uid },
    { GABION__OP__BODY_CREATE, create_gid },
    { GABION__OP__BODY_CREATE, create_rdev },
    { GABION__OP__BODY_CREATE, create_target },
    { GABION__OP__BODY_CREATE, symlink_no_target },
    { GABION__OP__BODY_CREATE, symlink_long },
    { GABION__OP__BODY_CREATE, symlink_nul },
    { GABION__OP__BODY_LINK, link_ino },
    { GABION__OP__BODY_LINK, link_parent },
    { GABION__OP__BODY_LINK, link_name },
    { GABION__OP__BODY_UNLINK, unlink_parent },
    { GABION__OP__BODY_UNLINK, unlink_name },
    { GABION__OP__BODY_RENAME, rename_parent },
    { GABION__OP__BODY_RENAME, rename_name },
    { GABION__OP__BODY_RENAME, rename_new_parent },
    { GABION__OP__BODY_RENAME, rename_new_name },
    { GABION__OP__BODY_RENAME, rename_flags },
    { GABION__OP__BODY_SET_ATTR, attr_ino },
    { GABION__OP__BODY_SET_ATTR, attr_valid },
    { GABION__OP__BODY_SET_ATTR, attr_policy_k },
    { GABION__OP__BODY_SET_ATTR, attr_policy_m },
    { GABION__OP__BODY_SET_ATTR, attr_policy_0 },
    { GABION__OP__BODY_SET_ATTR, attr_mode },
    { GABION__OP__BODY_SET_ATTR, attr_uid },
    { GABION__OP__BODY_SET_ATTR, attr_gid },
    { GABION__OP__BODY_SET_ATTR, attr_size },
    { GABION__OP__BODY_SET_XATTR, xattr_ino },
    { GABION__OP__BODY_SET_XATTR, xattr_name },
    { GABION__OP__BODY_SET_XATTR, xattr_name_long },
    { GABION__OP__BODY_SET_XATTR, xattr_name_nul },
    { GABION__OP__BODY_SET_XATTR, xattr_value },
    { GABION__OP__BODY_SET_XATTR, xattr_flags },
    { GABION__OP__BODY_REMOVE_XATTR, remove_ino },
    { GABION__OP__BODY_REMOVE_XATTR, remove_name },
    { GABION__OP__BODY_COMMIT_WRITES, file_set_ino },
    { GABION__OP__BODY_COMMIT_WRITES, file_set_size },
    { GABION__OP__BODY_COMMIT_WRITES, file_set_mtime },
    { GABION__OP__BODY_COMMIT_WRITES, file_set_mode },
    { GABION__OP__BODY_COMMIT_WRITES, object_id_short },
    { GABION__OP__BODY_COMMIT_WRITES, object_id_zero },
    { GABION__OP__BODY_COMMIT_WRITES, object_empty },
    { GABION__OP__BODY_COMMIT_WRITES, object_big },
    { GABION__OP__BODY_COMMIT_WRITES, object_k0 },
    { GABION__OP__BODY_COMMIT_WRITES, object_k17 },
    { GABION__OP__BODY_COMMIT_WRITES, object_m9 },
    { GABION__OP__BODY_COMMIT_WRITES, object_huge_code },
    { GABION__OP__BODY_COMMIT_WRITES, object_unit_0 },
    { GABION__OP__BODY_COMMIT_WRITES, object_unit_odd },
    { GABION__OP__BODY_COMMIT_WRITES, object_unit_big },
    { GABION__OP__BODY_COMMIT_WRITES, object_missing },
    { GABION__OP__BODY_COMMIT_WRITES, object_layout },
    { GABION__OP__BODY_COMMIT_WRITES, file_ino },
    { GABION__OP__BODY_COMMIT_WRITES, file_end },
    { GABION__OP__BODY_COMMIT_WRITES, extent_empty },
    { GABION__OP__BODY_COMMIT_WRITES, extent_of_no_object },
    { GABION__OP__BODY_COMMIT_WRITES, extent_past_object },
    { GABION__OP__BODY_COMMIT_WRITES, extent_far_past_object },
    { GABION__OP__BODY_COMMIT_WRITES, extent_long },
    { GABION__OP__BODY_COMMIT_WRITES, extent_wraps },
    { GABION__OP__BODY_COMMIT_WRITES, extent_past_files },
    { GABION__OP__BODY_COMMIT_WRITES, extent_overlaps },
    { GABION__OP__BODY_COMMIT_WRITES, extent_goes_back },
    { GABION__OP__BODY_COMMIT_WRITES, extent_both },
    { GABION__OP__BODY_COMMIT_WRITES, inline_short },
    { GABION__OP__BODY_COMMIT_WRITES, inline_long },
    { GABION__OP__BODY_COMMIT_WRITES, inline_offset },
    { GABION__OP__BODY_ALLOCATE, allocate_ino },
    { GABION__OP__BODY_ALLOCATE, allocate_nothing },
    { GABION__OP__BODY_ALLOCATE, allocate_far },
    { GABION__OP__BODY_ALLOCATE, allocate_wraps },
    { GABION__OP__BODY_ALLOCATE, allocate_how_0 },
    { GABION__OP__BODY_ALLOCATE, allocate_how_6 },
    { GABION__OP__BODY_CLONE, clone_source },
    { GABION__OP__BODY_CLONE, clone_ino },
    { GABION__OP__BODY_CLONE, clone_nothing },
    { GABION__OP__BODY_CLONE, clone_far },
    { GABION__OP__BODY_CLONE, clone_source_far },
    { GABION__OP__BODY_OPEN_SESSION, host_newline },
    { GABION__OP__BODY_OPEN_SESSION, host_quote },
    { GABION__OP__BODY_OPEN_SESSION, host_space },
    { GABION__OP__BODY_OPEN_SESSION, host_binary },
    { GABION__OP__BODY_RESERVE_INODES, reserve_none },
    { GABION__OP__BODY_RESERVE_INODES, reserve_many },
    { GABION__OP__BODY_REAP_ORPHANS, reap_0 },
    { GABION__OP__BODY_TAKE_LEASE, take_0 },
    { GABION__OP__BODY_GIVE_LEASES, give_0 },
    { GABION__OP__BODY_GIVE_LEASES, give_many },
    { GABION__OP__BODY_NOTE_READS, reads_0 },
    { GABION__OP__BODY_NOTE_READS, reads_many },
    { GABION__OP__BODY_NOTE_READS, reads_uneven },
    { GABION__OP__BODY_LOCK_FILE, lock_0 },
    { GABION__OP__BODY_LOCK_FILE, lock_type },
    { GABION__OP__BODY_LOCK_FILE, lock_backwards },
    { GABION__OP__BODY_LOCK_FILE, lock_far },
    { GABION__OP__BODY_FORGET_OBJECTS, forget_short },
    { GABION__OP__BODY_TXN_BEGIN, begin_no_parts },
    { GABION__OP__BODY_TXN_BEGIN, begin_many_parts },
    { GABION__OP__BODY_TXN_BEGIN, begin_last },
    { GABION__OP__BODY_TXN_BEGIN, begin_error },
    { GABION__OP__BODY_TXN_BEGIN, begin_create },
    { GABION__OP__BODY_TXN_PREPARE, step_kind },
    { GABION__OP__BODY_TXN_PREPARE, step_kind_0 },
    { GABION__OP__BODY_TXN_PREPARE, step_ino },
    { GABION__OP__BODY_TXN_PREPARE, step_place },
    { GABION__OP__BODY_TXN_PREPARE, step_name },
    { GABION__OP__BODY_TXN_PREPARE, step_old_ino },
    { GABION__OP__BODY_TXN_PREPARE, step_new_ino },
    { GABION__OP__BODY_TXN_PREPARE, step_new_type },
    { GABION__OP__BODY_TXN_PREPARE, step_new_mode },
    { GABION__OP__BODY_TXN_PREPARE, step_refuse },
    { GABION__OP__BODY_TXN_PREPARE, step_no_inode },
    { GABION__OP__BODY_TXN_PREPARE, step_no_attr },
    { GABION__OP__BODY_TXN_PREPARE, step_other_ino },
    { GABION__OP__BODY_TXN_PREPARE, step_attr },
    { GABION__OP__BODY_TXN_PREPARE, step_acl },
    { GABION__OP__BODY_TXN_PREPARE, step_parent },
    { GABION__OP__BODY_TXN_PREPARE, step_moves },
    { GABION__OP__BODY_TXN_PREPARE, steps_many },
    { GABION__OP__BODY_TXN_PREPARE, prepare_number },
    { GABION__OP__BODY_TXN_PREPARE, prepare_part },
    { GABION__OP__BODY_TXN_PREPARE, prepare_low },
    { GABION__OP__BODY_TXN_COMMIT, commit_number },
    { GABION__OP__BODY_TXN_COMMIT, commit_places },
    { GABION__OP__BODY_TXN_COMMIT, commit_place_0 },
    { GABION__OP__BODY_TXN_COMMIT, commit_place },
    { GABION__OP__BODY_TXN_COMMIT, commit_attr },
    { GABION__OP__BODY_TXN_ABORT, abort_error },
    { GABION__OP__BODY_TXN_FINISH, finish_number },
    { GABION__OP__BODY_TXN_FINISH, finish_part },
    { GABION__OP__BODY_TXN_FORGET, txn_forget_number },
};

START_TEST(every_broken_field_is_refused)
{
    struct valid_op f;
    struct errmsg msg = { "" };

    valid_op_init(&f, broken[_i].body);
    broken[_i].breaks(&f);
    ck_assert_int_eq(validate_op(&f.op, &msg), -EINVAL);
    ck_assert_str_ne(msg.text, "");
}
END_TEST

START_TEST(who_opens_a_session_needs_no_number)
{
    struct valid_op f;

    valid_op_init(&f, GABION__OP__BODY_OPEN_SESSION);
    f.op.sequence = 0;
    f.op.acked = 0;
    ck_assert_int_eq(validate_op(&f.op, NULL), 0);
    f.op.session = 0;
    ck_assert_int_eq(validate_op(&f.op, NULL), 0);
}
END_TEST

START_TEST(a_symlink_and_a_device_have_their_fields)
{
    struct valid_op f;

    valid_op_init(&f, GABION__OP__BODY_CREATE);
    f.create.mode = S_IFLNK | 0777;
    f.create.target = many_a(SYMLINK_LENGTH_MAX);
    ck_assert_int_eq(validate_op(&f.op, NULL), 0);
    valid_op_init(&f, GABION__OP__BODY_CREATE);
    f.create.mode = S_IFBLK | 0600;
    f.create.rdev = 0x801;
    ck_assert_int_eq(validate_op(&f.op, NULL), 0);
}
END_TEST

START_TEST(fields_not_set_by_set_attr_do_not_matter)
{
    struct valid_op f;

    valid_op_init(&f, GABION__OP__BODY_SET_ATTR);
    f.set_attr.valid = 0;
    f.set_attr.mode = UINT32_MAX;
    f.set_attr.uid = UINT32_MAX;
    f.set_attr.gid = UINT32_MAX;
    f.set_attr.size = UINT64_MAX;
    f.set_attr.policy = UINT32_MAX;
    ck_assert_int_eq(validate_op(&f.op, NULL), 0);
}
END_TEST

#define N(table) ((int)(sizeof(table) / sizeof *(table)))

int main(void)
{
    Suite *suite = suite_create("validate");
    TCase *tcase = tcase_create("validate");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, names_are_those_of_posix);
    tcase_add_test(tcase, block_keys_are_decoded_or_refused);
    tcase_add_loop_test(tcase, every_kind_of_op_has_a_valid_form,
                        GABION__OP__BODY_CREATE, GABION__OP__BODY_SET_MAP + 1);
    tcase_add_loop_test(tcase, every_kind_of_op_has_a_valid_form,
                        GABION__OP__BODY_TAKE_LEASE,
                        GABION__OP__BODY_NOTE_READS + 1);
    tcase_add_loop_test(tcase, every_kind_of_op_has_a_valid_form,
                        GABION__OP__BODY_LOCK_FILE,
                        GABION__OP__BODY_LOCK_FILE + 1);
    tcase_add_test(tcase, marks_and_settlements_are_checked);
    tcase_add_loop_test(tcase, pieces_that_are_moved_make_up_the_object, 0,
                        sizeof seconds / sizeof seconds[0]);
    tcase_add_test(tcase, a_pass_has_a_number);
    tcase_add_test(tcase, claims_and_settled_files_have_numbers);
    tcase_add_loop_test(tcase, every_broken_field_is_refused, 0, N(broken));
    tcase_add_test(tcase, a_map_is_replaced_by_the_next_version);
    tcase_add_test(tcase, who_opens_a_session_needs_no_number);
    tcase_add_test(tcase, a_symlink_and_a_device_have_their_fields);
    tcase_add_test(tcase, fields_not_set_by_set_attr_do_not_matter);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
