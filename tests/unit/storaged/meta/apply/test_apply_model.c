/* Random ops against the model: every answer must be the model's, and so must
 * the database at the end, byte for byte. The same ops applied to a second
 * database in other batches give the same tables; ops that come again change
 * nothing.
 *
 * APPLY_MODEL_SEED and APPLY_MODEL_OPS choose another run. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "common/object_id.h"
#include "tests/lib/random_ops.h"
#include "tests/run_suite.h"

#define N_OPS test_sized(1500, 4000)

/* ---------------------------------------------------------------- checks */

/* A failed ck_assert_*() names the member; in the loops over everything one
 * comparison must do, as each assertion is a system call. */
static void check_attr(const Gabion__Attr *real, const Gabion__Attr *model)
{
    if (real->ino == model->ino && real->mode == model->mode &&
        real->nlink == model->nlink && real->uid == model->uid &&
        real->gid == model->gid && real->rdev == model->rdev &&
        real->size == model->size && real->allocated == model->allocated &&
        real->atime_ns == model->atime_ns &&
        real->mtime_ns == model->mtime_ns &&
        real->ctime_ns == model->ctime_ns &&
        real->data_version == model->data_version &&
        real->has_xattrs == model->has_xattrs &&
        real->parent == model->parent && real->policy == model->policy) {
        return;
    }
    ck_abort_msg("inode %d: mode %o %o nlink %u %u size %d %d allocated %d %d "
                 "version %d %d parent %d %d times %d %d",
                 (int)real->ino, real->mode, model->mode, real->nlink,
                 model->nlink, (int)real->size, (int)model->size,
                 (int)real->allocated, (int)model->allocated,
                 (int)real->data_version, (int)model->data_version,
                 (int)real->parent, (int)model->parent,
                 (int)(real->mtime_ns - model->mtime_ns),
                 (int)(real->ctime_ns - model->ctime_ns));
}

static void check_result(const Gabion__OpResult *real,
                         const struct model_result *model)
{
    ck_assert_int_eq(real->error, model->error);
    ck_assert_int_eq(real->existed, model->existed);
    ck_assert_uint_eq(real->ino, model->ino);
    ck_assert_uint_eq(real->length, model->length);
    ck_assert_uint_eq(real->n_attr, model->n_attr);
    for (size_t i = 0; i < real->n_attr; i++) {
        check_attr(real->attr[i], &model->attr[i]);
    }
}

/* As the session sees it. */
static void check_entry_attr(const Gabion__DirEntry *entry, uint64_t session)
{
    const struct model_inode *inode = model_inode(r.model, entry->ino);

    ck_assert_uint_eq(entry->mode, inode->attr.mode & S_IFMT);
    if (inode->lease == 0 || inode->lease == session) {
        check_attr(entry->attr, &inode->attr);
    } else {
        ck_assert_ptr_null(entry->attr);
    }
}

static void check_entries(const struct model_inode *inode)
{
    Gabion__ReadDirRequest request = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *reply;
    size_t n = 0;

    request.ino = inode->attr.ino;
    request.limit = 5;
    request.plus = true;
    request.session = inode->lease;
    do {
        ck_assert_int_eq(meta_read_dir(r.f.reader, &request, &reply), 0);
        ck_assert_int_eq(reply->error, 0);
        for (size_t i = 0; i < reply->n_entry; i++, n++) {
            const Gabion__DirEntry *entry = reply->entry[i];
            size_t j = 0;

            while (strlen(inode->entries[j].name) != entry->name.len ||
                   memcmp(inode->entries[j].name, entry->name.data,
                          entry->name.len) != 0) {
                ck_assert_uint_lt(++j, inode->n_entries);
            }
            ck_assert_uint_eq(entry->ino, inode->entries[j].ino);
            ck_assert_uint_gt(entry->cookie, request.after);
            check_entry_attr(entry, inode->lease);
            request.after = entry->cookie;
        }
        if (reply->end) {
            break;
        }
        gabion__read_dir_reply__free_unpacked(reply, NULL);
    } while (true);
    gabion__read_dir_reply__free_unpacked(reply, NULL);
    ck_assert_uint_eq(n, inode->n_entries);
}

