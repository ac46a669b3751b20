#include "ctl/server/server_history.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_programs.h"
#include "ctl/server/server_state.h"

#define NAME      "takeovers"
#define MARKER    "taking-over"
#define LINE_SIZE (sizeof "0123456789abcdef 0123456789abcdef\n" - 1)

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* A missing file is an empty history. `advice` follows a report of damage.
 * Errors: -EBADMSG; those of fopen(3) */
static int load(struct server_disks *disks,
                const char *path,
                const char *advice,
                const char **ret_history,
                struct errmsg *msg)
{
    const char *id = arena_printf(&disks->arena, "%016" PRIx64, disks->cluster);
    FILE *file = fopen(path, "re");
    char line[LINE_SIZE + 1];
    bool is_valid = true;

    *ret_history = "";
    if (file == NULL) {
        return errno == ENOENT ? 0 : server_files_describe(-errno, path, msg);
    }
    while (is_valid && fgets(line, sizeof line, file) != NULL) {
        is_valid = strlen(line) == LINE_SIZE && starts_with(line, id);
        *ret_history = arena_printf(&disks->arena, "%s%s", *ret_history, line);
    }
    is_valid = is_valid && ferror(file) == 0 && **ret_history != '\0';
    (void)fclose(file);
    if (!is_valid) {
        errmsg_set(msg, "%s is damaged, or belongs to another cluster. %s",
                   path, advice);
    }
    return is_valid ? 0 : -EBADMSG;
}

int server_history_open(struct server_disks *disks, struct errmsg *msg)
{
    const char *path = server_state_path(disks, NAME);

    disks->history = "";
    return path != NULL ? load(disks, path,
                               "Mount both disks or the one that worked last, "
                               "remove the file, and start again",
                               &disks->history, msg)
                        : 0;
}

/* Make `history` the newest one. */
static void advance(struct server_disks *disks, const char *history)
{
    const char *path = server_state_path(disks, NAME);
    struct errmsg why = { "" };

    assert(starts_with(history, disks->history)); /* P2 */
    if (path != NULL && strcmp(history, disks->history) != 0 &&
        node_files_put(path, history, &why) != 0) {
        (void)fprintf(stderr, "warning: %s\n", why.text);
    }
    disks->history = history;
}

static bool is_current(const struct server_disks *disks,
                       const struct server_disk *disk)
{
    return disk->history != NULL && strcmp(disk->history, disks->history) == 0;
}

static int run_step(struct server_disks *disks,
                    const struct server_disk *disk,
                    const char *step,
                    struct errmsg *msg)
{
    const char *const words[] = { "--server-step", step,
                                  server_files_node_conf(&disks->arena, disk),
                                  NULL };

    assert(disk->state == DISK_OPEN);
    return server_programs_run_tool(words, -1, msg);
}

/* ---------------------------------------------------------------- takeover */

int server_history_begin_takeover(struct server_disks *disks,
                                  const struct server_disk *disk,
                                  struct errmsg *msg)
{
    int rc = run_step(disks, disk, "check-complete", msg);

    if (rc != 0) {
        errmsg_set(msg,
                   "%s cannot continue alone: %s. Bring the other disk back, "
                   "or save what is left with 'gabion extract'",
                   disk->path, arena_strdup(&disks->arena, msg->text));
        return rc;
    }
    return node_files_put(server_files_path(disks, disk->path, MARKER), "",
                          msg);
}

/* Perform a takeover if one is decided. Each step can be repeated. */
static int finish_takeover(struct server_disks *disks,
                           struct server_disk *disk,
                           struct errmsg *msg)
{
    const char *marker = server_files_path(disks, disk->path, MARKER);
    const char *history;
    uint64_t number;
    int rc;

