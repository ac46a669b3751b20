#include "ctl/help.h"

#include <stddef.h>

/* clang-format off */
#define CLUSTER_OPTION                                                          \
    "  --cluster HOST[:PORT][,HOST[:PORT]...]\n"                                \
    "        nodes to ask for the cluster map, any of them; port 7700 by default.\n"  \
    "        Not needed where the environment variable GABION_CLUSTER has them\n"   \
    "  --identity FILE\n"                                                       \
    "        who asks, for clusters not only on this machine. Not needed where the\n" \
    "        environment variable GABION_IDENTITY has it\n"

#define JSON_OPTION                                                             \
    "  --json\n"                                                                \
    "        answer with one JSON object\n"

static const char overview[] =
    "gabion COMMAND [OPTIONS]\n"
    "\n"
    "Look after a Gabion cluster. Each command explains itself: gabion COMMAND --help\n"
    "\n"
    "Looking:\n"
    "  status     how the cluster is: nodes, their space, the metadata shards\n"
    "  top        what nodes do now, each second anew\n"
    "  df         the space of the cluster as files can use it, net of parity\n"
    "  fsck       check metadata and data, and name the files that are concerned\n"
    "  scrub      how far the nodes have checked their blocks; --now: do it now\n"
    "  repair     wait until all blocks are at their homes, whatever was lost\n"
    "  rebalance  the same, after nodes have come or gone\n"
    "  backup     copy all names, attributes and small files, as of one moment\n"
    "\n"
    "Growing and shrinking, while all mounts work on:\n"
    "  node list | add | token | join | weight | drain | remove | dead\n"
    "  cluster spread\n"
    "             spread the data of an older cluster over its hosts\n"
    "\n"
    "How files are stored, by their paths on a mount:\n"
    "  policy     show or set the policy of a directory or file\n"
    "\n"
    "Making a cluster, and who is who there:\n"
    "  cluster create\n"
    "  identity   that of a node or an administrator\n"
    "  client list | add | renew | limit | remove\n"
    "             who may mount\n"
    "\n"
    "After a disaster, on the files of nodes that are stopped:\n"
    "  restore    go on with a backup where all metadata is lost, but the data is not\n"
    "  recover    go on where most replicas of the metadata are lost for good\n"
    "  extract    copy files out of nodes' data directories, without a cluster\n"
    "\n"
    "  help       this text, or that of a command\n"
    "  version    the version\n"
    "\n"
    "Options of most commands:\n" CLUSTER_OPTION JSON_OPTION
    "\n"
    "Examples:\n"
    "  gabion status --cluster host1,host2\n"
    "  gabion node add host7 --cluster host1\n"
    "\n"
    "Exit status: 0 everything is up or sound, or done; 1 something is not, or\n"
    "refused; 2 nothing more may be lost, or no answer; 3 wrong usage.\n";

static const char status_page[] =
    "gabion status --cluster HOST [--json]\n"
    "\n"
    "Tell how the cluster is: its nodes and their space, how many objects are in\n"
    "repair, how many more nodes may be lost now without losing data, and who\n"
    "leads each metadata shard. It warns of certificates that expire within 30 days,\n"
    "and of nodes whose clocks are wrong.\n"
    "\n"
    "Options:\n" CLUSTER_OPTION JSON_OPTION
    "\n"
    "Exit status: 0 healthy; 1 degraded: something is missing, and more may be\n"
    "lost; 2 at risk: nothing more may be lost, or nobody answers; 3 wrong usage.\n"
    "\n"
    "Example:\n"
    "  gabion status --cluster host1,host2 >/dev/null || echo look after the cluster\n";

static const char top_page[] =
    "gabion top --cluster HOST [--once]\n"
    "\n"
    "Tell, each second anew, what every node writes, reads and commits, and which\n"
    "metadata shards it leads; and how many mounts and leases there are.\n"
    "\n"
    "Options:\n" CLUSTER_OPTION
    "  --once      tell a single time\n"
    "\n"
    "Exit status: 0 told; 2 no answer; 3 wrong usage.\n"
    "\n"
    "Example:\n"
    "  gabion top --cluster host1\n";

