/* Names and what they lead to: create, link, unlink, rename, and how they are
 * read. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "tests/lib/apply_world.h"

/* ---------------------------------------------------------------- create */

static const uint32_t types[] = { S_IFREG, S_IFDIR, S_IFLNK, S_IFCHR,
                                  S_IFBLK, S_IFIFO, S_IFSOCK };

START_TEST(create_makes_every_type)
{
    Gabion__Create create = GABION__CREATE__INIT;
    bool is_directory = types[_i] == S_IFDIR;
    bool is_link = types[_i] == S_IFLNK;
    bool is_device = types[_i] == S_IFCHR || types[_i] == S_IFBLK;
    const Gabion__OpResult *result;
    const Gabion__Attr *attr;

    create.parent = ROOT;
    create.name = meta_fixture_bytes("new");
    create.ino = f.next_ino;
    create.mode = types[_i] | 0666;
    create.umask = 022;
    create.uid = 12;
    create.gid = 34;
    create.rdev = 0x1234567890;
    create.target = meta_fixture_bytes("a/b");
    result = meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create);
    ck_assert_int_eq(result->error, 0);
    ck_assert_uint_eq(result->n_attr, 2);
    attr = result->attr[0];
    ck_assert_uint_eq(attr->ino, create.ino);
    ck_assert_uint_eq(attr->mode, types[_i] | (is_link ? 0777u : 0644u));
    ck_assert_uint_eq(attr->nlink, is_directory ? 2 : 1);
    ck_assert_uint_eq(attr->uid, 12);
    ck_assert_uint_eq(attr->gid, 34);
    ck_assert_uint_eq(attr->rdev, is_device ? create.rdev : 0);
    ck_assert_uint_eq(attr->size, is_link ? 3 : 0);
    ck_assert_uint_eq(attr->parent, is_directory ? ROOT : 0);
    ck_assert_int_eq(attr->atime_ns, f.now_ns);
    ck_assert_int_eq(attr->mtime_ns, f.now_ns);
    ck_assert_int_eq(attr->ctime_ns, f.now_ns);
    attr = result->attr[1];
    ck_assert_uint_eq(attr->ino, ROOT);
    ck_assert_uint_eq(attr->nlink, is_directory ? 3 : 2);
    ck_assert_uint_eq(attr->size, 1);
    ck_assert_int_eq(attr->mtime_ns, f.now_ns);
    ck_assert_int_eq(attr->ctime_ns, f.now_ns);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "new"), create.ino);
}
END_TEST

START_TEST(setgid_directory_hands_down_its_group)
{
    uint64_t shared = meta_fixture_directory(&f, ROOT, "shared");
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    uint64_t ino;

    set.ino = shared;
    set.valid = 1 | 4;
    set.mode = 02775;
    set.gid = 777;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_SET_ATTR, &set)->error, 0);
    ino = meta_fixture_file(&f, shared, "file");
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).gid, 777);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).mode, S_IFREG | 0644);
    ino = meta_fixture_directory(&f, shared, "directory");
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).gid, 777);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).mode, S_IFDIR | 02755);
}
END_TEST

START_TEST(create_takes_an_existing_file_unless_exclusive)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");
    Gabion__Create create = GABION__CREATE__INIT;
    const Gabion__OpResult *result;
    uint64_t unused;

    create.parent = ROOT;
    create.name = meta_fixture_bytes("file");
    create.ino = f.next_ino++;
    create.mode = S_IFREG | 0600;
    result = meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create);
    ck_assert_int_eq(result->error, 0);
    ck_assert(result->existed);
    ck_assert_uint_eq(result->n_attr, 2);
    ck_assert_uint_eq(result->attr[0]->ino, ino);
    ck_assert_uint_eq(result->attr[0]->mode, S_IFREG | 0644);
    ck_assert_uint_eq(result->attr[1]->size, 1);

    ck_assert_int_eq(
        meta_fixture_create(&f, ROOT, "file", S_IFREG | 0600, &unused), EEXIST);
    create.mode = S_IFDIR | 0700;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error, EEXIST);
    (void)meta_fixture_directory(&f, ROOT, "directory");
    create.mode = S_IFREG | 0600;
    create.name = meta_fixture_bytes("directory");
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error, EEXIST);
}
END_TEST

