#include "ctl/server/server_history.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "cli/node_files.h"
#include "common/text/match.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_programs.h"
#include "ctl/server/server_state.h"
#include "ctl/server/takeover.h"

#define MARKER    "taking-over"
#define WITNESSED "witnessed"
constexpr size_t LINE_SIZE = sizeof "0123456789abcdef 0123456789abcdef\n" - 1;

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
    if (file == nullptr) {
        return errno == ENOENT ? 0 : server_files_describe(-errno, path, msg);
    }
    while (is_valid && fgets(line, sizeof line, file) != nullptr) {
        is_valid = strlen(line) == LINE_SIZE && text_starts_with(line, id);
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
    const char *path = server_state_path(disks, SERVER_HISTORY);

    disks->history = "";
    return path != nullptr
               ? load(disks, path,
                      "Mount both disks or the one that worked last, "
                      "remove the file, and start again",
                      &disks->history, msg)
               : 0;
}

bool server_history_is_behind(struct server_disks *disks,
                              const struct server_disk *disk)
{
    const char *history;

    return load(disks, server_files_path(disks, disk->path, SERVER_HISTORY), "",
                &history, nullptr) == 0 &&
           strlen(history) < strlen(disks->history);
}

/* Make `history` the newest one. */
static void advance(struct server_disks *disks, const char *history)
{
    const char *path = server_state_path(disks, SERVER_HISTORY);
    struct errmsg why = { "" };

    assert(text_starts_with(history, disks->history)); /* P2 */
    if (path != nullptr && node_files_put(path, history, &why) != 0) {
        (void)fprintf(stderr, "warning: %s\n", why.text);
    }
    disks->history = history;
}

/* `argument` may be NULL. */
static int run_step(struct server_disks *disks,
                    const struct server_disk *disk,
                    const char *step,
                    const char *argument,
                    struct errmsg *msg)
{
    const char *const words[] = { "--server-step", step,
                                  server_files_node_conf(&disks->arena, disk),
                                  argument, nullptr };

    assert(disk->state == DISK_OPEN && disk->node != 0);
    return server_programs_run_tool(words, -1, msg);
}

/* Add a random line to `*history`. */
static int extend(struct server_disks *disks,
                  const char **history,
                  struct errmsg *msg)
{
    uint64_t number;

    if (getrandom(&number, sizeof number, 0) < 0) {
        return server_files_describe(-errno, "getrandom", msg);
    }
    *history = arena_printf(&disks->arena, "%s%016" PRIx64 " %016" PRIx64 "\n",
                            *history, disks->cluster, number);
    return 0;
}

/* The witness and the failed disk are a quorum. The machine's history therefore
 * advances first, so that they cannot run before the survivor has taken over.
 */
static int decide_with_witness(struct server_disks *disks,
                               const struct server_disk *disk,
                               struct errmsg *msg)
{
    const char *memory = server_state_path(disks, SERVER_HISTORY);
    const char *history = disks->history;
    int rc = extend(disks, &history, msg);

    if (memory == nullptr) {
        errmsg_set(msg, "the server has no directory for its state");
        return -ENOENT;
    }
    if (rc == 0) {
        rc = node_files_put(memory, history, msg);
    }
    if (rc == 0) {
        disks->history = history;
        rc = node_files_put(server_files_path(disks, disk->path, MARKER),
                            WITNESSED "\n", msg);
    }
    return rc != 0 ? rc
                   : node_files_put(
                         server_files_path(disks, disk->path, SERVER_HISTORY),
                         history, msg);
}

int server_history_begin_takeover(struct server_disks *disks,
                                  const struct server_disk *disk,
                                  const struct server_disk *witness,
                                  bool is_automatic,
                                  struct errmsg *msg)
{
    int rc = run_step(
        disks, disk, "check-complete",
        witness != nullptr ? server_files_data(disks, witness) : nullptr, msg);

    assert(witness == nullptr || witness->state == DISK_OPEN);
    if (rc != 0) {
        errmsg_set(msg,
                   "%s cannot continue alone: %s. Bring the other disk back, "
                   "or save what is left with 'gabion extract'",
                   disk->path, arena_strdup(&disks->arena, msg->text));
        return rc;
    }
    rc = server_state_name_survivor(disks, disk->node, msg);
    if (rc != 0 && is_automatic) {
        return rc;
    }
    return witness != nullptr
               ? decide_with_witness(disks, disk, msg)
               : node_files_put(server_files_path(disks, disk->path, MARKER),
                                "", msg);
}

/* ------------------------------------------------------------------- steps */

static int put_history(struct server_disks *disks,
                       struct server_disk *disk,
                       const char *history,
                       struct errmsg *msg)
{
    int rc = node_files_put(
        server_files_path(disks, disk->path, SERVER_HISTORY), history, msg);

    assert(text_starts_with(history, disk->history)); /* P2 */
    if (rc == 0) {
        disk->history = history;
    }
    return rc;
}

static int append_line(struct server_disks *disks,
                       struct server_disk *disk,
                       struct errmsg *msg)
{
    const char *history = disk->history;
    int rc = extend(disks, &history, msg);

    return rc != 0 ? rc : put_history(disks, disk, history, msg);
}

/* An unreadable marker is no decision. */
static int recover(struct server_disks *disks,
                   const struct server_disk *disk,
                   const char *marker,
                   struct errmsg *msg)
{
    struct stat st;

    if (stat(marker, &st) != 0) {
        return server_files_describe(-errno, marker, msg);
    }
    return run_step(disks, disk, "take-over",
                    st.st_size > 0 ? WITNESSED : nullptr, msg);
}

static int refuse(struct server_disks *disks,
                  const struct server_disk *disk,
                  struct errmsg *msg)
{
    const char *memory = server_state_path(disks, SERVER_HISTORY);

