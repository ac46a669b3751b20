/* The help texts. packaging/man/make-page converts them to gabion(1), and the
 * shell completions take the commands and options from them. */
#include "ctl/help.h"

#include "ctl/util/help_options.h"

/* clang-format off */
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

static const char overview[] =
    "gabion COMMAND [OPTIONS]\n"
    "\n"
    "Administer a Gabion cluster. For details, run: gabion COMMAND --help\n"
    "\n"
    "Monitoring:\n"
    "  status     show the cluster's health\n"
    "  df         show used and available space\n"
    "  du         show the size of a directory tree, also by user\n"
    "  top        show the current activity of nodes and clients\n"
    "  dashboard  serve a web page with health, capacity, load and events\n"
    "  mounts     list the mounts and S3 gateways with their load, or evict one\n"
    "\n"
    "Configuration:\n"
    "  config     show or change the cluster's settings\n"
    "  quota      limit the space and files of a directory, user or group\n"
    "  cluster    create a cluster, or spread its data over hosts\n"
    "  node       list, add, drain and remove storage nodes\n"
    "  shards     list the metadata shards, add some, or rebalance them\n"
    "  disk       add or replace a disk of this machine\n"
    "  client     list, add, limit and remove the clients that may mount\n"
    "  s3         list, add, rotate and remove the users of the S3 gateway\n"
    "  identity   create, list and revoke identities of administrators and gateways\n"
    "  policy     show or set erasure coding, replication and encryption of a path\n"
    "\n"
    "Directory trees:\n"
    "  snapshot   take, schedule and delete snapshots, and get files back from them\n"
    "  volume     create a directory whose snapshots are separate from all others\n"
    "  send       write a snapshot, or its changes, as a stream or a backup\n"
    "  receive    restore such a stream or backup, into any cluster or locally\n"
    "  verify     list or check the backups that send has stored\n"
    "  mirror     follow a directory of another cluster; fail over and back\n"
    "\n"
    "Maintenance:\n"
    "  fsck       check metadata and data, and list damaged files\n"
    "  scrub      show or start the nodes' checksum verification\n"
    "  repair     wait until missing blocks have been rebuilt\n"
    "  rebalance  wait until data has moved after a change of nodes\n"
    "  trash      keep removed files, and bring them back\n"
    "  backup     back up the metadata and small files\n"
    "\n"
    "Disaster recovery, with the nodes stopped:\n"
    "  restore    restore the metadata from a backup\n"
    "  recover    continue from a surviving metadata replica after losing quorum\n"
    "  extract    copy files out of data directories, without a running cluster\n"
    "\n"
    "Other commands:\n"
    "  help       show this text, or the help of a command\n"
    "  version    show the version\n"
    "\n"
    "Common options:\n" CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success or healthy; 1 failure or degraded; 2 at risk or cluster\n"
    "unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion status --cluster host1,host2\n"
    "  gabion node add host7 --cluster host1\n";

static const char status_page[] =
    "gabion status [--verbose] [--json]\n"
    "\n"
    "Show the cluster's health and the reasons for it, how many more nodes and hosts\n"
    "may fail, the progress of repairs, and the state and space of each node. Warn\n"
    "about disks that are nearly full, writes that fail, clock skew, and\n"
    "certificates that expire within 30 days or cannot be renewed.\n"
    "\n"
    "Health:\n"
    "  healthy   all data and metadata have full redundancy\n"
    "  degraded  redundancy is reduced, a node is full or a network link between\n"
"            nodes is faulty, but another node may fail\n"
    "  at risk   no further failure is tolerated, data may be unavailable, or writes\n"
    "            fail for lack of space\n"
    "\n"
    "Node states:\n"
    "  up        running and reachable\n"
    "  down      unreachable; its data is read from other nodes\n"
    "  maintenance\n"
    "            down, and not declared dead before its maintenance ends\n"
    "  dead      declared dead; its data is rebuilt on other nodes\n"
    "  draining  its data is moving to other nodes\n"
    "  empty     drained, and ready to be removed\n"
    "  new       added, but not started yet\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --verbose        list all metadata shards, not only those with a problem\n" JSON_OPTION
    "\n"
    "Exit status: 0 healthy; 1 degraded; 2 at risk or cluster unreachable; 3 usage\n"
    "error.\n"
    "\n"
    "Example:\n"
    "  gabion status --cluster host1,host2\n";