static const struct {
    const char *what;
    uint64_t parent; /* 0: a file's; 1 the root */
    uint64_t ino;    /* 0: the next; 2: one in use */
    uint32_t mode;
    int error;
} bad_creates[] = {
    { "no parent", 99, 0, S_IFREG, ENOENT },
    { "parent is a file", 0, 0, S_IFREG, ENOTDIR },
    { "number in use", 1, 2, S_IFREG, EEXIST },
    { "number of the root", 1, 1, S_IFREG, EEXIST },
    { "number not reserved", 1, 100002, S_IFREG, EINVAL },
    { "another slot's", 1, 64ull << META_SLOT_SHIFT | 9, S_IFREG, EINVAL },
    { "negative", 1, 1ull << 63 | 9, S_IFREG, EINVAL },
    { "no type", 1, 0, 0, EINVAL },
    { "strange type", 1, 0, 0170000, EINVAL },
    { "symlink without target", 1, 0, S_IFLNK, EINVAL },
};

START_TEST(create_refuses)
{
    uint64_t file = meta_fixture_file(&f, ROOT, "file");
    Gabion__Create create = GABION__CREATE__INIT;

    ck_assert_uint_eq(file, 2);
    create.parent = bad_creates[_i].parent != 0 ? bad_creates[_i].parent : file;
    create.ino = bad_creates[_i].ino != 0 ? bad_creates[_i].ino : f.next_ino;
    create.name = meta_fixture_bytes("new");
    create.mode = bad_creates[_i].mode | 0600;
    ck_assert_msg(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error ==
            bad_creates[_i].error,
        "%s: %d", bad_creates[_i].what, last()->error);
    ck_assert_uint_eq(last()->n_attr, 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM inode"), 2);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM dentry"), 1);
}
END_TEST

START_TEST(create_takes_any_slot_of_the_shard)
{
    Gabion__Create create = GABION__CREATE__INIT;

    create.parent = META_ROOT_INO;
    create.ino = 63ull << META_SLOT_SHIFT | f.next_ino;
    create.name = meta_fixture_bytes("new");
    create.mode = S_IFREG;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE, &create)->error, 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "new"), create.ino);
}
END_TEST

START_TEST(removed_directory_takes_no_new_names)
{
    uint64_t directory = meta_fixture_directory(&f, ROOT, "gone");
    uint64_t file = meta_fixture_file(&f, ROOT, "file");
    uint64_t unused;

    f.held_open = true;
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "gone", true), 0);
    ck_assert_int_eq(
        meta_fixture_create(&f, directory, "a", S_IFREG | 0600, &unused),
        ENOENT);
    ck_assert_int_eq(meta_fixture_link(&f, file, directory, "a"), ENOENT);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "file", directory, "a", 0),
                     ENOENT);
}
END_TEST

/* ---------------------------------------------------------------- link */

START_TEST(link_adds_a_name)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "one");
    uint64_t directory = meta_fixture_directory(&f, ROOT, "d");

    ck_assert_int_eq(meta_fixture_link(&f, ino, directory, "two"), 0);
    ck_assert_uint_eq(last()->n_attr, 2);
    ck_assert_uint_eq(last()->attr[0]->ino, ino);
    ck_assert_uint_eq(last()->attr[0]->nlink, 2);
    ck_assert_int_eq(last()->attr[0]->ctime_ns, f.now_ns);
    ck_assert_int_ne(last()->attr[0]->mtime_ns, f.now_ns);
    ck_assert_uint_eq(last()->attr[1]->ino, directory);
    ck_assert_int_eq(last()->attr[1]->mtime_ns, f.now_ns);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "d/two"), ino);
}
END_TEST

