/* Replicas of different releases must agree. This test runs random ops on the
 * names of two shards, locally and as overlapping transactions. It hashes all
 * results, all changes that recall leases, and the digests of both databases,
 * and compares that with what the last release computes.
 *
 * If a change of the state machine alters a hash, that change belongs in the
 * unreleased feature level. The hashes also depend on this workload and on the
 * coordinator's messages. After changing either, apply that change alone to the
 * last release, and take the hashes that the test prints there. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/op.h"
#include "cluster/meta/trash_key.h"
#include "common/checksum.h"
#include "common/mix64.h"
#include "proto/wire.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/check/meta_digest.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_dentry.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/txn/txn_coordinator.h"
#include "storaged/meta/txn/txn_steps.h"
#include "tests/run_suite.h"

constexpr unsigned SHARDS = 2;
constexpr unsigned SHARD_SLOTS = 64;
constexpr unsigned ROUNDS = 900;
constexpr unsigned CALLS_MAX = 1024;
constexpr unsigned REQUEST_MAX = 4;
constexpr unsigned REMOVED_MAX = 4;
#define BODY(name) GABION__OP__BODY_##name

/* Those of the releases by feature level, for the short and the long form.
 * scripts/release looks for the row of the level that it releases. */
static const uint64_t released[FEATURE_LEVEL_MAX + 1][2] = {
    [0] = { 0x1ed9ed6f42fc7840u, 0x29d3c34d79c262cau },
    [1] = { 0xb8273fa8151a24c3u, 0x8419f2a6ce502f2du },
    [2] = { 0x1e35435815f26723u, 0x57aa7ab3c7abe108u },
    [3] = { 0x879a7fdaee7d3389u, 0xb28d7da9087cdb8fu },
    [4] = { 0x91b79c8af6cd526au, 0x6710b0b7045d19d4u },
    [5] = { 0x2a0d93083711a9aau, 0xd5dc7648ace75d37u },
    [6] = { 0xdba4d75d588edf4bu, 0x9114c81adc609d13u },
};

struct replica {
    char path[64];
    struct meta_db *db;                  /* owned */
    struct meta_reader *reader;          /* owned */
    struct txn_coordinator *coordinator; /* owned */
};

struct call {
    struct replica *from; /* borrowed */
    uint64_t tag;
    Gabion__TxnRequest *request; /* owned */
};

static struct {
    struct replica shards[SHARDS];
    struct call calls[CALLS_MAX];
    size_t n_calls;
    uint32_t level;
    uint32_t n_sessions;
    uint64_t random;
    uint64_t number; /* the last of any op, inode or snapshot */
    int64_t now_ms;
    uint64_t leased;
    struct meta_dentry removed[REMOVED_MAX];

    Gabion__Op *request[REQUEST_MAX]; /* owned: ops that go to one shard */
    size_t n_ops;
} w;

static uint64_t hash;

typeof(txn_steps_can_follow) __real_txn_steps_can_follow,
    __wrap_txn_steps_can_follow;

/* The coordinators of the first two levels have prepared every part. */
bool __wrap_txn_steps_can_follow(const struct txn_plan *plan)
{
    return w.level >= FEATURE_LEVEL_WHOLE_FILES &&
           __real_txn_steps_can_follow(plan);
}

static void note(uint64_t value)
{
    hash = mix64(hash + 1) ^ value;
}

static uint32_t pick(uint32_t n)
{
    return (uint32_t)(mix64(++w.random) % n);
}

static bool one_in(uint32_t n)
{
    return pick(n) == 0;
}

/* -------------------------------------------------------------- the shards */

static uint32_t shard_of(void *, uint64_t ino)
{
    return ino_slot(ino) / SHARD_SLOTS;
}

static struct replica *home(uint64_t ino)
{
    return &w.shards[shard_of(nullptr, ino)];
}

