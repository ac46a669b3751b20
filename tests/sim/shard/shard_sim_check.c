/* The witness: the order in which entries were committed, told by whichever
 * replica applies one first; all replicas must agree with it. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/checksum.h"
#include "storaged/meta/check/meta_check.h"
#include "tests/lib/cluster_oracle.h"
#include "tests/sim/shard/shard_sim_witness.h"

/* Tables are compared at multiples of this, and at the end. */
#define HASHED_STEP 32u

void *sim_grow(void *array, size_t n, size_t size)
{
    if ((n & (n - 1)) == 0) {
        array = sim_checked(reallocarray(array, n > 0 ? 2 * n : 1, size));
    }
    return array;
}

/* --------------------------------------------------------------------- tables
 */

static void mix(uint64_t *hash, const void *bytes, size_t size)
{
    const uint8_t *byte = bytes;

    for (size_t i = 0; i < size; i++) {
        *hash = (*hash ^ byte[i]) * 0x100000001b3u;
    }
}

static void mix_row(uint64_t *hash, sqlite3_stmt *row)
{
    for (int i = 0; i < sqlite3_column_count(row); i++) {
        int64_t value = sqlite3_column_int64(row, i);
        int type = sqlite3_column_type(row, i);

        mix(hash, &type, sizeof type);
        if (type == SQLITE_BLOB || type == SQLITE_TEXT) {
            mix(hash, sqlite3_column_blob(row, i),
                (size_t)sqlite3_column_bytes(row, i));
        } else {
            mix(hash, &value, sizeof value);
        }
    }
}

/* All rows that the writer sees. The counters are in memory until the
 * commit. */
static uint64_t hash_tables(struct meta_db *db)
{
    static const char *const queries[] = {
        "SELECT * FROM inode ORDER BY ino",
        "SELECT * FROM dentry ORDER BY parent, name",
        "SELECT * FROM symlink ORDER BY ino",
        "SELECT * FROM xattr ORDER BY ino, name",
        "SELECT * FROM extent ORDER BY ino, offset",
        "SELECT * FROM object ORDER BY session, serial",
        "SELECT * FROM refused ORDER BY session",
        "SELECT * FROM session ORDER BY id",
        "SELECT * FROM gone_session ORDER BY id",
        "SELECT * FROM result ORDER BY session, sequence",
        "SELECT * FROM orphan ORDER BY number",
        "SELECT * FROM txn ORDER BY number",
        "SELECT * FROM intent ORDER BY coordinator, number, part",
        "SELECT * FROM lock ORDER BY ino, name",
        "SELECT * FROM tombstone ORDER BY coordinator, number, part",
        "SELECT * FROM mark ORDER BY coordinator",
        "SELECT * FROM inode_extra ORDER BY ino", /* last: needs a migration */
    };
    size_t n = sizeof queries / sizeof queries[0] -
               (meta_db_feature_level(db) < FEATURE_LEVEL_WHOLE_FILES);
    uint64_t hash = 0xcbf29ce484222325u;

    if (result_table_flush(&db->results) != 0) {
        abort();
    }
    mix(&hash, &db->counters, sizeof db->counters);
    for (size_t i = 0; i < n; i++) {
        sqlite3_stmt *rows = NULL;

        if (sqlite3_prepare_v2(db->writer.handle, queries[i], -1, &rows,
                               NULL) != SQLITE_OK) {
            abort();
        }
        while (sqlite3_step(rows) == SQLITE_ROW) {
            mix_row(&hash, rows);
        }
        (void)sqlite3_finalize(rows);
        mix(&hash, &i, sizeof i);
    }
    return hash;
}

static void compare_tables(struct sim_replica *replica,
                           struct meta_db *db,
                           uint64_t index)
{
    struct sim_world *world = replica->node->world;
    struct witness_entry *entry =
        &world->checker->logs[replica->number].entries[index];
    uint64_t hash = hash_tables(db);

    if (!entry->is_hashed) {
        entry->is_hashed = true;
        entry->hash = hash;
    } else if (entry->hash != hash) {
        sim_violate(world,
                    "node %u has other tables than another replica had after "
                    "entry %" PRIu64,
                    replica->node->number, index);
    }
}