static const char top_page[] =
    "gabion top [--once]\n"
    "\n"
    "Show each node's write and read rate, the number of metadata shards that it\n"
    "leads, their commit rate, and its latency. Show the number of mounts and\n"
    "directory leases, and the five busiest clients. The display is refreshed every\n"
    "second.\n"
    "\n"
    "Mean latency on the node, in milliseconds:\n"
    "  put-ms   storing a block\n"
    "  get-ms   reading a block\n"
    "  sync-ms  making stored blocks durable\n"
    "  meta-ms  committing a metadata change\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --once           print one sample and exit\n"
    "\n"
    "Exit status: 0 success; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion top --cluster host1\n";

static const char mounts_page[] =
    "gabion mounts [--json]\n"
    "gabion mounts evict ID|HOST... [--json]\n"
    "\n"
    "List the mounts and S3 gateways with their host, version, identity and load. The\n"
    "load is that of the last 3 s: requests of programs or S3 clients, and file data.\n"
    "Mounts of release 0.1 report neither version nor load.\n"
    "\n"
    "Commands:\n"
    "  list   list them, which is the default\n"
    "  evict  disconnect a mount, or all mounts of a host, and wait until their locks\n"
    "         and leases are released: at most 15 s if they do not respond. Changes\n"
    "         that they have not committed are discarded, and their programs get\n"
    "         errors. The host can mount again: gabion client remove prevents that\n"
    "\n"
    "States:\n"
    "  active        it sends heartbeats\n"
    "  unresponsive  it has missed heartbeats, and expires after 15 s without one\n"
    "  evicted       it can change nothing, and its locks are about to be released\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion mounts --cluster host1\n"
    "  gabion mounts evict 42 --cluster host1\n";

static const char shards_page[] =
    "gabion shards [--json]\n"
    "gabion shards grow N [--dry-run] [--no-wait] [--json]\n"
    "gabion shards rebalance [--dry-run] [--no-wait] [--json]\n"
    "gabion shards move SLOTS SHARD [--dry-run] [--no-wait] [--json]\n"
    "gabion shards wait [--json]\n"
    "gabion shards cancel [--no-wait] [--json]\n"
    "\n"
    "Metadata is divided into 1024 slots, each served by one shard. Slots move while\n"
    "the cluster is in use, and the moves go on if this command or a node is stopped.\n"
    "Mounts of release 0.1 must be unmounted meanwhile. That release needs at\n"
    "most 64 shards with one range of slots each; grow and rebalance create ranges.\n"
    "\n"
    "Commands:\n"
    "  list       list the shards with their inodes and slots, which is the default\n"
    "  grow       add shards until there are N, at most 128, and rebalance. Shards\n"
    "             cannot be removed\n"
    "  rebalance  move slots until all shards have about equally many inodes\n"
    "  move       move the SLOTS, such as 7,32-47, to SHARD. Slot 0 cannot move\n"
    "  wait       show the progress until all slots have moved\n"
    "  cancel     begin no further moves. The one in progress is completed\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "  --dry-run        only print what would move\n"
    "  --no-wait        return at once; the slots move in the background\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion shards grow 32 --cluster host1\n"
    "  gabion shards rebalance --dry-run --cluster host1\n";

static const char config_page[] =
    "gabion config get [NAME...] [--json]\n"
    "gabion config set NAME VALUE [--json] [--yes]\n"
    "\n"
    "Show or change the settings of the running cluster. A change reaches all nodes\n"
    "and mounts within seconds, and survives restarts. cluster.conf gives only the\n"
    "first values: later edits of the file have no effect.\n"
    "\n"
    "Settings:\n"
    "  policy         how new data is stored unless its file has a policy: ec:K+M or\n"
    "                 copies:N. Existing data stays as it is: gabion policy -R\n"
    "                 converts it\n"
    "  dead_after     how long a node may be down before its data is rebuilt\n"
    "  scrub_period   the time in which each node verifies all its blocks\n"
    "  repair_limit   how fast each node may receive blocks in a repair or rebalance:\n"
    "                 at least 1MiB/s, or unlimited\n"
    "  orphan_after   the age at which blocks that were never committed are deleted\n"
    "  rewrite_after  the idle time after which a small file is packed, and a\n"
    "                 fragmented one is rewritten\n"
    "\n"
    "A time is written as 90s, 10min, 2h or 14d, or as never.\n"
    "\n"
    "A policy without redundancy, or a dead_after below 2min, gets a warning and, on\n"
    "a terminal, a question.\n"
    "\n"
    "Options:\n"
    "  --yes            do not ask\n"
    CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion config get --cluster host1\n"
    "  gabion config set dead_after 30min --cluster host1\n"
    "  gabion config set repair_limit 100MiB/s --cluster host1\n";

