/* Text that the help pages of several commands share. */
#pragma once

/* clang-format off */
#define CLUSTER_OPTIONS \
    "  --cluster HOST[:PORT],...\n" \
    "                   nodes to contact, by default on port 7700 (default:\n" \
    "                   $GABION_CLUSTER, or the nodes in /etc/gabion/cluster.conf)\n" \
    "  --identity FILE  key and certificate to authenticate with, usually admin.pem\n" \
    "                   (default: $GABION_IDENTITY, or an identity in /etc/gabion)\n"

#define JSON_OPTION \
    "  --json           print the result as JSON\n"

#define TREE_PATHS \
    "A path is on a Gabion mount of this machine, or else starts at the root of the\n" \
    "Gabion filesystem.\n"
/* clang-format on */
