/* client/api/fs.h: names, directories and connecting. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/lib/fs_fixture.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

#include "client/api/fs_cache.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode.h"

/* ------------------------------------------------------------------- names */

START_TEST(created_names_are_seen_by_another_client)
{
    char target[PATH_MAX + 1];
    struct fs_caller user;
    struct fs_entry made;
    struct fs_entry seen;

    (void)begin(_i);
    user = (struct fs_caller){
        .client = a.client, .uid = USER, .gid = GROUP, .umask = 027
    };
    OK(fs_mkdir(&user, dir, "d", 0777, &made));
    OK(fs_lookup(b.client, dir, "d", &seen));
    ck_assert_uint_eq(seen.ino, made.ino);
    ck_assert_uint_eq(seen.attr.stat.st_mode, S_IFDIR | 0750);
    ck_assert_uint_eq(seen.attr.stat.st_uid, USER);
    ck_assert_uint_eq(seen.attr.stat.st_gid, GROUP);
    ck_assert_int_eq(seen.attr.cache_ms, 0);
    OK(fs_lookup(b.client, made.ino, "..", &seen));
    ck_assert_uint_eq(seen.ino, dir);

    OK(fs_mknod(&a, dir, "fifo", S_IFIFO | 0600, 0, &made));
    ck_assert_uint_eq(stat_of(&b, find(&b, "fifo")).st_mode, S_IFIFO | 0600);
    OK(fs_symlink(&a, dir, "link", "../target", &made));
    OK(fs_readlink(b.client, find(&b, "link"), target));
    ck_assert_str_eq(target, "../target");
}
END_TEST

START_TEST(invalid_names_and_types_are_refused)
{
    static const char *const invalid[] = { "", "a/b", ".", ".." };
    char too_long[NAME_MAX + 2] = "";
    struct fs_created created;
    struct fs_entry entry;
    struct fs_file *file;
    struct fs_dir *listing;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "");
    memset(too_long, 'x', NAME_MAX + 1);
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        FAILS(fs_mkdir(&a, dir, invalid[i], 0755, &entry), EINVAL);
    }
    FAILS(fs_mkdir(&a, dir, too_long, 0755, &entry), ENAMETOOLONG);
    FAILS(fs_lookup(a.client, dir, too_long, &entry), ENAMETOOLONG);
    FAILS(fs_lookup(a.client, dir, "missing", &entry), ENOENT);
    ck_assert_int_eq(entry.cache_ms, 7);
    FAILS(fs_lookup(a.client, UINT64_MAX, ".", &entry), ESTALE);
    FAILS(fs_create(&a, dir, "f", 0644, O_RDWR, &created), EEXIST);
    FAILS(fs_create(&b, dir, "f", 0644, O_RDWR, &created), EEXIST);
    FAILS(fs_open(&a, dir, O_RDONLY, &file), EISDIR);
    FAILS(fs_open(&a, dir, O_WRONLY, &file), EISDIR);
    FAILS(fs_opendir(a.client, ino, &listing), ENOTDIR);
}
END_TEST

START_TEST(links_and_removals_change_the_link_count)
{
    struct fs_entry entry;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "text");
    OK(fs_link(a.client, ino, dir, "g", &entry));
    ck_assert_uint_eq(entry.attr.stat.st_nlink, 2);
    FAILS(fs_link(a.client, ino, dir, "g", &entry), EEXIST);
    OK(fs_unlink(a.client, dir, "f"));
    FAILS(fs_unlink(a.client, dir, "f"), ENOENT);
    ck_assert_uint_eq(find(&b, "f"), 0);
    ck_assert_uint_eq(stat_of(&b, ino).st_nlink, 1);
    expect_file(&b, "g", "text");

    ino = make_dir(dir, "d");
    (void)make_dir(ino, "inner");
    FAILS(fs_unlink(a.client, dir, "d"), EISDIR);
    FAILS(fs_rmdir(a.client, dir, "g"), ENOTDIR);
    FAILS(fs_rmdir(a.client, dir, "d"), ENOTEMPTY);
    OK(fs_rmdir(a.client, ino, "inner"));
    OK(fs_rmdir(a.client, dir, "d"));
    ck_assert_uint_eq(find(&b, "d"), 0);
}
END_TEST

