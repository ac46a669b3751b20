#include "fusefs/handover/upgrade_fstab.h"

#include <mntent.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/tls/identity.h"
#include "fusefs/options/sharing.h"

#include "client/api/mount_overlap.h"

struct fstab_line {
    unsigned number;
    struct options options;    /* owned */
    struct identity *identity; /* counted; NULL: none, or not readable */
    bool is_for_users;
};

struct fstab {
    struct arena arena;
    struct fstab_line *lines; /* owned */
    size_t n_lines;
};

static struct identity *load_identity(const struct options *options)
{
    char *by_default = options_find_default_identity(options);
    const char *path =
        by_default != nullptr ? by_default : options->client.identity;
    struct identity *identity = nullptr;

    if (path != nullptr && identity_load(path, &identity, nullptr) != 0) {
        identity = nullptr;
    }
    free(by_default);
    return identity;
}

/* Exempt lines are left out, and so are those that no release would mount. */
static void add(struct fstab *fstab, struct mntent *entry, unsigned number)
{
    char program[] = "mount.gabion";
    char flags[] = "-so";
    char *argv[] = { program, entry->mnt_fsname, entry->mnt_dir, flags,
                     entry->mnt_opts };
    struct fstab_line line = { .number = number,
                               .is_for_users =
                                   hasmntopt(entry, "user") != nullptr ||
                                   hasmntopt(entry, "users") != nullptr };
    struct errmsg unused = { "" };

    if (options_parse(&line.options, 5, argv, &unused) != 0 ||
        line.options.nosharecache || line.options.client.snapshot != nullptr ||
        ARRAY_GROW(&fstab->lines, fstab->n_lines) != 0) {
        options_clear(&line.options);
        return;
    }
    line.identity = load_identity(&line.options);
    fstab->lines[fstab->n_lines++] = line;
}

/* getmntent(3) does not count lines, so it gets them one by one. */
static void read_lines(struct fstab *fstab, FILE *file)
{
    char *text = nullptr;
    size_t capacity = 0;
    ssize_t length;

    for (unsigned i = 1; (length = getline(&text, &capacity, file)) > 0; i++) {
        FILE *one = fmemopen(text, (size_t)length, "r");
        /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
        struct mntent *entry = one != nullptr ? getmntent(one) : nullptr;

        if (entry != nullptr && (strcmp(entry->mnt_type, "gabion") == 0 ||
                                 strcmp(entry->mnt_type, "fuse.gabion") == 0)) {
            add(fstab, entry, i);
        }
        if (one != nullptr) {
            (void)fclose(one);
        }
    }
    free(text);
}

/* Two lines may name different nodes of one cluster. */
static bool overlap(const struct fstab_line *a,
                    const struct fstab_line *b,
                    struct arena *arena)
{
    const struct client_config config = options_client_config(&a->options);

    return mount_overlap_is_between(
               arena_printf(arena, "/%s", a->options.subdir),
               arena_printf(arena, "/%s", b->options.subdir)) &&
           ((a->identity != nullptr && b->identity != nullptr &&
             strcmp(identity_authorities(a->identity),
                    identity_authorities(b->identity)) == 0) ||
            mount_overlap_is_cluster(&config, nullptr, b->options.source));
}

static const char *name_identity(const struct fstab_line *line,
                                 struct arena *arena)
{
    char *role = arena_alloc(arena, ROLE_TEXT_SIZE);

    if (line->identity != nullptr) {
        role_print(identity_role(line->identity), role);
    }
    return line->identity != nullptr || line->options.client.identity == nullptr
               ? role
               : line->options.client.identity;
}

/* Why they cannot share a client; NULL if they can. */
static const char *find_obstacle(const struct fstab_line *a,
                                 const struct fstab_line *b,
                                 struct arena *arena)
{
    const char *option =
        sharing_find_difference(sharing_describe(&a->options, arena),
                                sharing_describe(&b->options, arena), arena);

    if (a->is_for_users || b->is_for_users) {
        return "only mounts by root can share a client. Remove one";
    }
    if (strcmp(name_identity(a, arena), name_identity(b, arena)) != 0) {
        return "their identities differ. Give both the same one";
    }
    return option != nullptr
               ? arena_printf(arena,
                              "the option '%s' differs. Give both the same "
                              "options",
                              option)
               : nullptr;
}

void upgrade_fstab_check(const char *fstab, FILE *file)
{
    struct fstab all = { .lines = nullptr };
    FILE *table = fopen(fstab, "re");

    if (table == nullptr) {
        return;
    }
    read_lines(&all, table);
    (void)fclose(table);
    for (size_t i = 0; i < all.n_lines; i++) {
        struct fstab_line *a = &all.lines[i];

        for (const struct fstab_line *b = a + 1; b < all.lines + all.n_lines;
             b++) {
            const char *obstacle = find_obstacle(a, b, &all.arena);

            if (obstacle != nullptr && overlap(a, b, &all.arena)) {
                (void)fprintf(
                    file,
                    "gabion-fusefs: %s: lines %u (%s) and %u (%s) show some of "
                    "the same files. The second to be mounted will be refused, "
                    "because %s, or add nosharecache to one of them.\n",
                    fstab, a->number, a->options.mountpoint, b->number,
                    b->options.mountpoint, obstacle);
            }
        }
        options_clear(&a->options);
        identity_unref(a->identity);
    }
    free(all.lines);
    arena_close(&all.arena);
}
