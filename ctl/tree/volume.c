/* `gabion volume` */
#include "cli/admin/volume.h"

#include <errno.h>

#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/output/json.h"
#include "common/terminal/path_print.h"

/* clang-format off */
static const char help[] =
    "gabion volume create DIR\n"
    "gabion volume convert DIR [--abort] [--yes]\n"
    "gabion volume list [OPTIONS]\n"
    "\n"
    "A volume is a directory that behaves like a separate filesystem: mv into or out\n"
    "of it copies, and hard links cannot leave it. A snapshot keeps the old data of\n"
    "its directory's whole volume, so give trees with different schedules their own.\n"
    "The root and the directories of confined clients are volumes too.\n"
    TREE_PATHS
    "\n"
    "Commands:\n"
    "  create   create DIR, which must not exist, as a volume that root owns. rmdir\n"
    "           removes it\n"
    "  convert  make an existing DIR a volume, by copying it. It is read-only until\n"
    "           that is done. If the command is interrupted, run it again\n"
    "  list     list the volumes below the root\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "  --abort          convert: undo an interrupted conversion\n"
    "  --yes            convert: do not ask for confirmation\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion volume create /mnt/gabion/scratch\n";
/* clang-format on */

static int run_create(const struct tree_call *call, struct errmsg *msg)
{
    struct tree_path path;
    int rc =
        tree_path_find(call->rpc, call->map, call->operands[0], &path, msg);

    if (rc == 0 && path.ino != 0) {
        errmsg_set(msg,
                   "%s already exists: gabion volume convert makes a directory "
                   "a volume",
                   path.path);
        return -EEXIST;
    }
    if (rc == 0) {
        rc = volume_create(call, &path, 0755, msg);
    }
    if (rc == 0 && call->json) {
        json_print(json_pack("{s:o}", "path", json_text(path.path)),
                   call->file);
    } else if (rc == 0) {
        (void)fputs("created the volume ", call->file);
        path_print(path.path, call->file);
        (void)fputc('\n', call->file);
    }
    return rc;
}

static int run_list(const struct tree_call *call, struct errmsg *msg)
{
    json_t *volumes = call->json ? json_array() : nullptr;

    for (uint32_t number = 1; number <= MAP_CLIENTS_MAX; number++) {
        const struct cluster_restrictions *realm =
            volume_find(call->map, number);
        char path[PATH_MAX];
        int rc = realm != nullptr
                     ? tree_path_of(call->rpc, call->map, realm->root,
                                    realm->path, path, msg)
                     : -ENOENT;

        if (rc == 0 && call->json) {
            json_append(&volumes, json_pack("{s:o}", "path", json_text(path)));
        } else if (rc == 0) {
            path_print(path, call->file);
            (void)fputc('\n', call->file);
        } else if (rc != -ENOENT) {
            json_decref(volumes);
            return rc;
        }
    }
    if (call->json) {
        json_print(json_pack("{s:o}", "volumes", volumes), call->file);
    }
    return 0;
}

static const struct tree_command subcommands[] = {
    { "create", .required = { "the directory to create" }, .run = run_create },
    { "convert", .required = { "the directory" },
      .options = { "abort", "yes" } },
    { "list", .run = run_list },
    { 0 },
};

const struct tree_group volume_group = {
    .name = "volume",
    .summary =
        "create a directory whose snapshots are separate from all others",
    .help = help,
    .flags = TREE_ON_PATHS,
    .subcommands = subcommands,
};
