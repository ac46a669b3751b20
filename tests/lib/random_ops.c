#include "tests/lib/random_ops.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "common/object/policy.h"
#include "common/object_id.h"
#include "storaged/meta/query/meta_read_rewrite.h"

/* Inodes that may be there at once; files are 320 KiB each in the model. */
#define LIVING_MAX 90u

struct run r;

uint64_t random_below(uint64_t limit)
{
    r.random ^= r.random >> 12;
    r.random ^= r.random << 25;
    r.random ^= r.random >> 27;
    return ((r.random * 0x2545f4914f6cdd1du) >> 16) % limit;
}

bool one_in(uint64_t n)
{
    return random_below(n) == 0;
}

static ProtobufCBinaryData copy_bytes(const void *bytes, size_t size)
{
    ProtobufCBinaryData copy = { size, size > 0 ? malloc(size) : NULL };

    if (size > 0) {
        memcpy(copy.data, bytes, size);
    }
    return copy;
}

static ProtobufCBinaryData random_name(void)
{
    char name[2] = { (char)('a' + random_below(12)), '2' };

    return copy_bytes(name, 1 + random_below(2));
}

static bool wants_any(const struct model_inode *inode)
{
    (void)inode;
    return true;
}

static bool wants_directory(const struct model_inode *inode)
{
    return S_ISDIR(inode->attr.mode);
}

static bool wants_file(const struct model_inode *inode)
{
    return S_ISREG(inode->attr.mode);
}

/* An inode of the wanted kind, now and then any, or one that is not there. */
static uint64_t random_ino(bool (*wants)(const struct model_inode *inode))
{
    uint64_t chosen = META_ROOT_INO;
    uint64_t n = 0;

    if (one_in(60)) {
        return random_below(MODEL_INODES_MAX);
    }
    if (one_in(40)) {
        wants = wants_any;
    }
    for (uint64_t ino = 1; ino < r.next_ino; ino++) {
        const struct model_inode *inode = model_inode(r.model, ino);

        if (inode != NULL && wants(inode) && one_in(++n)) {
            chosen = ino;
        }
    }
    return chosen;
}

size_t n_living(void)
{
    size_t n = 0;

    for (uint64_t ino = 1; ino < r.next_ino; ino++) {
        n += model_inode(r.model, ino) != NULL;
    }
    return n;
}

#define NEW(type, name) type *name = malloc(sizeof *name)

static void make_create(Gabion__Op *op)
{
    static const uint32_t types[] = { S_IFREG, S_IFREG, S_IFREG, S_IFREG,
                                      S_IFDIR, S_IFDIR, S_IFLNK, S_IFIFO };
    NEW(Gabion__Create, body);

    gabion__create__init(body);
    body->parent = random_ino(wants_directory);
    body->name = random_name();
    body->ino = one_in(50) ? random_below(r.next_ino + 2) : r.next_ino;
    if (body->ino >= r.next_ino) {
        r.next_ino = body->ino + 1;
    }
    body->mode = types[random_below(8)] | (uint32_t)random_below(010000);
    body->umask = one_in(2) ? 022 : 0;
    body->uid = (uint32_t)random_below(3);
    body->gid = (uint32_t)random_below(3);
    body->exclusive = one_in(2);
    body->lease = one_in(6);
    if (S_ISLNK(body->mode)) {
        body->target = copy_bytes("somewhere/else", 1 + random_below(14));
    }
    op->body_case = GABION__OP__BODY_CREATE;
    op->create = body;
}

static void make_link(Gabion__Op *op)
{
    NEW(Gabion__Link, body);

    gabion__link__init(body);
    body->ino = random_ino(one_in(8) ? wants_any : wants_file);
    body->parent = random_ino(wants_directory);
    body->name = random_name();
    op->body_case = GABION__OP__BODY_LINK;
    op->link = body;
}

static void make_unlink(Gabion__Op *op)
{
    NEW(Gabion__Unlink, body);

    gabion__unlink__init(body);
    body->parent = random_ino(wants_directory);
    body->name = random_name();
    body->directory = one_in(3);
    op->body_case = GABION__OP__BODY_UNLINK;
    op->unlink = body;
}

static void make_rename(Gabion__Op *op)
{
    NEW(Gabion__Rename, body);

    gabion__rename__init(body);
    body->parent = random_ino(wants_directory);
    body->name = random_name();
    body->new_parent = one_in(3) ? body->parent : random_ino(wants_directory);
    body->new_name = random_name();
    body->flags = one_in(2) ? 0 : (uint32_t)random_below(4);
    op->body_case = GABION__OP__BODY_RENAME;
    op->rename = body;
}

