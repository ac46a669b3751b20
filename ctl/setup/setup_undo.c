#include "ctl/setup/setup_undo.h"

#include <errno.h>
#include <glob.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/local_mount.h"
#include "cli/local_path.h"
#include "cli/node_files.h"
#include "common/config/mountpoint_line.h"
#include "common/fd_io.h"
#include "common/text/path.h"
#include "common/text/unit_name.h"
#include "common/tls/identity.h"
#include "ctl/setup/setup_units.h"
#include "ctl/util/program.h"

#include "client/api/fs_journal.h"
#include "client/api/mount_source.h"

#define DEFAULT_PATH NODE_FILES_DIR "/" MOUNT_SOURCE_IDENTITY

/* The strings are in the arena. */
struct undo {
    struct arena arena;
    struct errmsg *msg; /* borrowed */
    const struct mount_entry *entries;
    const struct mount_entry *entry; /* the one to remove */
    const char *automount;           /* its other unit's file; may be NULL */
    const char *identity;            /* may be NULL */
    char role[ROLE_TEXT_SIZE];       /* "" if the identity is not valid */
    bool is_journal_waiting;
};

/* ---------------------------------------------------------------- the entry */

/* Calls on a mount that is not connected would wait, so of its path only the
 * parent is resolved. */
static int find_entry(struct undo *undo, const char *given)
{
    struct arena *arena = &undo->arena;
    /* NOLINTBEGIN(concurrency-mt-unsafe): safe in glibc */
    const char *name = basename(arena_strdup(arena, given));
    const char *parent = dirname(arena_strdup(arena, given));
    /* NOLINTEND(concurrency-mt-unsafe) */
    const char *where = given;

    if (!local_path_is_waiting(parent)) {
        parent = local_path_canonical(parent, arena);
        where =
            arena_printf(arena, "%s/%s", parent[1] != '\0' ? parent : "", name);
    }
    undo->entries = mount_entries_read(arena);
    for (int pass = 0; pass < 2; pass++) {
        for (undo->entry = undo->entries; undo->entry != nullptr;
             undo->entry = undo->entry->next) {
            if (strcmp(undo->entry->where, where) == 0) {
                return 0;
            }
        }
        if (!local_path_is_waiting(given)) {
            where = local_path_canonical(given, arena);
        }
    }
    errmsg_set(undo->msg,
               "no Gabion mount is set up on %s, in " MOUNT_ENTRIES_FSTAB
               " or " SETUP_UNIT_DIR,
               where);
    return -ENOENT;
}

/* With `is_first`, the text must be the file's first line. */
static bool has_text(const char *path, const char *text, bool is_first)
{
    FILE *file = fopen(path, "re");
    char *line = nullptr;
    size_t capacity = 0;
    bool has = false;

    if (file == nullptr) {
        return false;
    }
    for (size_t i = 0;
         !has && (i == 0 || !is_first) && getline(&line, &capacity, file) > 0;
         i++) {
        has = line[strspn(line, " \t")] == '#' && !is_first
                  ? false
                  : strstr(line, text) != nullptr;
    }
    free(line);
    (void)fclose(file);
    return has;
}

static int check_own(struct undo *undo, const char *unit)
{
    if (has_text(unit, SETUP_UNIT_MARK, true)) {
        return 0;
    }
    errmsg_set(undo->msg,
               "gabion client setup has not written %s: disable, stop and "
               "remove that unit yourself",
               unit);
    return -EPERM;
}

static int check_units(struct undo *undo)
{
    const char *unit = undo->entry->file;
    const char *automount =
        arena_printf(&undo->arena, "%.*sautomount",
                     (int)(strlen(unit) - strlen("mount")), unit);
    int rc = check_own(undo, unit);

    if (rc == 0 && access(automount, F_OK) == 0) {
        undo->automount = automount;
        rc = check_own(undo, automount);
    }
    return rc;
}