/* ------------------------------------------------------------------- applying
 */

static uint32_t checksum_of(const Gabion__Batch *batch)
{
    struct buf *data = sim_pack(&batch->base);
    uint32_t checksum = checksum_crc32c(data->data, data->size);

    buf_unref(data);
    return checksum;
}

/* Applied for the first time anywhere. */
static void witness(struct sim_world *world,
                    uint32_t shard,
                    const Gabion__Batch *batch,
                    const struct apply_results *results)
{
    struct sim_checker *checker = world->checker;
    struct witness_log *log = &checker->logs[shard];
    struct witness_entry *entry;

    log->entries = sim_grow(log->entries, log->n_entries, sizeof *entry);
    entry = &log->entries[log->n_entries++];
    *entry = (struct witness_entry){ .checksum = checksum_of(batch),
                                     .place = ++checker->place,
                                     .first = checker->n_results,
                                     .n_ops = batch->n_op,
                                     .is_of_new_leader =
                                         world->has_new_leader[shard] };
    world->has_new_leader[shard] = false;
    for (size_t i = 0; i < batch->n_op; i++) {
        struct model_result result;

        sim_judge(world, shard, batch->op[i], results->results[i], &result);
        checker->results =
            sim_grow(checker->results, checker->n_results, sizeof result);
        checker->results[checker->n_results++] = result;
    }
    world->result->n_entries += batch->n_op > 0;
    world->result->hash = (world->result->hash ^ entry->checksum) * 31;
}

/* A replica has applied an entry. */
static void check_applied(struct sim_replica *replica,
                          struct meta_db *db,
                          uint64_t index,
                          const Gabion__Batch *batch,
                          const struct apply_results *results)
{
    struct sim_world *world = replica->node->world;
    const struct sim_checker *checker = world->checker;
    const struct witness_log *log = &checker->logs[replica->number];
    const struct witness_entry *entry;

    if (index == log->n_entries) {
        witness(world, replica->number, batch, results);
    }
    if (index >= log->n_entries) {
        sim_violate(world, "node %u applies entry %" PRIu64 " before others",
                    replica->node->number, index);
        return;
    }
    entry = &log->entries[index];
    if (entry->checksum != checksum_of(batch) || entry->n_ops != results->n) {
        sim_violate(world,
                    "node %u applies another entry %" PRIu64 " than others",
                    replica->node->number, index);
        return;
    }
    for (size_t i = 0; i < results->n; i++) {
        const struct model_result *expected =
            &checker->results[entry->first + i];
        const Gabion__Op *op = batch->op[i];

        if (!sim_same_result(results->results[i], expected)) {
            sim_violate(world,
                        "node %u: op %" PRIu64 " of session %" PRIu64
                        " (%d) in entry %" PRIu64 " of shard %u gives %d, "
                        "expected %d",
                        replica->node->number, op->sequence, op->session,
                        (int)op->body_case, index, replica->number,
                        results->results[i]->error, expected->error);
        }
    }
    if (index % HASHED_STEP == 0) {
        compare_tables(replica, db, index);
    }
}

/* Planted bugs of the state machine, the same on all replicas. */
static void spoil(struct meta_db *db, const struct witness_entry *entry)
{
    unsigned plants = sim_world->options.plants;

    if ((plants & SIM_PLANT_NO_DEDUP) != 0) {
        result_table_discard(&db->results);
        (void)sqlite3_exec(db->writer.handle, "DELETE FROM result", NULL, NULL,
                           NULL);
    }
    if ((plants & SIM_PLANT_NO_TOMBSTONE) != 0) {
        (void)sqlite3_exec(db->writer.handle, "DELETE FROM tombstone", NULL,
                           NULL, NULL);
    }
    if ((plants & SIM_PLANT_LOST_CHANGES) != 0) {
        (void)sqlite3_exec(db->writer.handle, "DELETE FROM slot_change", NULL,
                           NULL, NULL);
    }
    for (size_t i = 0;
         (plants & SIM_PLANT_NO_FREEZE) != 0 && i < METADATA_SLOTS; i++) {
        if (db->slots.states[i] == META_SLOT_FROZEN) {
            db->slots.states[i] = META_SLOT_SERVED;
        }
    }
    while ((plants & SIM_PLANT_LOST_LOCKS) != 0 && entry->is_of_new_leader &&
           db->locks.n > 0) {
        struct meta_part_id holder = db->locks.locks[0].holder;

        if (meta_lock_release(db, &holder) != 0) {
            abort();
        }
    }
}

