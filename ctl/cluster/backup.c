/* `gabion backup`, `restore`, `recover` and `extract`. They work on databases,
 * so gabion-storaged implements them. */
#include <errno.h>
#include <inttypes.h>

#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/consent.h"
#include "cli/help_options.h"
#include "cli/local_path.h"
#include "cluster/calls/hold_client.h"
#include "ctl/util/program.h"

/* clang-format off */
static const char help[] =
    "gabion backup DIR [--keep TIME] [--yes]\n"
    "gabion backup --release\n"
    "\n"
    "Write a consistent copy of all metadata to the new directory DIR: names,\n"
    "attributes, the locations of file data, and files of up to 16 KiB. The cluster\n"
    "stays online, and writes pause for some tens of milliseconds. DIR appears only\n"
    "after the copy has been verified. Store it outside the cluster, and protect it:\n"
    "it reveals all names and small files.\n"
    "\n"
    "The backup is for the case that all nodes lose their metadata: see gabion\n"
    "restore --help. It does not contain larger files. To protect those against\n"
    "deletion, or against more failures than their policy tolerates, copy them.\n"
    "\n"
    "The cluster keeps the file data that the backup refers to until a later backup\n"
    "succeeds, but at most for TIME. Until then, deleting or overwriting that data\n"
    "frees no space. gabion df shows how much is kept.\n"
    "\n"
    "This command needs gabion-storaged, from the package gabion-server.\n"
    "\n"
    "Options:\n"
    "  --keep TIME      the longest to keep the data, up to 365d (default: 7d)\n"
    "  --yes            do not ask on a terminal if DIR is on a Gabion mount\n"
    "  --release        take no backup, and free the data kept for all backups. After\n"
    "                   a restore of one, even unchanged files may be unreadable.\n"
    CLUSTER_OPTIONS
    "\n"
    "Exit status: 0 success; 1 backup written, but the metadata is inconsistent or\n"
    "some small files could not be read (run gabion fsck); 2 failure, no backup\n"
    "written; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion backup /backup/gabion-$(date +%F) --cluster host1,host2\n";
/* clang-format on */

/* Execute `gabion-storaged --GROUP OPERAND... SEED...`. */
static int exec_storaged(const struct tree_call *call, struct errmsg *msg)
{
    struct arena arena = { 0 };
    char **argv =
        ARENA_NEW(&arena, char *, call->n_operands + call->n_seeds + 3);
    size_t n = 0;

    argv[n++] = arena_strdup(&arena, "gabion-storaged");
    argv[n++] = arena_printf(&arena, "--%s", call->group->name);
    for (size_t i = 0; i < call->n_operands; i++) {
        argv[n++] = arena_strdup(&arena, call->operands[i]);
    }
    for (size_t i = 0; i < call->n_seeds; i++) {
        argv[n++] = call->seeds[i];
    }
    program_exec("storaged", argv[0], argv);
    arena_close(&arena);
    errmsg_set(msg, "cannot run gabion-storaged: install the package "
                    "gabion-server, or add the program to PATH");
    return -EHOSTUNREACH;
}

static int take_backup(const struct tree_call *call, struct errmsg *msg)
{
    const uint32_t *keep_s = call->request;
    char keep[32];
    const char *words[] = { call->operands[0],
                            call->identity != nullptr ? call->identity : "",
                            keep };
    struct tree_call passed = *call;
    int rc = 0;

    (void)snprintf(keep, sizeof keep, "--keep=%" PRIu32, *keep_s);
    passed.operands = words;
    passed.n_operands = *keep_s != 0 ? 3 : 2;
    if (local_path_is_on_mount(call->operands[0])) {
        rc = consent_ask(
            "the directory is on a Gabion mount. A backup that is stored in "
            "its own cluster is lost with that cluster: keep it elsewhere",
            tree_call_has(call, "yes"), msg);
    }
    return rc == 0 ? exec_storaged(&passed, msg) : rc;
}

static int release_backups(const struct tree_call *call, struct errmsg *msg)
{
    Gabion__ChangeHold change = GABION__CHANGE_HOLD__INIT;
    int rc;

    change.action = GABION__HOLD_ACTION__HOLD_END_ALL;
    rc = hold_client_change(call->rpc, call->map, &change, msg);
    if (rc == 0) {
        (void)puts("the cluster no longer keeps data for existing backups: "
                   "take a new one soon");
    }
    return rc;
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    return tree_call_has(call, "release") ? release_backups(call, msg)
                                          : take_backup(call, msg);
}

static int parse_keep(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    return argument_parse_seconds("--keep", text, HOLD_S_MAX, call->request,
                                  msg);
}

static int check(struct tree_call *call, struct errmsg *msg)
{
    if (!tree_call_has(call, "release")) {
        call->flags |= TREE_SEEDS_REQUIRED;
        if (call->n_operands == 0) {
            return argument_missing("the name of the directory to create", msg);
        }
    } else if (call->n_operands > 0 || tree_call_has(call, "keep")) {
        return argument_refuse(
            "--release cannot be combined with a directory or --keep", msg);
    }
    return 0;
}

static const struct tree_parser parsers[] = { { "keep", parse_keep }, { 0 } };

const struct tree_group backup_group = {
    .name = "backup",
    .summary = "back up the metadata and small files",
    .help = help,
    .flags = TREE_NO_JSON | TREE_PRECHECKED,
    .command = { .n_optional = 1,
                 .options = { "yes", "keep=", "release" },
                 .check = check,
                 .run = run },
    .parsers = parsers,
    .request_size = sizeof(uint32_t),
};

const struct tree_group restore_group = {
    .name = "restore",
    .summary = "restore the metadata from a backup",
    .flags = TREE_UNPARSED | TREE_LOCAL,
    .command = { .run = exec_storaged },
};

const struct tree_group recover_group = {
    .name = "recover",
    .summary = "continue from a surviving metadata replica after losing quorum",
    .flags = TREE_UNPARSED | TREE_LOCAL,
    .command = { .run = exec_storaged },
};

const struct tree_group extract_group = {
    .name = "extract",
    .summary = "copy files out of data directories, without a running cluster",
    .flags = TREE_UNPARSED | TREE_LOCAL,
    .command = { .run = exec_storaged },
};
