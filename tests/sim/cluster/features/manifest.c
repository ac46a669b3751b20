#include "tests/sim/cluster/features/manifest.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/mix64.h"
#include "tests/sim/cluster/run/report.h"

#define XATTR "user.note"
constexpr int XATTR_BYTES = 2000;
constexpr int FILE_BYTES = 200000;
constexpr unsigned PATHS_MAX = 256;

/* ------------------------------------------------------------------ walking */

/* `words` ends with zeros. */
static uint64_t digest_of(const uint64_t *words, int size)
{
    uint64_t digest = (uint64_t)size;

    for (int i = 0; i * (int)sizeof *words < size; i++) {
        digest = mix64(digest + words[i]);
    }
    return digest;
}

static uint64_t read_content(struct episode *episode,
                             struct program *program,
                             const char *path,
                             const struct stat *stat)
{
    void *bytes = sim_alloc((size_t)stat->st_size + PATH_MAX);
    int size = (int)stat->st_size;
    uint64_t digest;

    if (S_ISLNK(stat->st_mode)) {
        MUST(episode, sys_readlink(program, path, bytes));
    } else if (S_ISREG(stat->st_mode)) {
        int fd = MUST(episode, sys_open(program, path, O_RDONLY, 0));

        EXPECT(episode, sys_pread(program, fd, bytes, size + 1u, 0), size);
        MUST(episode, sys_close(program, fd));
    }
    digest = digest_of(bytes, size);
    free(bytes);
    return digest;
}

static uint64_t read_note(struct episode *episode,
                          struct program *program,
                          const char *path)
{
    uint64_t value[XATTR_BYTES / sizeof(uint64_t)] = { 0 };
    char names[1024];
    int size = MUST(episode, sys_listxattr(program, path, names, sizeof names));

    if (size <= 0 || memmem(names, size, XATTR, sizeof XATTR) == nullptr) {
        return 0;
    }
    size =
        MUST(episode, sys_getxattr(program, path, XATTR, value, sizeof value));
    return digest_of(value, size);
}

static const char *describe(struct episode *episode,
                            struct program *program,
                            const char *path,
                            const struct stat *stat)
{
    const char *common = sim_format("mode=%o owner=%u:%u xattr=%" PRIx64,
                                    stat->st_mode, stat->st_uid, stat->st_gid,
                                    read_note(episode, program, path));

    if (S_ISDIR(stat->st_mode)) {
        return common;
    }
    return sim_format(
        "%s links=%u size=%" PRId64 " mtime=%ld.%09ld data=%" PRIx64, common,
        (unsigned)stat->st_nlink, stat->st_size, stat->st_mtim.tv_sec,
        stat->st_mtim.tv_nsec, read_content(episode, program, path, stat));
}

static void add_item(struct manifest *manifest, const char *path)
{
    manifest->items =
        reallocarray(manifest->items, manifest->n + 1, sizeof *manifest->items);
    assert(manifest->items != nullptr);
    manifest->items[manifest->n++] =
        (struct manifest_item){ .path = path, .text = "" };
}

const struct manifest *manifest_read(struct episode *episode,
                                     struct program *program,
                                     const char *top)
{
    struct manifest *manifest = sim_alloc(sizeof *manifest);

    manifest->top = top;
    add_item(manifest, "");
    for (size_t i = 0; i < manifest->n && !episode->is_abandoned; i++) {
        struct manifest_item *item = &manifest->items[i];
        char *path = sim_format("%s%s", top, item->path);
        struct sys_entry *entries = nullptr;
        int n;

        MUST(episode, sys_stat(program, path, &item->stat));
        item->text = describe(episode, program, path, &item->stat);
        n = S_ISDIR(item->stat.st_mode)
                ? MUST(episode, sys_list(program, path, &entries))
                : 0;
        for (int j = 0; j < n; j++) {
            add_item(manifest, sim_format("%s/%s", manifest->items[i].path,
                                          entries[j].name));
        }
        free(entries);
        free(path);
    }
    return manifest;
}

const struct manifest_item *manifest_find(const struct manifest *manifest,
                                          const char *path)
{
    for (size_t i = 0; i < manifest->n; i++) {
        if (strcmp(manifest->items[i].path, path) == 0) {
            return &manifest->items[i];
        }
    }
    return nullptr;
}

static void expect_within(struct episode *episode,
                          const struct manifest *part,
                          const struct manifest *whole)
{
    for (size_t i = 0; i < part->n; i++) {
        const struct manifest_item *item = &part->items[i];
        const struct manifest_item *other = manifest_find(whole, item->path);
        const char *text = other != nullptr ? other->text : "nothing";

        episode_claim(episode, strcmp(item->text, text) == 0, "trees differ",
                      "%s%s has %s, but %s has %s", part->top, item->path,
                      item->text, whole->top, text);
    }
}