int __wrap_apply_entry(struct meta_db *db,
                       uint64_t index,
                       const Gabion__Batch *batch,
                       struct apply_results *ret_results);

int __wrap_apply_entry(struct meta_db *db,
                       uint64_t index,
                       const Gabion__Batch *batch,
                       struct apply_results *ret_results)
{
    struct sim_replica *replica = sim_replica_of_db(db);
    uint64_t before = meta_db_applied(db);
    int rc = __real_apply_entry(db, index, batch, ret_results);

    if (rc != 0 || index <= before) {
        return rc;
    }
    if (index != before + 1) {
        sim_violate(sim_world,
                    "node %u applies entry %" PRIu64 " after %" PRIu64,
                    replica->node->number, index, before);
    }
    check_applied(replica, db, index, batch, ret_results);
    if (!sim_is_over(sim_world)) {
        spoil(db, &sim_world->checker->logs[replica->number].entries[index]);
    }
    return 0;
}

struct model *sim_check_model(struct sim_world *world)
{
    return world->checker->model;
}

uint64_t sim_check_last(const struct sim_world *world, uint32_t shard)
{
    return world->checker->logs[shard].n_entries - 1;
}

/* ------------------------------------------------------------------- the end
 */

static void check_findings(struct sim_node *node,
                           int rc,
                           struct meta_findings *findings)
{
    if (rc != 0) {
        abort();
    }
    if (findings->n > 0) {
        sim_violate(node->world, "node %u: %s", node->number,
                    findings->texts[0]);
    }
    meta_findings_clear(findings);
}

void sim_check_end(struct sim_world *world)
{
    uint32_t n_shards = world->options.n_shards;
    struct meta_db *dbs[SIM_SHARDS_MAX];
    struct meta_findings findings;

    for (uint32_t i = 1; i <= world->options.n_nodes; i++) {
        struct sim_node *node = &world->node[i];

        for (uint32_t k = 0; k < n_shards; k++) {
            dbs[k] = node->replicas[k].shard->db;
            compare_tables(&node->replicas[k], dbs[k],
                           sim_check_last(world, k));
            check_findings(node, meta_check(dbs[k], NULL, NULL, &findings),
                           &findings);
        }
    }
    check_findings(&world->node[1], cluster_oracle(dbs, n_shards, &findings),
                   &findings);
    sim_check_tree(&world->node[1]);
    sim_check_loans(&world->node[1]);
}

void sim_check_init(struct sim_world *world)
{
    struct sim_checker *checker = sim_checked(calloc(1, sizeof *checker));

    world->checker = checker;
    checker->model = model_new(SIM_CREATED_NS, world->options.n_shards);
    sim_note_inode(checker, META_ROOT_INO);
    for (uint32_t i = 0; i < world->options.n_shards; i++) {
        struct witness_log *log = &checker->logs[i];

        log->entries = sim_grow(NULL, 0, sizeof *log->entries);
        log->entries[0] = (struct witness_entry){ .checksum = 0 };
        log->n_entries = 1;
    }
}

void sim_check_free(struct sim_world *world)
{
    struct sim_checker *checker = world->checker;

    model_free(checker->model);
    for (uint32_t i = 0; i < SIM_SHARDS_MAX; i++) {
        free(checker->logs[i].entries);
    }
    for (size_t i = 0; i < checker->n_sent; i++) {
        gabion__op__free_unpacked(checker->sent[i].op, NULL);
    }
    free(checker->results);
    free(checker->answers);
    free(checker->versions);
    free(checker->sessions);
    free(checker->sent);
    free(checker->txns);
    free(checker);
}