START_TEST(link_refuses)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "one");
    uint64_t directory = meta_fixture_directory(&f, ROOT, "d");

    ck_assert_int_eq(meta_fixture_link(&f, directory, ROOT, "x"), EPERM);
    ck_assert_int_eq(meta_fixture_link(&f, ino, ROOT, "d"), EEXIST);
    ck_assert_uint_eq(last()->ino, 0);
    ck_assert_int_eq(meta_fixture_link(&f, ino, ROOT, "one"), EEXIST);
    ck_assert_msg(last()->ino == ino, "it has that name");
    ck_assert_int_eq(meta_fixture_link(&f, 999, ROOT, "x"), ENOENT);
    ck_assert_int_eq(meta_fixture_link(&f, ino, ino, "x"), ENOTDIR);
    f.held_open = true;
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "one", false), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).ino, ino);
    ck_assert_int_eq(meta_fixture_link(&f, ino, ROOT, "x"), ENOENT);
}
END_TEST

START_TEST(link_stops_at_the_limit)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "one");
    Gabion__Link *links = calloc(65000, sizeof *links);
    Gabion__Op *ops = calloc(65000, sizeof *ops);
    Gabion__Op **pointers = calloc(65000, sizeof *pointers);
    char(*names)[16] = calloc(65000, sizeof *names);
    Gabion__Batch batch = GABION__BATCH__INIT;

    for (size_t i = 0; i < 65000; i++) {
        gabion__link__init(&links[i]);
        gabion__op__init(&ops[i]);
        (void)snprintf(names[i], sizeof names[i], "l%zu", i);
        links[i].ino = ino;
        links[i].parent = ROOT;
        links[i].name = meta_fixture_bytes(names[i]);
        ops[i].session = f.session;
        ops[i].sequence = ++f.sequence;
        ops[i].acked = f.sequence - 1;
        ops[i].body_case = GABION__OP__BODY_LINK;
        ops[i].link = &links[i];
        pointers[i] = &ops[i];
    }
    batch.n_op = 65000;
    batch.op = pointers;
    meta_fixture_apply_batch(&f, &batch);
    ck_assert_int_eq(f.results.results[64998]->error, 0);
    ck_assert_int_eq(f.results.results[64999]->error, EMLINK);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).nlink, 65000);
    free(names);
    free(pointers);
    free(ops);
    free(links);
}
END_TEST

/* ---------------------------------------------------------------- unlink */

START_TEST(unlink_takes_one_name)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "one");

    ck_assert_int_eq(meta_fixture_link(&f, ino, ROOT, "two"), 0);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "one", false), 0);
    ck_assert_uint_eq(last()->n_attr, 2);
    ck_assert_uint_eq(last()->attr[0]->ino, ino);
    ck_assert_uint_eq(last()->attr[0]->nlink, 1);
    ck_assert_int_eq(last()->attr[0]->ctime_ns, f.now_ns);
    ck_assert_uint_eq(last()->attr[1]->size, 1);
    ck_assert_int_eq(last()->attr[1]->mtime_ns, f.now_ns);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "one"), 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "two"), ino);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "two", false), 0);
    ck_assert_uint_eq(last()->attr[0]->nlink, 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).ino, 0);
}
END_TEST

START_TEST(unlink_and_rmdir_refuse)
{
    uint64_t d = meta_fixture_directory(&f, ROOT, "d");
    uint64_t file = meta_fixture_file(&f, d, "file");

    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "d", false), EISDIR);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "d", true), ENOTEMPTY);
    ck_assert_int_eq(meta_fixture_unlink(&f, d, "file", true), ENOTDIR);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "none", false), ENOENT);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "none", true), ENOENT);
    ck_assert_int_eq(meta_fixture_unlink(&f, file, "x", false), ENOTDIR);
    ck_assert_int_eq(meta_fixture_unlink(&f, 999, "x", false), ENOENT);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "d/file"), file);
}
END_TEST