static Gabion__SetAttr *random_set_attr(uint32_t valid, uint64_t ino)
{
    NEW(Gabion__SetAttr, body);

    gabion__set_attr__init(body);
    body->valid = valid;
    body->ino = ino;
    body->mode = (uint32_t)random_below(010000);
    body->uid = (uint32_t)random_below(100);
    body->gid = (uint32_t)random_below(100);
    body->size = random_below(MODEL_FILE_MAX);
    body->atime_ns = (int64_t)random_below(1000000) - 500000;
    body->mtime_ns = (int64_t)random_below(1000000) - 500000;
    body->policy = one_in(3) ? policy_pack(1, 2) : 0;
    return body;
}

static void make_set_attr(Gabion__Op *op)
{
    uint32_t valid = (uint32_t)random_below(128);
    Gabion__SetAttr *body = random_set_attr(
        valid, random_ino((valid & 8) != 0 ? wants_file : wants_any));

    op->body_case = GABION__OP__BODY_SET_ATTR;
    op->set_attr = body;
}

static ProtobufCBinaryData random_xattr_name(void)
{
    static const char *const names[MODEL_XATTRS_MAX] = { "user.a", "user.b",
                                                         "trusted.c",
                                                         "security.d" };
    const char *name = names[random_below(MODEL_XATTRS_MAX)];

    return copy_bytes(name, strlen(name));
}

static void make_set_xattr(Gabion__Op *op)
{
    NEW(Gabion__SetXattr, body);

    gabion__set_xattr__init(body);
    body->ino = random_ino(wants_any);
    body->name = random_xattr_name();
    body->value = copy_bytes("0123456789abcdef", random_below(17));
    body->flags = (uint32_t)random_below(3);
    op->body_case = GABION__OP__BODY_SET_XATTR;
    op->set_xattr = body;
}

static void make_remove_xattr(Gabion__Op *op)
{
    NEW(Gabion__RemoveXattr, body);

    gabion__remove_xattr__init(body);
    body->ino = random_ino(wants_any);
    body->name = random_xattr_name();
    op->body_case = GABION__OP__BODY_REMOVE_XATTR;
    op->remove_xattr = body;
}

static Gabion__ObjectInfo *random_object(uint64_t session)
{
    struct object_id id = { session, ++r.serial };
    uint8_t bytes[16];
    NEW(Gabion__ObjectInfo, info);

    gabion__object_info__init(info);
    object_id_encode(&id, bytes);
    info->id = copy_bytes(bytes, 16);
    info->size = 1 + random_below(20000);
    info->k = 4;
    info->m = 2;
    info->unit = 262144;
    return info;
}

static Gabion__Extent *random_extent(const Gabion__CommitWrites *body,
                                     uint64_t from,
                                     uint64_t room)
{
    uint8_t bytes[64];
    NEW(Gabion__Extent, extent);

    gabion__extent__init(extent);
    extent->offset = from;
    extent->object = (uint32_t)random_below(body->n_object + 1);
    if (extent->object == 0) {
        extent->length = 1 + random_below(room < 64 ? room : 64);
        for (size_t i = 0; i < extent->length; i++) {
            bytes[i] = (uint8_t)(1 + random_below(255));
        }
        extent->data = copy_bytes(bytes, extent->length);
    } else {
        uint64_t size = body->object[extent->object - 1]->size;

        extent->length = 1 + random_below(size < room ? size : room);
        extent->object_offset = random_below(size - extent->length + 1);
    }
    return extent;
}

static Gabion__FileWrite *random_file_write(const Gabion__CommitWrites *body)
{
    size_t n = random_below(6);
    uint64_t at = one_in(3) ? 0 : random_below(MODEL_FILE_MAX);
    NEW(Gabion__FileWrite, file);

    gabion__file_write__init(file);
    file->ino = random_ino(wants_file);
    file->extent = calloc(n + 1, sizeof(Gabion__Extent *));
    while (file->n_extent < n && at < MODEL_FILE_MAX) {
        Gabion__Extent *extent = random_extent(body, at, MODEL_FILE_MAX - at);

        file->extent[file->n_extent++] = extent;
        at = extent->offset + extent->length;
        at += one_in(2) ? 0 : random_below(2000);
    }
    file->end = one_in(4) ? random_below(MODEL_FILE_MAX) : 0;
    file->mtime_ns = one_in(2) ? 0 : (int64_t)random_below(1000);
    file->ctime_ns = one_in(4) ? 0 : r.f.now_ns - (int64_t)random_below(50);
    if (one_in(3)) { /* mode, uid, gid, atime */
        file->set =
            random_set_attr((uint32_t)random_below(32) & ~8u, file->ino);
    }
    return file;
}

