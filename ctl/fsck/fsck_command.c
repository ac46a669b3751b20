/* The command line of `gabion fsck`. */
#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "ctl/fsck/fsck.h"

/* clang-format off */
static const char help[] =
    "gabion fsck [--metadata | --quick] [--json]\n"
    "\n"
    "Check the filesystem while it is in use. fsck first checks each metadata shard\n"
    "and the references between shards. It then reads every block over the network,\n"
    "at low priority, and verifies its checksums and parity. gabion scrub --now is\n"
    "faster, but does not verify parity.\n"
    "\n"
    "Apparent damage is checked again before it is reported, and the cluster then\n"
    "repairs what it can. Damaged files are listed by their path from the root of the\n"
    "filesystem. Progress is shown on standard error.\n"
    "\n"
    "States of a damaged file:\n"
    "  lost             too few blocks are left: restore it from another copy\n"
    "  unavailable      unreadable until unreachable nodes return\n"
    "  abandoned        a clone that is readable until its data is freed: copy it\n"
    "                   with cp --reflink=never and delete the original\n"
    "  parity mismatch  readable: copy the file and delete the original\n"
    "  degraded         readable, and being repaired: gabion repair waits for that\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --metadata       check only the metadata\n"
    "  --quick          check that all blocks exist, without reading them\n" JSON_OPTION
    "\n"
    "Exit status: 0 clean; 1 errors found, but no data lost; 2 data lost, or check\n"
    "incomplete; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion fsck --cluster host1 || gabion repair --cluster host1\n";
/* clang-format on */

static int check(struct tree_call *call, struct errmsg *msg)
{
    if (tree_call_has(call, "metadata") && tree_call_has(call, "quick")) {
        return argument_refuse("--metadata and --quick cannot be combined",
                               msg);
    }
    return 0;
}

static int run(const struct tree_call *call, struct errmsg *)
{
    static const int exits[] = { [FSCK_CLEAN] = TREE_EXIT_SUCCESS,
                                 [FSCK_ERRORS] = TREE_EXIT_FAILURE,
                                 [FSCK_INCOMPLETE] = TREE_EXIT_CRITICAL,
                                 [FSCK_LOST] = TREE_EXIT_CRITICAL };
    struct fsck_options options = { .metadata = tree_call_has(call, "metadata"),
                                    .quick = tree_call_has(call, "quick"),
                                    .json = call->json };

    return exits[fsck_run(call->rpc, call->map, &options, call->progress,
                          call->file)];
}

const struct tree_group fsck_group = {
    .name = "fsck",
    .summary = "check metadata and data, and list damaged files",
    .help = help,
    .command = { .options = { "metadata", "quick" },
                 .check = check,
                 .run = run },
};
