#include "storaged/replicas/recover.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/map/id_list.h"
#include "common/fd_io.h"
#include "common/random.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/db/meta_restore.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/raft/log/raft_members.h"
#include "storaged/replicas/metadata_bootstrap.h"
#include "storaged/sql/page_scrub.h"

/* Far above any term that the other replicas can have reached. */
constexpr uint64_t TERM_LEAP = (uint64_t)1 << 20;

/* Below feature level 1 all counters advance by one amount, which the 41 bits
 * of inode numbers limit: a gap that exceeds what the lost end of a log has
 * used, and a random distance that sets this recovery apart from others. */
constexpr uint64_t LEAP_GAP = (uint64_t)1 << 32;
constexpr uint64_t LEAP_RANDOM = (uint64_t)1 << 36;

/* ------------------------------------------------------------------ markers */

static char *marker_path(const char *dir, uint32_t shard)
{
    char *path;

    return asprintf(&path, "%s/recovered-%" PRIu32, dir, shard) < 0 ? nullptr
                                                                    : path;
}

uint64_t recover_get(const char *dir, uint32_t shard)
{
    char *path = marker_path(dir, shard);
    char text[17];
    uint64_t id = path != nullptr && fd_read_file(path, text, sizeof text) == 16
                      ? strtoull(text, nullptr, 16)
                      : 0;

    free(path);
    return id;
}

void recover_done(const char *dir, uint32_t shard)
{
    char *path = marker_path(dir, shard);

    if (path != nullptr) {
        (void)unlink(path);
    }
    free(path);
}

/* Call this before the replica is renumbered. Until then the marker has no
 * effect. */
static int write_marker(const char *dir, uint32_t shard, uint64_t id)
{
    char *path = marker_path(dir, shard);
    char text[18];
    int rc = -ENOMEM;

    if (path != nullptr) {
        (void)snprintf(text, sizeof text, "%016" PRIx64 "\n", id);
        rc = fd_replace_file(AT_FDCWD, path, text, strlen(text));
    }
    free(path);
    return rc;
}

/* ------------------------------------------------------------- one replica */

static uint64_t last_index(const struct raft_saved *saved)
{
    return saved->n_entries > 0 ? saved->entries[saved->n_entries - 1].index
                                : saved->snapshot.index;
}

static uint64_t last_term(const struct raft_saved *saved)
{
    return saved->n_entries > 0 ? saved->entries[saved->n_entries - 1].term
                                : saved->snapshot.term;
}

/* The entry that makes `id` the only member. */
static int make_change(const struct recover *recover,
                       const struct raft_saved *saved,
                       uint64_t id,
                       struct log_entry *ret_entry)
{
    struct raft_members members = { .n = 1 };

    members.member[0] = (struct raft_member){ id, recover->node, MEMBER_VOTER };
    *ret_entry = (struct log_entry){ .index = last_index(saved) + 1,
                                     .term = saved->term + TERM_LEAP,
                                     .kind = ENTRY_CHANGE };
    return raft_members_encode(&members, &ret_entry->data);
}

/* The next entry, which advances the id counters, because lost entries may have
 * allocated ids. Even a lossless recovery does so, because the other replica
 * may have been recovered too. */
static int make_leap(const struct recover *recover,
                     const struct log_entry *change,
                     struct log_entry *ret_entry)
{
    Gabion__Leap leap = GABION__LEAP__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Op *ops = &op;
    Gabion__Batch batch = GABION__BATCH__INIT;

    leap.seed = random_id();
    leap.by = recover->is_lossless ? META_LEAP_SHORT
                                   : LEAP_GAP + leap.seed % LEAP_RANDOM;
    op.body_case = GABION__OP__BODY_LEAP;
    op.leap = &leap;
    batch.version = apply_version(&op);
    batch.n_op = 1;
    batch.op = &ops;
    *ret_entry = (struct log_entry){
        .index = change->index + 1,
        .term = change->term,
        .kind = ENTRY_OPS,
        .data = buf_new(gabion__batch__get_packed_size(&batch)),
    };
    if (ret_entry->data == nullptr) {
        return -ENOMEM;
    }
    (void)gabion__batch__pack(&batch, ret_entry->data->data);
    return 0;
}

static int write_entries(struct raft_log *log,
                         uint32_t shard,
                         uint64_t id,
                         const struct log_entry entries[2])
{
    struct raft_write write = { .serial = 1,
                                .entries = entries,
                                .n_entries = 2 };
    int rc = raft_log_begin(log);

    if (rc == 0) {
        rc = raft_log_renumber(log, shard, id, entries[0].term);
    }
    if (rc == 0) {
        rc = raft_log_write(log, shard, &write);
    }
    return rc == 0 ? raft_log_commit(log) : rc;
}

