#include "tests/lib/slot_fixture.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "storaged/meta/db/meta_db_internal.h"

struct meta_fixture *const first = &shards[0];
uint64_t directory;
uint64_t files[N_FILES];

int lock_file(struct meta_fixture *f, uint64_t ino, uint64_t byte)
{
    Gabion__LockFile op = GABION__LOCK_FILE__INIT;

    op.ino = ino;
    op.owner = byte;
    op.type = 2;
    op.first = op.last = byte;
    return meta_fixture_run(f, GABION__OP__BODY_LOCK_FILE, &op)->error;
}

int write_inline(struct meta_fixture *f, uint64_t ino, uint64_t offset)
{
    static uint8_t bytes[1000];
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__CommitWrites op = GABION__COMMIT_WRITES__INIT;
    Gabion__Extent *extents = &extent;
    Gabion__FileWrite *writes = &file;

    memset(bytes, (int)f->sequence, sizeof bytes);
    extent.offset = offset;
    extent.length = sizeof bytes;
    extent.data = (ProtobufCBinaryData){ sizeof bytes, bytes };
    file.ino = ino;
    file.extent = &extents;
    file.n_extent = 1;
    op.file = &writes;
    op.n_file = 1;
    return meta_fixture_run(f, GABION__OP__BODY_COMMIT_WRITES, &op)->error;
}

int annotate(struct meta_fixture *f, uint64_t ino)
{
    Gabion__Annotate op = GABION__ANNOTATE__INIT;

    op.ino = ino;
    op.annotation = meta_fixture_bytes("note");
    return meta_fixture_run(f, GABION__OP__BODY_ANNOTATE, &op)->error;
}

static void fill_trash(void)
{
    Gabion__TrashRule rule = { .ino = directory, .is_set = true };
    Gabion__ChangeTrash op = { .rule = &rule, .turns_on = true };

    (void)meta_fixture_apply_own(first, GABION__OP__BODY_CHANGE_TRASH, &op);
    (void)meta_fixture_file(first, directory, "binned");
    (void)meta_fixture_unlink(first, directory, "binned", false);
    (void)meta_fixture_directory(first, META_ROOT_INO, "moved");
    (void)meta_fixture_rename(first, META_ROOT_INO, "moved", directory, "moved",
                              0);
    op = (Gabion__ChangeTrash){ .turns_off = true };
    (void)meta_fixture_apply_own(first, GABION__OP__BODY_CHANGE_TRASH, &op);
}

/* Add the file "kept", whose period ends at 1000 ms. */
static void add_retained_file(void)
{
    Gabion__Retention retention = GABION__RETENTION__INIT;
    Gabion__SetRetention op = GABION__SET_RETENTION__INIT;

    retention.mode = GABION__RETENTION_MODE__RETENTION_COMPLIANCE;
    retention.until_ms = 1000;
    op.ino = meta_fixture_file(first, directory, "kept");
    op.retention = &retention;
    op.sets_period = true;
    (void)meta_fixture_run(first, GABION__OP__BODY_SET_RETENTION, &op);
}

int get_attr_error(struct meta_fixture *f, uint64_t ino)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int error;

    request.ino = ino;
    ck_assert_int_eq(meta_read_attr(f->reader, &request, &reply), 0);
    error = reply->error;
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return error;
}

void change(uint64_t n)
{
    uint64_t ino = files[n % N_FILES];
    char name[16];
    char other[16];

    (void)snprintf(name, sizeof name, "name%d", (int)(n % 7));
    (void)snprintf(other, sizeof other, "name%d", (int)(n % 5));
    switch (n % 11) {
    case 0:
        (void)meta_fixture_create(first, directory, name, S_IFLNK | 0777, &ino);
        break;
    case 1:
        (void)meta_fixture_rename(first, directory, name, directory, other, 0);
        break;
    case 2:
        (void)meta_fixture_unlink(first, directory, name, false);
        break;
    case 3:
        (void)meta_fixture_set_xattr(first, ino, "user.a", name, n % 4, 0);
        break;
    case 4:
        (void)write_inline(first, ino, n % 3 * 700);
        break;
    case 5:
        (void)meta_fixture_set_size(first, ino, n % 4 * 500);
        break;
    case 6:
        (void)lock_file(first, ino, n % 3);
        break;
    case 7:
        (void)annotate(first, ino);
        break;
    default:
        (void)meta_fixture_write(first, ino, n % 3 * 900, 1000);
    }
}