/* Where a byte is says what it is, unless it is inline. */
static bool is_same_byte(const struct model_byte *real,
                         const struct model_byte *model)
{
    return real->covered == model->covered && real->object == model->object &&
           real->at == model->at &&
           (real->object != 0 || real->value == model->value);
}

/* Fill in the bytes that a page of the layout describes. */
static void read_extents(const Gabion__GetLayoutReply *reply,
                         struct model_byte *bytes)
{
    bool doubled = false;

    for (size_t i = 0; i < reply->n_extent; i++) {
        const Gabion__Extent *extent = reply->extent[i];
        size_t object = 0;

        if (extent->object != 0) {
            struct object_id id;

            object_id_decode(reply->object[extent->object - 1]->id.data, &id);
            object = model_object(r.model, &id);
        }
        ck_assert_uint_le(extent->offset + extent->length, reply->attr->size);
        for (uint64_t j = 0; j < extent->length; j++) {
            struct model_byte *byte = &bytes[extent->offset + j];

            doubled = doubled || byte->covered != 0;
            byte->covered = 1;
            if (extent->object == 0) {
                byte->value = extent->data.data[j];
            } else {
                byte->object = (uint32_t)object + 1;
                byte->at = (uint32_t)(extent->object_offset + j);
            }
        }
    }
    ck_assert(!doubled);
}

static void check_bytes(const struct model_inode *inode)
{
    struct model_byte *bytes = calloc(MODEL_FILE_MAX, sizeof *bytes);
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    bool end = false;

    request.ino = inode->attr.ino;
    request.limit = 7;
    while (!end) {
        Gabion__GetLayoutReply *reply;

        ck_assert_int_eq(meta_read_layout(r.f.reader, &request, &reply), 0);
        ck_assert_int_eq(reply->error, 0);
        read_extents(reply, bytes);
        end = reply->end;
        if (!end) {
            const Gabion__Extent *last = reply->extent[reply->n_extent - 1];

            request.offset = last->offset + last->length;
        }
        gabion__get_layout_reply__free_unpacked(reply, NULL);
    }
    for (size_t i = 0; i < MODEL_FILE_MAX; i++) {
        if (!is_same_byte(&bytes[i], &inode->bytes[i])) {
            ck_abort_msg("byte %zu of inode %d differs", i,
                         (int)inode->attr.ino);
        }
    }
    free(bytes);
}

