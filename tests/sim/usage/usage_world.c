#include "tests/sim/usage/usage_world.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "common/mix64.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/check/meta_check_internal.h"
#include "storaged/meta/query/meta_read_slots.h"
#include "storaged/meta/query/meta_read_txn.h"
#include "storaged/meta/snapshot/rows/history_report.h"
#include "storaged/meta/txn/txn_plan.h"
#include "storaged/meta/usage/rows/parents.h"

constexpr unsigned N_SLOTS = 5;
constexpr unsigned COORDINATOR = 9; /* the test, which is no shard */
constexpr unsigned PENDING_MAX = 32;

#define BODY(name)  GABION__OP__BODY_##name
#define PHASE(name) GABION__SLOT_PHASE__SLOTS_##name
#define MOVE(name)  GABION__SLOT_ACTION__SLOTS_##name

struct meta_fixture world_shards[WORLD_SHARDS];
uint16_t world_slot_shard[METADATA_SLOTS];

struct inode_list {
    uint64_t inos[WORLD_INODES_MAX];
    size_t n;
};

static struct {
    uint64_t random;
    struct inode_list directories; /* ever created, like the files */
    struct inode_list files;
    uint64_t sequence;
    uint64_t n_txns;
    struct {
        uint32_t shard;
        Gabion__TxnFinish finish;
    } pending[PENDING_MAX];
    size_t n_pending;
    Gabion__SlotTransfer move;
    struct slot_set moving;
} world;

uint64_t world_random(uint64_t limit)
{
    return mix64(++world.random) % limit;
}

struct meta_fixture *world_shard_of(uint64_t ino)
{
    return &world_shards[world_slot_shard[ino_slot(ino)]];
}

static void check_rules(const struct meta_fixture *f)
{
    struct meta_findings findings = { 0 };

    if (meta_db_feature_level(f->db) >= FEATURE_LEVEL_USAGE &&
        f->db->move_phase == PHASE(IDLE)) {
        ck_assert_int_eq(meta_check_usage(f->db->writer.handle, &findings), 0);
        ck_assert_msg(findings.n == 0, "%s", findings.texts[0]);
    }
}

int world_apply(uint32_t shard, Gabion__Op__BodyCase which, void *body)
{
    int error =
        meta_fixture_apply_own(&world_shards[shard], which, body)->error;

    if (error == 0) {
        check_rules(&world_shards[shard]);
    }
    return -error;
}

/* ------------------------------------------------------------ transactions */

static uint32_t shard_of(void *, uint64_t ino)
{
    return world_slot_shard[ino_slot(ino)];
}

static struct txn_peek_result peek(uint64_t ino,
                                   const ProtobufCBinaryData *name)
{
    struct meta_db *db = world_shard_of(ino)->db;
    struct meta_inode inode = { .ino = 0 };
    struct meta_dentry entry = { .ino = 0 };
    bool exists = meta_inode_get(db, ino, &inode) == 0;
    bool has_entry = meta_dentry_get(db, ino, name, &entry) == 0;

    return (struct txn_peek_result){
        true,      exists, inode.mode, inode.nlink, has_entry ? entry.ino : 0,
        entry.type
    };
}

static void finish_one(void)
{
    size_t i = world_random(world.n_pending);

    ck_assert_int_eq(world_apply(world.pending[i].shard, BODY(TXN_FINISH),
                                 &world.pending[i].finish),
                     0);
    world.pending[i] = world.pending[--world.n_pending];
}

static int prepare_all(struct txn_plan *plan)
{
    Gabion__TxnPrepare prepare = GABION__TXN_PREPARE__INIT;
    Gabion__TxnFinish finish = GABION__TXN_FINISH__INIT;
    int rc = -(int)plan->error;

    prepare.coordinator = finish.coordinator = COORDINATOR;
    prepare.number = finish.number = ++world.n_txns;
    prepare.session = 1;
    prepare.held_open = world_random(2) == 0;
    for (; rc == 0 && prepare.part < plan->n_parts; prepare.part++) {
        struct txn_part *part = &plan->parts[prepare.part];

        prepare.step = part->pointers;
        prepare.n_step = part->n;
        rc = world_apply(part->shard, BODY(TXN_PREPARE), &prepare);
    }
    finish.commit = rc == 0;
    for (; finish.part < prepare.part; finish.part++) {
        world.pending[world.n_pending].shard = plan->parts[finish.part].shard;
        world.pending[world.n_pending++].finish = finish;
    }
    return rc;
}