/* The cut has no extents, because an op leaves one only for thousands of them.
 */
uint64_t add_large_file(const char *name)
{
    static const char value[2000];
    uint64_t ino = meta_fixture_file(first, directory, name);
    char sql[96];

    ck_assert_int_eq(
        meta_fixture_set_xattr(first, ino, "user.a", value, sizeof value, 0),
        0);
    ck_assert_int_eq(write_inline(first, ino, 0), 0);
    ck_assert_int_eq(meta_fixture_write(first, ino, UINT64_C(1) << 32, 100), 0);
    ck_assert_int_eq(meta_fixture_write(first, ino, UINT64_C(1) << 33, 100), 0);
    (void)snprintf(sql, sizeof sql,
                   "INSERT INTO cut(ino, end, start) VALUES (%" PRIu64
                   ", 9000, 8000)",
                   ino);
    ck_assert_int_eq(meta_sql_exec(&first->db->writer, sql), 0);
    ck_assert_int_eq(annotate(first, ino), 0);
    return ino;
}

/* Take snapshot 1, and give each of the history tables a row. */
static void add_history(void)
{
    uint64_t ino = add_large_file("old");

    ck_assert_int_eq(meta_fixture_link(first, ino, directory, "hard"), 0);

    (void)meta_fixture_symlink(first, directory, "link");
    ck_assert_int_eq(meta_fixture_history(first, HISTORY_OP(BEGIN_EPOCH), 1),
                     0);
    ck_assert_int_eq(meta_fixture_write(first, ino, 8000, 1000), 0);
    first->held_open = false;
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "hard", false), 0);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "old", false), 0);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "link", false), 0);
    first->held_open = true;
}

/* Add a hard link, and a share from another slot. */
static void add_usage(void)
{
    Gabion__UsageShare share = GABION__USAGE_SHARE__INIT;
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;

    ck_assert_int_eq(
        meta_fixture_link(first, meta_fixture_file(first, directory, "one"),
                          directory, "two"),
        0);
    share.directory = directory;
    op.action = GABION__USAGE_ACTION__USAGE_DELIVER;
    op.share = &(Gabion__UsageShare *){ &share };
    op.n_share = 1;
    (void)meta_fixture_apply_own(first, GABION__OP__BODY_CHANGE_USAGE, &op);
}

void slot_fixture_setup(void)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    memset(&mover, 0, sizeof mover);
    meta_fixture_open(first);
    migrate.feature_level = FEATURE_LEVEL_MAX;
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        if (i > 0) {
            meta_fixture_open_empty(&shards[i], i);
        }
        (void)meta_fixture_apply_own(&shards[i], GABION__OP__BODY_MIGRATE,
                                     &migrate);
    }
    first->held_open = true;
    first->next_ino = ino_make(SLOT, first->next_ino);
    directory = meta_fixture_directory(first, META_ROOT_INO, "directory");
    for (unsigned i = 0; i < N_FILES; i++) {
        files[i] = meta_fixture_file(first, directory,
                                     (char[]){ (char)('a' + i), '\0' });
    }
    for (unsigned i = 0; i < 90; i++) {
        change(i);
    }
    (void)add_large_file("large");
    add_history();
    add_retained_file();
    fill_trash();
    add_usage();
}

void slot_fixture_teardown(void)
{
    stop_mover();
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        meta_fixture_check_and_close(&shards[i]);
    }
}