static void make_commit_writes(Gabion__Op *op)
{
    size_t n_objects = random_below(3);
    size_t n_files = 1 + random_below(3);
    NEW(Gabion__CommitWrites, body);

    gabion__commit_writes__init(body);
    body->object = calloc(n_objects + 1, sizeof(Gabion__ObjectInfo *));
    while (body->n_object < n_objects) {
        body->object[body->n_object++] = random_object(op->session);
    }
    body->file = calloc(n_files, sizeof(Gabion__FileWrite *));
    while (body->n_file < n_files) {
        body->file[body->n_file++] = random_file_write(body);
    }
    op->body_case = GABION__OP__BODY_COMMIT_WRITES;
    op->commit_writes = body;
}

static void make_allocate(Gabion__Op *op)
{
    NEW(Gabion__Allocate, body);

    gabion__allocate__init(body);
    body->ino = random_ino(wants_file);
    body->offset = random_below(MODEL_FILE_MAX);
    body->length = random_below(MODEL_FILE_MAX - body->offset);
    body->how = (uint32_t)random_below(6);
    body->how += body->how == 5; /* invalid at every feature level, like 0 */
    op->body_case = GABION__OP__BODY_ALLOCATE;
    op->allocate = body;
}

static void make_clone(Gabion__Op *op)
{
    uint64_t length = 1 + random_below(MODEL_FILE_MAX / 2);
    NEW(Gabion__Clone, body);

    gabion__clone__init(body);
    body->source = random_ino(wants_file);
    body->ino = one_in(4) ? body->source : random_ino(wants_file);
    body->source_offset = one_in(3) ? 0 : random_below(MODEL_FILE_MAX);
    body->offset = one_in(3) ? 0 : random_below(MODEL_FILE_MAX - length);
    body->length = length;
    op->body_case = GABION__OP__BODY_CLONE;
    op->clone = body;
}

static void make_reserve(Gabion__Op *op)
{
    NEW(Gabion__ReserveInodes, body);

    gabion__reserve_inodes__init(body);
    body->count = 1 + (uint32_t)random_below(50);
    op->body_case = GABION__OP__BODY_RESERVE_INODES;
    op->reserve_inodes = body;
}

static void make_open_session(Gabion__Op *op)
{
    NEW(Gabion__OpenSession, body);

    gabion__open_session__init(body);
    switch (random_below(4)) {
    case 0: /* attach with a number that has not been here */
        op->session = r.model->shards[0].next_session + random_below(2);
        break;
    case 1: /* or has gone */
        if (r.model->shards[0].n_gone > 0) {
            op->session = r.model->shards[0]
                              .gone[random_below(r.model->shards[0].n_gone)];
        }
        break; /* or is open */
    default:
        op->session = 0;
        op->sequence = 1;
        r.sequences[r.model->shards[0].next_session] = 1;
    }
    op->body_case = GABION__OP__BODY_OPEN_SESSION;
    op->open_session = body;
}

static void make_close_session(Gabion__Op *op)
{
    NEW(Gabion__CloseSession, body);

    gabion__close_session__init(body);
    body->expired = one_in(2);
    op->body_case = GABION__OP__BODY_CLOSE_SESSION;
    op->close_session = body;
}

static void make_reap(Gabion__Op *op)
{
    NEW(Gabion__ReapOrphans, body);

    gabion__reap_orphans__init(body);
    body->ino = calloc(r.model->n_orphans + 1, sizeof(uint64_t));
    for (size_t i = 0; i < r.model->n_orphans; i++) {
        if (one_in(2)) {
            body->ino[body->n_ino++] = r.model->orphans[i];
        }
    }
    body->ino[body->n_ino++] = random_ino(wants_any);
    op->session = 0;
    op->body_case = GABION__OP__BODY_REAP_ORPHANS;
    op->reap_orphans = body;
}

static void make_forget(Gabion__Op *op)
{
    NEW(Gabion__ForgetObjects, body);

    gabion__forget_objects__init(body);
    body->id = calloc(8, sizeof(ProtobufCBinaryData));
    while (body->n_id < 8 && r.model->n_objects > 0) {
        const struct model_object *object =
            &r.model->objects[random_below(r.model->n_objects)];
        struct object_id id = { object->session, object->serial };
        uint8_t bytes[16];

        object_id_encode(&id, bytes);
        body->id[body->n_id++] = copy_bytes(bytes, 16);
    }
    op->session = 0;
    op->body_case = GABION__OP__BODY_FORGET_OBJECTS;
    op->forget_objects = body;
}