/* ------------------------------------------------------------- the identity */

/* Forget the identity unless it is where the setup would have installed it. On
 * a node, an administrator's identity may have been there before. */
static void find_identity(struct undo *undo)
{
    const char *path = mount_entry_identity(undo->entry, &undo->arena);
    struct identity *identity = nullptr;
    const struct role *role;

    if (path == nullptr || !path_is_within(path, NODE_FILES_DIR)) {
        return;
    }
    if (identity_load(path, &identity, &(struct errmsg){ "" }) != 0) {
        undo->identity = access(path, F_OK) != 0 ? path : nullptr;
        return;
    }
    role = identity_role(identity);
    role_print(role, undo->role);
    if (strcmp(path, arena_printf(&undo->arena, NODE_FILES_DIR "/%s.pem",
                                  role->name)) == 0 &&
        (role->kind == ROLE_CLIENT ||
         access(NODE_FILES_DIR "/cluster.conf", F_OK) != 0)) {
        undo->identity = path;
    }
    identity_unref(identity);
}

/* Whether another mount, or a program such as the gateway, is set up with it.
 */
static bool is_identity_configured(struct undo *undo)
{
    const char *name = strrchr(undo->identity, '/') + 1;
    bool is_default = mount_entries_is_same_file(undo->identity, DEFAULT_PATH);
    glob_t confs = { 0 };
    bool is = false;

    for (const struct mount_entry *entry = undo->entries; entry != nullptr;
         entry = entry->next) {
        is |= entry != undo->entry &&
              mount_entries_is_same_file(
                  mount_entry_identity(entry, &undo->arena), undo->identity);
    }
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): it expands no tilde */
    (void)glob(NODE_FILES_DIR "/*.conf", 0, nullptr, &confs);
    for (size_t i = 0; i < confs.gl_pathc; i++) {
        is |= has_text(confs.gl_pathv[i], name, false) ||
              (is_default &&
               has_text(confs.gl_pathv[i], MOUNT_SOURCE_IDENTITY, false));
    }
    globfree(&confs);
    return is;
}

static bool is_linked(struct undo *undo)
{
    const char *target = mount_entries_default_identity(&undo->arena);

    return target != nullptr && strcmp(target, DEFAULT_PATH) != 0 &&
           strcmp(target, undo->identity) == 0;
}

static int remove_file(struct undo *undo, const char *path, FILE *file)
{
    int rc = unlink(path) == 0 ? fd_sync_parent(path) : -errno;

    if (rc == 0) {
        (void)fprintf(file, "removed %s\n", path);
    } else if (rc != -ENOENT) {
        errmsg_set(undo->msg, "cannot remove %s: %s", path, err_text(rc));
        return rc;
    }
    return 0;
}

/* The link goes last, because a repeated command finds the file through it. */
static int remove_identity(struct undo *undo, FILE *file)
{
    int rc = remove_file(undo, undo->identity, file);

    return rc == 0 && is_linked(undo) ? remove_file(undo, DEFAULT_PATH, file)
                                      : rc;
}

/* ---------------------------------------------------------------- the mount */

static int explain_line(struct undo *undo)
{
    const char *files = "";

    if (undo->identity != nullptr && !is_identity_configured(undo)) {
        files = arena_printf(&undo->arena,
                             "; unless gabion status then shows unsaved "
                             "changes, also remove %s%s",
                             undo->identity,
                             is_linked(undo) ? " and " DEFAULT_PATH : "");
    }
    errmsg_set(undo->msg,
               "this command does not edit " MOUNT_ENTRIES_FSTAB
               ": unmount %s, and remove its line there%s",
               undo->entry->where, files);
    return -EPERM;
}

/* systemd would first stop the services that need the mount, and would detach
 * an automount even if it is busy. umount(8) changes nothing if it fails. */