static int run_txn(uint64_t home, const Gabion__Op *op)
{
    const struct txn_map map = { shard_of(nullptr, home), shard_of, nullptr };
    Gabion__TxnInode inserted = GABION__TXN_INODE__INIT;
    Gabion__Attr attr = GABION__ATTR__INIT;
    struct txn_peeks peeks = { 0 };
    struct txn_plan plan;
    Gabion__TxnPeek wanted;
    enum txn_need need;

    while ((need = txn_plan(op, &map, &peeks, &wanted, &plan)) ==
           TXN_NEEDS_PEEK) {
        struct txn_peek_result *next = txn_peeks_next(&peeks);

        *next = peek(wanted.ino, &wanted.name);
    }
    if (plan.insert != 0) {
        attr.ino = plan.insert;
        attr.mode = S_IFDIR;
        attr.nlink = 2;
        attr.parent = home;
        inserted.attr = &attr;
        plan.parts[1].steps[0].inode = &inserted;
    }
    return need == TXN_IS_PLANNED ? prepare_all(&plan) : -EAGAIN;
}

static int run(uint64_t home, Gabion__Op__BodyCase which, void *body)
{
    struct meta_fixture *f = world_shard_of(home);
    Gabion__Op op = GABION__OP__INIT;
    int error;

    f->held_open = world_random(2) == 0;
    error = meta_fixture_run(f, which, body)->error;
    if (error == 0) {
        check_rules(f);
    }
    op.body_case = which;
    op.create = body; /* the members of the union are all pointers */
    return error == ERR_CROSS_SHARD ? run_txn(home, &op) : -error;
}

/* ----------------------------------------------------------------- clients */

static uint64_t any_of(const struct inode_list *list)
{
    return list->n > 0 ? list->inos[world_random(list->n)] : WORLD_INODES_MAX;
}

static ProtobufCBinaryData any_name(void)
{
    static const char *const names[] = { "a", "b", "c", "\xff" };

    return meta_fixture_bytes(names[world_random(4)]);
}

static uint32_t any_user(void)
{
    return world_random(2) == 0 ? 0 : UINT32_MAX - 1;
}

static void create(uint64_t parent)
{
    bool is_directory =
        world_random(world.directories.n * world.directories.n) < 12;
    struct inode_list *list = is_directory ? &world.directories : &world.files;
    Gabion__Create op = GABION__CREATE__INIT;

    ck_assert_uint_lt(++world.sequence, WORLD_INODES_MAX);
    op.parent = parent;
    op.name = any_name();
    op.ino = ino_make(is_directory ? (unsigned)world_random(N_SLOTS)
                                   : ino_slot(parent),
                      world.sequence);
    op.mode = is_directory ? S_IFDIR : S_IFREG;
    op.uid = any_user();
    op.exclusive = true;
    if (run(parent, BODY(CREATE), &op) == 0) {
        list->inos[list->n++] = op.ino;
    }
}

static void write_data(uint64_t ino)
{
    static uint8_t bytes[100];
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__CommitWrites op = GABION__COMMIT_WRITES__INIT;

    extent.offset = world_random(200);
    extent.length = 1 + world_random(sizeof bytes);
    extent.data = (ProtobufCBinaryData){ extent.length, bytes };
    file.ino = ino;
    file.extent = &(Gabion__Extent *){ &extent };
    file.n_extent = 1;
    op.file = &(Gabion__FileWrite *){ &file };
    op.n_file = 1;
    (void)run(ino, BODY(COMMIT_WRITES), &op);
}

static void set_attr(uint64_t ino)
{
    Gabion__SetAttr op = GABION__SET_ATTR__INIT;

    op.ino = ino;
    op.valid = world_random(2) == 0 ? SET_ATTR_UID : SET_ATTR_SIZE;
    op.uid = any_user();
    op.size = world_random(300);
    (void)run(ino, BODY(SET_ATTR), &op);
}