/* The id of any object. */
static ProtobufCBinaryData random_object_id(void)
{
    const struct model_object *object =
        &r.model->objects[random_below(r.model->n_objects)];
    struct object_id id = { object->session, object->serial };
    uint8_t bytes[OBJECT_ID_SIZE];

    object_id_encode(&id, bytes);
    return copy_bytes(bytes, sizeof bytes);
}

static void make_mark(Gabion__Op *op)
{
    NEW(Gabion__MarkObjects, body);

    gabion__mark_objects__init(body);
    body->object = calloc(8, sizeof(Gabion__MarkedObject *));
    body->more = one_in(2);
    while (body->n_object < 8 && r.model->n_objects > 0) {
        NEW(Gabion__MarkedObject, object);

        gabion__marked_object__init(object);
        object->id = random_object_id();
        object->lacking = (uint32_t)random_below(4);
        body->object[body->n_object++] = object;
    }
    op->session = 0;
    op->body_case = GABION__OP__BODY_MARK_OBJECTS;
    op->mark_objects = body;
}

/* Objects with marks that they may have had. */
static void make_settle(Gabion__Op *op)
{
    uint64_t next_mark =
        (uint64_t)meta_fixture_query(&r.f, "SELECT next_mark FROM counter");
    NEW(Gabion__SettleObjects, body);

    gabion__settle_objects__init(body);
    body->object = calloc(20, sizeof(Gabion__SettledObject *));
    body->layout = one_in(4) ? random_below(3) : r.model->shards[0].layout;
    while (body->n_object < 20 && r.model->n_objects > 0) {
        NEW(Gabion__SettledObject, object);

        gabion__settled_object__init(object);
        object->id = random_object_id();
        object->mark = random_below(next_mark);
        body->object[body->n_object++] = object;
    }
    op->session = 0;
    op->body_case = GABION__OP__BODY_SETTLE_OBJECTS;
    op->settle_objects = body;
}

static void make_set_layout(Gabion__Op *op)
{
    NEW(Gabion__SetLayout, body);

    gabion__set_layout__init(body);
    body->layout = 1 + random_below(3);
    body->pass = 1 + random_below(100);
    op->session = 0;
    op->body_case = GABION__OP__BODY_SET_LAYOUT;
    op->set_layout = body;
}

/* Add what is in objects of the file from some offset on, each piece cut. */
static void plan_file(Gabion__MoveExtents *body, uint64_t ino)
{
    struct meta_piece pieces[6];
    size_t n;

    ck_assert_int_eq(meta_read_pieces(r.f.reader, ino,
                                      random_below(MODEL_FILE_MAX), 6, pieces,
                                      &n),
                     0);
    for (size_t i = 0; i < n; i++) {
        uint64_t skip = one_in(3) ? random_below(pieces[i].length) : 0;
        uint64_t left = pieces[i].length - skip;
        uint8_t id[OBJECT_ID_SIZE];
        NEW(Gabion__MovedPiece, piece);

        gabion__moved_piece__init(piece);
        piece->ino = ino;
        piece->offset = pieces[i].offset + skip;
        piece->length = one_in(3) ? 1 + random_below(left) : left;
        piece->old = (uint32_t)body->n_old;
        piece->old_offset = pieces[i].object_offset + skip;
        if (pieces[i].object.id.session == 0) { /* inline */
            free(piece);
            continue;
        }
        object_id_encode(&pieces[i].object.id, id);
        body->old[body->n_old++] = copy_bytes(id, sizeof id);
        body->piece[body->n_piece++] = piece;
        body->object->size += piece->length;
    }
}

/* Copy pieces of two files, as the rewriter does. */
static Gabion__MoveExtents *plan_move(uint64_t number)
{
    struct object_id id = { OBJECT_SESSION_SHARD, number };
    uint64_t first = random_ino(wants_file);
    uint64_t second = random_ino(wants_file);
    uint8_t bytes[OBJECT_ID_SIZE];
    NEW(Gabion__MoveExtents, body);

    gabion__move_extents__init(body);
    body->object = random_object(1);
    object_id_encode(&id, bytes);
    memcpy(body->object->id.data, bytes, sizeof bytes);
    body->object->size = 0;
    body->old = calloc(12, sizeof(ProtobufCBinaryData));
    body->piece = calloc(12, sizeof(Gabion__MovedPiece *));
    plan_file(body, first < second ? first : second);
    if (first != second) {
        plan_file(body, first < second ? second : first);
    }
    if (body->n_piece == 0) {
        gabion__move_extents__free_unpacked(body, NULL);
        return NULL;
    }
    return body;
}

