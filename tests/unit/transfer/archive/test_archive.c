/* Storing and deleting backups in a folder, on a disk that may fail. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/meta/grace.h"
#include "tests/lib/archive_fixture.h"
#include "tests/run_suite.h"

#include "transfer/archive/archive_damage.h"
#include "transfer/archive/archive_retention.h"
#include "transfer/archive/archive_source.h"
#include "transfer/archive/part_reader.h"
#include "transfer/archive/part_writer.h"

static const struct sample_node no_nodes[1];

static int n_calls_left; /* until all calls below fail; negative: unlimited */
/* 'f': a file was synced, 'd': a directory; 'r': a rename; 'u': a removal */
static char trace[64];

int __real_renameat(int from, const char *old, int to, const char *name);
int __wrap_renameat(int from, const char *old, int to, const char *name);
int __real_unlinkat(int dir, const char *name, int flags);
int __wrap_unlinkat(int dir, const char *name, int flags);
int __wrap_fsync(int fd);
ssize_t __real_fd_read_all(int fd, void *data, size_t size);
ssize_t __wrap_fd_read_all(int fd, void *data, size_t size);

static bool fails_next_read;

ssize_t __wrap_fd_read_all(int fd, void *data, size_t size)
{
    bool fails = fails_next_read;

    if (fails) {
        fails_next_read = false;
    }
    return fails ? -EIO : __real_fd_read_all(fd, data, size);
}

static bool admit(char kind)
{
    if (n_calls_left == 0) {
        errno = EIO;
        return false;
    }
    n_calls_left--;
    if (strlen(trace) < sizeof trace - 1) {
        trace[strlen(trace)] = kind;
    }
    return true;
}

int __wrap_fsync(int fd)
{
    struct stat status;

    return fstat(fd, &status) == 0 && admit(S_ISDIR(status.st_mode) ? 'd' : 'f')
               ? 0
               : -1;
}

int __wrap_renameat(int from, const char *old, int to, const char *name)
{
    return admit('r') ? __real_renameat(from, old, to, name) : -1;
}

int __wrap_unlinkat(int dir, const char *name, int flags)
{
    return faccessat(dir, name, F_OK, 0) == 0 && admit('u')
               ? __real_unlinkat(dir, name, flags)
               : -1;
}

static void setup(void)
{
    n_calls_left = -1;
    archive_fixture_setup();
    memset(trace, 0, sizeof trace);
}

static void remove_file(struct stored_name name)
{
    ck_assert_int_eq(archive.store->remove(archive.store, name.text, &msg), 0);
    archive_fixture_reload();
}

/* 'F': a full backup; 'i': an increment; 'X': a full one that has lost a part
 */
static void add(const char *kinds)
{
    for (; *kinds != '\0'; kinds++) {
        ck_assert_int_eq(archive_fixture_add(*kinds != 'i', no_nodes), 0);
        if (*kinds == 'X') {
            remove_file(manifest_part_name(
                &archive.backups[archive.n_backups - 1].manifest, 0));
        }
    }
}

static int prune(size_t n_kept)
{
    struct archive_pruning pruning = { .n_kept = n_kept };
    int rc = archive_prune(&archive, &pruning, &msg);

    archive_fixture_reload();
    return rc;
}

static void assert_nothing_is_damaged(void)
{
    for (size_t i = 0; i < archive.n_backups; i++) {
        struct part_reader reader = { .store = archive.store };
        struct backup *backup = &archive.backups[i];

        ck_assert_int_ne(backup->state, BACKUP_DAMAGED);
        if (backup->state == BACKUP_COMPLETE) {
            ck_assert_msg(archive_check_chain(&archive, backup, &msg) == 0 &&
                              part_reader_open(&reader, backup, &msg) == 0 &&
                              part_reader_close(
                                  &reader, stream_reader_verify(reader.stream),
                                  &msg) == 0,
                          "%s", msg.text);
        }
    }
}