static int unmount(struct undo *undo)
{
    const char *where = undo->entry->where;
    const char *const argv[] = { "umount", "--", where, nullptr };
    int rc =
        mountpoint_has_gabion(where) ? program_run(argv, -1, undo->msg) : 0;

    if (rc == -EIO) {
        errmsg_set(undo->msg,
                   "%s is in use or cannot save its changes, so nothing was "
                   "removed",
                   where);
        return -EBUSY;
    }
    if (rc == 0 && undo->automount != nullptr) {
        rc = program_systemctl("stop", undo->automount, undo->msg);
    }
    return rc != 0 ? rc
                   : program_systemctl("stop", undo->entry->file, undo->msg);
}

/* A journal_visitor. Only a mount with the same identity can save a journal. */
static void note_journal(void *context,
                         const char *path,
                         const struct journal_dir *dir,
                         int)
{
    struct undo *undo = context;

    undo->is_journal_waiting |=
        dir != nullptr && journal_dir_has_segments(path) &&
        (strcmp(dir->about->mountpoint, undo->entry->where) == 0 ||
         (undo->identity != nullptr && undo->role[0] != '\0' &&
          strcmp(dir->about->role, undo->role) == 0));
}

static int check_journals(struct undo *undo)
{
    const char *folder = fs_journal_folder(&undo->arena);

    if (folder != nullptr) {
        journal_dir_visit(folder, note_journal, undo);
    }
    if (undo->is_journal_waiting) {
        errmsg_set(undo->msg,
                   "unsaved changes wait on this machine (see gabion status), "
                   "so nothing was removed: save them with systemctl start "
                   "'%s', and try again",
                   undo->entry->where);
        return -EBUSY;
    }
    return 0;
}

/* This service keeps the bare directory immutable. It need not exist, so its
 * name is given as a pattern. Its stop also ends gabion-mounted@.target. */
static int stop_barrier(struct undo *undo)
{
    char name[UNIT_NAME_SIZE];

    return unit_name_of_path(undo->entry->where, "service", name) != 0
               ? 0
               : program_systemctl(
                     "stop",
                     arena_printf(&undo->arena, "gabion-barrier*@%s", name),
                     undo->msg);
}

/* The mount unit goes last, because a repeated command starts from it. */
static int remove_units(struct undo *undo, FILE *file)
{
    const char *unit = undo->entry->file;
    int rc = unmount(undo);

    if (undo->identity != nullptr && rc == 0 &&
        (is_identity_configured(undo) ||
         local_mount_uses_identity(undo->identity))) {
        (void)fprintf(file, "kept %s, which is still in use\n", undo->identity);
        undo->identity = nullptr;
    }
    rc = rc != 0 ? rc : check_journals(undo);
    rc = rc != 0 ? rc : stop_barrier(undo);
    rc = rc != 0 ? rc
                 : program_systemctl(
                       "disable",
                       undo->automount != nullptr ? undo->automount : unit,
                       undo->msg);
    if (rc == 0 && undo->identity != nullptr) {
        rc = remove_identity(undo, file);
    }
    if (rc == 0 && undo->automount != nullptr) {
        rc = remove_file(undo, undo->automount, file);
    }
    rc = rc != 0 ? rc : remove_file(undo, unit, file);
    return rc != 0 ? rc
                   : program_systemctl("daemon-reload", nullptr, undo->msg);
}

int setup_undo(const char *mountpoint, FILE *file, struct errmsg *msg)
{
    struct undo undo = { .msg = msg };
    int rc;

    if (geteuid() != 0) {
        errmsg_set(msg, "only root can undo a setup");
        return -EPERM;
    }
    rc = find_entry(&undo, mountpoint);
    if (rc == 0) {
        find_identity(&undo);
        rc = strcmp(undo.entry->file, MOUNT_ENTRIES_FSTAB) == 0
                 ? explain_line(&undo)
                 : check_units(&undo);
    }
    rc = rc != 0 ? rc : remove_units(&undo, file);
    arena_close(&undo.arena);
    return rc;
}
