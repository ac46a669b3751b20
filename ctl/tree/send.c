/* gabion send and gabion receive, which gabion-transfer runs. */
#include <errno.h>

#include "cli/command_list.h"
#include "cli/help_options.h"
#include "ctl/tree/verify.h"

/* clang-format off */
static const char send_help[] =
    "gabion send DIR@NAME [--since OLDER] [OPTIONS]\n"
    "gabion send DIR[@NAME] --to FOLDER|s3://BUCKET/PREFIX [--keep N] [OPTIONS]\n"
    "\n"
    "Write a snapshot of DIR to standard output, as a checksummed and compressed\n"
    "stream for gabion receive. It keeps hard links, holes, owners, modification\n"
    "times, xattrs, ACLs, special files, and S3 versions and settings. Progress and\n"
    "the result of --json then go to standard error.\n"
    TREE_PATHS
    "\n"
    "Options:\n"
    "  --since OLDER    send only the changes after this snapshot, which the receiver\n"
    "                   must have\n"
    "  --resume TOKEN   leave out what an interrupted receiver has stored\n"
    "  --key-file FILE  encrypt the stream with the secret in FILE, such as the\n"
    "                   output of openssl rand -hex 32\n"
    "  --plaintext      send encrypted files although there is no key file\n"
    CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Stored backups:\n"
    "  --to LOCATION    store the stream in a folder or bucket, as the changes since\n"
    "                   the newest backup there; finish an interrupted backup first.\n"
    "                   Without @NAME, take a snapshot and delete that of the last\n"
    "                   run; of a mirror, store the recovery point\n"
    "  --full           store everything again\n"
    "  --keep N         delete the backups that the newest N do not need, and make\n"
    "                   every Nth backup a full one (default: delete nothing). A new\n"
    "                   or lower N spares the existing backups for a day\n"
    "  --no-grace       do not wait for that day\n"
    "  --max-age TIME   gabion status warns once the newest backup is older\n"
    "                   (default: as before, or 36h)\n"
    "  --adopt          use a location whose backups have vanished, or are those of\n"
    "                   another cluster or directory; --keep then expires them too.\n"
    "                   Also accept a folder on a mount of this cluster\n"
    "  --forget         only retire the location: end its monitoring, and release its\n"
    "                   snapshots; the backups stay\n"
    "  --part-size SIZE\n"
    "                   size of the stored files (default: 16M)\n"
    STORE_OPTIONS
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion send /home@mon | ssh site2 gabion receive /home\n"
    "  gabion send /home@tue --since mon | ssh site2 gabion receive /home\n"
    "  gabion send /home --to /backup/home --keep 14\n";

static const char receive_help[] =
    "gabion receive DIR [OPTIONS]\n"
    "gabion receive DIR --from FOLDER|s3://BUCKET/PREFIX [--local] [OPTIONS]\n"
    "\n"
    "Apply a stream of gabion send from standard input to DIR, and take the stream's\n"
    "snapshot there. For a full stream, DIR must be empty or missing. For one with\n"
    "changes, DIR must have the older snapshot, and be unchanged since. After an\n"
    "interruption only the snapshots of DIR are consistent, until the same stream\n"
    "completes the transfer, or another one replaces it.\n"
    TREE_PATHS
    "\n"
    "Options:\n"
    "  --force          if DIR has other contents, keep them in a snapshot named\n"
    "                   before-receive-TIME, and replace them\n"
    "  --key-file FILE  decrypt the stream; refuse one that is not encrypted\n"
    "  --plaintext      store encrypted files although this cluster has no key\n"
    "  --max-lock TIME  end copied retention periods at most TIME after they arrive;\n"
    "                   0 copies no periods and no legal holds\n"
    "  --token          only print the resume token of an unfinished transfer\n"
    "  --abort          only roll back an unfinished transfer\n"
    CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Stored backups:\n"
    "  --from LOCATION  restore the backups of gabion send --to that DIR lacks\n"
    "  --snapshot NAME  restore this backup: an ID or SNAPSHOT that gabion verify\n"
    "                   lists, or a snapshot's name (default: the newest)\n"
    "  --path PATH      restore only this file or subtree, under the new name DIR,\n"
    "                   and take no snapshot\n"
    "  --local          DIR is a new or empty directory of this machine; this needs\n"
    "                   no cluster\n"
    STORE_OPTIONS
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  ssh site1 gabion send /home@mon | gabion receive /home\n"
    "  gabion receive /home --token\n"
    "  gabion receive /home/ann.old --from /backup/home --path ann\n";
/* clang-format on */

static const struct option_rule {
    const struct tree_group *group;
    const char *option;
    const char *dependent[10]; /* the lists end with NULL */
    const char *excluded[5];
} rules[] = {
    { &send_group,
      "to",
      { "full", "keep", "part-size", "max-age", "adopt", "forget", "endpoint",
        "region", "credentials" },
      { "resume" } },
    { &send_group, "forget", { nullptr }, { "adopt", "full", "since" } },
    { &send_group, "keep", { "no-grace" }, { nullptr } },
    { &send_group, "full", { nullptr }, { "since" } },
    { &receive_group,
      "from",
      { "snapshot", "endpoint", "region", "credentials" },
      { "token", "abort" } },
    { &receive_group, "path", { nullptr }, { "token", "abort", "force" } },
    { &receive_group, "local", { nullptr }, { "token", "abort", "force" } },
};

/* Check how a call of these two groups combines its options.
 * Errors: -EINVAL, described in `msg` */
static int check_options(struct tree_call *call, struct errmsg *msg)
{
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        const struct option_rule *rule = &rules[i];
        bool is_given = tree_call_option(call, rule->option) != nullptr;
        const char *const *other = is_given ? rule->excluded : rule->dependent;

        for (; rule->group == call->group && *other != nullptr; other++) {
            if (tree_call_option(call, *other) != nullptr) {
                errmsg_set(msg, "--%s %s --%s", *other,
                           is_given ? "cannot be combined with" : "needs",
                           rule->option);
                return -EINVAL;
            }
        }
    }
    if (tree_call_has(call, "local")) {
        call->flags |= TREE_SEEDS_OPTIONAL;
    }
    return 0;
}

const struct tree_group send_group = {
    .name = "send",
    .summary = "write a snapshot, or its changes, as a stream or a backup",
    .help = send_help,
    .flags = TREE_ON_PATHS,
    .command = { .required = { "the snapshot to send, as DIR@NAME" },
                 .options = { "since=", "resume=", "key-file=", "plaintext",
                              "to=", "full",
                              "keep=", "part-size=", "max-age=", "no-grace",
                              "adopt", "forget", STORE_OPTION_NAMES },
                 .check = check_options },
};

const struct tree_group receive_group = {
    .name = "receive",
    .summary = "restore such a stream or backup, into any cluster or locally",
    .help = receive_help,
    .flags = TREE_ON_PATHS,
    .command = { .required = { "the directory to receive into" },
                 .options = { "force", "key-file=", "plaintext", "token",
                              "abort", "max-lock=", "from=", "snapshot=",
                              "path=", "local", STORE_OPTION_NAMES },
                 .check = check_options },
};