static const char dashboard_page[] =
    "gabion dashboard [--listen ADDRESS:PORT] [--history FILE]\n"
    "\n"
    "Serve a read-only web page that shows the cluster's health and what to do about\n"
    "it, capacity, hosts and disks, repairs, load, clients and recent events. It runs\n"
    "until it is interrupted, also while the cluster is unreachable. An address other\n"
    "than loopback needs --tls-certificate, --tls-key and --login.\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --listen ADDRESS:PORT\n"
    "                   where to serve the page (default: 127.0.0.1:7600)\n"
    "  --tls-certificate FILE\n"
    "                   serve HTTPS with this certificate chain, in PEM format\n"
    "  --tls-key FILE   the certificate's private key, in PEM format\n"
    "  --login FILE     admit only the users in FILE, which has one USER:PASSWORD per\n"
    "                   line. A password has at least 12 characters\n"
    "  --history FILE   keep the capacity trend and the events across restarts\n"
    "\n"
    "Exit status: 0 stopped by SIGINT or SIGTERM; 1 failure; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion dashboard --cluster host1,host2\n"
    "  gabion dashboard --listen :7600 --login users \\\n"
    "      --tls-certificate web.crt --tls-key web.key\n";

static const char df_page[] =
    "gabion df [--json]\n"
    "\n"
    "Show the space that files can use, as df(1) does on a mount. The figures exclude\n"
    "parity, and count only space that can hold whole stripes, with each block on a\n"
    "different node.\n"
    "\n"
    "Below these figures are the file data that snapshots and the trash keep, the\n"
    "largest directories of the root, and the quotas of which 90 % is used.\n"
    "\n"
    "The used space includes data that no file needs any more, but that is kept for a\n"
    "backup. A further line shows its size and the time left; in JSON, these are\n"
    "kept_for_backup and kept_for_backup_seconds. See gabion backup --help.\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion df --cluster host1 --json\n";

static const char fsck_page[] =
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

static const char policy_page[] =
    "gabion policy PATH [--json]\n"
    "gabion policy PATH POLICY [-R]\n"
    "\n"
    "Show or set the storage policy of a file or directory on a mount. New files\n"
    "inherit the policy of their directory. When a file's policy changes, its data is\n"
    "converted in the background. A policy is refused if the cluster has too few\n"
    "nodes for it. Files of up to 16 KiB are stored with the metadata at first, and\n"
    "by their policy once they have been idle for the setting rewrite_after.\n"
    "\n"
    "Policies:\n"
    "  ec:K+M    erasure coding with K data and M parity blocks on K+M nodes;\n"
    "            survives M failures and uses (K+M)/K times the file size\n"
    "  copies:N  replication on N nodes; survives N-1 failures\n"
    "  default   the cluster's policy: see gabion config\n"
    "\n"
    "Append \",zstd\" to compress file contents. Data that does not compress is\n"
    "stored as it is. Mounts of release 0.1 cannot read compressed files.\n"
    "Append \",encrypted\" to encrypt file contents at rest. File names are not\n"
    "encrypted. Each node needs the key file, which is `keys` in storaged.conf.\n"
    "\n"
    "Options:\n"
    "  -R               also set the policy of everything below the directory; with\n"
    "                   an administrator's identity, also in its trash\n" JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion policy /mnt/gabion/db copies:3\n"
    "  gabion policy /mnt/gabion/src default,zstd\n"
    "  gabion policy /mnt/gabion/letters default,encrypted -R\n";