static struct apply_results apply_ops(struct replica *shard,
                                      Gabion__Op **ops,
                                      size_t n)
{
    Gabion__Batch batch = GABION__BATCH__INIT;
    struct apply_results results;

    batch.version = 2 + w.level;
    batch.op = ops;
    batch.n_op = n;
    for (size_t i = 1; i < n; i++) {
        ops[i]->follows = ops[i]->session != 0;
    }
    ck_assert_int_eq(meta_db_begin(shard->db), 0);
    ck_assert_int_eq(apply_entry(shard->db, meta_db_applied(shard->db) + 1,
                                 &batch, &results),
                     0);
    ck_assert_int_eq(meta_db_commit_lazily(shard->db), 0);
    for (size_t i = 0; i < n; i++) {
        uint8_t packed[4096];

        note(checksum_crc32c(
            packed, gabion__op_result__pack(results.results[i], packed)));
    }
    return results;
}

static Gabion__Op new_op(uint64_t session,
                         Gabion__Op__BodyCase which,
                         void *body)
{
    Gabion__Op op = GABION__OP__INIT;

    op.session = session;
    op.sequence = ++w.number;
    op.now_ns = w.now_ms * 1000000 + pick(100000000); /* clocks differ */
    op.body_case = which;
    op.create = body; /* the members of the union are all pointers */
    return op;
}

static void run(struct replica *shard,
                uint64_t session,
                Gabion__Op__BodyCase which,
                void *body)
{
    Gabion__Op op = new_op(session, which, body);
    struct apply_results results;

    op.manages_retention = which == BODY(SET_RETENTION);
    results = apply_ops(shard, (Gabion__Op *[]){ &op }, 1);
    apply_results_free(&results);
}

static void on_call(void *context,
                    uint64_t tag,
                    uint32_t shard,
                    const Gabion__TxnRequest *request)
{
    ck_assert(shard == request->shard && w.n_calls < CALLS_MAX);
    w.calls[w.n_calls++] =
        (struct call){ context, tag, wire_clone(&request->base) };
}

static void on_answer(void *,
                      void *,
                      int rc,
                      Gabion__OpResult *const *results,
                      size_t n)
{
    note((uint64_t)(rc == 0 ? results[n - 1]->error : rc));
}

static int on_list(void *context, struct txn_records *ret_records)
{
    struct replica *shard = context;

    ck_assert_int_eq(meta_db_flush(shard->db), 0);
    ck_assert_int_eq(meta_read_txns(shard->reader, ret_records), 0);
    ret_records->is_moving = false; /* keep the move in its first phase */
    return 0;
}

static void on_read(void *, const Gabion__Op *, uint64_t)
{
}

static void on_change(void *, const Gabion__Op *op, uint64_t ino)
{
    note(ino + op->sequence);
}

static void on_done(void *context,
                    const Gabion__Op *op,
                    Gabion__OpResult *result)
{
    on_change(context, op, result->n_attr);
}

static Gabion__TxnReply *serve(const Gabion__TxnRequest *request)
{
    struct replica *shard = &w.shards[request->shard];
    Gabion__TxnReply applied;
    Gabion__Op *ops[TXN_BATCH_OPS_MAX] = { request->op };
    Gabion__TxnReply *reply = nullptr;
    struct apply_results results;

    if (request->body_case != GABION__TXN_REQUEST__BODY_OP) {
        ck_assert_int_eq(meta_db_flush(shard->db), 0);
        ck_assert_int_eq(meta_read_txn(shard->reader, request, &reply), 0);
        return reply;
    }
    for (size_t i = 0; i < request->n_more; i++) {
        ops[i + 1] = request->more[i];
    }
    results = apply_ops(shard, ops, request->n_more + 1);
    gabion__txn_reply__init(&applied);
    applied.result = results.results[0];
    applied.more = results.results + 1;
    applied.n_more = request->n_more;
    reply = wire_clone(&applied.base);
    apply_results_free(&results);
    return reply;
}

/* Serve up to `n` calls in any order. The rest keep their locks meanwhile. */
static void deliver(uint32_t n)
{
    for (; n > 0 && w.n_calls > 0; n--) {
        size_t i = pick((uint32_t)w.n_calls);
        struct call call = w.calls[i];
        Gabion__TxnReply *reply = serve(call.request);

        w.calls[i] = w.calls[--w.n_calls];
        txn_coordinator_reply(call.from->coordinator, w.now_ms, call.tag, 0,
                              reply);
        gabion__txn_reply__free_unpacked(reply, nullptr);
        gabion__txn_request__free_unpacked(call.request, nullptr);
    }
}

