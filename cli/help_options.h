/* Text that the help pages of several commands share.
 * packaging/man/make-page describes the format of a page. */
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

#define METADATA_OPTION \
    "  --metadata DIR   keep the metadata of these nodes in DIR, such as on an SSD\n"

#define NO_START_OPTION \
    "  --no-start       do not start the nodes; print the command that does\n"

#define DATA_OPTIONS \
    "  --data DIR,...   this machine's disks: an empty directory for each node. The\n" \
    "                   nodes are started (default: /var/lib/gabion/ID, not started)\n" \
    METADATA_OPTION NO_START_OPTION

#define AUTHORITY_OPTION \
    "  --authority FILE\n" \
    "                   the cluster's certificate authority (default:\n" \
    "                   /etc/gabion/authority.pem)\n"

#define TREE_PATHS \
    "A path is on a Gabion mount of this machine, or else starts at the root of the\n" \
    "Gabion filesystem.\n"
/* clang-format on */