START_TEST(a_file_is_synced_before_its_name_and_that_before_returning)
{
    struct store *store = archive.store;

    ck_assert_int_eq(store->put(store, "a/b", "x", 1, &msg), 0);
    ck_assert_str_eq(trace, "dfrd");
    ck_assert_int_eq(store->put(store, "c", "x", 1, &msg), 0);
    ck_assert_int_eq(store->remove(store, "c", &msg), 0);
    ck_assert_str_eq(trace, "dfrdfrdud");
}
END_TEST

static const struct {
    const char *kinds;
    size_t n_kept;
    size_t n_left;
} retentions[] = {
    { "FiFi", 0, 4 },  { "Fiii", 1, 4 }, { "FiFi", 2, 2 },  { "FiFi", 3, 4 },
    { "FiFiF", 2, 3 }, { "FFF", 1, 1 },  { "FFXiF", 2, 4 }, { "XiF", 1, 1 },
};

START_TEST(retention_keeps_the_newest_intact_backups_and_their_bases)
{
    add(retentions[_i].kinds);
    ck_assert_int_eq(prune(retentions[_i].n_kept), 0);
    ck_assert_uint_eq(archive.n_backups, retentions[_i].n_left);
    ck_assert_uint_eq(archive.backups[0].manifest.id.number,
                      strlen(retentions[_i].kinds) - archive.n_backups + 1);
}
END_TEST

START_TEST(a_failure_at_any_step_damages_nothing_and_is_cleaned_up)
{
    int rc = -EIO;
    int step;

    add("F");
    for (step = 0; rc != 0; step++) {
        struct backup *newest;

        add("ii");
        n_calls_left = step;
        rc = archive_fixture_add(true, no_nodes);
        rc = rc != 0 ? rc : prune(1);
        n_calls_left = -1;
        assert_nothing_is_damaged();
        ck_assert_int_eq(archive_find(&archive, nullptr, &newest, &msg), 0);
        add("F");
        ck_assert_int_eq(prune(1), 0);
        ck_assert_uint_eq(archive.n_backups, 1);
        ck_assert_uint_eq(archive.backups[0].files,
                          BACKUP_HAS_FOLDER | BACKUP_HAS_MANIFEST);
    }
    ck_assert_int_gt(step, 20);
}
END_TEST

START_TEST(a_lost_manifest_is_damage_and_its_parts_are_kept)
{
    struct backup *newest;

    add("Fii");
    ck_assert_int_eq(prune(0), 0);
    remove_file(
        manifest_name(archive.backups[_i].manifest.id, MANIFEST_COMPLETE));
    ck_assert_int_eq(prune(1), 0);
    ck_assert_uint_eq(archive.n_backups, 3);
    ck_assert_int_eq(archive_find(&archive, nullptr, &newest, &msg), 0);
    ck_assert_int_eq(archive_check_chain(&archive, newest, &msg), -EBADMSG);
    ck_assert_ptr_nonnull(strstr(msg.text, ".manifest is missing"));
}
END_TEST

/* The bits of the loop index are the backups that lose their manifests. */
START_TEST(backups_without_manifests_expire_no_earlier_than_others)
{
    add("FiiF");
    ck_assert_int_eq(prune(0), 0);
    for (size_t i = 0; i < 3; i++) {
        if ((_i >> i & 1) != 0) {
            remove_file(manifest_name(archive.backups[i].manifest.id,
                                      MANIFEST_COMPLETE));
        }
    }
    ck_assert_int_eq(prune(0), 0);
    ck_assert_int_eq(prune(2), 0);
    ck_assert_uint_eq(archive.n_backups, 4);
    ck_assert_int_eq(prune(1), 0);
    ck_assert_uint_eq(archive.n_backups, 1);
}
END_TEST