static const char df_page[] =
    "gabion df --cluster HOST [--json]\n"
    "\n"
    "Tell the space of the cluster as files can use it: net of parity, and no more\n"
    "than whole stripes fit into, each block on another node. df(1) on a mount says\n"
    "the same.\n"
    "\n"
    "Options:\n" CLUSTER_OPTION JSON_OPTION
    "\n"
    "Exit status: 0 done; 2 no answer; 3 wrong usage.\n"
    "\n"
    "Example:\n"
    "  gabion df --cluster host1 --json\n";

static const char fsck_page[] =
    "gabion fsck --cluster HOST [--metadata | --quick] [--json]\n"
    "\n"
    "Check the cluster while it works. First the metadata: each shard looks for\n"
    "contradictions in its database, then what the shards say of one another is\n"
    "compared. Then all data: every object has all its blocks, each block matches\n"
    "its checksums, and parity matches the data. All blocks are read for that, over\n"
    "the network; programs come before. (gabion scrub --now has the nodes check\n"
    "their blocks by themselves, which is faster and does not compare them.)\n"
    "\n"
    "What looks bad is looked at again before it is told, as it may have been\n"
    "deleted or have moved meanwhile. Damage is reported to the nodes, which repair\n"
    "it: gabion repair waits for that. Files are named by their paths from the root\n"
    "of the filesystem, with what can still be read of them:\n"
    "\n"
    "  lost             too few blocks are left; only a copy elsewhere helps\n"
    "  to be repaired   can be read; the missing blocks are being made again\n"
    "  not fitting      can be read; parity does not match: copy such a file and\n"
    "                   remove the old one\n"
    "  silent nodes     nothing is known of the blocks there until they come back\n"
    "\n"
    "Options:\n" CLUSTER_OPTION
    "  --metadata\n"
    "        check the metadata alone\n"
    "  --quick\n"
    "        of the data only see whether all blocks are there, by the indexes of the\n"
    "        nodes: damage is not found\n" JSON_OPTION
    "\n"
    "How far it is shows on standard error: a bar on a terminal, else a line every\n"
    "ten seconds.\n"
    "\n"
    "Exit status: 0 sound; 1 something was found, no data is lost; 2 data is lost,\n"
    "or not everything could be checked; 3 wrong usage.\n"
    "\n"
    "Example:\n"
    "  gabion fsck --cluster host1 || gabion repair --cluster host1\n";

static const char policy_page[] =
    "gabion policy PATH [--json]\n"
    "gabion policy PATH POLICY [-R]\n"
    "\n"
    "Show or set how a directory or a file on a mount is stored. What is created in a\n"
    "directory inherits its policy. Bytes that a file has already are stored anew in\n"
    "the background. POLICY is one of\n"
    "  ec:K+M    K data and M parity blocks on K+M nodes, any M of which may be\n"
    "            lost; takes (K+M)/K of the size\n"
    "  copies:N  N copies on N nodes, all but one of which may be lost\n"
    "  default   that of the cluster (`policy` in cluster.conf)\n"
    "It is refused when there are not so many nodes. Files of at most 16 KiB are kept\n"
    "with the metadata, whatever the coding.\n"
    "\n"
    "With ,encrypted behind it, as in default,encrypted, nodes store only what nobody\n"
    "can read without the cluster's key: bytes of files, not names. Each node needs\n"
    "the file that `keys` in storaged.conf names.\n"
    "\n"
    "Options:\n"
    "  -R        what is below the directory gets it, too\n" JSON_OPTION
    "\n"
    "Exit status: 0 done; 1 refused; 3 wrong usage.\n"
    "\n"
    "Examples:\n"
    "  gabion policy /mnt/gabion/db copies:3\n"
    "  gabion policy /mnt/gabion/letters default,encrypted -R\n";

