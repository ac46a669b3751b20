#include "storaged/health/data_repair.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/local_dir.h"
#include "common/log.h"
#include "storaged/join/formation_file.h"
#include "storaged/join/metadata_lost.h"
#include "storaged/state/disk_probe.h"
#include "storaged/state/state_file.h"

#define FORMATION "formation"
#define MAP       "map"
#define JOINS     "joins"
#define RAFT_LOG  "meta/raft.db"

/* The intact files of this cluster that a directory holds. */
struct evidence {
    Gabion__Formation *formation; /* owned; may be NULL */
    Gabion__ClusterMap *map;      /* owned; may be NULL */
    bool has_log;
};

static void *load(int dir,
                  const char *name,
                  const ProtobufCMessageDescriptor *type)
{
    ProtobufCMessage *message = nullptr;

    return state_file_load(dir, name, type, &message, nullptr) == 0 ? message
                                                                    : nullptr;
}

static void evidence_close(struct evidence *evidence)
{
    gabion__formation__free_unpacked(evidence->formation, nullptr);
    gabion__cluster_map__free_unpacked(evidence->map, nullptr);
    *evidence = (struct evidence){ nullptr, nullptr, false };
}

/* A file of another cluster voids all evidence. */
static void evidence_init(struct evidence *evidence,
                          const char *path,
                          uint64_t cluster)
{
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    *evidence = (struct evidence){ nullptr, nullptr, false };
    if (dir < 0) {
        return;
    }
    evidence->formation = load(dir, FORMATION, &gabion__formation__descriptor);
    evidence->map = load(dir, MAP, &gabion__cluster_map__descriptor);
    evidence->has_log = faccessat(dir, RAFT_LOG, F_OK, 0) == 0;
    (void)close(dir);
    if ((evidence->formation != nullptr &&
         evidence->formation->cluster != cluster) ||
        (evidence->map != nullptr && evidence->map->id != cluster)) {
        evidence_close(evidence);
    }
}

/* The node among the initial members; NULL: it is none, or that is unknown. */
static const Gabion__Founder *find_founder(const struct evidence *evidence,
                                           uint32_t node)
{
    const Gabion__Formation *formation = evidence->formation;

    return formation != nullptr
               ? formation_find(formation->founder, formation->n_founder, node)
               : nullptr;
}

/* Whether the directory still is that initial member. The formation file has
 * `joins` before the superblock gets another incarnation (metadata_lost.c). */
static bool is_proven(const struct evidence *evidence,
                      const Gabion__Founder *founder)
{
    const Gabion__ClusterMap *map = evidence->map;

    if (founder == nullptr || evidence->formation->joins ||
        (evidence->formation->agreed && !evidence->has_log)) {
        return false;
    }
    for (size_t i = 0; map != nullptr && i < map->n_node; i++) {
        if (map->node[i]->id == founder->node) {
            return map->node[i]->incarnation == founder->incarnation;
        }
    }
    return true;
}

/* An entry that cannot be examined is assumed to exist. */
static bool exists(const char *dir, const char *name)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return access(path, F_OK) == 0 || (errno != ENOENT && errno != ENOTDIR);
}

/* Whether `name` is missing, or a directory in which nothing matches. */
static bool has_none(const char *dir, const char *name, const char *pattern)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    LOCAL_NAMES(names, path, pattern, alphasort);

    return names.n == 0 && (names.rc == 0 || names.rc == -ENOENT);
}

/* Whether the first start has ended before it had made all directories. Only
 * a link to another disk is made before `blocks`. */
static bool is_unfinished(const char *dir)
{
    char meta[PATH_MAX];
    struct stat status;

    (void)snprintf(meta, sizeof meta, "%s/meta", dir);
    return exists(dir, "superblock") &&
           (lstat(meta, &status) != 0 || S_ISLNK(status.st_mode)) &&
           has_none(dir, ".",
                    "!(superblock?(.tmp)|lock|blocks|meta|lost+"
                    "found|" DISK_PROBE_NAME ")") &&
           has_none(dir, "blocks/segments", "*");
}

/* Whether a node has initialized the directory but has never joined a cluster
 * with it. It then holds no metadata and no vote, so a new incarnation is safe.
 */
static bool has_never_joined(const char *dir)
{
    return ((exists(dir, "blocks/segments") && exists(dir, "meta")) ||
            is_unfinished(dir)) &&
           !exists(dir, RAFT_LOG) && !exists(dir, "founded") &&
           !exists(dir, FORMATION) && !exists(dir, MAP);
}

