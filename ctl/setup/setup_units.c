#include "ctl/setup/setup_units.h"

#include <assert.h>
#include <errno.h>
#include <mntent.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "common/memory/arena.h"
#include "common/text/unit_name.h"
#include "common/text/utf8.h"
#include "ctl/util/program.h"

#define UNIT_HEAD                             \
    SETUP_UNIT_MARK                           \
    "[Unit]\nDescription=Gabion filesystem\n" \
    "Documentation=man:mount.gabion(8)\n"
#define UNIT_INSTALL "\n[Install]\nWantedBy=remote-fs.target\n"

struct unit {
    char name[UNIT_NAME_SIZE];
    char path[sizeof SETUP_UNIT_DIR + UNIT_NAME_SIZE];
};

/* Errors: -ENAMETOOLONG */
static int find_unit(const char *where, const char *type, struct unit *ret_unit)
{
    int rc = unit_name_of_path(where, type, ret_unit->name);

    if (rc == 0) {
        (void)snprintf(ret_unit->path, sizeof ret_unit->path,
                       SETUP_UNIT_DIR "%s", ret_unit->name);
    }
    return rc;
}

/* ------------------------------------------------------------------- checks */

/* systemd expands variables in the arguments of mount(8), also for fstab. */
int setup_units_check_text(const char *what,
                           const char *text,
                           struct errmsg *msg)
{
    size_t length = strlen(text);
    bool is_plain = length > 0 && utf8_is_valid(text) &&
                    strpbrk(text, "\\$\x7f") == nullptr && text[0] != ' ' &&
                    text[length - 1] != ' ';

    for (size_t i = 0; i < length && is_plain; i++) {
        is_plain = (unsigned char)text[i] >= ' ';
    }
    if (!is_plain) {
        errmsg_set(msg,
                   "invalid %s '%s': systemd needs UTF-8 text without control "
                   "characters, '\\', '$', or a space at either end",
                   what, text);
        return -EINVAL;
    }
    return 0;
}

/* `table` has the format of fstab(5). */
static bool is_listed(const char *table, const char *where)
{
    FILE *fstab = setmntent(table, "re");
    const struct mntent *entry;
    size_t length = strlen(where);
    bool is_found = false;

    while (fstab != nullptr && !is_found &&
           /* NOLINTNEXTLINE(concurrency-mt-unsafe): one thread uses it */
           (entry = getmntent(fstab)) != nullptr) {
        is_found =
            strncmp(entry->mnt_dir, where, length) == 0 &&
            entry->mnt_dir[length + strspn(entry->mnt_dir + length, "/")] ==
                '\0';
    }
    if (fstab != nullptr) {
        (void)endmntent(fstab);
    }
    return is_found;
}

int setup_units_check_free(const char *where, struct errmsg *msg)
{
    static const char *const types[] = { "automount", "mount" };
    bool is_mounted = is_listed("/proc/self/mounts", where);
    struct stat unused;
    struct unit unit;

    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        if (find_unit(where, types[i], &unit) != 0) {
            errmsg_set(msg, "the mount point is too long for the name of a "
                            "systemd unit");
            return -ENAMETOOLONG;
        }
        if (lstat(unit.path, &unused) == 0) {
            errmsg_set(
                msg,
                "%s exists: remove that unit first, as with gabion client "
                "setup --undo",
                unit.path);
            return -EEXIST;
        }
    }
    if (is_mounted || is_listed("/etc/fstab", where)) {
        errmsg_set(msg, "%s is already %s", where,
                   is_mounted ? "a mount point" : "in /etc/fstab");
        return -EEXIST;
    }
    return 0;
}

/* -------------------------------------------------------------------- fstab */

static void print_field(const char *text, FILE *file)
{
    for (; *text != '\0'; text++) {
        if (*text == ' ' || *text == '\\') {
            (void)fprintf(file, "\\%03o", (unsigned)*text);
        } else {
            (void)fputc(*text, file);
        }
    }
}

static void print_line(const struct setup_entry *entry, FILE *file)
{
    print_field(entry->what, file);
    (void)fputc(' ', file);
    print_field(entry->where, file);
    (void)fputs(" gabion _netdev", file);
    print_field(entry->options, file);
    (void)fputs(" 0 0\n", file);
}

/* -------------------------------------------------------------------- units */

/* A percent sign would begin a specifier. */
static const char *escape(const char *text, struct arena *arena)
{
    char *escaped = arena_alloc(arena, 2 * strlen(text) + 1);
    char *end = escaped;

    for (; *text != '\0'; text++) {
        *end++ = *text;
        if (*text == '%') {
            *end++ = '%';
        }
    }
    return escaped;
}

/* gabion-fstab-generator supplies the order and the time limit. */
static const char *describe_mount(const struct setup_entry *entry,
                                  struct arena *arena)
{
    return arena_printf(arena,
                        UNIT_HEAD "\n[Mount]\nWhat=%s\nWhere=%s\nType=gabion\n"
                                  "Options=_netdev,nofail%s\n%s",
                        escape(entry->what, arena), escape(entry->where, arena),
                        escape(entry->options, arena),
                        entry->form == SETUP_MOUNT ? UNIT_INSTALL : "");
}

static int activate(const struct unit *unit, struct errmsg *msg)
{
    int rc =
        program_systemctl("enable", unit->name, msg); /* this also reloads */

    rc = rc != 0 ? rc : program_systemctl("start", unit->name, msg);
    if (rc != 0) {
        (void)program_systemctl("disable", unit->name, nullptr);
    }
    return rc;
}

static int install_units(const struct setup_entry *entry,
                         FILE *file,
                         struct errmsg *msg)
{
    bool is_automatic = entry->form == SETUP_AUTOMOUNT;
    struct arena arena = { 0 };
    struct unit mount = { .name = "" };
    struct unit automount = { .name = "" };
    const struct unit *enabled = is_automatic ? &automount : &mount;
    int rc = find_unit(entry->where, "mount", &mount);

    rc = rc != 0 ? rc : find_unit(entry->where, "automount", &automount);
    assert(rc == 0); /* see setup_units_check_free() */
    rc = node_files_put(mount.path, describe_mount(entry, &arena), msg);
    if (rc == 0 && is_automatic) {
        rc = node_files_put(
            automount.path,
            arena_printf(&arena,
                         UNIT_HEAD "\n[Automount]\nWhere=%s\n" UNIT_INSTALL,
                         escape(entry->where, &arena)),
            msg);
    }
    rc = rc != 0 ? rc : activate(enabled, msg);
    arena_close(&arena);
    if (rc != 0) {
        (void)unlink(mount.path);
        (void)unlink(automount.path);
        (void)program_systemctl("daemon-reload", nullptr, nullptr);
        const struct errmsg why = *msg;

        errmsg_set(msg, "%s, and the units are removed", why.text);
        return rc;
    }
    (void)fprintf(
        file, "%s is mounted on %s %s, by %s.\n", entry->what, entry->where,
        is_automatic ? "at the first access" : "now and at every boot",
        enabled->path);
    return 0;
}

int setup_units_apply(const struct setup_entry *entry,
                      FILE *file,
                      struct errmsg *msg)
{
    if (entry->form != SETUP_FSTAB) {
        return install_units(entry, file, msg);
    }
    print_line(entry, file);
    return 0;
}