static const char scrub_page[] =
    "gabion scrub --cluster HOST [--now] [--allow-deletion] [--json]\n"
    "\n"
    "Tell how far the nodes have checked their blocks, which they do by themselves\n"
    "within `scrub_period` of cluster.conf, and what they have found and cleaned up:\n"
    "damaged blocks, which are made anew; orphans, which no file has ever used; and\n"
    "surplus copies of what has moved elsewhere.\n"
    "\n"
    "Options:\n" CLUSTER_OPTION
    "  --now\n"
    "        check everything now, compare the replicas of each shard, and wait for\n"
    "        the end\n"
    "  --allow-deletion\n"
    "        end a mass-deletion alarm. A node that finds more than 5 % of its blocks\n"
    "        to be orphans keeps them, in case metadata was lost. Check that no\n"
    "        files are missing before you allow the deletion\n" JSON_OPTION
    "\n"
    "How far --now is shows on standard error: a bar on a terminal, else a line every\n"
    "ten seconds.\n"
    "\n"
    "Exit status: 0 sound; 1 damage was found, and is being repaired; 2 a node does\n"
    "not answer; 3 wrong usage.\n"
    "\n"
    "Example:\n"
    "  gabion scrub --now --cluster host1 || gabion repair --cluster host1\n";

static const char repair_page[] =
    "gabion repair --cluster HOST [--now] [--json]\n"
    "gabion rebalance --cluster HOST [--now] [--json]\n"
    "\n"
    "Wait until every block is at its home, and show how far that is. The cluster\n"
    "repairs and rebalances by itself, whether a disk has lost blocks or nodes have\n"
    "come or gone; to it that is one thing, so both commands do the same.\n"
    "\n"
    "A node that is down is waited for: its blocks are expected back until it is\n"
    "given up, after `dead_after` of cluster.conf or by gabion node dead.\n"
    "\n"
    "Options:\n" CLUSTER_OPTION
    "  --now\n"
    "        first have the nodes look for the blocks of all objects, which they do\n"
    "        once a day, and try again what could not be repaired: after a disk\n"
    "        has been mended or files of a node have been lost\n" JSON_OPTION
    "\n"
    "How far it is shows on standard error: a bar on a terminal, else a line every\n"
    "ten seconds.\n"
    "\n"
    "Exit status: 0 every block is at home; 1 but for objects that have lost too\n"
    "many blocks: gabion fsck names their files; 2 no answer; 3 wrong usage.\n"
    "\n"
    "Example:\n"
    "  gabion node drain 3 --cluster host1 && gabion rebalance --cluster host1\n";

static const char create_page[] =
    "gabion cluster create DIR ADDRESS...\n"
    "gabion cluster spread --cluster HOST [--json]\n"
    "gabion identity node/ID|admin/NAME FILE --authority FILE\n"
    "\n"
    "Who is part of a cluster shows an identity: a file with a key, and a certificate\n"
    "by the cluster's authority. All that goes over the network is encrypted (TLS 1.3),\n"
    "and nobody is talked to who has no identity of the same cluster.\n"
    "\n"
    "  cluster create  make a cluster of nodes at these addresses, the first of which\n"
    "                  is this machine. To DIR, which may be /etc/gabion, go\n"
    "                  cluster.conf, authority.pem, admin.pem for whoever looks after\n"
    "                  it, node-1.pem and storaged-1.conf. What the other machines have\n"
    "                  to do is told, with a join token for each: gabion node --help\n"
    "  cluster spread  spread blocks and metadata replicas over the hosts, online. New\n"
    "                  clusters are spread from the start; gabion status warns if one\n"
    "                  is not. gabion rebalance waits until the blocks have moved\n"
    "  identity        make one for another administrator, or for a node that does not\n"
    "                  join by a token. It is valid for ten years\n"
    "\n"
    "Whoever has authority.pem can be anybody. The first node needs it to let others in\n"
    "and to renew certificates; who would rather keep it where no node is takes it, and\n"
    "the line `authority` in storaged-1.conf, away, and makes all identities by hand.\n"
    "\n"
    "Exit status: 0 done; 1 it cannot be done; 2 no answer; 3 wrong usage.\n"
    "\n"
    "Examples:\n"
    "  gabion cluster create /etc/gabion host1 host2 host3 host4 host5 host6\n"
    "  gabion identity admin/ann ann.pem --authority /etc/gabion/authority.pem\n";