static void open_shard(const char *directory, uint32_t number)
{
    static const struct txn_host host = { .call = on_call,
                                          .answer = on_answer,
                                          .list = on_list,
                                          .shard_of = shard_of };
    const struct meta_observer observer = { on_read, on_change, on_done,
                                            nullptr };
    const struct meta_shard_id id = { number, number * SHARD_SLOTS,
                                      (number + 1) * SHARD_SLOTS - 1 };
    Gabion__ReserveInodes reserve = GABION__RESERVE_INODES__INIT;
    Gabion__OpenSession session;
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;
    struct replica *shard = &w.shards[number];

    (void)snprintf(shard->path, sizeof shard->path, "%s/%u", directory, number);
    ck_assert_int_eq(meta_db_create(shard->path, 1, &id, 1, nullptr, nullptr),
                     0);
    ck_assert_int_eq(meta_db_open(shard->path, 1, &id, &shard->db, nullptr), 0);
    migrate.feature_level = w.level;
    run(shard, 0, BODY(MIGRATE), &migrate);
    ck_assert_uint_eq(meta_db_feature_level(shard->db), w.level);
    gabion__open_session__init(&session);
    for (uint32_t i = 1; i <= w.n_sessions; i++) {
        run(shard, i, BODY(OPEN_SESSION), &session);
    }
    reserve.count = 100000;
    run(shard, 1, BODY(RESERVE_INODES), &reserve);
    meta_db_observe(shard->db, &observer);
    ck_assert_int_eq(meta_reader_open(shard->db, &shard->reader), 0);
    ck_assert_int_eq(
        txn_coordinator_new(number, &host, shard, &shard->coordinator), 0);
    txn_coordinator_lead(shard->coordinator, w.now_ms);
}

static bool never(void *)
{
    return false;
}

static void note_digest(struct replica *shard)
{
    struct meta_digest *digest;
    uint64_t value;

    ck_assert_int_eq(meta_digest_new(shard->db, &digest), 0);
    ck_assert_int_eq(meta_digest_compute(digest, never, nullptr, &value), 0);
    meta_digest_free(digest);
    note(value);
}

static void close_shard(struct replica *shard)
{
    static const char *const suffixes[] = { "", "-wal", "-shm", "-journal" };
    char path[80];

    note_digest(shard);
    txn_coordinator_free(shard->coordinator);
    meta_reader_close(shard->reader);
    meta_db_close(shard->db);
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        (void)snprintf(path, sizeof path, "%s%s", shard->path, suffixes[i]);
        (void)unlink(path);
    }
}

/* ------------------------------------------------------------ ops on names */

static void send_request(void)
{
    if (w.n_ops > 0) {
        ck_assert_int_eq(
            txn_coordinator_start(home(op_home(w.request[0]))->coordinator,
                                  w.now_ms, w.request, w.n_ops, 0, nullptr),
            0);
    }
    while (w.n_ops > 0) {
        gabion__op__free_unpacked(w.request[--w.n_ops], nullptr);
    }
}

/* Add an op on `subject`, which may replace `victim`, to the request. */
static void submit(Gabion__Op__BodyCase which,
                   void *body,
                   struct meta_dentry subject,
                   uint64_t victim)
{
    Gabion__SeenVersions seen[] = { GABION__SEEN_VERSIONS__INIT,
                                    GABION__SEEN_VERSIONS__INIT };
    Gabion__SeenVersions *list[] = { &seen[0], &seen[1] };
    Gabion__CrossShard cross = GABION__CROSS_SHARD__INIT;
    Gabion__Op op = new_op(1 + pick(w.n_sessions), which, body);

    op.held_open = one_in(4);
    op.manages_retention = one_in(2);
    if (one_in(5)) {
        seen[0].ino = subject.ino;
        seen[1].ino = victim;
        op.is_late = true;
        op.seen = list;
        op.n_seen = 1 + pick(2);
    }
    cross.type = subject.type;
    op.cross_shard =
        w.level >= FEATURE_LEVEL_WHOLE_FILES && one_in(2) ? &cross : nullptr;
    if (validate_op(&op, nullptr) != 0 ||
        (op.cross_shard != nullptr && op_cross_shard_level(&op) > w.level)) {
        op.cross_shard = nullptr;
    }
    if (validate_op(&op, nullptr) != 0 || apply_feature_level(&op) > w.level) {
        return;
    }
    if (w.n_ops > 0 && home(op_home(&op)) != home(op_home(w.request[0]))) {
        send_request();
    }
    op.session = w.n_ops > 0 ? w.request[0]->session : op.session;
    w.request[w.n_ops++] = wire_clone(&op.base);
    if (op.cross_shard == nullptr || w.n_ops == REQUEST_MAX) {
        send_request();
    }
}