START_TEST(a_recorded_backup_does_not_pass_for_an_unfinished_one)
{
    struct backup_id id;

    add("Fi");
    id = archive.backups[1].manifest.id;
    ck_assert(archive_expect(&archive, manifest_rank(id)));
    remove_file(manifest_name(id, MANIFEST_COMPLETE));
    ck_assert_int_eq(archive.backups[1].state, BACKUP_UNFINISHED);
    ck_assert(!archive_expect(&archive, manifest_rank(id)));
    ck_assert_int_eq(archive_abandon(&archive, &msg), 0);
    add("F");
    ck_assert_int_eq(archive_abandon(&archive, &msg), 0);
    ck_assert_int_eq(prune(2), 0);
    ck_assert_uint_eq(archive.n_backups, 3);
}
END_TEST

/* A folder in the place of a manifest can be neither read nor removed. */
START_TEST(an_error_on_one_backup_keeps_only_what_that_may_need)
{
    struct backup_id id;

    add("FFiFF");
    ck_assert_int_eq(prune(0), 0);
    id = archive.backups[0].manifest.id; /* its deletion is interrupted */
    ck_assert_int_eq(archive.store->put(
                         archive.store,
                         manifest_name(id, MANIFEST_EXPIRED).text, "", 0, &msg),
                     0);
    remove_file(manifest_name(id, MANIFEST_COMPLETE));
    id = archive.backups[2].manifest.id;
    remove_file(manifest_name(id, MANIFEST_COMPLETE));
    ck_assert_int_eq(
        archive.store->put(archive.store,
                           manifest_name(id, MANIFEST_COMPLETE "/x").text, "x",
                           1, &msg),
        0);
    archive_fixture_reload();
    ck_assert_int_eq(prune(1), -ENOTEMPTY);
    ck_assert_uint_eq(archive.n_backups, 3);
    ck_assert_int_eq(archive.backups[0].state, BACKUP_COMPLETE);
}
END_TEST

START_TEST(a_shorter_or_unknown_retention_spares_backups_for_a_day)
{
    const int64_t day = RETENTION_GRACE_MS;
    const struct {
        struct archive_retention_request request;
        uint32_t spared_number;
    } runs[] = {
        { { 1, 14, 5, day, false, 0 }, 5 }, /* an archive of release 0.4.0 */
        { { 1, 14, 6, 2 * day, false, 0 }, 0 },
        { { 1, 15, 7, 2 * day, false, 0 }, 0 },
        { { 1, 2, 8, 2 * day, false, 0 }, 8 },
        { { 1, 2, 9, 3 * day - 1, false, 0 }, 8 },
        { { 1, 2, 9, 33 * day, false, 30 * day + 1 }, 8 }, /* a wrong date */
        { { 1, 2, 10, 3 * day, false, 0 }, 0 },
        { { 3, 2, 11, 999 * day, false, 0 },
          11 }, /* another source and clock */
        { { 3, 2, 12, 4 * day, false, 0 }, 11 },
        { { 3, 2, 13, 5 * day, false, 0 }, 0 },
        { { 3, 1, 14, 5 * day, true, 0 }, 0 },
    };

    for (size_t i = 0; i < sizeof runs / sizeof *runs; i++) {
        struct archive_retention retention;

        ck_assert_int_eq(archive_retention_update(
                             archive.store, &runs[i].request, &retention, &msg),
                         0);
        ck_assert_uint_eq(retention.spared_number, runs[i].spared_number);
    }
}
END_TEST

START_TEST(a_chain_counts_as_damaged_until_all_of_it_is_found_intact)
{
    uint64_t first[ARCHIVE_DAMAGE_MAX];
    uint64_t next[ARCHIVE_DAMAGE_MAX];
    Gabion__BackupReport report;

    gabion__backup_report__init(&report);
    add("FFiFi");
    archive.backups[2].finding = BACKUP_FOUND_DAMAGED;
    archive.backups[3].finding = BACKUP_FOUND_DAMAGED;
    report.n_damaged_chain = archive_damage_update(nullptr, &archive, first);
    report.damaged_chain = first;
    archive_fixture_reload();
    for (size_t i = 0; i < 5; i++) {
        ck_assert_int_eq(
            archive_damage_has(&report, &archive, &archive.backups[i]), i > 0);
    }
    archive.backups[1].finding = BACKUP_FOUND_INTACT;
    ck_assert_uint_eq(archive_damage_update(&report, &archive, next), 2);
    archive.backups[2].finding = BACKUP_FOUND_INTACT;
    ck_assert_uint_eq(archive_damage_update(&report, &archive, next), 1);
    ck_assert_uint_eq(next[0], manifest_rank(archive.backups[3].manifest.id));
}
END_TEST