START_TEST(rmdir_gives_the_link_of_dot_dot_back)
{
    uint64_t d = meta_fixture_directory(&f, ROOT, "d");

    ck_assert_uint_eq(meta_fixture_attr(&f, ROOT).nlink, 3);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "d", true), 0);
    ck_assert_uint_eq(last()->attr[0]->ino, d);
    ck_assert_uint_eq(last()->attr[0]->nlink, 0);
    ck_assert_uint_eq(last()->attr[1]->nlink, 2);
    ck_assert_uint_eq(meta_fixture_attr(&f, ROOT).nlink, 2);
}
END_TEST

/* ---------------------------------------------------------------- rename */

/* A tree for renames: files f g, directories d (empty), e (with file e/x and
 * directory e/s), h1 and h2 two names of one file. */
static void plant(void)
{
    uint64_t e;
    uint64_t h;

    (void)meta_fixture_file(&f, ROOT, "f");
    (void)meta_fixture_file(&f, ROOT, "g");
    (void)meta_fixture_directory(&f, ROOT, "d");
    e = meta_fixture_directory(&f, ROOT, "e");
    (void)meta_fixture_file(&f, e, "x");
    (void)meta_fixture_directory(&f, e, "s");
    h = meta_fixture_file(&f, ROOT, "h1");
    ck_assert_int_eq(meta_fixture_link(&f, h, ROOT, "h2"), 0);
}

static const struct {
    const char *from_parent;
    const char *from;
    const char *to_parent;
    const char *to;
    uint32_t flags;
    int error;
} renames[] = {
    { ".", "none", ".", "n", 0, ENOENT }, { ".", "f", ".", "d", 0, EISDIR },
    { ".", "d", ".", "f", 0, ENOTDIR },   { ".", "d", ".", "e", 0, ENOTEMPTY },
    { ".", "f", ".", "g", 1, EEXIST },    { ".", "h1", ".", "h2", 1, EEXIST },
    { ".", "f", ".", "none", 2, ENOENT }, { ".", "f", ".", "n", 3, EINVAL },
    { ".", "f", ".", "n", 4, EINVAL },    { ".", "e", "e", "n", 0, EINVAL },
    { ".", "e", "e/s", "n", 0, EINVAL },  { ".", "e", "e", "s", 2, EINVAL },
    { "e", "s", ".", "e", 2, EINVAL },    { "e", "s", ".", "e", 0, ENOTEMPTY },
    { "e", "x", ".", "e", 0, EISDIR },    { "f", "x", ".", "n", 0, ENOTDIR },
    { ".", "f", "g", "n", 0, ENOTDIR },
};

START_TEST(rename_refuses)
{
    char *before;
    char *after;
    int error;

    plant();
    before = meta_fixture_dump(&f);
    error = meta_fixture_rename(
        &f, meta_fixture_resolve(&f, renames[_i].from_parent), renames[_i].from,
        meta_fixture_resolve(&f, renames[_i].to_parent), renames[_i].to,
        renames[_i].flags);
    ck_assert_int_eq(error, renames[_i].error);
    after = meta_fixture_dump(&f);
    /* Nothing but the kept result is new; results come before orphans, which
     * are none, so the old dump is the start of the new one. */
    ck_assert_int_eq(strncmp(before, after, strlen(before)), 0);
    free(before);
    free(after);
}
END_TEST