START_TEST(only_a_draft_gets_a_first_name)
{
    struct fs_created made;
    struct fs_entry entry;
    uint64_t ino;

    (void)begin(_i);
    OK(fs_create(&a, dir, nullptr, 0600, O_RDWR, &made));
    ino = made.entry.ino;
    ck_assert_uint_eq(made.entry.attr.stat.st_nlink, 0);
    OK(fs_write(&a, made.file, 0, "text", 4));
    ck_assert(!inode_orphaned(b.client->inodes, ino));
    OK(fs_link(a.client, ino, dir, "f", &entry));
    ck_assert_uint_eq(entry.attr.stat.st_nlink, 1);
    OK(fs_lookup(b.client, dir, "f", &entry));
    ck_assert(inode_info_of(b.client->inodes, ino).may_open_orphan);
    expect_file(&b, "f", "text");
    OK(fs_unlink(a.client, dir, "f"));
    FAILS(fs_link(a.client, ino, dir, "f", &entry), ENOENT);
    OK(fs_close(made.file, nullptr, nullptr));
}
END_TEST

START_TEST(a_running_program_is_not_written)
{
    const struct fs_setattr empty = { .valid = FS_SET_SIZE };
    const struct fs_setattr executable = { .valid = FS_SET_MODE, .mode = 0755 };
    struct fs_file *programs[2];
    struct fs_entry entry;
    struct fs_file *file;
    struct fs_attr attr;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "text");
    OK(fs_setattr(&a, ino, &executable, &attr));
    programs[0] = open_file(&a, ino, FS_OPEN_EXEC);
    programs[1] = open_file(&a, ino, FS_OPEN_EXEC);
    OK(fs_lookup(b.client, dir, "f", &entry));
    FAILS(fs_open(&b, ino, O_WRONLY | O_TRUNC, &file), ETXTBSY);
    OK(fs_close(programs[0], nullptr, nullptr));
    for (int i = 0; i < 4; i++) { /* this takes the file's lease */
        OK(fs_setattr(&b, ino, &executable, &attr));
    }
    FAILS(fs_setattr(&b, ino, &empty, &attr), ETXTBSY);
    fs_forget(b.client, ino, 1);
    FAILS(fs_setattr(&b, ino, &empty, &attr), ETXTBSY);
    expect_text(programs[1], "text");
    OK(fs_close(programs[1], nullptr, nullptr));
    OK(fs_setattr(&b, ino, &empty, &attr));
}
END_TEST

START_TEST(an_open_file_outlives_its_name)
{
    struct fs_entry entry;
    struct fs_file *file;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "text");
    file = open_file(&a, ino, O_RDONLY);
    fs_forget(a.client, ino, 1);
    OK(fs_unlink(a.client, dir, "f"));
    expect_text(file, "text");
    OK(fs_lookup(a.client, ino, ".", &entry));
    ck_assert_uint_eq(entry.attr.stat.st_nlink, 0);
    fs_forget(a.client, ino, 1);
    OK(fs_close(file, nullptr, nullptr));
    FAILS(fs_lookup(a.client, ino, ".", &entry), ESTALE);
}
END_TEST

static bool reports_orphan;
static bool is_orphan_held;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*) */
typeof(fs_charge_create) __real_fs_charge_create, __wrap_fs_charge_create;

int __wrap_fs_charge_create(struct client *client,
                            const Gabion__Create *body,
                            struct quota_charge *charge)
{
    if (reports_orphan) {
        reports_orphan = false;
        is_orphan_held = inode_orphaned(client->inodes, body->ino);
    }
    return __real_fs_charge_create(client, body, charge);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*) */