static const char scrub_page[] =
    "gabion scrub [--now] [--allow-deletion] [--json]\n"
    "\n"
    "Show the progress and results of each node's scrub. Nodes verify the checksums\n"
    "of all their blocks automatically, once per `scrub_period` (gabion config).\n"
    "\n"
    "Columns:\n"
    "  damaged  corrupt blocks, which the cluster rebuilds\n"
    "  orphans  deleted blocks that no file has ever used\n"
    "  surplus  deleted copies of blocks that have moved to another node\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --now            scrub at full speed, compare the replicas of each metadata\n"
    "                   shard, and wait; progress is shown on standard error\n"
    "  --allow-deletion\n"
    "                   clear a mass-deletion alarm. A node keeps its orphans if they\n"
    "                   exceed 5 % of its blocks, in case metadata was lost. Check\n"
    "                   that no files are missing before you use this option\n" JSON_OPTION
    "\n"
    "Exit status: 0 clean; 1 damage found and being repaired; 2 a node is\n"
    "unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion scrub --now --cluster host1 || gabion repair --cluster host1\n";

static const char repair_page[] =
    "gabion repair [--now] [--json]\n"
    "gabion rebalance [--now] [--json]\n"
    "\n"
    "Wait until no block is missing or misplaced. The cluster repairs and rebalances\n"
    "automatically. Progress is shown on standard error.\n"
    "\n"
    "If a node is down, the command waits until it returns or is declared dead, by\n"
    "gabion node dead or after `dead_after` (gabion config). gabion rebalance also\n"
    "waits until each added node has started, or has been removed again.\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --now            first check that the blocks of all objects exist, which is\n"
    "                   otherwise done daily, and retry failed repairs; use this\n"
    "                   after fixing a disk, or if a node has lost files\n" JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 some objects are lost (gabion fsck lists the files);\n"
    "2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion node drain 3 --cluster host1 && gabion rebalance --cluster host1\n";

static const char create_page[] =
    "gabion cluster create DIR HOST... [--data DIR,...] [--metadata DIR]\n"
    "                      [--policy POLICY] [--disks N] [--zone ZONE]\n"
    "gabion cluster spread [--json]\n"
    "\n"
    "Nodes, clients and administrators authenticate with TLS 1.3. Each needs an\n"
    "identity: a file with a private key and a certificate that is signed by the\n"
    "cluster's certificate authority, authority.pem.\n"
    "\n"
    "Commands:\n"
    "  cluster create  create a cluster with a node for each disk of these hosts, of\n"
    "                  which the first is this machine. A HOST is written as\n"
    "                  NAME[:PORT][,disks=N][,zone=ZONE], and its disks get the ports\n"
    "                  from PORT (7700) on. Writes cluster.conf, authority.pem,\n"
    "                  admin.pem, data.key and the nodes' files to DIR, usually\n"
    "                  /etc/gabion. Prints the capacity, the failures that the\n"
    "                  cluster survives, and a join command for each other host\n"
    "  cluster spread  spread blocks and metadata replicas over the hosts, online.\n"
    "                  This is needed only if gabion status warns about it\n"
    "\n"
    "Options of cluster create:\n"
    DATA_OPTIONS
    "  --policy POLICY  ec:K+M or copies:N: see gabion policy (default: ec:4+2 with\n"
    "                   six disks or more, otherwise up to three copies)\n"
    "  --disks N        the disks of each other host (default: as many as --data has)\n"
    "  --zone ZONE      the zone of hosts that name none: see gabion node\n"
    "\n"
    "Keep authority.pem secret: it can issue any identity. Node 1 uses it to admit\n"
    "nodes and to renew certificates. To keep it offline instead, move it away,\n"
    "delete the `authority` line in storaged-1.conf, and issue identities manually.\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion cluster create /etc/gabion host1 host2 host3 host4 host5 host6\n"
    "  gabion cluster create /etc/gabion host1 host2 host3,disks=3 \\\n"
    "      --data /srv/disk1,/srv/disk2\n";

static const char identity_page[] =
    "gabion identity node/ID|admin/NAME FILE [--authority FILE]\n"
    "gabion identity list [--json]\n"
    "gabion identity revoke admin/NAME|SERIAL|FILE [--yes] [--json]\n"
    "gabion identity add FILE [--json]\n"
    "\n"
    "Manage the identities of administrators and S3 gateways. The first form writes\n"
    "one to the new file FILE, valid for ten years, and adds it if the cluster is\n"
    "reachable. It also serves for a node that does not join with a token.\n"
    "\n"
    "Commands:\n"
    "  list    list the identities that have been added, used or revoked\n"
    "  revoke  revoke all identities of a name, or one by its serial number or file.\n"
    "          Their mounts and gateways fail within seconds and lose their unwritten\n"
    "          data. This cannot be undone, and an identity cannot revoke itself\n"
    "  add     list an identity that was created without the cluster. If its name was\n"
    "          ever revoked, it works only after this\n"
    "\n"
    "Options:\n"
    CLUSTER_OPTIONS JSON_OPTION AUTHORITY_OPTION
    "  --yes            revoke: accept a name or a file that is not listed\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion identity admin/ann ann.pem --authority /etc/gabion/authority.pem\n"
    "  gabion identity revoke admin/ann --cluster host1\n";