START_TEST(rename_replaces_a_file)
{
    uint64_t moved;
    uint64_t victim;

    plant();
    moved = meta_fixture_resolve(&f, "f");
    victim = meta_fixture_resolve(&f, "e/x");
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "f",
                                         meta_fixture_resolve(&f, "e"), "x", 0),
                     0);
    ck_assert_uint_eq(last()->n_attr, 4);
    ck_assert_uint_eq(last()->attr[0]->ino, moved);
    ck_assert_int_eq(last()->attr[0]->ctime_ns, f.now_ns);
    ck_assert_uint_eq(last()->attr[1]->ino, ROOT);
    ck_assert_int_eq(last()->attr[1]->mtime_ns, f.now_ns);
    ck_assert_uint_eq(last()->attr[2]->ino, meta_fixture_resolve(&f, "e"));
    ck_assert_int_eq(last()->attr[2]->mtime_ns, f.now_ns);
    ck_assert_uint_eq(last()->attr[2]->size, 2);
    ck_assert_uint_eq(last()->attr[3]->ino, victim);
    ck_assert_uint_eq(last()->attr[3]->nlink, 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "f"), 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "e/x"), moved);
    ck_assert_uint_eq(meta_fixture_attr(&f, victim).ino, 0);
}
END_TEST

START_TEST(rename_moves_a_directory_and_its_dot_dot)
{
    uint64_t e;
    uint64_t d;

    plant();
    e = meta_fixture_resolve(&f, "e");
    d = meta_fixture_resolve(&f, "d");
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "e", d, "e2", 0), 0);
    ck_assert_uint_eq(last()->n_attr, 3);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "d/e2"), e);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "d/e2/.."), d);
    ck_assert_uint_eq(meta_fixture_attr(&f, e).parent, d);
    ck_assert_uint_eq(meta_fixture_attr(&f, d).nlink, 3);
    ck_assert_uint_eq(meta_fixture_attr(&f, ROOT).nlink, 3);
}
END_TEST

START_TEST(rename_replaces_an_empty_directory)
{
    uint64_t e;

    plant();
    e = meta_fixture_resolve(&f, "e");
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "e", ROOT, "d", 0), 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "d"), e);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "e"), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ROOT).nlink, 3);
    ck_assert_uint_eq(last()->attr[3]->nlink, 0);
}
END_TEST

START_TEST(rename_onto_another_name_of_the_inode_does_nothing)
{
    plant();
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "h1", ROOT, "h2", 0), 0);
    ck_assert_uint_eq(last()->n_attr, 3);
    ck_assert_uint_eq(last()->attr[0]->nlink, 2);
    ck_assert_int_ne(last()->attr[0]->ctime_ns, f.now_ns);
    ck_assert_uint_ne(meta_fixture_resolve(&f, "h1"), 0);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "f", ROOT, "f", 0), 0);
    ck_assert_uint_ne(meta_fixture_resolve(&f, "f"), 0);
}
END_TEST

START_TEST(exchange_swaps_a_file_and_a_directory)
{
    uint64_t e;
    uint64_t x;
    uint64_t d;

    plant();
    e = meta_fixture_resolve(&f, "e");
    x = meta_fixture_resolve(&f, "e/x");
    d = meta_fixture_resolve(&f, "d");
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "d", e, "x", 2), 0);
    ck_assert_uint_eq(last()->n_attr, 4);
    ck_assert_uint_eq(last()->attr[3]->ino, x);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "d"), x);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "e/x"), d);
    ck_assert_uint_eq(meta_fixture_attr(&f, d).parent, e);
    ck_assert_uint_eq(meta_fixture_attr(&f, ROOT).nlink, 3);
    ck_assert_uint_eq(meta_fixture_attr(&f, e).nlink, 4);
    ck_assert_uint_eq(meta_fixture_attr(&f, e).size, 2);
}
END_TEST

START_TEST(noreplace_moves_to_a_free_name)
{
    uint64_t ino;

    plant();
    ino = meta_fixture_resolve(&f, "f");
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "f", ROOT, "n", 1), 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "n"), ino);
}
END_TEST

/* ---------------------------------------------------------------- readdir */

