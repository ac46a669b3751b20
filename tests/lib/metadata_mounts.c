#include "tests/lib/metadata_mounts.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <check.h>
#include <sqlite3.h>

#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/check/meta_check.h"

#define PATIENCE_MS 60000

void pause_ms(long ms)
{
    struct timespec pause = { .tv_sec = ms / 1000,
                              .tv_nsec = ms % 1000 * 1000000 };

    (void)nanosleep(&pause, NULL);
}

void start_world(struct metadata_world *world,
                 unsigned n_nodes,
                 unsigned n_shards)
{
    metadata_world_init(world, NULL, n_nodes, n_shards);
    for (uint32_t i = 1; i <= n_nodes; i++) {
        metadata_world_start(world, i);
    }
}

/* ------------------------------------------------------------------ mounts */

struct mount mount_open(struct metadata_world *world)
{
    struct mount mount = { .world = world, .sequence = 1 };
    struct op_box box;

    op_open(&box);
    ck_assert_int_eq(metadata_world_submit(world, 0, &box.op, &mount.session),
                     0);
    op_reserve(&box, mount.session, ++mount.sequence, 100000);
    ck_assert_int_eq(metadata_world_submit(world, 0, &box.op, &mount.next_ino),
                     0);
    return mount;
}

int mount_create(struct mount *mount, const char *name)
{
    struct op_box box;

    op_create(&box, mount->session, ++mount->sequence, name, mount->next_ino++);
    box.op.acked = mount->sequence - 1;
    return metadata_world_submit(mount->world, 0, &box.op, NULL);
}

int mount_rename(struct mount *mount, const char *name, const char *new_name)
{
    struct op_box box;
    Gabion__Rename body = GABION__RENAME__INIT;
    char copy[64];

    op_init(&box, mount->session, ++mount->sequence);
    box.op.acked = mount->sequence - 1;
    (void)snprintf(copy, sizeof copy, "%s", new_name);
    body.parent = body.new_parent = 1;
    body.name = op_set_name(&box, name);
    body.new_name = (ProtobufCBinaryData){ strlen(copy), (uint8_t *)copy };
    box.op.body_case = GABION__OP__BODY_RENAME;
    box.op.rename = &body;
    return metadata_world_submit(mount->world, 0, &box.op, NULL);
}

/* ----------------------------------------------------------------- databases
 */

static void add_row(sqlite3_str *text, sqlite3_stmt *row)
{
    for (int i = 0; i < sqlite3_column_count(row); i++) {
        const void *bytes = sqlite3_column_blob(row, i);
        int n = sqlite3_column_bytes(row, i);

        sqlite3_str_appendf(text, "%d:", n);
        if (n > 0) {
            sqlite3_str_append(text, bytes, n);
        }
    }
    sqlite3_str_append(text, "\n", 1);
}

static sqlite3 *open_database(const struct metadata_world *world,
                              uint32_t node,
                              uint32_t shard)
{
    char path[160];
    sqlite3 *db;

    (void)snprintf(path, sizeof path, "%s/node%u/shard-%u.db", world->dir, node,
                   shard);
    ck_assert_int_eq(sqlite3_open(path, &db), SQLITE_OK);
    (void)sqlite3_busy_timeout(db, 10000);
    return db;
}

/* Any read makes a running replica commit what it has deferred. */
static void flush_replica(struct metadata_world *world,
                          uint32_t node,
                          uint32_t shard)
{
    Gabion__ShardStatsRequest request = GABION__SHARD_STATS_REQUEST__INIT;
    ProtobufCMessage *reply;

    request.cluster = WORLD_CLUSTER;
    request.shard = shard;
    if (world->nodes[node].server != NULL &&
        metadata_world_call(world, node, &rpc_meta_shard_stats, &request.base,
                            &reply) == 0) {
        protobuf_c_message_free_unpacked(reply, NULL);
    }
}