START_TEST(an_unreadable_manifest_damages_only_its_chain)
{
    add("FiFi");
    fails_next_read = true;
    archive_fixture_reload();
    ck_assert_int_eq(archive_check_chain(&archive, &archive.backups[1], &msg),
                     -EBADMSG);
    ck_assert_int_eq(archive_check_chain(&archive, &archive.backups[3], &msg),
                     0);
}
END_TEST

START_TEST(a_manifest_survives_any_name_and_no_change)
{
    struct manifest manifest = { .id = { 2, 1 },
                                 .source = 1,
                                 .name = "a %\n\xff+" };
    char *text;

    ck_assert_int_eq(manifest_encode(&manifest, &text), 0);
    for (size_t i = 0, size = strlen(text); i < size; i++) {
        ck_assert_int_eq(manifest_decode(text, i, &manifest), -EBADMSG);
        text[i]++;
        ck_assert_int_eq(manifest_decode(text, size, &manifest),
                         i == strlen("gabion-backup ") ? -EPROTONOSUPPORT
                                                       : -EBADMSG);
        text[i]--;
    }
    ck_assert_int_eq(manifest_decode(text, strlen(text), &manifest), 0);
    ck_assert_str_eq(manifest.name, "a %\n\xff+");
    free(text);
}
END_TEST

/* Loop index 0: as release 0.3.0 has stored it. */
START_TEST(a_stored_manifest_survives_any_one_damaged_byte)
{
    struct manifest manifest = { .id = { 2, 1 }, .source = (uint64_t)_i };
    struct store_buffer file = { 0 };
    bool is_repaired;

    ck_assert_int_eq(manifest_put(&manifest, "", archive.store, &msg), 0);
    ck_assert_int_eq(archive.store->get(archive.store,
                                        manifest_name(manifest.id, "").text,
                                        MANIFEST_SIZE_MAX, &file, &msg),
                     0);
    file.size /= _i == 0 ? 2 : 1;
    for (size_t i = 0; i < file.size; i += _i == 0 ? 7 : 1) {
        const uint8_t byte = file.data[i];

        file.data[i] ^= (uint8_t)(2u << i % 7);
        ck_assert_int_eq(manifest_load(&file, &manifest, &is_repaired), 0);
        ck_assert(is_repaired && manifest.id.number == 2);
        file.data[i] = byte;
    }
    free(file.data);
}
END_TEST

/* Each digit is a full backup, and its bits are the files that it lacks. */
static const char *const losses[][2] = {
    { "001111", "256" }, { "0113333", "1367" }, { "01110", "145" },
    { "01100", "45" },   { "1111", "34" },
};

START_TEST(retention_keeps_the_last_copy_of_an_unreadable_file)
{
    char left[16] = "";

    for (const char *lost = losses[_i][0]; *lost != '\0'; lost++) {
        struct manifest *manifest;

        add("F");
        manifest = &archive.backups[archive.n_backups - 1].manifest;
        for (unsigned ino = 2; ino > 0; ino--) {
            ck_assert(((unsigned)*lost & ino) == 0 ||
                      manifest_add_unreadable(manifest, ino) == 0);
        }
        ck_assert_int_eq(
            manifest_put(manifest, MANIFEST_COMPLETE, archive.store, &msg), 0);
        ck_assert_int_eq(prune(2), 0);
    }
    for (size_t i = 0; i < archive.n_backups; i++) {
        left[i] = (char)('0' + archive.backups[i].manifest.id.number);
    }
    ck_assert_str_eq(left, losses[_i][1]);
}
END_TEST