/* A heartbeat can report the removal before the creation has its reply. */
START_TEST(a_file_is_held_while_it_is_created)
{
    (void)begin(_i);
    is_orphan_held = false;
    reports_orphan = true;
    (void)make_file("f", "text");
    ck_assert(is_orphan_held);
}
END_TEST

START_TEST(a_lost_create_finds_the_file_that_was_in_its_way)
{
    (void)begin(_i);
    const struct fs_cache_name name = { .parent = dir,
                                        .name = "new",
                                        .thread = 7 };
    struct fs_caller thread = a;
    struct fs_created created;
    struct fs_entry theirs;
    struct fs_entry entry;
    bool is_alias;

    OK(fs_mknod(&b, dir, "new", S_IFREG | 0644, 0, &theirs));
    thread.pid = 7;
    FAILS(fs_cache_create(&thread, dir, "new", 0644, O_RDWR, &created), ESTALE);
    OK(fs_unlink(b.client, dir, "new"));
    OK(fs_cache_lookup(a.client, &name, &entry, &is_alias));
    ck_assert_uint_eq(entry.ino, theirs.ino);
    fs_cache_note_use(a.client, name.thread, entry.ino);
    FAILS(fs_cache_lookup(a.client, &name, &entry, &is_alias), ENOENT);

    OK(fs_mknod(&b, dir, "new", S_IFREG | 0644, 0, &theirs));
    FAILS(fs_cache_create(&thread, dir, "new", 0644, O_RDWR, &created), ESTALE);
    OK(fs_unlink(b.client, dir, "new"));
    fs_cache_note_failure(a.client, name.thread);
    FAILS(fs_cache_lookup(a.client, &name, &entry, &is_alias), ENOENT);
}
END_TEST

START_TEST(rename_obeys_its_flags)
{
    (void)begin(_i);
    (void)make_file("f", "one");
    (void)make_file("g", "two");
    OK(fs_rename(&a, dir, "f", dir, "h", 0));
    FAILS(fs_rename(&a, dir, "f", dir, "i", 0), ENOENT);
    FAILS(fs_rename(&a, dir, "h", dir, "g", RENAME_NOREPLACE), EEXIST);
    FAILS(fs_rename(&a, dir, "h", dir, "g", RENAME_NOREPLACE | RENAME_EXCHANGE),
          EINVAL);
    OK(fs_rename(&a, dir, "h", dir, "g", RENAME_EXCHANGE));
    expect_file(&b, "g", "one");
    expect_file(&b, "h", "two");
    OK(fs_rename(&a, dir, "h", dir, "g", 0));
    expect_file(&b, "g", "two");
    ck_assert_uint_eq(find(&b, "h"), 0);
    OK(fs_rename(&a, dir, "g", dir, "j", RENAME_WHITEOUT));
    ck_assert(S_ISCHR(stat_of(&b, find(&b, "g")).st_mode));
    expect_file(&b, "j", "two");
}
END_TEST

/* ------------------------------------------------------------- directories */

constexpr unsigned N_NAMES = 10;

struct names {
    unsigned room; /* entries that the current call accepts */
    uint64_t offset;
    unsigned n_dots;
    unsigned n_with_attr;
    unsigned times_seen[N_NAMES];
};

/* File N is named N and has N bytes. */
static bool add_name(void *context, const struct fs_dirent *dirent)
{
    struct names *names = context;
    unsigned long number = strtoul(dirent->name, nullptr, 10);

    if (names->room == 0) {
        return false;
    }
    names->room--;
    names->offset = dirent->offset;
    if (dirent->name[0] == '.') {
        names->n_dots++;
        return true;
    }
    ck_assert(number < N_NAMES && S_ISREG(dirent->mode));
    names->times_seen[number]++;
    if (dirent->entry != nullptr) {
        ck_assert_uint_eq(dirent->entry->attr.stat.st_size, number);
        ck_assert_uint_eq(dirent->entry->attr.stat.st_ino, dirent->st_ino);
        names->n_with_attr++;
    }
    return true;
}