const struct manifest *manifest_expect(struct episode *episode,
                                       const struct manifest *original,
                                       const char *top)
{
    const struct manifest *copy =
        manifest_read(episode, episode_reader(episode), top);

    expect_within(episode, original, copy);
    expect_within(episode, copy, original);
    return copy;
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the tree */
int remove_tree(struct program *program, const char *path)
{
    struct sys_entry *entries;
    int n = sys_list(program, path, &entries);
    int rc = n;

    for (int i = 0; i < n && rc >= 0; i++) {
        char *below = sim_format("%s/%s", path, entries[i].name);

        rc = S_ISDIR(entries[i].type) ? remove_tree(program, below)
                                      : sys_unlink(program, below);
        free(below);
    }
    free(entries);
    if (n == -ENOTDIR || n == -ENOENT) {
        return n == -ENOTDIR ? sys_unlink(program, path) : 0;
    }
    return rc < 0 ? rc : sys_rmdir(program, path);
}

/* ----------------------------------------------------------------- changing */

struct editor {
    struct episode *episode; /* borrowed */
    struct program *program; /* borrowed */
    enum manifest_changes changes;
    /* Names that exist. The first is the top. */
    const char *paths[PATHS_MAX];
    mode_t types[PATHS_MAX];
    size_t n;
};

static const char *remember(struct editor *editor,
                            const char *path,
                            mode_t mode)
{
    assert(editor->n < PATHS_MAX);
    editor->types[editor->n] = mode & S_IFMT;
    editor->paths[editor->n++] = path;
    return path;
}

/* No name begins with another, because all have the same length. */
static void forget_tree(struct editor *editor, const char *top)
{
    for (size_t i = editor->n; i-- > 0;) {
        if (strncmp(editor->paths[i], top, strlen(top)) == 0) {
            editor->paths[i] = editor->paths[--editor->n];
            editor->types[i] = editor->types[editor->n];
        }
    }
}

static const char *new_name(struct editor *editor, mode_t type)
{
    static unsigned n_names;
    size_t i = rng_below(&editor->episode->rng, editor->n);

    while (!S_ISDIR(editor->types[i])) {
        i--;
    }
    return remember(editor, sim_format("%s/n%04u", editor->paths[i], n_names++),
                    type);
}

static void add_name(struct editor *editor)
{
    struct episode *episode = editor->episode;
    struct program *program = editor->program;
    size_t size = (size_t)rng_scale(&episode->rng, 500, FILE_BYTES);
    uint64_t kind = rng_below(&episode->rng, 12);

    if (kind == 0) {
        MUST(episode,
             sys_symlink(program, "../target", new_name(editor, S_IFLNK)));
    } else if (kind == 1) {
        MUST(episode,
             sys_mknod(program, new_name(editor, S_IFIFO), S_IFIFO | 0600));
    } else if (kind < 5) {
        MUST(episode, sys_mkdir(program, new_name(editor, S_IFDIR), 0755));
    } else {
        episode_write(episode, program, new_name(editor, S_IFREG), size, 0);
    }
}

static void change_file(struct editor *editor, const char *path)
{
    struct episode *episode = editor->episode;
    struct program *program = editor->program;
    size_t size = (size_t)rng_scale(&episode->rng, 100, FILE_BYTES);
    uint64_t offset = editor->changes != CHANGES_NO_HOLES
                          ? rng_scale(&episode->rng, 1000, FILE_BYTES)
                          : 0;

    switch (rng_below(&episode->rng, 4)) {
    case 0:
        MUST(episode, sys_link(program, path, new_name(editor, S_IFREG)));
        break;
    case 1:
        MUST(episode, sys_truncate(program, path, offset));
        break;
    default:
        episode_write(episode, program, path, size, offset);
    }
}

static void change_inode(struct editor *editor, const char *path, mode_t type)
{
    struct episode *episode = editor->episode;
    struct program *program = editor->program;
    unsigned number = (unsigned)rng_scale(&episode->rng, 1, XATTR_BYTES);
    uint8_t *value = episode_bytes(episode, number);

    switch (rng_below(&episode->rng, S_ISREG(type) || S_ISDIR(type) ? 6 : 3)) {
    case 0:
        if (editor->changes != CHANGES_NO_REMOVALS) {
            forget_tree(editor, path);
            MUST(episode, remove_tree(program, path));
        }
        break;
    case 1:
        forget_tree(editor, path);
        MUST(episode, sys_rename(program, path, new_name(editor, type), 0));
        break;
    case 2:
        MUST(episode, sys_chown(program, path, episode->uid, episode->uid));
        break;
    case 3:
        MUST(episode, sys_chmod(program, path, number & ACCESSPERMS));
        break;
    default:
        MUST(episode, sys_setxattr(program, path, XATTR, value, number, 0));
    }
    free(value);
}

const struct manifest *manifest_change(struct episode *episode,
                                       const char *top,
                                       enum manifest_changes changes)
{
    struct rng *rng = &episode->rng;
    struct editor editor = { .episode = episode,
                             .program =
                                 episode_writer(episode, rng_one_in(rng, 2)),
                             .changes = changes };
    const struct manifest *old = manifest_read(episode, editor.program, top);

    for (size_t i = 0; i < old->n; i++) {
        (void)remember(&editor, sim_format("%s%s", top, old->items[i].path),
                       old->items[i].stat.st_mode);
    }
    for (int64_t n = rng_scale(rng, 6, 24); n > 0 && !episode->is_abandoned;
         n--) {
        size_t i = rng_below(rng, editor.n);

        if (i == 0 || rng_one_in(rng, old->n > 1 ? 6 : 2)) {
            add_name(&editor);
        } else if (S_ISREG(editor.types[i]) && rng_one_in(rng, 2)) {
            change_file(&editor, editor.paths[i]);
        } else {
            change_inode(&editor, editor.paths[i], editor.types[i]);
        }
    }
    episode_sync(episode);
    return manifest_read(episode, episode_reader(episode), top);
}
