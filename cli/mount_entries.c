#include "cli/mount_entries.h"

#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "common/config/setting.h"

#include "client/api/mount_source.h"

#define DEFAULT_PATH NODE_FILES_DIR "/" MOUNT_SOURCE_IDENTITY
#define IDENTITY_KEY "identity="

struct reading {
    struct arena *arena;      /* borrowed */
    struct mount_entry **end; /* borrowed: where the next entry is linked */
};

static void add(struct reading *reading,
                const char *file,
                const struct mntent *line)
{
    struct arena *arena = reading->arena;
    size_t length = strlen(line->mnt_dir);
    struct mount_entry *entry;

    if (strcmp(line->mnt_type, "gabion") != 0 &&
        strcmp(line->mnt_type, "fuse.gabion") != 0) {
        return;
    }
    while (length > 1 && line->mnt_dir[length - 1] == '/') {
        length--;
    }
    entry = ARENA_NEW(arena, struct mount_entry, 1);
    entry->file = arena_strdup(arena, file);
    entry->what = arena_strdup(arena, line->mnt_fsname);
    entry->where = arena_copy(arena, line->mnt_dir, length);
    entry->options = arena_strdup(arena, line->mnt_opts);
    *reading->end = entry;
    reading->end = &entry->next;
}

static void read_fstab(struct reading *reading)
{
    FILE *fstab = setmntent(MOUNT_ENTRIES_FSTAB, "re");
    const struct mntent *line;

    if (fstab == nullptr) {
        return;
    }
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): one thread uses it */
    while ((line = getmntent(fstab)) != nullptr) {
        add(reading, MOUNT_ENTRIES_FSTAB, line);
    }
    (void)endmntent(fstab);
}

/* If the line of a unit sets `key`, copy its value with %% as %. */
static void read_setting(const char *line,
                         const char *key,
                         struct arena *arena,
                         char **value)
{
    const char *rest = line + strspn(line, " \t");
    size_t n = 0;

    if (strncmp(rest, key, strlen(key)) != 0) {
        return;
    }
    rest += strlen(key) + strspn(rest + strlen(key), " \t");
    if (*rest++ != '=') {
        return;
    }
    *value = arena_alloc(arena, strlen(rest) + 1);
    for (rest += strspn(rest, " \t"); *rest != '\0'; rest++) {
        rest += rest[0] == '%' && rest[1] == '%';
        (*value)[n++] = *rest;
    }
    while (n > 0 && strchr(" \t\r\n", (*value)[n - 1]) != nullptr) {
        n--;
    }
    (*value)[n] = '\0';
}

static void read_unit(struct reading *reading, const char *path)
{
    FILE *unit = fopen(path, "re");
    char none[] = "";
    struct mntent entry = {
        .mnt_fsname = none, .mnt_dir = none, .mnt_type = none, .mnt_opts = none
    };
    char *line = nullptr;
    size_t capacity = 0;

    if (unit == nullptr) {
        return;
    }
    while (getline(&line, &capacity, unit) > 0) {
        read_setting(line, "What", reading->arena, &entry.mnt_fsname);
        read_setting(line, "Where", reading->arena, &entry.mnt_dir);
        read_setting(line, "Type", reading->arena, &entry.mnt_type);
        read_setting(line, "Options", reading->arena, &entry.mnt_opts);
    }
    free(line);
    (void)fclose(unit);
    add(reading, path, &entry);
}

struct mount_entry *mount_entries_read(struct arena *arena)
{
    struct mount_entry *first = nullptr;
    struct reading reading = { arena, &first };
    glob_t units = { 0 };

    read_fstab(&reading);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): it expands no tilde */
    (void)glob(MOUNT_ENTRIES_UNIT_DIR "*.mount", 0, nullptr, &units);
    for (size_t i = 0; i < units.gl_pathc; i++) {
        read_unit(&reading, units.gl_pathv[i]);
    }
    globfree(&units);
    return first;
}

/* --------------------------------------------------------------- identities */

struct conf {
    struct arena *arena; /* borrowed */
    const char *identity;
};

static int note_identity(const struct setting_input *input)
{
    struct conf *conf = input->target;

    conf->identity =
        input->text[0] == '/' || strcmp(input->text, "none") == 0
            ? arena_strdup(conf->arena, input->text)
            : arena_printf(conf->arena, NODE_FILES_DIR "/%s", input->text);
    return 0;
}

int mount_entries_read_conf(struct arena *arena, const char **ret_identity)
{
    static const struct setting rows[] = {
        SETTING_OTHER("identity", note_identity, "FILE", nullptr, nullptr),
    };
    static const struct setting_table table =
        SETTING_TABLE("client", SETTING_STYLE_MOUNT, rows);
    static const struct config_format format = { .tables = { &table },
                                                 .ignores_unknown = true };
    struct conf conf = { .arena = arena };
    int rc = config_read(NODE_FILES_DIR "/client.conf", &format, &conf,
                         &(struct errmsg){ "" });

    *ret_identity = conf.identity;
    return rc == -ENOENT ? 0 : rc;
}

const char *mount_entries_default_identity(struct arena *arena)
{
    char target[PATH_MAX] = "";

    if (readlink(DEFAULT_PATH, target, sizeof target - 1) < 0) {
        return errno == ENOENT ? nullptr : DEFAULT_PATH;
    }
    return arena_printf(arena, "%s%s",
                        target[0] == '/' ? "" : NODE_FILES_DIR "/", target);
}

static bool is_loopback(const char *source)
{
    char **seeds = nullptr;
    char *subdir = nullptr;
    size_t n = 0;
    bool is = mount_source_parse(source, &seeds, &n, &subdir,
                                 &(struct errmsg){ "" }) == 0 &&
              mount_source_is_loopback(seeds, n);

    mount_source_free_seeds(seeds, n);
    free(subdir);
    return is;
}

const char *mount_entry_identity(const struct mount_entry *entry,
                                 struct arena *arena)
{
    const char *identity = nullptr;

    for (const char *option = entry->options; *option != '\0';) {
        size_t n = strcspn(option, ",");

        if (strncmp(option, IDENTITY_KEY, strlen(IDENTITY_KEY)) == 0) {
            identity = arena_copy(arena, option + strlen(IDENTITY_KEY),
                                  n - strlen(IDENTITY_KEY));
        }
        option += n + (option[n] == ',');
    }
    if (identity == nullptr && mount_entries_read_conf(arena, &identity) != 0) {
        identity = nullptr;
    }
    if (identity != nullptr) {
        return strcmp(identity, "none") != 0 ? identity : nullptr;
    }
    return is_loopback(entry->what) ? nullptr
                                    : mount_entries_default_identity(arena);
}

bool mount_entries_is_same_file(const char *a, const char *b)
{
    struct stat of_a, of_b;

    return a != nullptr && b != nullptr &&
           (strcmp(a, b) == 0 ||
            (stat(a, &of_a) == 0 && stat(b, &of_b) == 0 &&
             of_a.st_dev == of_b.st_dev && of_a.st_ino == of_b.st_ino));
}