/* Three entries at a time. The client `a` creates `late` after the first. */
static struct names list_names(bool with_attr, const char *late)
{
    struct names names = { .room = 0 };
    struct fs_dir *listing;

    OK(fs_opendir(b.client, dir, &listing));
    do {
        names.room = 3;
        OK(fs_readdir(listing, names.offset, with_attr, add_name, &names));
        if (late != nullptr) {
            (void)make_file(late, "");
            late = nullptr;
        }
    } while (names.room < 3);
    OK(fs_fsyncdir(listing));
    fs_closedir(listing);
    ck_assert_uint_eq(names.n_dots, 2);
    for (size_t i = 0; i < N_NAMES; i++) {
        ck_assert_uint_eq(names.times_seen[i], 1);
    }
    return names;
}

START_TEST(a_listing_in_parts_has_each_name_once)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    (void)begin(_i);
    for (size_t i = 0; i < N_NAMES; i++) {
        const char name[] = { (char)('0' + i), '\0' };

        (void)make_file(name, &"123456789"[N_NAMES - 1 - i]);
    }
    /* Attributes come only with a shared lease, which may not be granted. */
    while (list_names(true, nullptr).n_with_attr < N_NAMES) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)usleep(10000);
    }
    ck_assert_uint_eq(list_names(false, "99").n_with_attr, 0);
}
END_TEST

/* The entries that one call of fs_readdir() has passed. */
struct part {
    uint64_t offset; /* after the last one */
    unsigned n;
    unsigned n_max;
};

static bool count_name(void *context, const struct fs_dirent *dirent)
{
    struct part *part = context;

    if (part->n == part->n_max) {
        return false;
    }
    part->n++;
    part->offset = dirent->offset;
    return true;
}

static struct part read_part(struct fs_dir *listing,
                             uint64_t offset,
                             unsigned n_max)
{
    struct part part = { .n_max = n_max };

    OK(fs_readdir(listing, offset, false, count_name, &part));
    return part;
}

/* A call passes one page, so its entries show how many were fetched. */
START_TEST(a_resumed_listing_fetches_a_short_page_first)
{
    const unsigned n_names = 200;
    struct fs_entry entry;
    struct fs_dir *listing;
    struct part part;

    (void)begin(_i);
    for (unsigned i = 0; i < n_names; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "%u", i);
        OK(fs_mknod(&a, dir, name, S_IFREG | 0644, 0, &entry));
    }
    OK(fs_opendir(a.client, dir, &listing));
    part = read_part(listing, 0, 2 + 10);
    fs_closedir(listing);

    OK(fs_opendir(b.client, dir, &listing));
    OK(fs_unlink(b.client, dir, "0")); /* no cached page is valid any more */
    part = read_part(listing, part.offset, n_names);
    ck_assert_uint_eq(part.n, 128);
    part = read_part(listing, part.offset, n_names);
    ck_assert_uint_eq(part.n, n_names - 10 - 128);
    ck_assert_uint_eq(read_part(listing, part.offset, n_names).n, 0);
    fs_closedir(listing);
}
END_TEST

/* The third page is fetched ahead. It is used, rewound over, or left behind. */
START_TEST(a_long_listing_is_whole_and_may_end_anywhere)
{
    const unsigned n_names = 512 + 2048 + 10;
    struct fs_entry entry;
    struct fs_dir *listing;
    struct part part;

    (void)begin(_i);
    for (unsigned i = 0; i < n_names; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "%u", i);
        OK(fs_mknod(&a, dir, name, S_IFREG | 0644, 0, &entry));
    }
    OK(fs_opendir(b.client, dir, &listing));
    for (unsigned round = 0; round < 4; round++) {
        part = read_part(listing, 0, n_names);
        part = read_part(listing, part.offset, n_names);
        ck_assert_uint_eq(part.n, 2048);
        if (round % 2 == 0) {
            part = read_part(listing, part.offset, n_names);
            ck_assert_uint_eq(part.n, 10);
            ck_assert_uint_eq(read_part(listing, part.offset, n_names).n, 0);
        }
    }
    fs_closedir(listing);
}
END_TEST