/* The end of a random path. If the name is unused, its `ino` is 0. */
static struct meta_dentry any_entry(void)
{
    static uint8_t letters[] = "abcde";
    struct meta_dentry entry = { .ino = META_ROOT_INO };

    do {
        const ProtobufCBinaryData name = { 1, &letters[pick(5)] };
        uint64_t parent = entry.ino;

        if (meta_dentry_get(home(parent)->db, parent, &name, &entry) != 0) {
            return (struct meta_dentry){ .parent = parent, .name = name };
        }
    } while (S_ISDIR(entry.type) ? !one_in(5) : one_in(50));
    return entry;
}

static struct meta_dentry mostly_used(bool is_used)
{
    struct meta_dentry entry = any_entry();

    for (int i = 0; i < 3 && (entry.ino != 0) != is_used; i++) {
        entry = any_entry();
    }
    return entry;
}

static uint64_t new_ino(uint32_t shard)
{
    return ino_make(shard * SHARD_SLOTS + 1, ++w.number);
}

/* What an op states about an inode: nothing, the truth, or another one. */
static uint64_t stated(uint64_t ino)
{
    if (one_in(4)) {
        return 0;
    }
    return one_in(10) ? any_entry().ino : ino;
}

static void do_create(void)
{
    static const uint32_t types[] = { S_IFREG, S_IFREG, S_IFDIR,
                                      S_IFDIR, S_IFLNK, S_IFCHR };
    struct meta_dentry entry = mostly_used(false);
    Gabion__Create op = GABION__CREATE__INIT;

    op.parent = entry.parent;
    op.name = entry.name;
    op.mode = types[pick(6)];
    op.mode |= pick(07777);
    op.ino =
        new_ino(S_ISDIR(op.mode) ? pick(SHARDS) : shard_of(nullptr, op.parent));
    op.uid = op.gid = pick(3);
    op.rdev = pick(3);
    op.exclusive = one_in(2);
    op.target = S_ISLNK(op.mode) ? entry.name : op.target;
    submit(BODY(CREATE), &op, entry, 0);
}

static void do_link(void)
{
    struct meta_dentry from = mostly_used(true);
    struct meta_dentry to = mostly_used(false);
    struct meta_dentry removed = w.removed[pick(REMOVED_MAX)];
    Gabion__Link op = GABION__LINK__INIT;
    uint8_t key[TRASH_KEY_MAX];

    if (removed.ino != 0 && one_in(2)) {
        from = removed;
        if (!one_in(8)) {
            op.restores = trash_key(from.parent, &from.name, key);
        }
    }
    op.ino = from.ino;
    op.parent = to.parent;
    op.name = to.name;
    submit(BODY(LINK), &op, from, 0);
}

static Gabion__Condition condition_on(uint64_t ino)
{
    Gabion__Condition condition = GABION__CONDITION__INIT;

    condition.ino = stated(ino);
    if (condition.ino != 0) {
        condition.kind = GABION__CONDITION_KIND__CONDITION_INODE;
        condition.content_version = pick(2);
    }
    return condition;
}

static void do_unlink(void)
{
    struct meta_dentry entry = mostly_used(true);
    Gabion__Condition condition = condition_on(entry.ino);
    Gabion__Unlink op = GABION__UNLINK__INIT;
    Gabion__Remove whole = GABION__REMOVE__INIT;

    whole.parent = op.parent = entry.parent;
    whole.name = op.name = entry.name;
    whole.directory = op.directory = S_ISDIR(entry.type) != one_in(10);
    whole.condition = &condition;
    op.ino = condition.ino;
    op.series_ns = pick(3);
    w.removed[pick(REMOVED_MAX)] = entry;
    if (one_in(4)) {
        submit(BODY(REMOVE), &whole, entry, 0);
    } else {
        submit(BODY(UNLINK), &op, entry, 0);
    }
}