static const char client_page[] =
    "gabion client list --cluster HOST [--json]\n"
    "gabion client add NAME FILE --authority FILE [--path DIRECTORY] [--mode ro|rw]\n"
    "                  [--squash root|all] --cluster HOST\n"
    "gabion client renew NAME FILE --authority FILE --cluster HOST\n"
    "gabion client limit NAME [--ops N] [--bytes SIZE] --cluster HOST [--json]\n"
    "gabion client remove NAME --cluster HOST\n"
    "\n"
    "See and change who may mount the filesystem. A client may read and write all of\n"
    "it, or what it is given.\n"
    "\n"
    "  add     make an identity for a client, a new file. Take it to the machine that\n"
    "          shall mount, and give it there as -o identity=FILE\n"
    "  renew   make another identity for it, as when the old one has expired, after ten\n"
    "          years, which mounts renew in time. Put it in the place of the old file\n"
    "  limit   have the mounts of a client, all together, do no more than this in a\n"
    "          second, so that they leave something to others; or show its limits.\n"
    "          Reading, writing, and what is about names count each by themselves. What\n"
    "          is beyond waits. It holds within seconds\n"
    "  remove  let a client in no more. What it has mounted fails within seconds, and\n"
    "          loses what was not written yet. The name may be given again\n"
    "\n"
    "Options:\n" CLUSTER_OPTION JSON_OPTION
    "  --authority FILE\n"
    "        authority.pem of gabion cluster create\n"
    "  --path DIRECTORY\n"
    "        the client may mount this directory, and sees nothing else. gabion makes it,\n"
    "        unless it was made for another client, who then shares it. As between\n"
    "        filesystems, mv copies what goes in or out, and no hard link does\n"
    "  --mode ro|rw\n"
    "        ro: it may only read\n"
    "  --squash root|all\n"
    "        what it would give to root, or to anybody, belongs to nobody (65534), and it\n"
    "        makes no device nodes, set-user-ID programs or file capabilities\n"
    "  --ops N\n"
    "        calls to a node, 10 at least; 0: as many as it can\n"
    "  --bytes SIZE\n"
    "        bytes of files, 1M at least, such as 20M; 0: as many as it can\n"
    "\n"
    "Exit status: 0 done; 1 refused; 2 no answer; 3 wrong usage.\n"
    "\n"
    "Examples:\n"
    "  gabion client add laptop laptop.pem --authority /etc/gabion/authority.pem --cluster host1\n"
    "  gabion client add web web.pem --authority /etc/gabion/authority.pem --path /www --mode ro\n"
    "  gabion client limit web --ops 500 --bytes 20M --cluster host1\n";

static const char backup_page[] =
    "gabion backup DIR --cluster HOST\n"
    "\n"
    "Copy all metadata of the cluster to the new directory DIR, while mounts work on:\n"
    "names, attributes, where the bytes of files are, and files of up to 16 KiB. All\n"
    "of it is of one moment, for which programs that write wait, some hundredths of a\n"
    "second. The copy is checked before DIR has its name; keep it as any directory,\n"
    "such as in a tar file, and not in the cluster itself.\n"
    "\n"
    "It is for the day on which all nodes have lost their metadata (gabion restore\n"
    "--help). The larger files are with the nodes: whoever fears to lose more nodes\n"
    "than the policy allows, or wants deleted files back, copies files elsewhere.\n"
    "Who has DIR can read the small files and all names.\n"
    "\n"
    "gabion-storaged, of the package gabion-server, does the work.\n"
    "\n"
    "Options:\n" CLUSTER_OPTION
    "\n"
    "Exit status: 0 done; 1 done, but there are contradictions, which gabion fsck\n"
    "tells; 2 it cannot be done, nothing is left at DIR; 3 wrong usage.\n"
    "\n"
    "Example:\n"
    "  gabion backup /backup/gabion-$(date +%F) --cluster host1,host2\n";