/* The ops of FEATURE_LEVEL_FULL_USAGE. The file may have no name there. */
static void recount(uint64_t ino, uint64_t directory)
{
    static uint8_t bytes[6000];
    Gabion__SetXattr xattr = GABION__SET_XATTR__INIT;
    Gabion__SetAttr op = GABION__SET_ATTR__INIT;

    if (meta_db_feature_level(world_shard_of(ino)->db) <
        FEATURE_LEVEL_FULL_USAGE) {
        return;
    }
    op.ino = xattr.ino = ino;
    op.counts_in = directory;
    xattr.name = any_name();
    xattr.value = (ProtobufCBinaryData){ world_random(sizeof bytes), bytes };
    (void)(world_random(4) > 0 ? run(ino, BODY(SET_ATTR), &op)
                               : run(ino, BODY(SET_XATTR), &xattr));
}

/* A directory only moves into an older one, so that no cycle can form. */
static bool may_move(uint64_t parent, ProtobufCBinaryData name, uint64_t to)
{
    struct txn_peek_result found = peek(parent, &name);

    return !S_ISDIR(found.entry_type) ||
           ino_sequence(to) < ino_sequence(found.entry);
}

static void rename_any(uint64_t parent)
{
    Gabion__Rename op = GABION__RENAME__INIT;

    op.parent = parent;
    op.name = any_name();
    op.new_parent = any_of(&world.directories);
    op.new_name = any_name();
    op.flags = (uint32_t)world_random(3);
    if (may_move(parent, op.name, op.new_parent) &&
        may_move(op.new_parent, op.new_name, parent)) {
        (void)run(parent, BODY(RENAME), &op);
    }
}

/* Link or move a file, in the manner of a mount or of the S3 gateway. */
static void link_any(uint64_t parent)
{
    Gabion__Publish publish = GABION__PUBLISH__INIT;
    Gabion__Link link = GABION__LINK__INIT;
    uint64_t from = any_of(&world.directories);
    ProtobufCBinaryData name = any_name();
    struct txn_peek_result found = peek(from, &name);

    if (!S_ISREG(found.entry_type)) {
        return;
    }
    publish.parent = link.parent = parent;
    publish.name = link.name = any_name();
    publish.ino = link.ino = found.entry;
    publish.source = GABION__PUBLISH_SOURCE__PUBLISH_LINKED;
    if (world_random(2) == 0) {
        publish.from_parent = from;
        publish.from_name = name;
    }
    (void)(world_random(2) == 0 ? run(parent, BODY(LINK), &link)
                                : run(parent, BODY(PUBLISH), &publish));
    recount(found.entry, parent);
}

static void change(void)
{
    uint64_t parent = any_of(&world.directories);
    Gabion__Unlink unlink = GABION__UNLINK__INIT;
    uint64_t kind = world_random(12);

    if (kind < 3) {
        create(parent);
    } else if (kind < 5) {
        write_data(any_of(&world.files));
    } else if (kind < 6) {
        set_attr(world_random(3) == 0 ? parent : any_of(&world.files));
    } else if (kind < 8) {
        rename_any(parent);
    } else if (kind < 11) {
        link_any(parent);
    } else {
        unlink.parent = parent;
        unlink.name = any_name();
        unlink.directory = world_random(4) == 0;
        (void)run(parent, BODY(UNLINK), &unlink);
    }
}

/* ------------------------------------------------------------------- moves */

static int move_step(Gabion__SlotAction action, Gabion__SlotChunk *chunk)
{
    Gabion__MoveSlots op = GABION__MOVE_SLOTS__INIT;

    op.move = &world.move;
    op.action = action;
    op.chunk = chunk;
    op.rows_max = 64;
    return world_apply(action < MOVE(IMPORT) ? world.move.from : world.move.to,
                       BODY(MOVE_SLOTS), &op);
}

/* No shard exports below the floor any more, so these two stand in for the
 * releases that did so without the tables of level 3. */
static bool lacks_tables;

typeof(parents_are_exact) __real_parents_are_exact, __wrap_parents_are_exact;
typeof(meta_read_history_summary) __real_meta_read_history_summary,
    __wrap_meta_read_history_summary;

int __wrap_parents_are_exact(struct meta_sql *connection, bool *ret_are)
{
    *ret_are = false;
    return lacks_tables ? 0 : __real_parents_are_exact(connection, ret_are);
}

int __wrap_meta_read_history_summary(struct meta_reader *reader,
                                     struct history_summary *ret_summary)
{
    *ret_summary = (struct history_summary){};
    return lacks_tables ? 0
                        : __real_meta_read_history_summary(reader, ret_summary);
}

