#include "tests/lib/meta_fixture.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>
#include <sqlite3.h>

#include "cluster/map/slot_set.h"
#include "cluster/validate/validate.h"
#include "common/encoding.h"
#include "common/object_id.h"
#include "storaged/convert/meta_migrate.h"
#include "storaged/extract/file_copy.h"
#include "storaged/meta/check/meta_check.h"

const struct meta_shard_id meta_fixture_id = { 0, 0, 63 };

static void open_database(struct meta_fixture *f)
{
    struct errmsg msg = { "" };
    int rc = meta_db_open(f->path, FIXTURE_CLUSTER, &f->id, &f->db, &msg);

    ck_assert_msg(rc == 0, "%s", msg.text);
    ck_assert_int_eq(meta_reader_open(f->db, &f->reader), 0);
    ck_assert_int_eq(sqlite3_open(f->path, &f->sqlite), SQLITE_OK);
    f->index = meta_db_applied(f->db);
}

static void create_database(struct meta_fixture *f,
                            const struct meta_shard_id *id)
{
    *f = (struct meta_fixture){ .id = *id,
                                .session = 1,
                                .now_ns = FIXTURE_NOW_NS };
    (void)snprintf(f->directory, sizeof f->directory,
                   "/tmp/gabion-meta-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(f->directory));
    (void)snprintf(f->path, sizeof f->path, "%s/shard.db", f->directory);
    ck_assert_int_eq(meta_db_create(f->path, FIXTURE_CLUSTER, id,
                                    FIXTURE_NOW_NS, NULL, NULL),
                     0);
    open_database(f);
}

void meta_fixture_open_empty(struct meta_fixture *f, uint32_t shard)
{
    create_database(f, &(struct meta_shard_id){ shard, 1, 0 });
}

void meta_fixture_open(struct meta_fixture *f)
{
    Gabion__ReserveInodes reserve = GABION__RESERVE_INODES__INIT;

    create_database(f, &meta_fixture_id);
    meta_fixture_open_session(f, f->session);
    f->sequence = 1;
    reserve.count = 100000;
    f->next_ino =
        meta_fixture_run(f, GABION__OP__BODY_RESERVE_INODES, &reserve)->ino;
    ck_assert_uint_eq(f->next_ino, 2);
}

static void close_database(struct meta_fixture *f)
{
    apply_results_free(&f->results);
    (void)sqlite3_close(f->sqlite);
    meta_reader_close(f->reader);
    meta_db_close(f->db);
}

static void remove_database(struct meta_fixture *f)
{
    static const char *const suffixes[] = { "", "-wal", "-shm", "-journal" };
    char name[128];

    close_database(f);
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        (void)snprintf(name, sizeof name, "%s%s", f->path, suffixes[i]);
        (void)unlink(name);
    }
}

void meta_fixture_remake(struct meta_fixture *f, const struct cluster_map *map)
{
    remove_database(f);
    ck_assert_int_eq(meta_db_create(f->path, FIXTURE_CLUSTER, &meta_fixture_id,
                                    FIXTURE_NOW_NS, map, NULL),
                     0);
    open_database(f);
    meta_fixture_open_session(f, f->session);
    f->sequence = 1;
}

void meta_fixture_close(struct meta_fixture *f)
{
    remove_database(f);
    ck_assert_int_eq(rmdir(f->directory), 0);
}

static void expect_sound(struct meta_db *db)
{
    struct meta_findings findings;

    ck_assert_int_eq(meta_check(db, NULL, NULL, &findings), 0);
    ck_assert_msg(findings.n == 0, "%s", findings.texts[0]);
    meta_findings_clear(&findings);
}

void meta_fixture_check(struct meta_fixture *f)
{
    struct meta_fixture copy = { .id = f->id };

    if (meta_db_feature_level(f->db) >= FEATURE_LEVEL_FLOOR) {
        expect_sound(f->db);
        return;
    }
    (void)snprintf(copy.path, sizeof copy.path, "%s/copy.db", f->directory);
    ck_assert_int_eq(file_copy_database(f->path, copy.path), 0);
    open_database(&copy);
    meta_fixture_reach_floor(&copy);
    expect_sound(copy.db);
    close_database(&copy);
    file_copy_remove(copy.path);
}

void meta_fixture_check_and_close(struct meta_fixture *f)
{
    meta_fixture_reach_floor(f);
    expect_sound(f->db);
    meta_fixture_close(f);
}

void meta_fixture_reopen(struct meta_fixture *f)
{
    close_database(f);
    open_database(f);
}

