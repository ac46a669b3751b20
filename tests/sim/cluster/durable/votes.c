/* Compares what Raft's replicas claim with the log that their node would load
 * after a power cut: the kept rows of raft.db, and then the kept records of its
 * redo log. storaged/sql/redo_log.h and storaged/raft/log/raft_log_turn.c
 * describe those. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/durable/kept_db.h"
#include "tests/sim/cluster/durable/promises.h"
#include "tests/sim/cluster/durable/rules.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned GROUPS_MAX = 128;
constexpr unsigned RECORD_HEADER = 16;
constexpr unsigned RECORD_MAX = 128u << 10;
constexpr unsigned ENTRY_HEADER = 32;

struct voter {
    struct vnode *file; /* borrowed: raft.db */
    struct vnode *link; /* borrowed: its directory, or a symbolic link to it */
    uint64_t n_changes; /* of the database, when its rows were read */
    uint64_t salt;      /* of the redo log */
    uint32_t offset;    /* of its next record */

    /* A replica that has been removed stays until it has a successor. */
    struct replica_state kept[GROUPS_MAX];
};

static struct vnode *find(const char *path)
{
    struct place place;

    return vnode_resolve(files_root(process_self()->machine), path, false,
                         &place) == 0
               ? place.vnode
               : nullptr;
}

struct voter *promise_open_log(const char *path)
{
    struct voter *voter = sim_alloc(sizeof *voter);
    char *dir = sim_format("%.*s", (int)(strrchr(path, '/') - path), path);

    voter->file = find(path);
    voter->link = find(dir);
    free(dir);
    return voter;
}

static void read_rows(struct voter *voter, const struct kept_db *db)
{
    static const char query[] =
        "SELECT grp, id, term, vote,"
        " max(ifnull((SELECT max(idx) FROM entry WHERE grp = r.grp), 0),"
        "     ifnull((SELECT idx FROM snapshot WHERE grp = r.grp), 0)),"
        " (SELECT value FROM meta WHERE key = 'redo_salt') FROM replica r";
    sqlite3 *handle = kept_db_open(db);
    sqlite3_stmt *rows = nullptr;

    voter->n_changes = db->n_changes;
    voter->salt = voter->offset = 0;
    (void)sqlite3_prepare_v2(handle, query, -1, &rows, nullptr);
    while (sqlite3_step(rows) == SQLITE_ROW) {
        unsigned shard = sqlite3_column_int(rows, 0);

        assert(shard < GROUPS_MAX);
        voter->kept[shard] = (struct replica_state){
            sqlite3_column_int64(rows, 1), sqlite3_column_int64(rows, 2),
            sqlite3_column_int64(rows, 3), sqlite3_column_int64(rows, 4)
        };
        voter->salt = sqlite3_column_int64(rows, 5);
    }
    (void)sqlite3_finalize(rows);
    (void)sqlite3_close(handle);
}

/* Returns false at the end of the redo log. */
static bool read_record(struct voter *voter, const struct vnode *redo)
{
    static uint8_t record[RECORD_MAX];
    size_t size;

    kept_read(redo, record, RECORD_HEADER, voter->offset);
    size = RECORD_HEADER + (size_t)little32(record + 4);
    if (little64(record + 8) != voter->salt || size > RECORD_MAX) {
        return false;
    }
    kept_read(redo, record, size, voter->offset);
    if (~crc32_iscsi(record + 4, (int)size - 4, ~voter->offset) !=
        little32(record)) {
        return false;
    }
    for (size_t at = RECORD_HEADER; at < size;
         at += ENTRY_HEADER + little64(record + at + 24)) {
        uint32_t shard = little32(record + at + 16);

        assert(shard < GROUPS_MAX);
        voter->kept[shard].last_index = little64(record + at);
    }
    voter->offset += (uint32_t)roundup(size, SECTOR_SIZE);
    return true;
}

static void read_log(struct voter *voter)
{
    const struct vnode *redo = file_beside(voter->file, 0, "-redo");
    const struct kept_db *db = kept_db_of(voter->file);

    if (!kept_has_name(voter->file) || !kept_has_name(voter->link)) {
        return;
    }
    if (db->n_changes != voter->n_changes) {
        read_rows(voter, db);
    }
    if (voter->salt != 0 && redo != nullptr && kept_has_name(redo)) {
        while (read_record(voter, redo)) {
        }
    }
}

/* A later term replaces the vote, and may replace entries. */
static bool covers(const struct replica_state *kept,
                   const struct replica_state *claim)
{
    return kept->id == claim->id &&
           (kept->term > claim->term ||
            (kept->term == claim->term &&
             kept->last_index >= claim->last_index &&
             (claim->vote == 0 || claim->vote == kept->vote)));
}

/* Whether the simulation has taken the log away under the running node. */
static bool is_gone(const struct voter *voter)
{
    return voter->file == nullptr || voter->file->n_links == 0;
}

void promise_state(struct voter *voter,
                   uint32_t shard,
                   struct replica_state claim)
{
    const struct replica_state *kept = &voter->kept[shard];

    assert(shard < GROUPS_MAX);
    if (covers(kept, &claim) || is_gone(voter)) {
        return;
    }
    report_count("durable.raft");
    read_log(voter);
    if (!covers(kept, &claim) && !kept_db_was_damaged(voter->file)) {
        sim_fail("not durable: Raft message",
                 "replica %" PRIx64 " of shard %u claims term %" PRIu64
                 ", vote %" PRIx64 " and entry %" PRIu64
                 ", but %s keeps %" PRIx64 ", %" PRIu64 ", %" PRIx64
                 " and %" PRIu64,
                 claim.id, shard, claim.term, claim.vote, claim.last_index,
                 vnode_path(voter->file), kept->id, kept->term, kept->vote,
                 kept->last_index);
    }
}

void promise_applied(const struct voter *voter, uint32_t shard, uint64_t index)
{
    char name[NAME_MAX];
    const struct entry *entry;
    int64_t applied = -1;

    (void)snprintf(name, sizeof name, "shard-%u.db", shard);
    entry = is_gone(voter) ? nullptr : vnode_entry(voter->file->parent, name);
    if (entry == nullptr || kept_db_was_damaged(entry->vnode) ||
        kept_db_has_failed(entry->vnode)) {
        return; /* the replica is being removed, or may need a new copy */
    }
    report_count("durable.snapshots");
    if (kept_has_version(voter->file->parent, entry->version)) {
        applied = kept_db_number(kept_db_of(entry->vnode),
                                 "SELECT applied FROM counter");
    }
    if (applied < (int64_t)index) {
        sim_fail("not durable: Raft snapshot",
                 "the log gives up entry %" PRIu64
                 ", but %s keeps only %" PRId64,
                 index, vnode_path(entry->vnode), applied);
    }
}
