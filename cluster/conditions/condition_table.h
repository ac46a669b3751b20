/* Every condition of a cluster that is reported to its operator.
 *
 *   ROW(constant, name, severity, traits, text, advice)
 *
 * The name is in JSON and in metrics, and never changes. The text and the
 * advice are labels of a public metric, and hold for every case. A finding has
 * the particulars, and may have more specific advice. The traits are those of
 * condition.h.
 *
 * A new row needs a finder (finders.h) and a case in test_conditions.c. An
 * alert follows without a rule of its own. */
#pragma once

#define ADVICE_SPACE    "see gabion df, or add disks"
#define ADVICE_METADATA "free some space on the metadata disks"
#define ADVICE_QUOTA    "delete files, or raise the limit with gabion quota set"
#define ADVICE_RENEWAL  "check that a node with authority.pem is up"

/* clang-format off */
#define CONDITION_ROWS(ROW) \
    ROW(UNREACHABLE, "unreachable", CRITICAL, TRAIT_HEALTH | TRAIT_LOCAL, \
        "no node replies", "check that the nodes are running, and that this machine can reach them") \
    ROW(NODE_DOWN, "node_down", WARNING, TRAIT_HEALTH | TRAIT_ESCALATES, \
        "a node is down", "bring it back") \
    ROW(NODE_DEAD, "node_dead", INFO, TRAIT_HEALTH, \
        "a node is dead", "the data has been rebuilt. To regain the capacity, bring the node back or replace the disk") \
    ROW(NODE_MAINTENANCE, "node_maintenance", INFO, TRAIT_HEALTH, \
        "a node is down for maintenance", "bring it back in time, and stop no other node meanwhile") \
    ROW(NODE_NEW, "node_new", INFO, 0, \
        "a node has never started", "join the host to the cluster, and start its nodes") \
    ROW(NODE_DRAINED, "node_drained", INFO, 0, \
        "a node is drained", "a drained node can be removed") \
    ROW(PAIR_STOPPED, "pair_stopped", CRITICAL, TRAIT_HEALTH, \
        "one node of a pair waits for the other", "bring the other node back") \
    ROW(NO_QUORUM, "no_quorum", CRITICAL, TRAIT_HEALTH, \
        "metadata shards have no quorum", "bring their nodes back. Nothing is lost if they return with their disks") \
    ROW(NO_LEADER, "no_leader", CRITICAL, TRAIT_HEALTH | TRAIT_WRITES, \
        "metadata shards have no leader, so their files are unavailable", \
        "bring missing nodes back, and check the network between the nodes") \
    ROW(REPLICA_DOWN, "replica_down", INFO, TRAIT_HEALTH, \
        "a metadata replica is not in service", "replicas recover automatically. If this lasts, read the node's log") \
    ROW(SHARDS_UNBALANCED, "shards_unbalanced", WARNING, 0, \
        "the metadata is unbalanced", "run gabion shards rebalance") \
    \
    ROW(WRITES_LACK_NODES, "writes_lack_nodes", CRITICAL, TRAIT_HEALTH | TRAIT_WRITES, \
        "file data cannot be stored: too few nodes are up", "writes continue when enough nodes are back") \
    ROW(WRITES_LACK_SPACE, "writes_lack_space", CRITICAL, TRAIT_HEALTH | TRAIT_WRITES, \
        "file data cannot be stored for lack of space", ADVICE_SPACE) \
    ROW(METADATA_LACKS_SPACE, "metadata_lacks_space", CRITICAL, TRAIT_HEALTH | TRAIT_WRITES, \
        "files cannot be created or written for lack of space", ADVICE_METADATA) \
    ROW(WRITES_NARROW, "writes_narrow", WARNING, TRAIT_HEALTH | TRAIT_WRITES, \
        "file data is stored with a narrower code", "writes go on, and their data is converted later") \
    ROW(NARROW_DATA, "narrow_data", INFO, 0, \
        "data awaits conversion to the code of its policy", "the cluster converts it automatically") \
    \
    ROW(OBJECTS_LOST, "objects_lost", CRITICAL, 0, \
        "objects have lost too many blocks to be read", \
        "bring back any node that still has its disk. Otherwise restore the files that gabion fsck lists") \
    ROW(OBJECTS_ENDANGERED, "objects_endangered", CRITICAL, TRAIT_HEALTH, \
        "objects cannot lose another block", "bring the missing nodes back, and stop no other node") \
    ROW(OBJECTS_DEGRADED, "objects_degraded", WARNING, TRAIT_HEALTH, \
        "objects have reduced redundancy", "stop no other node until the repair has ended") \
    ROW(BLOCKS_UNCHECKED, "blocks_unchecked", INFO, TRAIT_HEALTH, \
        "the cluster is checking where its blocks are", \
        "this follows a start or change of a node, or a report of damage. Stop no other node until it has ended") \
    ROW(MASS_DELETION, "mass_deletion", CRITICAL, 0, \
        "the metadata has no record of many blocks, and may be lost", "see gabion scrub --help") \
    ROW(KEY_MISSING, "key_missing", WARNING, 0, \
        "a node lacks a data key", "copy the key file from another node or from your backup") \
    ROW(CODING_OUTDATED, "coding_outdated", WARNING, 0, \
        "the code of some files is weaker than their policy", "'gabion policy DIR POLICY -R' has them converted") \
    ROW(NO_REDUNDANCY, "no_redundancy", INFO, 0, \
        "some data has no redundancy", "one failed disk loses files. To choose another policy, see gabion policy --help") \
    ROW(DURABILITY_LOW, "durability_low", WARNING, 0, \
        "some data has fewer nines than min_nines", "see gabion durability") \
    ROW(NOT_SPREAD, "not_spread", WARNING, 0, \
        "blocks are not spread over the hosts, so one host may hold too many of them", "run 'gabion cluster spread'") \
    ROW(HOST_SPELLING, "host_spelling", WARNING, 0, \
        "one host gets blocks as if it were two", "spell the host the same way, or give its nodes one zone") \
    \
    ROW(DISK_FULL, "disk_full", CRITICAL, 0, "a disk is full", ADVICE_SPACE) \
    ROW(DISK_NEARLY_FULL, "disk_nearly_full", WARNING, 0, "a disk is nearly full", ADVICE_SPACE) \
    ROW(DISK_LOW, "disk_low", WARNING, 0, "a disk is low on space", ADVICE_SPACE) \
    ROW(METADATA_DISK_FULL, "metadata_disk_full", CRITICAL, 0, "a metadata disk is full", ADVICE_METADATA) \
    ROW(METADATA_DISK_NEARLY_FULL, "metadata_disk_nearly_full", WARNING, 0, \
        "a metadata disk is nearly full", ADVICE_METADATA) \
    ROW(METADATA_DISK_LOW, "metadata_disk_low", WARNING, 0, "a metadata disk is low on space", ADVICE_METADATA) \
    ROW(FILLING_UP, "filling_up", WARNING, TRAIT_LOCAL, "the cluster will soon be full", ADVICE_SPACE) \
    ROW(SPACE_KEPT, "space_kept", WARNING, 0, \
        "space is low, and snapshots and the trash may keep more than is free", "gabion df shows what deleting them frees") \
    ROW(SPACE_KEPT_FOR_BACKUP, "space_kept_for_backup", WARNING, 0, \
        "deleted data is kept for a backup", "gabion df shows how much, and gabion backup --release frees it") \
    ROW(BOTTLENECK, "bottleneck", WARNING, 0, \
        "one disk limits the capacity", "give it a larger disk, or add disks or hosts") \
    ROW(QUOTA_BYTES, "quota_bytes", WARNING, TRAIT_LISTED, "a quota of bytes is nearly used up", ADVICE_QUOTA) \
    ROW(QUOTA_FILES, "quota_files", WARNING, TRAIT_LISTED, "a quota of files is nearly used up", ADVICE_QUOTA) \
    \
    ROW(CLASS_LACKS_NODES, "class_lacks_nodes", WARNING, 0, \
        "a class of disks lacks nodes for its policies", "replace or add such disks") \
    ROW(CLASS_LACKS_DOMAINS, "class_lacks_domains", WARNING, 0, \
        "a class of disks has too few failure domains", "add such disks to another host or zone") \
    ROW(CLASS_SPILLING, "class_spilling", WARNING, 0, \
        "new data of a hot tier spills to the cold tier", "bring the disks of its class back, or add such disks") \
    ROW(CLASS_NEARLY_FULL, "class_nearly_full", WARNING, 0, \
        "a class of disks is nearly full", "see gabion df, or add disks of that class") \
    ROW(CLASS_AT_RISK, "class_at_risk", WARNING, TRAIT_HEALTH, \
        "no further node of a class of disks may fail", "bring its nodes back, or replace their disks") \
    \
    ROW(DISK_FAILING, "disk_failing", WARNING, 0, "errors accumulate on a disk", "replace it") \
    ROW(DISK_UNSTABLE, "disk_unstable", WARNING, 0, \
        "a disk keeps failing and coming back", "check its cable and its power, or replace it") \
    ROW(DISK_ERRORS, "disk_errors", INFO, 0, \
        "damage has been found on a disk", "it is repaired automatically. Replace the disk if the damage recurs") \
    ROW(SLOW_DISK, "slow_disk", WARNING, 0, "a node has a slow disk", "check it with smartctl and dmesg, or replace it") \
    ROW(SLOW_LINK, "slow_link", WARNING, 0, \
        "a node has a slow network link", "check its speed, the cable and the switch port") \
    ROW(LINK_FAULTY, "link_faulty", WARNING, 0, "a network link is faulty", "check firewalls, cables and the MTU") \
    ROW(CONF_IGNORED, "conf_ignored", WARNING, 0, \
        "an edit of cluster.conf has no effect", "make the change with a command, or undo the edit") \
    ROW(KEYS_EXPOSED, "keys_exposed", WARNING, TRAIT_LOCAL, \
        "the server's keys need attention", "see the log of gabion server") \
    \
    ROW(SCHEDULE_MISSED, "schedule_missed", WARNING, 0, \
        "a schedule has missed its latest snapshot", "see gabion snapshot schedule") \
    ROW(MIRROR_LATE, "mirror_late", WARNING, 0, "the recovery point of a mirror is too old", "see gabion mirror status") \
    ROW(MIRROR_HOLD, "mirror_hold", WARNING, TRAIT_LISTED, \
        "a mirror that has stopped pulling holds a snapshot", "if that mirror is gone, run gabion snapshot release") \
    ROW(BACKUP_FAILED, "backup_failed", WARNING, TRAIT_LISTED | TRAIT_BACKUP, \
        "the last backup of a directory, or its verification, has failed", "remove the cause, and run it again") \
    ROW(BACKUP_LATE, "backup_late", WARNING, TRAIT_LISTED | TRAIT_BACKUP, \
        "a directory has no recent backup", "run gabion send --to, or add --forget to retire the location") \
    ROW(BACKUP_UNVERIFIED, "backup_unverified", WARNING, TRAIT_LISTED | TRAIT_BACKUP, \
        "the backups of a directory have not been verified for too long", "run gabion verify") \
    ROW(BACKUP_IN_CLUSTER, "backup_in_cluster", WARNING, TRAIT_LISTED | TRAIT_BACKUP, \
        "backups are stored in the cluster that they protect", "send them to another location") \
    \
    ROW(NO_AGREED_TIME, "no_agreed_time", WARNING, 0, \
        "no majority of the hosts agree on the time, so nothing expires", "start the nodes that are down, and check NTP") \
    ROW(CLOCK_SKEW, "clock_skew", WARNING, 0, "a clock is wrong", "check NTP") \
    ROW(EXPIRY_BEHIND, "expiry_behind", INFO, 0, \
        "expiry is behind the date", "it catches up after a day of running time, or with 'gabion cluster confirm-time'") \
    ROW(EXPIRY_FAR_BEHIND, "expiry_far_behind", WARNING, 0, "expiry is over a week behind the date", \
        "correct a wrong date within a day, or accept a right one with 'gabion cluster confirm-time'") \
    ROW(CERTIFICATE_EXPIRING, "certificate_expiring", WARNING, 0, \
        "the certificate of a node or gateway expires soon", ADVICE_RENEWAL) \
    ROW(RENEWAL_FAILING, "renewal_failing", WARNING, 0, "a certificate cannot be renewed", ADVICE_RENEWAL) \
    ROW(CALLER_EXPIRING, "caller_expiring", WARNING, 0, \
        "the certificate of a client or administrator expires soon", "replace it with gabion client renew or gabion identity") \
    ROW(AUTHORITY_EXPIRING, "authority_expiring", WARNING, 0, \
        "the certificate authority expires soon", "all connections fail from then on: see security.md in the manual")
/* clang-format on */
