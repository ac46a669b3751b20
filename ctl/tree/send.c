#include "ctl/tree/send.h"

#include "ctl/util/help_options.h"

/* clang-format off */
static const char send_help[] =
    "gabion send DIR@NAME [--since OLDER] [OPTIONS]\n"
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
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion send /home@mon | ssh site2 gabion receive /home\n"
    "  gabion send /home@tue --since mon | ssh site2 gabion receive /home\n";

static const char receive_help[] =
    "gabion receive DIR [OPTIONS]\n"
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
    "  --token          only print the resume token of an unfinished transfer\n"
    "  --abort          only roll back an unfinished transfer\n"
    CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  ssh site1 gabion send /home@mon | gabion receive /home\n"
    "  gabion receive /home --token\n";
/* clang-format on */

static const struct tree_command send_command = {
    .word = "",
    .required = { "the snapshot to send, as DIR@NAME" },
    .options = { "since=", "resume=", "key-file=", "plaintext" },
};

static const struct tree_command receive_command = {
    .word = "",
    .required = { "the directory to receive into" },
    .options = { "force", "key-file=", "plaintext", "token", "abort" },
};

const struct tree_group send_group = { "send", send_help, &send_command, 1 };
const struct tree_group receive_group = { "receive", receive_help,
                                          &receive_command, 1 };