void meta_fixture_apply_batch(struct meta_fixture *f,
                              const Gabion__Batch *batch)
{
    uint32_t level = meta_db_feature_level(f->db);

    apply_results_free(&f->results);
    f->index++;
    ck_assert_int_eq(meta_db_begin(f->db), 0);
    ck_assert_int_eq(apply_entry(f->db, f->index, batch, &f->results), 0);
    ck_assert_int_eq(meta_db_commit(f->db), 0);
    ck_assert_uint_eq(f->results.n, batch->n_op);
    if (meta_db_feature_level(f->db) != level &&
        meta_reader_is_old(f->reader)) {
        meta_reader_close(f->reader);
        ck_assert_int_eq(meta_reader_open(f->db, &f->reader), 0);
    }
}

const Gabion__OpResult *meta_fixture_apply(struct meta_fixture *f,
                                           Gabion__Op *op)
{
    Gabion__Batch batch = GABION__BATCH__INIT;

    batch.version = apply_version(op);
    batch.n_op = 1;
    batch.op = &op;
    meta_fixture_apply_batch(f, &batch);
    return f->results.results[0];
}

const Gabion__OpResult *meta_fixture_apply_own(struct meta_fixture *f,
                                               Gabion__Op__BodyCase which,
                                               void *body)
{
    Gabion__Op op = GABION__OP__INIT;

    op.body_case = which;
    op.create = body; /* the members of the union are all pointers */
    ck_assert_int_eq(validate_op(&op, NULL), 0);
    return meta_fixture_apply(f, &op);
}

const Gabion__OpResult *meta_fixture_run(struct meta_fixture *f,
                                         Gabion__Op__BodyCase which,
                                         void *body)
{
    Gabion__Op op = GABION__OP__INIT;

    f->now_ns += 1000;
    op.session = f->session;
    op.sequence = ++f->sequence;
    op.acked = f->acked;
    op.now_ns = f->now_ns;
    op.held_open = f->held_open;
    op.manages_retention = f->manages_retention;
    op.body_case = which;
    op.create = body; /* the members of the union are all pointers */
    return meta_fixture_apply(f, &op);
}

void meta_fixture_freeze(struct meta_fixture *f, unsigned slot)
{
    Gabion__SlotTransfer move = GABION__SLOT_TRANSFER__INIT;
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;
    Gabion__MoveSlots op = GABION__MOVE_SLOTS__INIT;
    struct slot_set slots = { { 0 } };

    migrate.feature_level = FEATURE_LEVEL_WHOLE_FILES;
    (void)meta_fixture_apply_own(f, GABION__OP__BODY_MIGRATE, &migrate);
    slot_set_add(&slots, slot);
    move.number = move.to = 1;
    move.slots = (ProtobufCBinaryData){ sizeof slots.bits, slots.bits };
    op.move = &move;
    for (; op.action <= GABION__SLOT_ACTION__SLOTS_FREEZE; op.action++) {
        ck_assert_int_eq(
            meta_fixture_apply_own(f, GABION__OP__BODY_MOVE_SLOTS, &op)->error,
            0);
    }
}

void meta_fixture_migrate(struct meta_fixture *f, uint32_t level)
{
    Gabion__Migrate op = GABION__MIGRATE__INIT;

    op.feature_level = level;
    ck_assert_int_eq(
        meta_fixture_apply_own(f, GABION__OP__BODY_MIGRATE, &op)->error, 0);
}

void meta_fixture_reach_floor(struct meta_fixture *f)
{
    if (meta_db_feature_level(f->db) < FEATURE_LEVEL_FLOOR) {
        meta_fixture_migrate(f, FEATURE_LEVEL_FLOOR);
    }
}

int meta_fixture_history(struct meta_fixture *f,
                         Gabion__HistoryAction action,
                         uint64_t number)
{
    Gabion__ShardSnapshot snapshot = GABION__SHARD_SNAPSHOT__INIT;
    Gabion__ChangeHistory op = GABION__CHANGE_HISTORY__INIT;

    snapshot.number = number;
    op.action = action;
    op.snapshot = number != 0 ? &snapshot : NULL;
    return meta_fixture_apply_own(f, GABION__OP__BODY_CHANGE_HISTORY, &op)
        ->error;
}

void meta_fixture_prune(struct meta_fixture *f)
{
    while (meta_fixture_query(f, "SELECT count(*) FROM prune") > 0) {
        ck_assert_int_eq(meta_fixture_history(f, HISTORY_OP(PRUNE), 0), 0);
    }
}

ProtobufCBinaryData meta_fixture_bytes(const char *text)
{
    return (ProtobufCBinaryData){ strlen(text), (uint8_t *)(uintptr_t)text };
}

int meta_fixture_create(struct meta_fixture *f,
                        uint64_t parent,
                        const char *name,
                        uint32_t mode,
                        uint64_t *ret_ino)
{
    Gabion__Create create = GABION__CREATE__INIT;
    const Gabion__OpResult *result;

    create.parent = parent;
    create.name = meta_fixture_bytes(name);
    create.ino = f->next_ino++;
    create.mode = mode;
    create.exclusive = true;
    create.uid = 1000;
    create.gid = 100;
    if (S_ISLNK(mode)) {
        create.target = meta_fixture_bytes("target");
    }
    result = meta_fixture_run(f, GABION__OP__BODY_CREATE, &create);
    *ret_ino = create.ino;
    return result->error;
}