static void check_xattrs(const struct model_inode *inode)
{
    Gabion__GetXattrRequest request = GABION__GET_XATTR_REQUEST__INIT;
    Gabion__GetXattrReply *reply;

    request.ino = inode->attr.ino;
    request.session = inode->lease;
    ck_assert_int_eq(meta_read_xattr(r.f.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->n_name, inode->n_xattrs);
    gabion__get_xattr_reply__free_unpacked(reply, NULL);
    for (size_t i = 0; i < inode->n_xattrs; i++) {
        request.name = meta_fixture_bytes(inode->xattrs[i].name);
        ck_assert_int_eq(meta_read_xattr(r.f.reader, &request, &reply), 0);
        ck_assert_int_eq(reply->error, 0);
        ck_assert_uint_eq(reply->value.len, inode->xattrs[i].size);
        ck_assert(reply->value.len == 0 ||
                  memcmp(reply->value.data, inode->xattrs[i].value,
                         reply->value.len) == 0);
        gabion__get_xattr_reply__free_unpacked(reply, NULL);
    }
}

static void check_inode(const struct model_inode *inode)
{
    Gabion__Attr attr;

    r.f.reads_as = inode->lease;
    attr = meta_fixture_attr(&r.f, inode->attr.ino);
    check_attr(&attr, &inode->attr);
    check_xattrs(inode);
    if (S_ISDIR(attr.mode)) {
        check_entries(inode);
    } else if (S_ISREG(attr.mode)) {
        check_bytes(inode);
    } else if (S_ISLNK(attr.mode)) {
        Gabion__ReadLinkRequest request = GABION__READ_LINK_REQUEST__INIT;
        Gabion__ReadLinkReply *reply;

        request.ino = attr.ino;
        ck_assert_int_eq(meta_read_link(r.f.reader, &request, &reply), 0);
        ck_assert_uint_eq(reply->target.len, strlen(inode->target));
        ck_assert_mem_eq(reply->target.data, inode->target, reply->target.len);
        gabion__read_link_reply__free_unpacked(reply, NULL);
    }
}

static void check_objects(void)
{
    static uint64_t live[MODEL_OBJECTS_MAX];
    char sql[128];
    size_t n = 0;
    size_t n_garbage = 0;

    model_live(r.model, live);
    for (size_t i = 0; i < r.model->n_objects; i++) {
        const struct model_object *object = &r.model->objects[i];

        if (object->forgotten) {
            continue;
        }
        n++;
        n_garbage += live[i] == 0;
        (void)snprintf(sql, sizeof sql,
                       "SELECT live FROM object WHERE session=%lld"
                       " AND serial=%lld",
                       (long long)object->session, (long long)object->serial);
        ck_assert_int_eq(meta_fixture_query(&r.f, sql), (int64_t)live[i]);
    }
    ck_assert_int_eq(meta_fixture_query(&r.f, "SELECT n_objects FROM counter"),
                     (int64_t)n);
    ck_assert_int_eq(
        meta_fixture_query(&r.f, "SELECT count(*) FROM object WHERE live = 0"),
        (int64_t)n_garbage);
    ck_assert_int_eq(meta_fixture_query(&r.f, "SELECT n_inodes FROM counter"),
                     (int64_t)n_living());
    ck_assert_int_eq(meta_fixture_query(&r.f, "SELECT count(*) FROM session"),
                     (int64_t)r.model->shards[0].n_sessions);
    ck_assert_int_eq(meta_fixture_query(&r.f, "SELECT count(*) FROM object"),
                     (int64_t)n);
}

static void check_soundness(void)
{
    meta_fixture_check(&r.f);
}

static void check_all(void)
{
    static struct meta_orphan orphans[MODEL_INODES_MAX];
    size_t n;

    for (uint64_t ino = 1; ino < r.next_ino; ino++) {
        const struct model_inode *inode = model_inode(r.model, ino);

        if (inode != NULL) {
            check_inode(inode);
        }
    }
    check_objects();
    check_soundness();
    ck_assert_int_eq(
        meta_read_orphans(r.f.reader, 0, MODEL_INODES_MAX, orphans, &n), 0);
    ck_assert_uint_eq(n, r.model->n_orphans);
    for (size_t i = 0; i < n; i++) {
        ck_assert_uint_eq(orphans[i].ino, r.model->orphans[i]);
    }
    ck_assert_int_eq(
        meta_fixture_query(&r.f, "SELECT count(*) FROM extent WHERE ino NOT IN"
                                 " (SELECT ino FROM inode)"),
        0);
    ck_assert_int_eq(
        meta_fixture_query(&r.f, "SELECT count(*) FROM xattr WHERE ino NOT IN"
                                 " (SELECT ino FROM inode)"),
        0);
}

/* ---------------------------------------------------------------- the runs */

static bool has_same_bytes(const Gabion__OpResult *a, const Gabion__OpResult *b)
{
    uint8_t packed[2][4096];
    size_t size = gabion__op_result__get_packed_size(a);

    ck_assert_uint_le(size, sizeof packed[0]);
    if (size != gabion__op_result__get_packed_size(b)) {
        return false;
    }
    (void)gabion__op_result__pack(a, packed[0]);
    (void)gabion__op_result__pack(b, packed[1]);
    return memcmp(packed[0], packed[1], size) == 0;
}

static Gabion__OpResult *take_result(void)
{
    Gabion__OpResult *result = r.f.results.results[0];

    r.f.results.results[0] = NULL;
    return result;
}

static void apply_random_op(void)
{
    struct model_result expected;
    Gabion__Op *op = random_op();
    const Gabion__OpResult *result;

    model_apply(r.model, op, &expected);
    result = meta_fixture_apply(&r.f, op);
    check_result(result, &expected);
    r.ops[r.n_ops] = op;
    r.results[r.n_ops] = take_result();
    r.n_ops++;
    if (op->session != 0 && one_in(100)) {
        r.acked[op->session] = op->sequence;
    }
}

/* An op of a living session that has not been acknowledged comes again. */
static void repeat_an_op(bool check_tables)
{
    size_t i = r.n_ops - 1 - random_below(r.n_ops < 50 ? r.n_ops : 50);
    Gabion__Op *op = r.ops[i];
    bool lives = false;
    char *before;
    char *after;

    for (size_t j = 0; j < r.model->shards[0].n_sessions; j++) {
        lives = lives || r.model->shards[0].sessions[j] == op->session;
    }
    if (!lives || op->sequence <= r.acked[op->session] ||
        r.results[i]->error == EINPROGRESS) { /* which is not kept */
        return;
    }
    before = check_tables ? meta_fixture_dump(&r.f) : NULL;
    ck_assert(has_same_bytes(meta_fixture_apply(&r.f, op), r.results[i]));
    if (check_tables) {
        after = meta_fixture_dump(&r.f);
        ck_assert_str_eq(before, after);
        free(after);
        free(before);
    }
}

/* Apply all ops again to a new database, in batches of random sizes, and with
 * reopening in between. */
static void check_determinism(void)
{
    char *first = meta_fixture_dump(&r.f);
    char *second;
    size_t n;

    meta_fixture_close(&r.f);
    meta_fixture_open(&r.f);
    for (size_t i = 0; i < r.n_ops; i += n) {
        Gabion__Batch batch = GABION__BATCH__INIT;

        n = 1 + random_below(40);
        n = n < r.n_ops - i ? n : r.n_ops - i;
        batch.n_op = n;
        batch.op = &r.ops[i];
        meta_fixture_apply_batch(&r.f, &batch);
        for (size_t j = 0; j < n; j++) {
            ck_assert(has_same_bytes(r.f.results.results[j], r.results[i + j]));
        }
        if (one_in(20)) {
            meta_fixture_reopen(&r.f);
        }
    }
    second = meta_fixture_dump(&r.f);
    ck_assert_str_eq(first, second);
    free(first);
    free(second);
}

static size_t from_environment(const char *name, size_t otherwise)
{
    const char *text = getenv(name);

    return text != NULL ? strtoul(text, NULL, 10) : otherwise;
}

static void setup(void)
{
    size_t n_ops = from_environment("APPLY_MODEL_OPS", N_OPS);

    r = (struct run){ 0 }; /* of the former seed, in the same process */
    meta_fixture_open(&r.f);
    r.model = model_new(FIXTURE_NOW_NS, 1);
    /* What the fixture has done. */
    r.model->shards[0].n_sessions = 1;
    r.model->shards[0].sessions[0] = 1;
    r.model->shards[0].next_session = 2;
    r.model->shards[0].next_sequence = 100002;
    r.model->shards[0].next_object = 1;
    r.next_ino = r.f.next_ino;
    r.sequences[1] = r.f.sequence;
    r.ops = calloc(n_ops, sizeof(Gabion__Op *));
    r.results = calloc(n_ops, sizeof(Gabion__OpResult *));
}

static void teardown(void)
{
    for (size_t i = 0; i < r.n_ops; i++) {
        gabion__op__free_unpacked(r.ops[i], NULL);
        gabion__op_result__free_unpacked(r.results[i], NULL);
    }
    if (r.move != NULL) {
        gabion__move_extents__free_unpacked(r.move, NULL);
    }
    free(r.ops);
    free(r.results);
    model_free(r.model);
    meta_fixture_close(&r.f);
}

START_TEST(random_ops_answer_as_the_model_does)
{
    size_t n_ops = from_environment("APPLY_MODEL_OPS", N_OPS);
    size_t seed = from_environment("APPLY_MODEL_SEED", 0) + (size_t)_i + 1;

    r.random = seed * 0x9e3779b97f4a7c15u;
    for (size_t i = 0; i < n_ops && r.next_ino < MODEL_INODES_MAX - 2; i++) {
        apply_random_op();
        if (one_in(4)) {
            repeat_an_op(one_in(50));
        }
        if (i % 500 == 499) {
            check_all();
        }
        if (one_in(300)) {
            meta_fixture_reopen(&r.f);
        }
    }
    ck_assert_uint_gt(r.n_ops, n_ops / 2);
    check_all();
    check_determinism();
    check_all();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_model");
    TCase *tcase = tcase_create("apply_model");

    tcase_set_timeout(tcase, 100);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, random_ops_answer_as_the_model_does, 0, 4);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