static const char client_page[] =
    "gabion client list [--json]\n"
    "gabion client add NAME FILE [--path DIR [--owner USER]]\n"
    "                  [--mode ro|rw] [--squash root|all]\n"
    "gabion client renew NAME FILE\n"
    "gabion client limit NAME [--ops N] [--bytes SIZE] [--json]\n"
    "gabion client remove NAME\n"
    "\n"
    "Manage the clients that may mount the filesystem. By default a client can read\n"
    "and write all files.\n"
    "\n"
    "Commands:\n"
    "  list    list the clients with their restrictions and rate limits\n"
    "  add     add a client and write its identity to the new file FILE. Copy that to\n"
    "          the client's machine, and mount with -o identity=FILE\n"
    "  renew   write a new identity for a client, to replace an expired one.\n"
    "          Identities are valid for ten years, and mounts renew them in time\n"
    "  limit   show or set rate limits, shared by all mounts of the client. Reads,\n"
    "          writes and metadata count separately. Excess requests are delayed.\n"
    "          Each S3 gateway applies the limits too, and replies 503 SlowDown\n"
    "  remove  revoke a client's access. Its mounts fail within seconds and lose\n"
    "          their unwritten data, and its S3 keys stop working. The name can be\n"
    "          reused\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION AUTHORITY_OPTION
    "\n"
    "Options of add:\n"
    "  --path DIR       restrict the client to DIR, a path from the root of the\n"
    "                   Gabion filesystem. DIR is created with its parents, unless it\n"
    "                   is the directory of another client. As between filesystems,\n"
    "                   mv into or out of it copies, and hard links cannot cross\n"
    "  --owner USER[:GROUP]\n"
    "                   owner of the new DIR, with mode 0755: numeric ids, or names\n"
    "                   on this machine (default: root, and mode 1777 like /tmp if\n"
    "                   the client may write)\n"
    "  --mode ro|rw     allow read-only or read-write access (default: rw)\n"
    "  --squash root|all\n"
    "                   map root, or all users, to nobody (65534), and forbid device\n"
    "                   nodes, set-user-ID programs and file capabilities\n"
    "\n"
    "Options of limit:\n"
    "  --ops N          requests per second, at least 10; 0 for no limit\n"
    "  --bytes SIZE     file data per second, at least 1M; 0 for no limit\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples, with GABION_CLUSTER set:\n"
    "  gabion client add laptop laptop.pem --authority /etc/gabion/authority.pem\n"
    "  gabion client add ann ann.pem --authority authority.pem --path /home/ann \\\n"
    "      --owner 1000\n"
    "  gabion client add web web.pem --authority authority.pem --path /www --mode ro\n"
    "  gabion client limit web --ops 500 --bytes 20M\n";

static const char s3_page[] =
    "gabion s3 user list [--json]\n"
    "gabion s3 user add NAME [--owner USER] [--path DIR] [--mode ro|rw]\n"
    "                   [--squash root|all] [--json]\n"
    "gabion s3 user show NAME [--json]\n"
    "gabion s3 user rotate NAME [--json]\n"
    "gabion s3 user remove NAME\n"
    "\n"
    "Manage the users of the S3 gateway, gabion-s3. A user is a client that has an\n"
    "access key. The client's restrictions and rate limits apply to its S3 requests\n"
    "as to its mounts, and gabion client remove revokes both. Changes reach all\n"
    "gateways within seconds.\n"
    "\n"
    "Commands:\n"
    "  list    list the users with their access keys and restrictions\n"
    "  add     give the client NAME a key pair, and print it. If there is no such\n"
    "          client, add one\n"
    "  show    print a user's access key and secret key\n"
    "  rotate  replace a user's key pair, and print the new one. The old one and its\n"
    "          presigned URLs stop working\n"
    "  remove  revoke a user's keys, and remove the client if s3 user add created it.\n"
    "          Its buckets stay; a new client of the same name does not own them\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Options of add:\n"
    "  --owner USER[:GROUP]\n"
    "                   owner of the user's files on a mount: numeric ids, or names\n"
    "                   on this machine (default: the owner of the client's own\n"
    "                   directory unless that is root, otherwise nobody)\n"
    "  --path DIR       restrict a new client to the buckets and keys at or below\n"
    "                   DIR, such as /buckets/www. DIR is created if it is missing\n"
    "  --mode ro|rw     allow read-only or read-write access (default: rw)\n"
    "  --squash root|all\n"
    "                   map the owner root, or any owner, to nobody (65534)\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples, with GABION_CLUSTER set:\n"
    "  export $(gabion s3 user add ann --owner 1000)\n"
    "  gabion s3 user add web --path /buckets/www --mode ro\n"
    "  gabion client limit web --ops 500 --bytes 20M\n";