static void do_rename(void)
{
    struct meta_dentry from = mostly_used(true);
    struct meta_dentry to = mostly_used(!one_in(3));
    Gabion__Rename op = GABION__RENAME__INIT;

    op.parent = from.parent;
    op.name = from.name;
    op.new_parent = to.parent;
    op.new_name = to.name;
    op.ino = stated(from.ino);
    op.flags = pick(4) % 3;
    if (op.flags == 0 && one_in(2)) {
        op.replaces = stated(to.ino);
        op.data_version = one_in(3) ? pick(3) : 0;
        op.is_repeated = one_in(3);
    }
    submit(BODY(RENAME), &op, from, to.ino);
}

static void do_publish(void)
{
    struct meta_dentry from = mostly_used(true);
    struct meta_dentry to = any_entry();
    Gabion__Condition condition = condition_on(to.ino);
    Gabion__FileProperties properties = GABION__FILE_PROPERTIES__INIT;
    Gabion__CreateDraft draft = GABION__CREATE_DRAFT__INIT;
    Gabion__Retention retention = GABION__RETENTION__INIT;
    Gabion__Publish op = GABION__PUBLISH__INIT;

    retention.hold = GABION__LEGAL_HOLD__LEGAL_HOLD_ON;
    properties.retention = one_in(6) ? &retention : nullptr;
    properties.uid = pick(3);
    properties.annotation = to.name;
    op.parent = to.parent;
    op.name = to.name;
    op.condition = &condition;
    op.properties = &properties;
    if (one_in(4)) {
        op.ino = new_ino(shard_of(nullptr, to.parent));
    } else if (one_in(4)) {
        op.source = GABION__PUBLISH_SOURCE__PUBLISH_DRAFT;
        op.ino = draft.ino = new_ino(pick(SHARDS));
        run(home(op.ino), 1, BODY(CREATE_DRAFT), &draft);
    } else {
        op.source = GABION__PUBLISH_SOURCE__PUBLISH_LINKED;
        op.ino = from.ino;
        op.properties = one_in(2) ? &properties : nullptr;
        op.arrives = one_in(2);
        if (one_in(2)) {
            op.from_parent = from.parent;
            op.from_name = from.name;
        }
    }
    submit(BODY(PUBLISH), &op, from, to.ino);
}

/* -------------------------------------------------- what those ops depend on
 */

static void do_write(void)
{
    struct meta_dentry entry = mostly_used(true);
    Gabion__CommitWrites op = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__SetAttr count = GABION__SET_ATTR__INIT;

    extent.offset = pick(4);
    extent.length = entry.name.len;
    extent.data = entry.name;
    count.ino = file.ino = entry.ino;
    file.extent = (Gabion__Extent *[]){ &extent };
    op.file = (Gabion__FileWrite *[]){ &file };
    op.n_file = file.n_extent = 1;
    run(home(entry.ino), 1, BODY(COMMIT_WRITES), &op);
    count.counts_in = entry.parent; /* as when a link enters a quota */
    run(home(entry.ino), 1, BODY(SET_ATTR), &count);
}

static void do_retain(void)
{
    struct meta_dentry entry = mostly_used(true);
    Gabion__SetRetention op = GABION__SET_RETENTION__INIT;
    Gabion__Retention retention = GABION__RETENTION__INIT;

    op.ino = entry.ino;
    if (one_in(8)) {
        op.pin = one_in(2) ? GABION__PIN_CHANGE__PIN_SEAL
                           : GABION__PIN_CHANGE__PIN_RETIRE;
    } else if (one_in(2)) {
        op.pin = GABION__PIN_CHANGE__PIN_UNSEAL;
    } else if (!one_in(4)) {
        retention.hold = one_in(2) ? GABION__LEGAL_HOLD__LEGAL_HOLD_ON
                                   : GABION__LEGAL_HOLD__LEGAL_HOLD_OFF;
        retention.anchor = stated(entry.parent);
        op.retention = &retention;
    }
    run(home(op.ino), 1, BODY(SET_RETENTION), &op);
}

static void do_lease(void)
{
    Gabion__GiveLeases give = GABION__GIVE_LEASES__INIT;
    Gabion__TakeLease take = GABION__TAKE_LEASE__INIT;
    struct meta_dentry entry = any_entry();

    give.ino = &w.leased;
    give.n_ino = 1;
    run(home(w.leased), 1, BODY(GIVE_LEASES), &give);
    w.leased = take.ino = entry.ino;
    take.is_file_lease = !S_ISDIR(entry.type);
    run(home(w.leased), 1, BODY(TAKE_LEASE), &take);
}