    errmsg_set(msg,
               "%s is outdated, because the other disk has continued "
               "without it: mount that one. To give up all changes since "
               "then instead, remove %s and restart",
               disk->path, memory != nullptr ? memory : "that disk");
    return -ESTALE;
}

/* After an error, the caller leaves the disk out. */
static int perform(struct server_disks *disks,
                   struct server_disk *disk,
                   enum takeover_action action,
                   struct errmsg *msg)
{
    const char *marker = server_files_path(disks, disk->path, MARKER);

    assert((disk->state == DISK_OPEN) == (action != TAKEOVER_RELEASE));
    switch (action) {
    case TAKEOVER_RELEASE:
        server_disks_release(disks, disk);
        return 0;
    case TAKEOVER_REFUSE:
        return refuse(disks, disk, msg);
    case TAKEOVER_SYNC:
        return server_files_sync_name(marker, msg);
    case TAKEOVER_REMEMBER:
        advance(disks, disk->history);
        return 0;
    case TAKEOVER_RECOVER:
        return recover(disks, disk, marker, msg);
    case TAKEOVER_APPEND:
        return append_line(disks, disk, msg);
    case TAKEOVER_UNMARK:
        return server_files_remove(marker, msg);
    case TAKEOVER_RETIRE:
        return run_step(disks, disk, "retire-metadata", nullptr, msg);
    default:
        assert(action == TAKEOVER_COPY);
        return put_history(disks, disk, disks->history, msg);
    }
}

/* --------------------------------------------------------------- admission */

/* Bring `list`, which is by the index of the disk, up to date. */
static struct takeover_view observe(const struct server_disks *disks,
                                    struct takeover_disk *list)
{
    static const enum takeover_presence presences[] = {
        [DISK_ABSENT] = TAKEOVER_ABSENT,
        [DISK_OPEN] = TAKEOVER_ARRIVING,
        [DISK_ACTIVE] = TAKEOVER_RUNNING,
        [DISK_SUSPECT] = TAKEOVER_SUSPECT,
    };

    for (size_t i = 0; i < disks->n; i++) {
        const struct server_disk *disk = &disks->list[i];

        list[i].history = disk->history;
        list[i].presence =
            disk->history != nullptr ? presences[disk->state] : TAKEOVER_ABSENT;
        list[i].has_marker &= (list[i].done & 1u << TAKEOVER_UNMARK) == 0;
    }
    return (struct takeover_view){ disks->history, list, disks->n };
}

/* The file that has the newest history so far; NULL: there is none. */
static const char *find_source(struct server_disks *disks,
                               const struct takeover_view *view,
                               const char **ret_newest)
{
    size_t index;

    (void)takeover_find_newest(view, &index);
    if (index == disks->n) {
        *ret_newest = disks->history;
        return server_state_path(disks, SERVER_HISTORY);
    }
    *ret_newest = disks->list[index].history;
    return server_files_path(disks, disks->list[index].path, SERVER_HISTORY);
}

/* A disk without the file counts as outdated, unless no history is known. */
static const char *advise_on_damage(struct server_disks *disks,
                                    const struct takeover_view *view)
{
    const char *newest;
    const char *source = find_source(disks, view, &newest);

    if (newest[0] == '\0' || source == nullptr) {
        return "Remove it, restart with only the disk that worked last, and "
               "run 'gabion disk detach' on the other before you mount that";
    }
    return arena_printf(&disks->arena,
                        "If the server has continued without this disk, remove "
                        "the file. Otherwise copy %s over it. Then restart",
                        source);
}

/* Read the files of the OPEN disks that have nodes, or leave them out. */
static void read_disks(struct server_disks *disks,
                       struct takeover_disk *list,
                       struct errmsg *msg)
{
    for (size_t i = 0; i < disks->n; i++) {
        struct server_disk *disk = &disks->list[i];
        struct takeover_view view;

        if (disk->state != DISK_OPEN || disk->node == 0) {
            continue;
        }
        view = observe(disks, list);
        if (load(disks, server_files_path(disks, disk->path, SERVER_HISTORY),
                 advise_on_damage(disks, &view), &disk->history, msg) != 0) {
            server_disks_leave_out(disks, disk, msg);
        } else {
            list[i].has_marker = !server_files_is_missing(
                server_files_path(disks, disk->path, MARKER));
        }
    }
}

static int report_conflict(struct server_disks *disks,
                           const struct takeover_view *view,
                           const struct server_disk *disk,
                           struct errmsg *msg)
{
    const char *newest;
    const char *source = find_source(disks, view, &newest);

    errmsg_set(msg,
               "%s contradicts %s: each of two disks has continued "
               "without the other. Leave one out, and save its files "
               "with 'gabion extract'",
               server_files_path(disks, disk->path, SERVER_HISTORY),
               source != nullptr ? source : "the running disks");
    return -EEXIST;
}

int server_history_admit(struct server_disks *disks, struct errmsg *msg)
{
    struct takeover_disk list[HOST_DISKS_MAX] = { 0 };

    assert(disks->history != nullptr);
    read_disks(disks, list, msg);
    for (;;) {
        const struct takeover_view view = observe(disks, list);
        const struct takeover_step step = takeover_next(&view);
        struct server_disk *disk = &disks->list[step.disk_index];

        if (step.action == TAKEOVER_ADMIT) {
            return 0;
        }
        if (step.action == TAKEOVER_CONFLICT) {
            return report_conflict(disks, &view, disk, msg);
        }
        if (perform(disks, disk, step.action, msg) != 0) {
            server_disks_leave_out(disks, disk, msg);
        }
        list[step.disk_index].done |= 1u << step.action;
    }
}
