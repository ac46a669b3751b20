#include "ctl/setup/setup_planned.h"

#include <glob.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/setup/setup_units.h"

struct search {
    const struct client_config *config; /* borrowed */
    const struct cluster_map *map;      /* borrowed */
    struct arena *arena;                /* borrowed */
    const char *found;
};

static void consider(struct search *search, const struct mntent *entry)
{
    if (search->found == NULL &&
        (strcmp(entry->mnt_type, "gabion") == 0 ||
         strcmp(entry->mnt_type, "fuse.gabion") == 0) &&
        hasmntopt(entry, "snapshot") == NULL &&
        mount_overlap_has_source(search->config, search->map,
                                 entry->mnt_fsname)) {
        search->found = arena_strdup(search->arena, entry->mnt_dir);
    }
}

static void search_fstab(struct search *search)
{
    FILE *fstab = setmntent("/etc/fstab", "re");
    const struct mntent *entry;

    if (fstab == NULL) {
        return;
    }
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): one thread uses it */
    while ((entry = getmntent(fstab)) != NULL) {
        consider(search, entry);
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
    while (n > 0 && strchr(" \t\r\n", (*value)[n - 1]) != NULL) {
        n--;
    }
    (*value)[n] = '\0';
}

static void search_unit(struct search *search, const char *path)
{
    FILE *unit = fopen(path, "re");
    char none[] = "";
    struct mntent entry = {
        .mnt_fsname = none, .mnt_dir = none, .mnt_type = none, .mnt_opts = none
    };
    char *line = NULL;
    size_t capacity = 0;

    if (unit == NULL) {
        return;
    }
    while (getline(&line, &capacity, unit) > 0) {
        read_setting(line, "What", search->arena, &entry.mnt_fsname);
        read_setting(line, "Where", search->arena, &entry.mnt_dir);
        read_setting(line, "Type", search->arena, &entry.mnt_type);
        read_setting(line, "Options", search->arena, &entry.mnt_opts);
    }
    free(line);
    (void)fclose(unit);
    consider(search, &entry);
}

const char *setup_planned_find(const struct client_config *config,
                               const struct cluster_map *map,
                               struct arena *arena)
{
    struct search search = { .config = config, .map = map, .arena = arena };
    glob_t units = { 0 };

    search_fstab(&search);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): it expands no tilde */
    (void)glob(SETUP_UNIT_DIR "*.mount", 0, NULL, &units);
    for (size_t i = 0; i < units.gl_pathc; i++) {
        search_unit(&search, units.gl_pathv[i]);
    }
    globfree(&units);
    return search.found;
}