static const struct {
    uint64_t writers[2]; /* the clusters of two backups; 0: release 0.3.0 */
    uint64_t origin;     /* of the only snapshot of cluster 1; 9: of neither */
    int rc;
} claims[] = {
    { { 1, 1 }, 9, 0 }, { { 2, 2 }, 9, -EEXIST }, { { 0, 0 }, 9, -EEXIST },
    { { 0, 0 }, 2, 0 }, { { 2, 2 }, 2, 0 },       { { 2, 2 }, 1, 0 },
    { { 1, 2 }, 2, 0 }, { { 1, 2 }, 1, -EEXIST },
};

START_TEST(only_the_source_or_its_heir_adds_backups)
{
    Gabion__Snapshot *snapshot =
        &(Gabion__Snapshot){ .directory = 5, .origin = claims[_i].origin };
    const Gabion__ListSnapshotsReply list = { .snapshot = &snapshot,
                                              .n_snapshot = 1 };
    Gabion__BackupReport stored = { .backup = 0 };
    const Gabion__BackupJob job = { .location = archive.store->location,
                                    .stored = &stored };
    const struct archive_source source = { 1, 5, "/top", &list, &job };

    add("Fi");
    for (size_t i = 0; i < 2; i++) {
        uint64_t writer = claims[_i].writers[i];

        archive.backups[i].manifest.source =
            writer != 0 ? archive_source_id(writer, 5) : 0;
    }
    ck_assert_int_eq(archive_source_check(&source, &archive, &msg),
                     claims[_i].rc);
}
END_TEST

START_TEST(an_increment_of_a_backup_of_version_1_has_all_locks)
{
    struct backup base = { .manifest.source = (uint64_t)_i };
    struct backup backup = { .base = &base };
    struct send_config send = { 0 };
    struct part_writer *writer;

    ck_assert_int_eq(part_writer_new(&archive, &backup, PART_SIZE_MIN, &writer),
                     0);
    part_writer_attach(writer, &send);
    ck_assert_int_eq(send.sends_all_locks, base.manifest.source == 0);
    part_writer_free(writer);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("archive");
    TCase *tests = tcase_create("archive");

    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, setup, archive_fixture_teardown);
    tcase_add_test(tests,
                   a_file_is_synced_before_its_name_and_that_before_returning);
    tcase_add_loop_test(
        tests, retention_keeps_the_newest_intact_backups_and_their_bases, 0,
        sizeof retentions / sizeof *retentions);
    tcase_add_test(tests,
                   a_failure_at_any_step_damages_nothing_and_is_cleaned_up);
    tcase_add_loop_test(tests, a_lost_manifest_is_damage_and_its_parts_are_kept,
                        0, 3);
    tcase_add_loop_test(
        tests, backups_without_manifests_expire_no_earlier_than_others, 1, 8);
    tcase_add_test(tests,
                   a_recorded_backup_does_not_pass_for_an_unfinished_one);
    tcase_add_test(tests, an_error_on_one_backup_keeps_only_what_that_may_need);
    tcase_add_test(tests,
                   a_shorter_or_unknown_retention_spares_backups_for_a_day);
    tcase_add_test(tests,
                   a_chain_counts_as_damaged_until_all_of_it_is_found_intact);
    tcase_add_test(tests, an_unreadable_manifest_damages_only_its_chain);
    tcase_add_test(tests, a_manifest_survives_any_name_and_no_change);
    tcase_add_loop_test(tests, a_stored_manifest_survives_any_one_damaged_byte,
                        0, 2);
    tcase_add_loop_test(tests,
                        retention_keeps_the_last_copy_of_an_unreadable_file, 0,
                        sizeof losses / sizeof *losses);
    tcase_add_loop_test(tests, only_the_source_or_its_heir_adds_backups, 0,
                        sizeof claims / sizeof *claims);
    tcase_add_loop_test(
        tests, an_increment_of_a_backup_of_version_1_has_all_locks, 0, 2);
    suite_add_tcase(suite, tests);
    return run_suite(suite);
}
