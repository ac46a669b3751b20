#include "tests/lib/valid_op.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "common/object/ec.h"
#include "common/object/placement.h"

const uint8_t good_id[16] = { 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 1 };

ProtobufCBinaryData data_of(const void *bytes, size_t size)
{
    return (ProtobufCBinaryData){ .len = size,
                                  .data = (uint8_t *)(uintptr_t)bytes };
}

ProtobufCBinaryData text(const char *string)
{
    return data_of(string, strlen(string));
}

ProtobufCBinaryData many_a(size_t n)
{
    static uint8_t bytes[XATTR_VALUE_MAX + 1];

    assert(n <= sizeof bytes);
    memset(bytes, 'a', n);
    return data_of(bytes, n);
}

static void init_objects(struct valid_op *f)
{
    for (size_t i = 0; i < 2; i++) {
        gabion__object_info__init(&f->object[i]);
        f->object[i].id = data_of(good_id, 16);
        f->object[i].size = 1 << 20;
        f->object[i].k = 4;
        f->object[i].m = 2;
        f->object[i].unit = 262144;
        f->object[i].missing = 0x21;
        f->objects[i] = &f->object[i];
    }
    f->object[1].missing = 0;
    f->object[1].layout = 4711;
    for (size_t i = 0; i < 3; i++) {
        gabion__extent__init(&f->extent[i]);
        f->extents[i] = &f->extent[i];
    }
    f->extent[0].length = 1 << 20;
    f->extent[0].object = 1;
    f->extent[1].offset = 1 << 20;
    f->extent[1].length = 10;
    f->extent[1].data = many_a(10);
    f->extent[2].offset = INT64_MAX - 100;
    f->extent[2].length = 100;
    f->extent[2].object = 2;
    f->extent[2].object_offset = (1 << 20) - 100;
}

static void init_commit(struct valid_op *f)
{
    init_objects(f);
    gabion__commit_writes__init(&f->commit);
    gabion__file_write__init(&f->file);
    f->files[0] = &f->file;
    f->file.ino = 7;
    f->file.n_extent = 3;
    f->file.extent = f->extents;
    f->file.end = INT64_MAX;
    gabion__set_attr__init(&f->file_set);
    f->file_set.ino = 7;
    f->file_set.valid = 1 | 2 | 4 | 16;
    f->file_set.mode = 07777;
    f->file.set = &f->file_set;
    f->commit.n_object = 2;
    f->commit.object = f->objects;
    f->commit.n_file = 1;
    f->commit.file = f->files;
}

static void init_names(struct valid_op *f)
{
    gabion__create__init(&f->create);
    f->create.parent = 1;
    f->create.name = text("name");
    f->create.ino = 9;
    f->create.mode = S_IFREG | 0644;
    f->create.umask = 022;
    gabion__link__init(&f->link);
    f->link.ino = INT64_MAX;
    f->link.parent = INT64_MAX - 1;
    f->link.name = text("name");
    gabion__unlink__init(&f->unlink);
    f->unlink.parent = 1;
    f->unlink.name = text("name");
    gabion__rename__init(&f->rename);
    f->rename.parent = 1;
    f->rename.name = text("name");
    f->rename.new_parent = 1;
    f->rename.new_name = text("other");
    f->rename.flags = 2;
}

static void init_attributes(struct valid_op *f)
{
    gabion__set_attr__init(&f->set_attr);
    f->set_attr.ino = 3;
    f->set_attr.valid = 127;
    f->set_attr.policy = 16 << 8 | 8;
    f->set_attr.mode = 07777;
    f->set_attr.size = INT64_MAX;
    f->set_attr.atime_ns = INT64_MIN;
    f->set_attr.mtime_ns = INT64_MAX;
    gabion__set_xattr__init(&f->set_xattr);
    f->set_xattr.ino = 3;
    f->set_xattr.name = text("user.a/b");
    f->set_xattr.value = many_a(XATTR_VALUE_MAX);
    f->set_xattr.flags = 2;
    gabion__remove_xattr__init(&f->remove_xattr);
    f->remove_xattr.ino = 3;
    f->remove_xattr.name = text("user.a");
    gabion__allocate__init(&f->allocate);
    f->allocate.ino = 3;
    f->allocate.length = INT64_MAX;
    f->allocate.how = 4;
    gabion__clone__init(&f->clone);
    f->clone.source = 3;
    f->clone.ino = 4;
    f->clone.offset = INT64_MAX - 5;
    f->clone.length = 5;
}

static void init_sessions(struct valid_op *f)
{
    gabion__open_session__init(&f->open);
    f->open.host = (char *)(uintptr_t) "host-1.example";
    gabion__close_session__init(&f->close);
    gabion__reserve_inodes__init(&f->reserve);
    f->reserve.count = 1048576;
    gabion__reap_orphans__init(&f->reap);
    f->inodes[0] = 1;
    f->inodes[1] = INT64_MAX;
    f->reap.n_ino = 2;
    f->reap.ino = f->inodes;
    gabion__take_lease__init(&f->take);
    f->take.ino = 2;
    gabion__give_leases__init(&f->give);
    f->give.n_ino = 2;
    f->give.ino = f->inodes;
    gabion__note_reads__init(&f->reads);
    f->reads.n_ino = 2;
    f->reads.ino = f->inodes;
    f->reads.n_atime_ns = 2;
    f->reads.atime_ns = f->atimes;
    gabion__lock_file__init(&f->lock);
    f->lock.ino = 2;
    f->lock.type = 2;
    f->lock.last = INT64_MAX;
    gabion__forget_objects__init(&f->forget);
    f->ids[0] = data_of(good_id, 16);
    f->ids[1] = data_of(good_id, 16);
    f->forget.n_id = 2;
    f->forget.id = f->ids;
}