static const char backup_page[] =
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

static const char disk_page[] =
    "gabion disk add DIR... [--metadata DIR] [--no-start] [--dir DIR]\n"
    "gabion disk replace ID|OLD [NEW] [--no-start] [--dir DIR]\n"
    "\n"
    "Change the disks of this machine, as root, while the cluster stays online. The\n"
    "machine must already have a node, whose identity the commands use. Mount the new\n"
    "disk first, and list it in /etc/fstab.\n"
    "\n"
    "Commands:\n"
    "  add      make a node for each empty directory, in the zone of this host and on\n"
    "           its next free port, and start it. The node with authority.pem must\n"
    "           be up. Data then moves to the disk, in proportion to its size\n"
    "  replace  restart the node ID, or the one whose data directory is OLD, on the\n"
    "           empty directory NEW, by default the same path. The cluster rebuilds\n"
    "           its data. Refused if the node is up and no disk may fail now\n"
    "\n"
    "Options:\n"
    METADATA_OPTION
    "                   (default: as for the machine's last node)\n"
    NO_START_OPTION
    "  --dir DIR        the directory of the nodes' files (default: /etc/gabion)\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion disk add /srv/disk5\n"
    "  gabion disk replace /srv/disk2 && gabion repair\n";

static const char node_page[] =
    "gabion node list [--json]\n"
    "gabion node add ADDRESS [--disks N] [--zone ZONE] [--weight W]\n"
    "gabion node token ID[-LAST] [--valid TIME]\n"
    "gabion node join TOKEN HOST... [--data DIR,...] [--metadata DIR] [--dir DIR]\n"
    "gabion node zone ID|HOST... ZONE [--json]\n"
    "gabion node weight ID W [--json]\n"
    "gabion node drain ID [--cancel] [--json]\n"
    "gabion node remove ID [--json]\n"
    "gabion node dead ID [--json]\n"
    "gabion node maintenance ID|HOST... [--for TIME | --cancel]\n"
    "\n"
    "Manage the storage nodes while the cluster stays online. Each disk is a node.\n"
    "Data moves in the background, and gabion rebalance waits for it. Nodes renew\n"
    "their certificates automatically, as long as one of them has authority.pem.\n"
    "\n"
    "Commands:\n"
    "  list    list the nodes with their usage and state: see gabion status --help\n"
    "  add     add a host's nodes to the cluster, and print how it joins, with a\n"
    "          token if authority.pem is at hand. See also gabion disk add\n"
    "  token   create a single-use token with which a machine joins as node ID, or as\n"
    "          the nodes ID to LAST. Using it invalidates their older tokens\n"
    "  join    set up this machine's nodes, or renew their certificates. HOST is the\n"
    "          node with authority.pem, usually node 1. It accepts joins on its port\n"
    "          plus 20000 (27700). The private keys never leave this machine\n"
    "  zone    put whole hosts into a zone, such as a rack: a name, a number, or none.\n"
    "          Blocks and replicas are spread over the zones, then over their hosts.\n"
    "          In a cluster on one host, it applies to single nodes\n"
    "  weight  set a node's proportion of the data: auto, which follows the size of\n"
    "          its disk; a size such as 4T; or a number, 100 for a typical disk\n"
    "  drain   move all data and metadata off a node, which keeps serving meanwhile.\n"
    "          Refused if the other nodes are too few or too full\n"
    "  remove  remove a node that is empty, or dead and replaced. Ids are not reused\n"
    "  dead    declare a down node dead now, instead of after `dead_after`\n"
    "          (gabion config). If it starts again, it rejoins the cluster\n"
    "  maintenance\n"
    "          do not declare these nodes, or all nodes of these hosts, dead while\n"
    "          they are down for a planned reboot, so that nothing is rebuilt\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION AUTHORITY_OPTION
    "  --disks N        add: this many nodes, on consecutive ports (default: 1)\n"
    "  --zone ZONE      add: their zone (default: that of their host, if it has one)\n"
    "  --weight W       add: their weight (default: auto)\n"
    "  --valid TIME     token: its lifetime (default: 1d)\n"
    "  --dir DIR        join: where to write the node's files (default: /etc/gabion)\n"
    "  --cancel         drain: stop draining, and move data back to the node.\n"
    "                   maintenance: end it now\n"
    "  --for TIME       maintenance: its time limit, at most 30d (default: 1h)\n"
    "\n"
    "Options of join:\n" DATA_OPTIONS
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion node add host4 --disks 4 --zone rack2\n"
    "  gabion node token 13-16 --authority /etc/gabion/authority.pem\n"
    "  gabion node zone host1 host2 rack1\n"
    "  gabion node drain 3 --cluster host1 && gabion node list --cluster host1\n";