/* Claim an object and plan what it is for; the next time, commit that. */
static void make_move(Gabion__Op *op)
{
    NEW(Gabion__ClaimObject, body);

    op->session = 0;
    if (r.move != NULL) {
        free(body);
        op->body_case = GABION__OP__BODY_MOVE_EXTENTS;
        op->move_extents = r.move;
        r.move = NULL;
        return;
    }
    gabion__claim_object__init(body);
    body->number = r.model->shards[0].next_object;
    r.move = plan_move(body->number);
    op->body_case = GABION__OP__BODY_CLAIM_OBJECT;
    op->claim_object = body;
}

static void make_take_lease(Gabion__Op *op)
{
    NEW(Gabion__TakeLease, body);

    gabion__take_lease__init(body);
    body->ino = random_ino(wants_directory);
    body->is_wanted = one_in(5);
    op->body_case = GABION__OP__BODY_TAKE_LEASE;
    op->take_lease = body;
}

static void make_give_leases(Gabion__Op *op)
{
    NEW(Gabion__GiveLeases, body);

    gabion__give_leases__init(body);
    body->ino = calloc(8, sizeof(uint64_t));
    while (body->n_ino < 8) {
        body->ino[body->n_ino++] = random_ino(wants_directory);
    }
    op->body_case = GABION__OP__BODY_GIVE_LEASES;
    op->give_leases = body;
}

static void make_note_reads(Gabion__Op *op)
{
    NEW(Gabion__NoteReads, body);

    gabion__note_reads__init(body);
    body->ino = calloc(8, sizeof(uint64_t));
    body->atime_ns = calloc(8, sizeof(int64_t));
    while (body->n_ino < 8) {
        body->ino[body->n_ino++] = random_ino(wants_any);
        body->atime_ns[body->n_atime_ns++] =
            r.f.now_ns - (int64_t)random_below(50);
    }
    op->body_case = GABION__OP__BODY_NOTE_READS;
    op->note_reads = body;
}

static const struct {
    unsigned weight;
    void (*make)(Gabion__Op *op);
} kinds[] = {
    { 20, make_create },       { 6, make_link },
    { 14, make_unlink },       { 16, make_rename },
    { 8, make_set_attr },      { 4, make_set_xattr },
    { 2, make_remove_xattr },  { 22, make_commit_writes },
    { 6, make_allocate },      { 8, make_clone },
    { 2, make_reserve },       { 1, make_open_session },
    { 1, make_close_session }, { 2, make_reap },
    { 2, make_forget },        { 3, make_mark },
    { 6, make_settle },        { 1, make_set_layout },
    { 2, make_take_lease },    { 4, make_give_leases },
    { 16, make_move },         { 4, make_note_reads },
};

static void (*random_kind(void))(Gabion__Op *op)
{
    unsigned total = 0;
    uint64_t at;
    size_t i = 0;

    for (size_t j = 0; j < sizeof kinds / sizeof kinds[0]; j++) {
        total += kinds[j].weight;
    }
    at = random_below(total);
    while (at >= kinds[i].weight) {
        at -= kinds[i].weight;
        i++;
    }
    return kinds[i].make;
}

Gabion__Op *random_op(void)
{
    void (*make)(Gabion__Op * op) = random_kind();
    NEW(Gabion__Op, op);

    if (r.next_ino >= r.model->shards[0].next_sequence) {
        make = make_reserve;
    } else if (make == make_create && n_living() >= LIVING_MAX) {
        make = one_in(2) ? make_unlink : make_reap;
    } else if ((make == make_close_session &&
                r.model->shards[0].n_sessions < 2) ||
               (make == make_open_session &&
                (r.model->shards[0].n_sessions > 3 ||
                 r.model->shards[0].next_session > MODEL_SESSIONS_MAX - 3))) {
        make = make_unlink;
    }
    gabion__op__init(op);
    op->session = r.model->shards[0]
                      .sessions[random_below(r.model->shards[0].n_sessions)];
    op->now_ns = ++r.f.now_ns;
    op->held_open = one_in(3);
    make(op);
    if (op->session != 0) {
        op->sequence = ++r.sequences[op->session];
        op->acked = r.acked[op->session];
    }
    return op;
}