static int rebuild_superblock(const char *dir,
                              struct superblock_identity *identity,
                              const struct evidence *evidence,
                              struct superblock **ret_superblock,
                              struct errmsg *msg)
{
    const Gabion__Founder *founder = find_founder(evidence, identity->node);
    int rc;

    if (is_proven(evidence, founder)) {
        identity->incarnation = founder->incarnation;
        identity->started_ns = founder->started_ns;
    }
    rc = superblock_rebuild(dir, identity, ret_superblock, msg);
    if (rc == 0) {
        log_warn("the superblock was missing or damaged and has been rebuilt "
                 "dir=%s incarnation=%016" PRIx64 " new=%s",
                 dir, superblock_incarnation(*ret_superblock),
                 identity->incarnation == 0 ? "yes" : "no");
    }
    return rc;
}

static int remove_if_damaged(int dir,
                             const char *name,
                             const ProtobufCMessageDescriptor *type)
{
    ProtobufCMessage *message = nullptr;
    int rc = state_file_load(dir, name, type, &message, nullptr);

    if (rc == 0) {
        protobuf_c_message_free_unpacked(message, nullptr);
    }
    if (!state_file_is_damage(rc)) {
        return 0;
    }
    log_warn("deleting a damaged file of the data directory file=%s", name);
    return unlinkat(dir, name, 0) == 0 ? 0 : -errno;
}

/* If superblock and formation disagree on whether this is an initial member,
 * one of them is outdated. A directory never becomes one again. */
static int reconcile(struct superblock *superblock,
                     const struct evidence *evidence,
                     uint32_t node)
{
    const Gabion__Founder *founder = find_founder(evidence, node);
    int dir = superblock_directory(superblock);
    bool is_founder =
        founder != nullptr &&
        founder->incarnation == superblock_incarnation(superblock);

    if (evidence->formation == nullptr ||
        is_founder != (evidence->formation->joins != 0)) {
        return 0;
    }
    log_warn("an outdated file of the data directory is replaced file=%s",
             is_founder ? "superblock" : FORMATION);
    if (is_founder) {
        return superblock_renew(superblock);
    }
    if (evidence->formation->agreed) {
        return formation_file_leave(dir, nullptr);
    }
    return unlinkat(dir, FORMATION, 0) == 0 ? 0 : -errno;
}

static int repair_files(struct superblock *superblock,
                        const struct evidence *evidence,
                        uint32_t node)
{
    int dir = superblock_directory(superblock);
    int rc = remove_if_damaged(dir, FORMATION, &gabion__formation__descriptor);

    if (rc == 0) {
        rc = remove_if_damaged(dir, MAP, &gabion__cluster_map__descriptor);
    }
    /* The tokens that it lists are void once the cluster is formed. */
    if (rc == 0 && evidence->has_log) {
        rc = remove_if_damaged(dir, JOINS, &gabion__join_log__descriptor);
    }
    if (rc == 0 && metadata_lost_has_damaged_marker(superblock)) {
        rc = metadata_lost_write_marker(superblock, nullptr);
    }
    if (rc == 0) {
        rc = reconcile(superblock, evidence, node);
    }
    if (rc == 0 && evidence->map != nullptr) {
        rc = superblock_require_level(superblock, evidence->map->feature_level);
    }
    return rc;
}

int data_repair_open(const char *dir,
                     uint64_t cluster,
                     uint32_t node,
                     struct superblock **ret_superblock,
                     struct errmsg *msg)
{
    struct superblock_identity identity = { .cluster = cluster, .node = node };
    struct superblock *superblock = nullptr;
    struct errmsg why = { "" };
    struct evidence evidence;
    int rc = superblock_open(dir, cluster, node, &superblock, &why);

    evidence_init(&evidence, dir, cluster);
    if ((rc == -EBADMSG || rc == -ENOTEMPTY) &&
        (evidence.formation != nullptr || evidence.map != nullptr ||
         has_never_joined(dir))) {
        rc = rebuild_superblock(dir, &identity, &evidence, &superblock, &why);
    } else if (rc == -EBADMSG) {
        errmsg_set(
            &why,
            "%s/superblock: damaged, and no other file identifies the cluster: "
            "if all files are readable without this node, empty the directory "
            "to have the node rebuilt",
            dir);
    }
    if (rc == 0) {
        rc = repair_files(superblock, &evidence, node);
        errmsg_set(&why, "%s: cannot be repaired: %s", dir, err_text(rc));
    }
    evidence_close(&evidence);
    if (rc != 0) {
        errmsg_set(msg, "%s", why.text);
        superblock_close(superblock);
        return rc;
    }
    *ret_superblock = superblock;
    return 0;
}
