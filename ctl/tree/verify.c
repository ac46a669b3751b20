#include "ctl/tree/verify.h"

#include "cli/command_list.h"
#include "cli/help_options.h"

/* clang-format off */
static const char help[] =
    "gabion verify FOLDER|s3://BUCKET/PREFIX [--list] [--snapshot NAME] [OPTIONS]\n"
    "\n"
    "Check the backups of gabion send --to without restoring them. This reads every\n"
    "byte, and checks that each increment fits its base. It needs no cluster. If it\n"
    "knows one, it checks that the last backup of that cluster exists, and reports\n"
    "the result for gabion status.\n"
    "\n"
    "  --list           only list the backups, and check that their parts exist\n"
    "  --snapshot NAME  check only what restoring this snapshot needs\n"
    "  --key-file FILE  the key of encrypted backups; without it, their checksums are\n"
    "                   verified, but not their contents or authenticity\n"
    "  --max-age TIME   gabion status warns once the last verification is older\n"
    "                   (default: as before, or 14d)\n"
    STORE_OPTIONS
    CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 a backup is missing, or cannot be restored;\n"
    "2 server unreachable, or a backup cannot be read now; 3 usage error.\n";
/* clang-format on */

const struct tree_group verify_group = {
    .name = "verify",
    .summary = "list or check the backups that send has stored",
    .help = help,
    .flags = TREE_ON_PATHS | TREE_SEEDS_OPTIONAL,
    .command = { .required = { "the folder, or s3://BUCKET/PREFIX" },
                 .options = { "list", "snapshot=", "key-file=", "max-age=",
                              STORE_OPTION_NAMES } },
};