static const char node_page[] =
    "gabion node list --cluster HOST [--json]\n"
    "gabion node add ADDRESS [--zone Z] [--weight W] --cluster HOST [--json]\n"
    "gabion node token ID --authority FILE [--valid SECONDS]\n"
    "gabion node join TOKEN HOST... [--dir DIR]\n"
    "gabion node weight ID W --cluster HOST [--json]\n"
    "gabion node drain ID [--cancel] --cluster HOST [--json]\n"
    "gabion node remove ID --cluster HOST [--json]\n"
    "gabion node dead ID --cluster HOST [--json]\n"
    "\n"
    "See and change who the nodes of the cluster are, while all mounts work on.\n"
    "\n"
    "  list    what they are, and what they have. States:\n"
    "            up        it answers\n"
    "            down      it does not; what it has is read around\n"
    "            dead      given up: what it had is rebuilt on others\n"
    "            draining  it serves, and what it has moves to others\n"
    "            empty     draining is done: it can be removed\n"
    "            new       added, and not started yet\n"
    "  add     add a node, and say how to start it. Once it is there it gets its\n"
    "          share of the data. Nodes of one zone may fail together: an object's\n"
    "          blocks go to different zones, if there are enough. Without --zone\n"
    "          the host part of ADDRESS serves as the zone\n"
    "  token   make a join token, by which a machine becomes this node. It can be used\n"
    "          once, within a day or --valid, which ends all that were made before it\n"
    "  join    make this machine a node, or give it a new certificate. HOST is the node\n"
    "          that has the cluster's authority, the first one as a rule; its port for\n"
    "          that is 27700, or 20000 above another one. The key is made here and stays\n"
    "          here; all goes to DIR, /etc/gabion by default\n"
    "  weight  give a node another share: W relative to the weights of the others,\n"
    "          100 by default\n"
    "  drain   move all data and metadata away from a node, which serves on\n"
    "          meanwhile. Refused when the others are too few or too full.\n"
    "          --cancel: it gets its share again\n"
    "  remove  forget a node that is empty, or dead and replaced. Its id is never\n"
    "          given again\n"
    "  dead    give up a node that is down, before the cluster does by itself\n"
    "          (dead_after in cluster.conf). Should it start again it is taken back\n"
    "\n"
    "gabion rebalance waits until all blocks have moved.\n"
    "\n"
    "Nodes renew their certificates by themselves, as long as one has the authority.\n"
    "\n"
    "Options:\n" CLUSTER_OPTION JSON_OPTION
    "  --authority FILE\n"
    "        authority.pem of gabion cluster create\n"
    "\n"
    "Exit status: 0 done; 1 refused; 2 no answer; 3 wrong usage.\n"
    "\n"
    "Examples:\n"
    "  gabion node add host7 --cluster host1,host2\n"
    "  gabion node token 7 --authority /etc/gabion/authority.pem\n"
    "  gabion node drain 3 --cluster host1 && gabion node list --cluster host1\n";
/* clang-format on */

const char *help_text(enum command about)
{
    switch (about) {
    case COMMAND_STATUS:
        return status_page;
    case COMMAND_TOP:
        return top_page;
    case COMMAND_DF:
        return df_page;
    case COMMAND_FSCK:
        return fsck_page;
    case COMMAND_SCRUB:
        return scrub_page;
    case COMMAND_POLICY:
        return policy_page;
    case COMMAND_REPAIR:
        return repair_page;
    case COMMAND_BACKUP:
        return backup_page;
    case COMMAND_CLIENT_ADD:
    case COMMAND_CLIENT_LIST:
    case COMMAND_CLIENT_RENEW:
    case COMMAND_CLIENT_LIMIT:
    case COMMAND_CLIENT_REMOVE:
        return client_page;
    case COMMAND_CLUSTER_CREATE:
    case COMMAND_CLUSTER_SPREAD:
    case COMMAND_IDENTITY:
        return create_page;
    case COMMAND_NODE_ADD:
    case COMMAND_NODE_DEAD:
    case COMMAND_NODE_DRAIN:
    case COMMAND_NODE_WEIGHT:
    case COMMAND_NODE_REMOVE:
    case COMMAND_NODE_LIST:
    case COMMAND_NODE_TOKEN:
    case COMMAND_NODE_JOIN:
        return node_page;
    default:
        return overview;
    }
}