static uint64_t must_create(struct meta_fixture *f,
                            uint64_t parent,
                            const char *name,
                            uint32_t mode)
{
    uint64_t ino;

    ck_assert_int_eq(meta_fixture_create(f, parent, name, mode, &ino), 0);
    return ino;
}

uint64_t meta_fixture_file(struct meta_fixture *f,
                           uint64_t parent,
                           const char *name)
{
    return must_create(f, parent, name, S_IFREG | 0644);
}

uint64_t meta_fixture_directory(struct meta_fixture *f,
                                uint64_t parent,
                                const char *name)
{
    return must_create(f, parent, name, S_IFDIR | 0755);
}

uint64_t meta_fixture_symlink(struct meta_fixture *f,
                              uint64_t parent,
                              const char *name)
{
    return must_create(f, parent, name, S_IFLNK | 0777);
}

int meta_fixture_link(struct meta_fixture *f,
                      uint64_t ino,
                      uint64_t parent,
                      const char *name)
{
    Gabion__Link link = GABION__LINK__INIT;

    link.ino = ino;
    link.parent = parent;
    link.name = meta_fixture_bytes(name);
    return meta_fixture_run(f, GABION__OP__BODY_LINK, &link)->error;
}

int meta_fixture_unlink(struct meta_fixture *f,
                        uint64_t parent,
                        const char *name,
                        bool directory)
{
    Gabion__Unlink unlink = GABION__UNLINK__INIT;

    unlink.parent = parent;
    unlink.name = meta_fixture_bytes(name);
    unlink.directory = directory;
    return meta_fixture_run(f, GABION__OP__BODY_UNLINK, &unlink)->error;
}

int meta_fixture_rename(struct meta_fixture *f,
                        uint64_t parent,
                        const char *name,
                        uint64_t new_parent,
                        const char *new_name,
                        uint32_t flags)
{
    Gabion__Rename rename = GABION__RENAME__INIT;

    rename.parent = parent;
    rename.name = meta_fixture_bytes(name);
    rename.new_parent = new_parent;
    rename.new_name = meta_fixture_bytes(new_name);
    rename.flags = flags;
    return meta_fixture_run(f, GABION__OP__BODY_RENAME, &rename)->error;
}

int meta_fixture_set_xattr(struct meta_fixture *f,
                           uint64_t ino,
                           const char *name,
                           const void *value,
                           size_t size,
                           uint32_t flags)
{
    Gabion__SetXattr set = GABION__SET_XATTR__INIT;

    set.ino = ino;
    set.name = meta_fixture_bytes(name);
    set.value = (ProtobufCBinaryData){ size, (uint8_t *)(uintptr_t)value };
    set.flags = flags;
    return meta_fixture_run(f, GABION__OP__BODY_SET_XATTR, &set)->error;
}

int meta_fixture_set_size(struct meta_fixture *f, uint64_t ino, uint64_t size)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;

    set.ino = ino;
    set.valid = 8;
    set.size = size;
    return meta_fixture_run(f, GABION__OP__BODY_SET_ATTR, &set)->error;
}

int meta_fixture_allocate(struct meta_fixture *f,
                          uint64_t ino,
                          uint64_t offset,
                          uint64_t length,
                          uint32_t how)
{
    Gabion__Allocate body = GABION__ALLOCATE__INIT;

    body.ino = ino;
    body.offset = offset;
    body.length = length;
    body.how = how;
    return meta_fixture_run(f, GABION__OP__BODY_ALLOCATE, &body)->error;
}

int meta_fixture_clone(struct meta_fixture *f,
                       uint64_t source,
                       uint64_t source_offset,
                       uint64_t ino,
                       uint64_t offset,
                       uint64_t length)
{
    Gabion__Clone body = GABION__CLONE__INIT;

    body.source = source;
    body.source_offset = source_offset;
    body.ino = ino;
    body.offset = offset;
    body.length = length;
    return meta_fixture_run(f, GABION__OP__BODY_CLONE, &body)->error;
}

void meta_fixture_open_session(struct meta_fixture *f, uint64_t session)
{
    Gabion__OpenSession open;
    Gabion__Op op = GABION__OP__INIT;

    gabion__open_session__init(&open);
    op.session = session;
    op.sequence = 1;
    op.now_ns = f->now_ns;
    op.body_case = GABION__OP__BODY_OPEN_SESSION;
    op.open_session = &open;
    ck_assert_int_eq(meta_fixture_apply(f, &op)->error, 0);
}