/* Names of a page of the root, and the cookie to go on from. */
static Gabion__ReadDirReply *read_page(uint64_t after, uint32_t limit)
{
    Gabion__ReadDirRequest request = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *reply;

    request.ino = ROOT;
    request.after = after;
    request.limit = limit;
    ck_assert_int_eq(meta_read_dir(f.reader, &request, &reply), 0);
    ck_assert_int_eq(reply->error, 0);
    return reply;
}

START_TEST(readdir_neither_skips_nor_doubles_what_stays)
{
    char name[16];
    unsigned seen[40] = { 0 };
    uint64_t after = 0;
    bool end = false;

    for (int i = 0; i < 40; i++) {
        (void)snprintf(name, sizeof name, "n%02d", i);
        (void)meta_fixture_file(&f, ROOT, name);
    }
    (void)meta_fixture_file(&f, ROOT, "other");
    for (int page = 0; !end; page++) {
        Gabion__ReadDirReply *reply = read_page(after, 3);

        for (size_t i = 0; i < reply->n_entry; i++) {
            const Gabion__DirEntry *entry = reply->entry[i];

            ck_assert_uint_gt(entry->cookie, after);
            after = entry->cookie;
            if (entry->name.data[0] == 'n') {
                seen[(entry->name.data[1] - '0') * 10 + entry->name.data[2] -
                     '0']++;
            }
        }
        end = reply->end;
        gabion__read_dir_reply__free_unpacked(reply, NULL);
        /* Odd ones go; names come; what stays is replaced and exchanged. */
        (void)snprintf(name, sizeof name, "n%02d", 2 * page + 1);
        ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, name, false), 0);
        (void)snprintf(name, sizeof name, "x%02d", page);
        if (page < 10) {
            (void)meta_fixture_file(&f, ROOT, name);
            ck_assert_int_eq(
                meta_fixture_rename(&f, ROOT, name, ROOT, "n38", 0), 0);
            ck_assert_int_eq(
                meta_fixture_rename(&f, ROOT, "n00", ROOT, "n38", 2), 0);
        }
    }
    for (int i = 0; i < 40; i += 2) {
        ck_assert_msg(seen[i] == 1, "n%02d was seen %u times", i, seen[i]);
    }
}
END_TEST

START_TEST(readdir_gives_types_and_on_demand_attributes)
{
    Gabion__ReadDirRequest request = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *reply;

    plant();
    request.ino = ROOT;
    request.limit = 4096;
    for (int plus = 0; plus < 2; plus++) {
        request.plus = plus != 0;
        ck_assert_int_eq(meta_read_dir(f.reader, &request, &reply), 0);
        ck_assert_uint_eq(reply->n_entry, 6);
        ck_assert(reply->end);
        ck_assert_uint_eq(reply->entry[2]->mode, S_IFDIR);
        ck_assert_mem_eq(reply->entry[2]->name.data, "d", 1);
        ck_assert((reply->entry[2]->attr != NULL) == request.plus);
        ck_assert((reply->attr != NULL) == request.plus);
        if (request.plus) {
            ck_assert_uint_eq(reply->attr->ino, ROOT);
            ck_assert_uint_eq(reply->attr->size, 6);
            ck_assert_uint_eq(reply->entry[2]->attr->ino, reply->entry[2]->ino);
        }
        gabion__read_dir_reply__free_unpacked(reply, NULL);
    }
    request.limit = 6;
    ck_assert_int_eq(meta_read_dir(f.reader, &request, &reply), 0);
    ck_assert(reply->end);
    gabion__read_dir_reply__free_unpacked(reply, NULL);
    request.limit = 0;
    ck_assert_int_eq(meta_read_dir(f.reader, &request, &reply), 0);
    ck_assert_int_eq(reply->error, EINVAL);
    gabion__read_dir_reply__free_unpacked(reply, NULL);
    request.limit = 10;
    request.ino = meta_fixture_resolve(&f, "f");
    ck_assert_int_eq(meta_read_dir(f.reader, &request, &reply), 0);
    ck_assert_int_eq(reply->error, ENOTDIR);
    gabion__read_dir_reply__free_unpacked(reply, NULL);
}
END_TEST