int64_t query(struct metadata_world *world,
              uint32_t node,
              uint32_t shard,
              const char *sql)
{
    sqlite3 *db;
    sqlite3_stmt *row;
    int64_t value = 0;

    flush_replica(world, node, shard);
    db = open_database(world, node, shard);
    ck_assert_int_eq(sqlite3_prepare_v2(db, sql, -1, &row, NULL), SQLITE_OK);
    if (sqlite3_step(row) == SQLITE_ROW) {
        value = sqlite3_column_int64(row, 0);
    }
    (void)sqlite3_finalize(row);
    (void)sqlite3_close(db);
    return value;
}

/* All tables of a node's database, which is not open, but how far it has
 * applied: those that stop later have seen other leaders begin. sqlite3_free()
 * it. */
static char *dump(const struct metadata_world *world,
                  uint32_t node,
                  uint32_t shard)
{
    static const char *const tables[] = {
        "(SELECT next_sequence, next_session, next_orphan, n_inodes, n_objects"
        " FROM counter)",
        "inode",
        "dentry",
        "extent",
        "session",
        "result",
        "orphan",
        "object",
        "xattr",
        "symlink"
    };
    sqlite3 *db = open_database(world, node, shard);
    sqlite3_str *text = sqlite3_str_new(NULL);

    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        char *sql =
            sqlite3_mprintf("SELECT * FROM %s ORDER BY 1, 2", tables[i]);
        sqlite3_stmt *row;

        ck_assert_int_eq(sqlite3_prepare_v2(db, sql, -1, &row, NULL),
                         SQLITE_OK);
        while (sqlite3_step(row) == SQLITE_ROW) {
            add_row(text, row);
        }
        (void)sqlite3_finalize(row);
        sqlite3_free(sql);
    }
    (void)sqlite3_close(db);
    return sqlite3_str_finish(text);
}

uint64_t applied(struct metadata_world *world, uint32_t node, uint32_t shard)
{
    Gabion__ShardStatsRequest request = GABION__SHARD_STATS_REQUEST__INIT;
    ProtobufCMessage *message;
    const Gabion__ShardStatsReply *reply;
    uint64_t index = 0;

    request.cluster = WORLD_CLUSTER;
    request.shard = shard;
    if (metadata_world_call(world, node, &rpc_meta_shard_stats, &request.base,
                            &message) == 0) {
        reply = (const Gabion__ShardStatsReply *)message;
        index = reply->error == 0 ? reply->applied : 0;
        protobuf_c_message_free_unpacked(message, NULL);
    }
    return index;
}

static bool have_all_applied(struct metadata_world *world, uint32_t shard)
{
    uint64_t first = applied(world, 1, shard);

    for (uint32_t i = 2; i <= world->n_nodes; i++) {
        if (applied(world, i, shard) != first) {
            return false;
        }
    }
    return first > 0;
}

static void check_database(struct metadata_world *world, uint32_t shard)
{
    const struct cluster_shard *place = &world->map->shards[shard];
    struct meta_shard_id id = { shard, place->first_slot, place->last_slot };
    struct meta_findings findings = { 0 };
    struct meta_db *db;
    struct errmsg msg = { "" };
    char path[160];

    (void)snprintf(path, sizeof path, "%s/node1/shard-%u.db", world->dir,
                   shard);
    ck_assert_msg(meta_db_open(path, WORLD_CLUSTER, &id, &db, &msg) == 0, "%s",
                  msg.text);
    ck_assert_int_eq(meta_check(db, NULL, NULL, &findings), 0);
    ck_assert_uint_eq(findings.n, 0);
    meta_findings_clear(&findings);
    meta_db_close(db);
}

void check_replicas_are_equal(struct metadata_world *world, uint32_t shard)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    char *first;

    while (!have_all_applied(world, shard)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        pause_ms(10);
    }
    for (uint32_t i = 1; i <= world->n_nodes; i++) {
        metadata_world_stop(world, i);
    }
    first = dump(world, 1, shard);
    for (uint32_t i = 2; i <= world->n_nodes; i++) {
        char *other = dump(world, i, shard);

        ck_assert_str_eq(first, other);
        sqlite3_free(other);
    }
    sqlite3_free(first);
    check_database(world, shard);
}