static int force(const struct recover *recover,
                 struct raft_log *log,
                 uint32_t shard,
                 const struct raft_saved *saved)
{
    struct log_entry entries[2] = { { .data = nullptr } };
    uint64_t id = random_id();
    int rc = make_change(recover, saved, id, &entries[0]);

    if (rc == 0) {
        rc = make_leap(recover, &entries[0], &entries[1]);
    }
    if (rc == 0) {
        rc = write_marker(recover->dir, shard, id);
    }
    if (rc == 0) {
        rc = write_entries(log, shard, id, entries);
    }
    buf_unref(entries[0].data);
    buf_unref(entries[1].data);
    return rc;
}

/* Parse the list's first number and advance `*list` to the next. Errors:
 * -EINVAL it does not start with a number */
static int parse_number(const char **list, uint32_t *ret_number)
{
    size_t length = strspn(*list, "0123456789");

    if (length == 0 || length > 9 ||
        ((*list)[length] != ',' && (*list)[length] != '\0')) {
        return -EINVAL;
    }
    *ret_number = (uint32_t)strtoul(*list, nullptr, 10);
    *list += length + ((*list)[length] == ',');
    return 0;
}

/* Whether the list, which is valid, includes the shard. */
static bool is_named(const char *list, uint32_t shard)
{
    uint32_t number;

    if (list == nullptr || strcmp(list, "all") == 0) {
        return list != nullptr;
    }
    while (parse_number(&list, &number) == 0) {
        if (number == shard) {
            return true;
        }
    }
    return false;
}

static int recover_shard(const struct recover *recover,
                         struct raft_log *log,
                         uint32_t shard,
                         struct errmsg *msg)
{
    struct raft_saved saved = { 0 };
    bool forces = is_named(recover->shards, shard);
    int rc = raft_log_load(log, shard, &saved, msg);

    if (rc != 0) {
        return rc;
    }
    (void)fprintf(recover->file,
                  "shard %-3" PRIu32 " replica %016" PRIx64
                  "  last term %" PRIu64 " index %" PRIu64,
                  shard, saved.replica, last_term(&saved), last_index(&saved));
    if (forces && last_index(&saved) == 0) {
        (void)fprintf(recover->file, ": empty, skipped");
    } else if (forces) {
        rc = force(recover, log, shard, &saved);
        (void)fprintf(recover->file,
                      rc == 0 ? ": now the only member" : ": failed");
    }
    (void)fprintf(recover->file, "\n");
    raft_saved_close(&saved);
    return rc;
}

/* -------------------------------------------------------------- entry point */

/* Errors: -EINVAL neither "all" nor numbers with commas between them; -ENOENT
 * one of them has no replica here */
static int check_list(const char *list,
                      const uint32_t *groups,
                      size_t n,
                      struct errmsg *msg)
{
    const char *rest = list;

    if (list == nullptr || strcmp(list, "all") == 0) {
        return 0;
    }
    do {
        uint32_t shard;

        if (parse_number(&rest, &shard) != 0) {
            errmsg_set(msg, "'%s' is neither 'all' nor a list like 0,3,7",
                       list);
            return -EINVAL;
        }
        if (!id_list_has32(groups, n, shard)) {
            errmsg_set(msg,
                       "this node has no replica of shard %" PRIu32
                       ": nothing has been changed",
                       shard);
            return -ENOENT;
        }
    } while (*rest != '\0');
    return 0;
}

int recover_run(const struct recover *recover, struct errmsg *msg)
{
    struct raft_log *log = nullptr;
    uint32_t *groups = nullptr;
    char *path = metadata_log_path(recover->dir);
    size_t n = 0;
    int rc = path == nullptr ? -ENOMEM
                             : raft_log_open(path, recover->cluster, &log, msg);

    if (rc == 0) {
        rc = raft_log_groups(log, &groups, &n);
    }
    if (rc == 0) {
        rc = check_list(recover->shards, groups, n, msg);
    }
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = recover_shard(recover, log, groups[i], msg);
    }
    free(groups);
    raft_log_close(log);
    free(path);
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "%s: %s", recover->dir, err_text(rc));
    }
    return rc;
}

/* -------------------------------------------------- recovery without a loss */

/* The newest membership in the log. Errors: -EBADMSG */
static int read_members(const struct raft_saved *saved,
                        struct raft_members *ret_members)
{
    for (size_t i = saved->n_entries; i > 0; i--) {
        const struct log_entry *entry = &saved->entries[i - 1];

        if (entry->kind == ENTRY_CHANGE) {
            return raft_members_decode(entry->data->data, entry->data->size,
                                       ret_members);
        }
    }
    *ret_members = saved->snapshot.members;
    return 0;
}