/* A map of version 8, for one that replaces version 7. */
static void init_map(struct valid_op *f)
{
    static uint32_t placement[PLACEMENT_PARTITIONS];
    static uint8_t bytes[3 * PLACEMENT_PARTITIONS];
    Gabion__ClusterMap map = GABION__CLUSTER_MAP__INIT;
    Gabion__Policy policy = GABION__POLICY__INIT;
    Gabion__Node node;
    Gabion__Node *nodes = &node;
    Gabion__Shard shard = GABION__SHARD__INIT;
    Gabion__Shard *shards = &shard;
    uint32_t replica = 1;

    for (size_t i = 0; i < PLACEMENT_PARTITIONS; i++) {
        placement[i] = 1;
    }
    gabion__node__init(&node);
    node.id = 1;
    node.weight = 1;
    node.address = (char *)(uintptr_t) "a:1";
    policy.k = 1;
    policy.unit = 4096;
    policy.min_write = 1;
    shard.n_replica = 1;
    shard.replica = &replica;
    shard.last_slot = 1023;
    map.id = 9;
    map.version = 8;
    map.policy = &policy;
    map.node = &nodes;
    map.n_node = 1;
    map.shard = &shards;
    map.n_shard = 1;
    map.placement_width = 1;
    map.placement = placement;
    map.n_placement = PLACEMENT_PARTITIONS;
    gabion__set_map__init(&f->set_map);
    f->set_map.version = 7;
    f->set_map.map.data = bytes;
    f->set_map.map.len = gabion__cluster_map__pack(&map, bytes);
}

/* A part that changes a name and makes an inode. */
static void init_steps(struct valid_op *f)
{
    gabion__attr__init(&f->new_attr);
    f->new_attr.ino = 7;
    f->new_attr.mode = S_IFDIR | 0755;
    gabion__txn_inode__init(&f->new_inode);
    f->new_inode.attr = &f->new_attr;
    gabion__txn_step__init(&f->step[0]);
    f->step[0].kind = TXN_STEP_NAME;
    f->step[0].ino = 1;
    f->step[0].place = 2;
    f->step[0].name = text("name");
    f->step[0].new_ino = 7;
    f->step[0].new_type = S_IFDIR;
    gabion__txn_step__init(&f->step[1]);
    f->step[1].kind = TXN_STEP_INSERT;
    f->step[1].ino = 7;
    f->step[1].inode = &f->new_inode;
    f->steps[0] = &f->step[0];
    f->steps[1] = &f->step[1];
}

static void init_transactions(struct valid_op *f)
{
    init_steps(f);
    gabion__txn_begin__init(&f->begin);
    f->shards[1] = 5;
    f->begin.n_shard = 2;
    f->begin.shard = f->shards;
    f->begin.n_step = 2;
    f->begin.step = f->steps;
    f->begin.last = 1;
    f->begin.create = &f->create;
    gabion__txn_prepare__init(&f->prepare);
    f->prepare.number = 9;
    f->prepare.part = 1;
    f->prepare.low = 9;
    f->prepare.n_step = 2;
    f->prepare.step = f->steps;
    gabion__txn_commit__init(&f->txn_commit);
    f->txn_commit.number = 9;
    f->new_attrs[0] = &f->new_attr;
    f->places[0] = 4;
    f->txn_commit.n_attr = f->txn_commit.n_place = 1;
    f->txn_commit.attr = f->new_attrs;
    f->txn_commit.place = f->places;
    gabion__txn_abort__init(&f->abort);
    f->abort.number = 9;
    f->abort.error = EEXIST;
    gabion__txn_finish__init(&f->finish);
    f->finish.number = 9;
    f->finish.part = 7;
    gabion__txn_forget__init(&f->txn_forget);
    f->txn_forget.number = 9;
}

void valid_op_init(struct valid_op *f, Gabion__Op__BodyCase body)
{
    /* in the order of the numbers of Op's body */
    void *const bodies[] = {
        &f->create,
        &f->link,
        &f->unlink,
        &f->rename,
        &f->set_attr,
        &f->set_xattr,
        &f->remove_xattr,
        &f->commit,
        &f->allocate,
        &f->clone,
        &f->open,
        &f->close,
        &f->reserve,
        &f->reap,
        &f->forget,
        &f->begin,
        &f->prepare,
        &f->txn_commit,
        &f->abort,
        &f->finish,
        &f->txn_forget,
        &f->set_map,
        [GABION__OP__BODY_TAKE_LEASE - GABION__OP__BODY_CREATE] = &f->take,
        [GABION__OP__BODY_GIVE_LEASES - GABION__OP__BODY_CREATE] = &f->give,
        [GABION__OP__BODY_NOTE_READS - GABION__OP__BODY_CREATE] = &f->reads,
        [GABION__OP__BODY_LOCK_FILE - GABION__OP__BODY_CREATE] = &f->lock,
    };

    memset(f, 0, sizeof *f);
    init_names(f);
    init_attributes(f);
    init_commit(f);
    init_sessions(f);
    init_map(f);
    init_transactions(f);
    gabion__op__init(&f->op);
    f->op.session = 5;
    f->op.sequence = 2;
    f->op.acked = 1;
    f->op.body_case = body;
    f->op.create = bodies[body - GABION__OP__BODY_CREATE];
}