/* clang-format on */

static const char *const pages[] = {
    [COMMAND_STATUS] = status_page,
    [COMMAND_TOP] = top_page,
    [COMMAND_MOUNTS_LIST] = mounts_page,
    [COMMAND_MOUNTS_EVICT] = mounts_page,
    [COMMAND_SHARDS_LIST] = shards_page,
    [COMMAND_SHARDS_GROW] = shards_page,
    [COMMAND_SHARDS_REBALANCE] = shards_page,
    [COMMAND_SHARDS_MOVE] = shards_page,
    [COMMAND_SHARDS_WAIT] = shards_page,
    [COMMAND_SHARDS_CANCEL] = shards_page,
    [COMMAND_CONFIG_GET] = config_page,
    [COMMAND_CONFIG_SET] = config_page,
    [COMMAND_DASHBOARD] = dashboard_page,
    [COMMAND_DF] = df_page,
    [COMMAND_FSCK] = fsck_page,
    [COMMAND_SCRUB] = scrub_page,
    [COMMAND_POLICY] = policy_page,
    [COMMAND_REPAIR] = repair_page,
    [COMMAND_REBALANCE] = repair_page,
    [COMMAND_BACKUP] = backup_page,
    [COMMAND_CLIENT_ADD] = client_page,
    [COMMAND_CLIENT_LIST] = client_page,
    [COMMAND_CLIENT_RENEW] = client_page,
    [COMMAND_CLIENT_LIMIT] = client_page,
    [COMMAND_CLIENT_REMOVE] = client_page,
    [COMMAND_S3_USER_ADD] = s3_page,
    [COMMAND_S3_USER_LIST] = s3_page,
    [COMMAND_S3_USER_SHOW] = s3_page,
    [COMMAND_S3_USER_ROTATE] = s3_page,
    [COMMAND_S3_USER_REMOVE] = s3_page,
    [COMMAND_CLUSTER_CREATE] = create_page,
    [COMMAND_CLUSTER_SPREAD] = create_page,
    [COMMAND_IDENTITY] = identity_page,
    [COMMAND_IDENTITY_LIST] = identity_page,
    [COMMAND_IDENTITY_ADD] = identity_page,
    [COMMAND_IDENTITY_REVOKE] = identity_page,
    [COMMAND_DISK_ADD] = disk_page,
    [COMMAND_DISK_REPLACE] = disk_page,
    [COMMAND_NODE_ADD] = node_page,
    [COMMAND_NODE_DEAD] = node_page,
    [COMMAND_NODE_DRAIN] = node_page,
    [COMMAND_NODE_MAINTENANCE] = node_page,
    [COMMAND_NODE_WEIGHT] = node_page,
    [COMMAND_NODE_REMOVE] = node_page,
    [COMMAND_NODE_LIST] = node_page,
    [COMMAND_NODE_TOKEN] = node_page,
    [COMMAND_NODE_JOIN] = node_page,
    [COMMAND_NODE_ZONE] = node_page,
};

const char *help_text(enum command help_topic)
{
    size_t index = (size_t)help_topic;

    return index < sizeof pages / sizeof pages[0] && pages[index] != NULL
               ? pages[index]
               : overview;
}