static int lookup_error(uint64_t parent, const char *name)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int error;

    request.parent = parent;
    request.name = meta_fixture_bytes(name);
    ck_assert_int_eq(meta_read_lookup(f.reader, &request, &reply), 0);
    error = reply->error;
    gabion__attr_reply__free_unpacked(reply, NULL);
    return error;
}

START_TEST(lookup_tells_why_not)
{
    plant();
    ck_assert_int_eq(lookup_error(ROOT, "none"), ENOENT);
    ck_assert_int_eq(lookup_error(999, "none"), ENOENT);
    ck_assert_int_eq(lookup_error(meta_fixture_resolve(&f, "f"), "x"), ENOTDIR);
    ck_assert_int_eq(lookup_error(meta_fixture_resolve(&f, "f"), "."), ENOTDIR);
    ck_assert_int_eq(lookup_error(UINT64_MAX, "x"), ENOENT);
    ck_assert_uint_eq(meta_fixture_resolve(&f, ".."), ROOT);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "e/s/../."),
                      meta_fixture_resolve(&f, "e"));
}
END_TEST

START_TEST(readlink_gives_the_target)
{
    Gabion__ReadLinkRequest request = GABION__READ_LINK_REQUEST__INIT;
    Gabion__ReadLinkReply *reply;

    request.ino = meta_fixture_symlink(&f, ROOT, "link");
    ck_assert_int_eq(meta_read_link(f.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->target.len, 6);
    ck_assert_mem_eq(reply->target.data, "target", 6);
    gabion__read_link_reply__free_unpacked(reply, NULL);
    request.ino = ROOT;
    ck_assert_int_eq(meta_read_link(f.reader, &request, &reply), 0);
    ck_assert_int_eq(reply->error, EINVAL);
    gabion__read_link_reply__free_unpacked(reply, NULL);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_loop_test(tcase, create_makes_every_type, 0,
                        sizeof types / sizeof types[0]);
    tcase_add_test(tcase, setgid_directory_hands_down_its_group);
    tcase_add_test(tcase, create_takes_an_existing_file_unless_exclusive);
    tcase_add_loop_test(tcase, create_refuses, 0,
                        sizeof bad_creates / sizeof bad_creates[0]);
    tcase_add_test(tcase, create_takes_any_slot_of_the_shard);
    tcase_add_test(tcase, removed_directory_takes_no_new_names);
    tcase_add_test(tcase, link_adds_a_name);
    tcase_add_test(tcase, link_refuses);
    tcase_add_test(tcase, link_stops_at_the_limit);
    tcase_add_test(tcase, unlink_takes_one_name);
    tcase_add_test(tcase, unlink_and_rmdir_refuse);
    tcase_add_test(tcase, rmdir_gives_the_link_of_dot_dot_back);
    tcase_add_loop_test(tcase, rename_refuses, 0,
                        sizeof renames / sizeof renames[0]);
    tcase_add_test(tcase, rename_replaces_a_file);
    tcase_add_test(tcase, rename_moves_a_directory_and_its_dot_dot);
    tcase_add_test(tcase, rename_replaces_an_empty_directory);
    tcase_add_test(tcase, rename_onto_another_name_of_the_inode_does_nothing);
    tcase_add_test(tcase, exchange_swaps_a_file_and_a_directory);
    tcase_add_test(tcase, noreplace_moves_to_a_free_name);
    tcase_add_test(tcase, readdir_neither_skips_nor_doubles_what_stays);
    tcase_add_test(tcase, readdir_gives_types_and_on_demand_attributes);
    tcase_add_test(tcase, lookup_tells_why_not);
    tcase_add_test(tcase, readlink_gives_the_target);
}

int main(void)
{
    return run_apply_suite("apply_namespace", add_tests);
}