Gabion__ObjectInfo meta_fixture_object(struct meta_fixture *f,
                                       uint64_t size,
                                       uint8_t id[16])
{
    Gabion__ObjectInfo info = GABION__OBJECT_INFO__INIT;
    struct object_id object = { f->session, ++f->serial };

    object_id_encode(&object, id);
    info.id = (ProtobufCBinaryData){ 16, id };
    info.size = size;
    info.k = 4;
    info.m = 2;
    info.unit = 262144;
    return info;
}

int meta_fixture_write(struct meta_fixture *f,
                       uint64_t ino,
                       uint64_t offset,
                       uint64_t length)
{
    Gabion__CommitWrites commit = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__FileWrite *files = &file;
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__Extent *extents = &extent;
    Gabion__ObjectInfo info;
    Gabion__ObjectInfo *infos = &info;
    uint8_t id[16];

    info = meta_fixture_object(f, length, id);
    extent.offset = offset;
    extent.length = length;
    extent.object = 1;
    file.ino = ino;
    file.n_extent = 1;
    file.extent = &extents;
    file.end = offset + length;
    commit.n_object = 1;
    commit.object = &infos;
    commit.n_file = 1;
    commit.file = &files;
    return meta_fixture_run(f, GABION__OP__BODY_COMMIT_WRITES, &commit)->error;
}

Gabion__Attr meta_fixture_attr(struct meta_fixture *f, uint64_t ino)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__Attr attr = GABION__ATTR__INIT;
    Gabion__AttrReply *reply;

    request.ino = ino;
    request.session = f->reads_as;
    ck_assert_int_eq(meta_read_attr(f->reader, &request, &reply), 0);
    if (reply->error == 0) {
        attr = *reply->attr;
    }
    gabion__attr_reply__free_unpacked(reply, NULL);
    return attr;
}

uint64_t meta_fixture_resolve(struct meta_fixture *f, const char *path)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    char copy[256];
    char *rest = copy;
    char *name;
    uint64_t ino = META_ROOT_INO;

    (void)snprintf(copy, sizeof copy, "%s", path);
    while (ino != 0 && (name = strsep(&rest, "/")) != NULL) {
        Gabion__AttrReply *reply;

        request.parent = ino;
        request.name = meta_fixture_bytes(name);
        ck_assert_int_eq(meta_read_lookup(f->reader, &request, &reply), 0);
        ino = reply->error == 0 ? reply->attr->ino : 0;
        gabion__attr_reply__free_unpacked(reply, NULL);
    }
    return ino;
}

int64_t meta_fixture_query(const struct meta_fixture *f, const char *sql)
{
    sqlite3_stmt *statement;
    int64_t result;

    ck_assert_int_eq(sqlite3_prepare_v2(f->sqlite, sql, -1, &statement, NULL),
                     SQLITE_OK);
    ck_assert_int_eq(sqlite3_step(statement), SQLITE_ROW);
    result = sqlite3_column_int64(statement, 0);
    (void)sqlite3_finalize(statement);
    return result;
}

static void dump_column(sqlite3_stmt *row, int column, FILE *out)
{
    const void *bytes = sqlite3_column_blob(row, column);
    size_t size = (size_t)sqlite3_column_bytes(row, column);
    char *text = malloc(ENCODING_HEX_SIZE(size));

    if (text == NULL) {
        abort();
    }
    encoding_to_hex(bytes, size, text);
    (void)fputc('|', out);
    (void)fputs(text, out);
    free(text);
}

static void dump_table(sqlite3 *handle, const char *table, FILE *out)
{
    char *sql = sqlite3_mprintf("SELECT *, 0 FROM %s ORDER BY 1, 2", table);
    sqlite3_stmt *rows;

    ck_assert_int_eq(sqlite3_prepare_v2(handle, sql, -1, &rows, NULL),
                     SQLITE_OK);
    while (sqlite3_step(rows) == SQLITE_ROW) {
        (void)fprintf(out, "%s", table);
        for (int i = 0; i < sqlite3_column_count(rows); i++) {
            if (strcmp(sqlite3_column_name(rows, i), "applied") != 0) {
                dump_column(rows, i, out);
            }
        }
        (void)fputc('\n', out);
    }
    (void)sqlite3_finalize(rows);
    sqlite3_free(sql);
}

char *meta_fixture_dump(const struct meta_fixture *f)
{
    static const char *const tables[] = {
        "meta",   "counter", "inode",   "dentry",    "symlink", "xattr",
        "extent", "object",  "session", "result",    "orphan",  "gone_session",
        "txn",    "intent",  "lock",    "tombstone", "mark",    "repair",
    };
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);

    ck_assert_ptr_nonnull(out);
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        dump_table(f->sqlite, tables[i], out);
    }
    (void)fclose(out);
    return text;
}