/* ---------------------------------------------------- the kernel's entries */

/* system_call_probe */
static struct system_call in_mkdir(uint32_t thread)
{
    return (struct system_call){ SYSTEM_CALL_CREATE, thread };
}

/* Whether the kernel gets an alias when the thread looks up "d". */
static bool gets_alias(uint32_t thread, uint64_t parent)
{
    const struct fs_cache_name name = {
        .parent = parent, .name = "d", .thread = thread, .probe = in_mkdir
    };
    struct fs_entry entry;
    bool is_alias;

    OK(fs_cache_lookup(a.client, &name, &entry, &is_alias));
    return is_alias;
}

/* The second exchange undoes the first, but the kernel swaps its entries.
 * Moving them back could fail a mkdir(2). Thread 2 has one name from the
 * kernel's cache. */
START_TEST(an_overtaken_exchange_leaves_both_places_in_doubt)
{
    struct fs_caller caller;
    uint64_t from;
    uint64_t to;

    (void)begin(_i);
    caller = (struct fs_caller){ .client = a.client, .pid = 2 };
    from = make_dir(dir, "from");
    to = make_dir(dir, "to");
    (void)make_dir(from, "d");
    (void)make_dir(to, "d");
    ck_assert(!gets_alias(1, from));
    ck_assert(!gets_alias(2, to));
    OK(fs_rename(&b, from, "d", to, "d", RENAME_EXCHANGE));
    ck_assert(gets_alias(3, from)); /* only the mount learns of it */
    ck_assert(gets_alias(4, to));
    OK(fs_rename(&caller, from, "d", to, "d", RENAME_EXCHANGE));
    ck_assert(gets_alias(5, from));
    ck_assert(gets_alias(6, to));
}
END_TEST

/* ------------------------------------------------------------------ client */

START_TEST(a_client_may_start_in_a_subdirectory)
{
    struct client_config config = config_of(_i != 0);
    struct errmsg msg = { "" };
    struct fs_entry entry;
    struct statvfs space;
    struct client *client;

    config.subdir = "missing";
    FAILS(fs_connect(&config, nullptr, &client, &msg), ENOENT);
    ck_assert_ptr_nonnull(strstr(msg.text, "/missing"));

    config.subdir = begin(_i);
    OK(fs_syncfs(a.client, &msg));
    a.client = connect_with(config);
    ck_assert_uint_eq(fs_root(a.client), dir);
    ck_assert(!fs_is_read_only(a.client));
    OK(fs_lookup(a.client, dir, "..", &entry));
    ck_assert_uint_eq(entry.ino, dir);
    OK(fs_statfs(a.client, dir, &space));
    ck_assert_uint_eq(space.f_namemax, NAME_MAX);
    (void)make_file("f", "text");
    OK(fs_disconnect(a.client));
    expect_file(&b, "f", "text");
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        created_names_are_seen_by_another_client,
        invalid_names_and_types_are_refused,
        links_and_removals_change_the_link_count,
        only_a_draft_gets_a_first_name,
        a_running_program_is_not_written,
        an_open_file_outlives_its_name,
        a_file_is_held_while_it_is_created,
        a_lost_create_finds_the_file_that_was_in_its_way,
        rename_obeys_its_flags,
        a_listing_in_parts_has_each_name_once,
        a_resumed_listing_fetches_a_short_page_first,
        a_long_listing_is_whole_and_may_end_anywhere,
        an_overtaken_exchange_leaves_both_places_in_doubt,
        a_client_may_start_in_a_subdirectory,
        nullptr,
    };
    Suite *suite = suite_create("fs");

    (void)add_fs_tests(suite, tests);
    return run_suite(suite);
}