/* Whether the witness is a member that has no entry which `saved` lacks. A new
 * one may have yet to create its replica. */
static bool is_behind(struct raft_log *witness,
                      uint32_t shard,
                      const struct raft_saved *saved,
                      const struct raft_members *members)
{
    struct raft_saved other = { 0 };
    int rc =
        raft_log_load_outline(witness, shard, &other, &(struct errmsg){ "" });
    bool is = rc == 0 && raft_members_find(members, other.replica) != nullptr &&
              (last_term(&other) != last_term(saved)
                   ? last_term(&other) < last_term(saved)
                   : last_index(&other) <= last_index(saved));

    raft_saved_close(&other);
    return is || (rc == -ENOENT && raft_members_voters(members) < members->n);
}

/* The other member needs no vote of this replica to promote a third one, or to
 * remove this one once the map does not list it. */
static bool is_in_every_quorum(const struct raft_members *members,
                               uint64_t replica,
                               bool is_listed,
                               bool has_witness)
{
    const struct raft_member *self = raft_members_find(members, replica);

    return self != nullptr && self->role == MEMBER_VOTER &&
           members->n <= 2u + has_witness &&
           (is_listed || raft_members_voters(members) == 1);
}

/* The entries up to `index` have left the log, so only the database has them.
 * Errors: -ENODATA; those of meta_db_open() and page_scrub_run() */
static int check_database(const struct recover *recover,
                          const struct cluster_shard *shard,
                          uint64_t index,
                          struct errmsg *msg)
{
    const struct meta_shard_id id = { shard->id, shard->first_slot,
                                      shard->last_slot };
    char *path = metadata_database_path(recover->dir, shard->id);
    struct meta_db *db = nullptr;
    int rc;

    if (path == nullptr) {
        return -ENOMEM;
    }
    rc = meta_db_open(path, recover->cluster, &id, &db, msg);
    if (rc == 0) {
        rc = meta_db_applied(db) >= index ? page_scrub_run(path, UINT_MAX)
                                          : -ENODATA;
    }
    if (rc == -EBADMSG) {
        errmsg_set(msg, "%s is damaged", path);
    }
    meta_db_close(db);
    free(path);
    return rc;
}

/* Errors: -ENOENT there is no replica; -ENODATA; those of raft_log_load() and
 * check_database() */
static int check_replica(const struct recover *recover,
                         struct raft_log *log,
                         struct raft_log *witness,
                         const struct cluster_shard *shard,
                         struct errmsg *msg)
{
    struct raft_saved saved = { 0 };
    struct raft_members members;
    int rc = raft_log_load_outline(log, shard->id, &saved, msg);

    if (rc != 0) {
        return rc;
    }
    rc = read_members(&saved, &members);
    if (rc == 0 &&
        !is_in_every_quorum(
            &members, saved.replica,
            cluster_shard_replica_on(shard, recover->node) == saved.replica,
            recover->was_witnessed ||
                (witness != nullptr &&
                 is_behind(witness, shard->id, &saved, &members)))) {
        rc = -ENODATA;
    }
    if (rc == 0 && saved.snapshot.index > 0) {
        rc = check_database(recover, shard, saved.snapshot.index, msg);
    }
    raft_saved_close(&saved);
    return rc;
}

/* Opening would create a missing log, and hide its loss from the node. */
static int open_log(const char *dir,
                    uint64_t cluster,
                    struct raft_log **ret_log,
                    struct errmsg *msg)
{
    char *path = metadata_log_path(dir);
    int rc = path == nullptr ? -ENOMEM
             : access(path, F_OK) == 0
                 ? raft_log_open(path, cluster, ret_log, msg)
                 : -errno;

    free(path);
    return rc;
}

int recover_check_lossless(const struct recover *recover,
                           const struct cluster_map *map,
                           struct errmsg *msg)
{
    struct raft_log *witness = nullptr;
    struct raft_log *log = nullptr;
    int rc = open_log(recover->dir, recover->cluster, &log, msg);

    if (rc == 0 && recover->witness_dir != nullptr &&
        open_log(recover->witness_dir, recover->cluster, &witness,
                 &(struct errmsg){ "" }) != 0) {
        witness = nullptr;
    }
    for (size_t i = 0; i < map->n_shards && rc == 0; i++) {
        rc = check_replica(recover, log, witness, &map->shards[i], msg);
    }
    if (rc == -ENOENT || rc == -ENODATA) {
        errmsg_set(msg,
                   "node %" PRIu32 " lacks a complete copy of the metadata",
                   recover->node);
        rc = -ENODATA;
    }
    raft_log_close(witness);
    raft_log_close(log);
    return rc;
}
