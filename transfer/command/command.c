#include "transfer/command/command.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "cluster/snapshot/snapshot_rules.h"

#include "client/api/snapshot_find.h"

constexpr uint64_t CACHE_SIZE = UINT64_C(128) << 20;
constexpr int WRITEBACK_MS = 1000;

/* Several commands in one second take the names of the following seconds. */
constexpr int NAMES_TRIED_MAX = 600;

int command_find_version(const struct command_run *run,
                         const char *operand,
                         struct command_version *ret_version)
{
    const char *at = strrchr(operand, '@');
    struct snapshot_inode found = { 0 };
    const struct tree_top top =
        tree_path_top(run->cluster.rpc, run->cluster.map);
    const char *below_top;
    char *path;
    int rc;

    if (at == nullptr || at == operand || at[1] == '\0' ||
        strchr(at, '/') != nullptr) {
        errmsg_set(run->msg,
                   "'%s' does not name a snapshot: write PATH@NAME, such as "
                   "/home/ann@monday",
                   operand);
        return -EINVAL;
    }
    path = strndup(operand, (size_t)(at - operand));
    rc = path != nullptr ? tree_path_find(run->cluster.rpc, run->cluster.map,
                                          path, &ret_version->live, run->msg)
                         : -ENOMEM;
    free(path);
    if (rc == -ENOTDIR) { /* a file has replaced one of its directories */
        ret_version->live.ino = 0;
    } else if (rc != 0) {
        return rc;
    }
    ret_version->name = at + 1;
    below_top = ret_version->live.path + strlen(top.path);
    rc = snapshot_find_path(run->meta, top.ino, below_top + (*below_top == '/'),
                            ret_version->name, &found, run->msg);
    ret_version->root = (struct diff_root){ found.snapshot, found.attr.ino,
                                            found.attr.mode & S_IFMT };
    return rc;
}

int command_check_directory(const struct command_run *run,
                            const struct command_version *version,
                            bool is_live)
{
    if (!S_ISDIR(version->root.type)) {
        errmsg_set(run->msg, "%s@%s is not a directory", version->live.path,
                   version->name);
        return -ENOTDIR;
    }
    if (is_live && version->live.ino != 0 && !S_ISDIR(version->live.type)) {
        errmsg_set(run->msg,
                   "%s is no longer a directory%s: move it away first",
                   version->live.path,
                   S_ISLNK(version->live.type) ? ", but a symbolic link" : "");
        return -ENOTDIR;
    }
    return 0;
}

int command_take_snapshot(const struct command_run *run,
                          struct tree_path *directory,
                          const char *prefix,
                          Gabion__Snapshot **ret_snapshot)
{
    Gabion__ListSnapshotsReply *list;
    int rc = snapshot_client_list(&run->cluster, false, &list, run->msg);
    time_t now;

    if (rc != 0) {
        return rc;
    }
    now = list->now_ms / 1000;
    snapshot_list_free(list);
    rc = -EEXIST;
    for (time_t when = now; rc == -EEXIST && when < now + NAMES_TRIED_MAX;
         when++) {
        struct snapshot_text name = snapshot_time_name(prefix, when * 1000);

        rc = snapshot_client_change(
            &run->cluster,
            &CHANGE_SNAPSHOT_REQUEST(
                    .action = GABION__SNAPSHOT_ACTION__SNAPSHOT_CREATE,
                    .name = name.text, .is_undo = true,
                    .directory = directory->ino, .path = directory->path),
            ret_snapshot, run->msg);
    }
    return rc;
}

struct client_config command_client_config(const struct command_run *run,
                                           bool is_read_only)
{
    return (struct client_config){ .seeds = run->call->seeds,
                                   .n_seeds = run->call->n_seeds,
                                   .subdir = "",
                                   .is_command = true,
                                   .identity = run->call->identity,
                                   .timeout_ms = COMMAND_TIMEOUT_MS,
                                   .writeback_ms = WRITEBACK_MS,
                                   .cache_size = CACHE_SIZE,
                                   .atime = ATIME_NONE,
                                   .read_only = is_read_only };
}

int command_connect(const struct command_run *run,
                    bool is_read_only,
                    struct client **ret_client)
{
    const struct client_config config =
        command_client_config(run, is_read_only);

    run->msg->text[0] = '\0';
    return fs_connect(&config, run->is_interrupted, ret_client, run->msg);
}