static void do_administer(void)
{
    struct replica *shard = &w.shards[pick(SHARDS)];
    Gabion__ShardSnapshot snapshot = GABION__SHARD_SNAPSHOT__INIT;
    Gabion__ChangeHistory history = GABION__CHANGE_HISTORY__INIT;
    Gabion__ChangeTrash trash = GABION__CHANGE_TRASH__INIT;

    trash.turns_off = one_in(3);
    trash.turns_on = !trash.turns_off;
    run(shard, 0, BODY(CHANGE_TRASH), &trash);
    snapshot.number = ++w.number;
    history.action = GABION__HISTORY_ACTION__HISTORY_BEGIN_EPOCH;
    history.snapshot = &snapshot;
    run(shard, 0, BODY(CHANGE_HISTORY), &history);
}

/* From now on, the shard records the order in which it writes rows. */
static void begin_move(uint32_t shard)
{
    Gabion__SlotTransfer move = GABION__SLOT_TRANSFER__INIT;
    Gabion__MoveSlots op = GABION__MOVE_SLOTS__INIT;
    struct slot_set slots = { { 0 } };

    slot_set_add(&slots, shard * SHARD_SLOTS + 1);
    move.number = 1;
    move.from = shard;
    move.to = SHARDS;
    move.slots = (ProtobufCBinaryData){ sizeof slots.bits, slots.bits };
    op.move = &move;
    run(&w.shards[shard], 0, BODY(MOVE_SLOTS), &op);
}

static void run_seed(uint32_t level, uint32_t seed)
{
    static void (*const actions[])(void) = {
        do_create, do_create, do_create,    do_link,    do_link,    do_link,
        do_unlink, do_unlink, do_unlink,    do_rename,  do_rename,  do_rename,
        do_rename, do_rename, do_rename,    do_publish, do_publish, do_write,
        do_retain, do_lease,  do_administer
    };
    char directory[] = "/tmp/gabion-releases-XXXXXX";

    memset(&w, 0, sizeof w);
    w.level = level;
    w.random = mix64((uint64_t)seed << 8 | level);
    w.n_sessions = 1 + (seed + level) % 2; /* one alone frees inodes at once */
    ck_assert_ptr_nonnull(mkdtemp(directory));
    for (uint32_t i = 0; i < SHARDS; i++) {
        open_shard(directory, i);
    }
    for (uint32_t round = 0; round < ROUNDS; round++) {
        actions[pick(sizeof actions / sizeof actions[0])]();
        w.now_ms += 10;
        for (uint32_t i = 0; i < SHARDS; i++) {
            txn_coordinator_tick(w.shards[i].coordinator, w.now_ms);
            if (round == ROUNDS / 2) {
                note_digest(&w.shards[i]);
                begin_move(i);
            }
        }
        deliver(one_in(3) ? pick(6) : UINT32_MAX);
    }
    send_request();
    deliver(UINT32_MAX);
    for (uint32_t i = 0; i < SHARDS; i++) {
        close_shard(&w.shards[i]);
    }
    ck_assert_int_eq(rmdir(directory), 0);
}

START_TEST(a_released_level_behaves_as_in_its_release)
{
    hash = 0;
    for (uint32_t seed = 0; seed < test_sized(1, 16); seed++) {
        run_seed((uint32_t)_i, seed);
    }
    (void)printf("level %d: %#" PRIx64 "\n", _i, hash);
    (void)fflush(stdout);
    /* Only the newest level may be unreleased, and so lack its hashes. */
    if (_i < (int)FEATURE_LEVEL_MAX || released[_i][0] != 0) {
        ck_assert(released[_i][0] != 0 && released[_i][1] != 0);
        ck_assert_uint_eq(hash, released[_i][test_sized(0, 1)]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_releases");
    TCase *tcase = tcase_create("apply_releases");

    tcase_set_timeout(tcase, 250);
    tcase_add_loop_test(tcase, a_released_level_behaves_as_in_its_release, 0,
                        FEATURE_LEVEL_MAX + 1);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