/* Returns whether the target has caught up. */
static bool copy_chunk(void)
{
    Gabion__TxnRequest request = GABION__TXN_REQUEST__INIT;
    Gabion__SlotExport export = GABION__SLOT_EXPORT__INIT;
    Gabion__TxnReply *reply = nullptr;
    bool has_caught_up;

    ck_assert_int_eq(move_step(MOVE(IMPORT), nullptr), 0);
    export.cursor = world_shards[world.move.to].results.results[0]->cursor;
    export.rows_max = 16;
    request.body_case = GABION__TXN_REQUEST__BODY_SLOT_EXPORT;
    request.slot_export = &export;
    lacks_tables = meta_db_feature_level(world_shards[world.move.from].db) <
                   FEATURE_LEVEL_USAGE;
    ck_assert_int_eq(
        meta_read_txn(world_shards[world.move.from].reader, &request, &reply),
        0);
    lacks_tables = false;
    has_caught_up = reply->chunk == nullptr || reply->chunk->backlog < 16;
    /* A target that has not migrated yet may refuse the chunk. */
    (void)move_step(MOVE(IMPORT), reply->chunk);
    gabion__txn_reply__free_unpacked(reply, nullptr);
    return has_caught_up;
}

static bool is_moving(void)
{
    return world_shards[world.move.from].db->move_phase != PHASE(IDLE);
}

static void advance_move(void)
{
    Gabion__SlotPhase phase = world_shards[world.move.from].db->move_phase;

    if (phase == PHASE(PURGING)) {
        ck_assert_int_eq(move_step(MOVE(PURGE), nullptr), 0);
    } else if (world_shards[world.move.to].db->move_phase == PHASE(IMPORTED)) {
        ck_assert_int_eq(move_step(MOVE(ACTIVATE), nullptr), 0);
        ck_assert_int_eq(move_step(MOVE(RELEASE), nullptr), 0);
        world_slot_shard[slot_set_next(&world.moving, 0)] =
            (uint16_t)world.move.to;
    } else if (copy_chunk()) {
        (void)move_step(phase == PHASE(COPYING) ? MOVE(DRAIN) : MOVE(FREEZE),
                        nullptr);
    }
}

static void begin_move(unsigned slot, uint32_t distance)
{
    memset(&world.moving, 0, sizeof world.moving);
    slot_set_add(&world.moving, slot);
    world.move.number++;
    world.move.from = world_slot_shard[slot];
    world.move.to = (world.move.from + distance) % WORLD_SHARDS;
    world.move.slots =
        (ProtobufCBinaryData){ sizeof world.moving, (uint8_t *)&world.moving };
    ck_assert_int_eq(move_step(MOVE(BEGIN), nullptr), 0);
}

/* --------------------------------------------------------------------- all */

void world_step(void)
{
    while (world.n_pending > world_random(4)) {
        finish_one();
    }
    if (is_moving() && world_random(2) == 0) {
        advance_move();
    } else if (!is_moving() && world_random(120) == 0) {
        unsigned slot = 1 + (unsigned)world_random(N_SLOTS - 1);

        begin_move(slot, 1 + (uint32_t)world_random(WORLD_SHARDS - 1));
    } else {
        change();
    }
}

void world_settle(void)
{
    while (world.n_pending > 0) {
        finish_one();
    }
    for (unsigned i = 0; is_moving(); i++) {
        ck_assert_uint_lt(i, 1000);
        advance_move();
    }
}

void world_open(uint64_t seed)
{
    memset(&world, 0, sizeof world);
    memset(world_slot_shard, 0, sizeof world_slot_shard);
    gabion__slot_transfer__init(&world.move);
    world.random = seed << 32;
    world.sequence = META_ROOT_INO;
    world.directories.inos[world.directories.n++] = META_ROOT_INO;
    meta_fixture_open(&world_shards[0]);
    meta_fixture_migrate(&world_shards[0], FEATURE_LEVEL_WHOLE_FILES);
    for (uint32_t i = 1; i < WORLD_SHARDS; i++) {
        meta_fixture_open_empty(&world_shards[i], i);
        meta_fixture_migrate(&world_shards[i], FEATURE_LEVEL_WHOLE_FILES);
        begin_move(i, i);
        world_settle();
    }
}

void world_close(void)
{
    for (uint32_t i = 0; i < WORLD_SHARDS; i++) {
        meta_fixture_check_and_close(&world_shards[i]);
    }
}