    if (access(marker, F_OK) != 0) {
        return errno == ENOENT ? 0 : server_files_describe(-errno, marker, msg);
    }
    if (getrandom(&number, sizeof number, 0) < 0) {
        return server_files_describe(-errno, "getrandom", msg);
    }
    history = arena_printf(&disks->arena, "%s%016" PRIx64 " %016" PRIx64 "\n",
                           disk->history, disks->cluster, number);
    rc = run_step(disks, disk, "take-over", msg);
    if (rc == 0) {
        rc = node_files_put(server_files_path(disks, disk->path, NAME), history,
                            msg);
    }
    if (rc != 0) {
        return rc;
    }
    disk->history = history;
    advance(disks, history);
    return server_files_remove(marker, msg);
}

/* --------------------------------------------------------------- admission */

/* A disk without the file counts as outdated, unless no history is known. */
static const char *advise_on_damage(struct server_disks *disks,
                                    const char *newest,
                                    const char *source)
{
    if (newest[0] == '\0' || source == NULL) {
        return "Remove it, restart with only the disk that worked last, and "
               "run 'gabion disk detach' on the other before you mount that";
    }
    return arena_printf(&disks->arena,
                        "If the server has continued without this disk, remove "
                        "the file. Otherwise copy %s over it. Then restart",
                        source);
}

/* Read the histories of the OPEN disks, and adopt the newest. Errors: -EEXIST
 */
static int compare(struct server_disks *disks, struct errmsg *msg)
{
    const char *source = server_state_path(disks, NAME);
    const char *newest = disks->history;

    for (size_t i = 0; i < disks->n; i++) {
        struct server_disk *disk = &disks->list[i];
        const char *path = server_files_path(disks, disk->path, NAME);

        if (disk->state != DISK_OPEN || disk->node == 0) {
            continue;
        }
        if (load(disks, path, advise_on_damage(disks, newest, source),
                 &disk->history, msg) != 0) {
            server_disks_leave_out(disks, disk, msg);
        } else if (starts_with(disk->history, newest)) {
            newest = disk->history;
            source = path;
        } else if (!starts_with(newest, disk->history)) {
            errmsg_set(msg,
                       "%s contradicts %s: each of two disks has continued "
                       "without the other. Leave one out, and save its files "
                       "with 'gabion extract'",
                       path, source != NULL ? source : "the running disks");
            return -EEXIST;
        }
    }
    advance(disks, newest);
    return 0;
}

/* An outdated disk gives up its replicas before it gets the newest history, and
 * only while a disk is present from which it can get new ones. */
static int catch_up(struct server_disks *disks,
                    struct server_disk *disk,
                    struct errmsg *msg)
{
    const char *memory = server_state_path(disks, NAME);
    bool has_source = false;
    int rc;

    for (size_t i = 0; i < disks->n; i++) {
        has_source |= disks->list[i].state != DISK_SUSPECT &&
                      is_current(disks, &disks->list[i]);
    }
    if (!has_source) {
        errmsg_set(msg,
                   "%s is outdated, because the other disk has continued "
                   "without it: mount that one. To give up all changes since "
                   "then instead, remove %s and restart",
                   disk->path, memory != NULL ? memory : "that disk");
        return -ESTALE;
    }
    rc = run_step(disks, disk, "retire-metadata", msg);
    if (rc == 0) {
        rc = server_files_remove(server_files_path(disks, disk->path, MARKER),
                                 msg);
    }
    if (rc == 0) {
        rc = node_files_put(server_files_path(disks, disk->path, NAME),
                            disks->history, msg);
    }
    if (rc == 0) {
        disk->history = disks->history;
    }
    return rc;
}

int server_history_admit(struct server_disks *disks, struct errmsg *msg)
{
    int rc = compare(disks, msg);

    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        struct server_disk *disk = &disks->list[i];

        if (disk->state == DISK_OPEN && is_current(disks, disk) &&
            finish_takeover(disks, disk, msg) != 0) {
            server_disks_leave_out(disks, disk, msg);
        }
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        struct server_disk *disk = &disks->list[i];

        if (disk->node == 0 || is_current(disks, disk)) {
            continue;
        }
        if (disk->state != DISK_OPEN) {
            server_disks_release(disks, disk);
        } else if (catch_up(disks, disk, msg) != 0) {
            server_disks_leave_out(disks, disk, msg);
        }
    }
    return rc;
}
