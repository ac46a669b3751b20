/* Moves of slots: a planner that stands for the leader of shard 0, maps that
 * reach nodes and clients late, and what the checker concludes from the steps.
 *
 * Only the first slot of each shard has inodes. Those of all shards but shard 0
 * move, so a shard may have all of them, or none like a new one. */
#include <inttypes.h>

#include "cluster/meta/ino.h"
#include "tests/sim/shard/shard_sim_ops.h"
#include "tests/sim/shard/shard_sim_witness.h"

#define PLAN_MS 50u

static unsigned slots_per_shard(struct sim_world *world)
{
    return model_slots(sim_check_model(world));
}

uint32_t sim_map_shard(struct sim_world *world,
                       const struct sim_map *map,
                       uint64_t ino)
{
    return map->shards[ino_slot(ino) / slots_per_shard(world)];
}

uint64_t sim_take_ino(struct sim_client *client, unsigned slot)
{
    struct sim_seat *seat =
        &client->seats[sim_shard_of(client->world, ino_make(slot, 0))];

    return seat->next_ino < seat->last_ino
               ? ino_make(slot, ino_sequence(seat->next_ino++))
               : 0;
}

unsigned sim_random_slot(struct sim_world *world)
{
    return (unsigned)sim_below(world, world->options.n_shards) *
           slots_per_shard(world);
}

/* ----------------------------------------------------------------- planner */

static void plan_move(struct sim_world *world)
{
    struct sim_map *map = &world->map;
    uint32_t n = world->options.n_shards;
    uint32_t first = 1 + (uint32_t)sim_below(world, n - 1);

    map->from = map->shards[first];
    map->move = (struct txn_move){
        .number = map->version + 1,
        .to = (map->from + 1 + (uint32_t)sim_below(world, n - 1)) % n
    };
    for (uint32_t i = 1; i < n; i++) {
        if (i == first ||
            (map->shards[i] == map->from && sim_one_in(world, 2))) {
            slot_set_add(&map->move.slots, i * slots_per_shard(world));
        }
    }
    sim_tell(world, "move %" PRIu64 ": from shard %u to shard %u",
             map->move.number, map->from, map->move.to);
}

/* As the planner does it, by asking any replica of the target. */
static void end_move(struct sim_world *world)
{
    struct sim_map *map = &world->map;
    const struct sim_node *node =
        &world->node[1 + sim_below(world, world->options.n_nodes)];
    const struct meta_db *db =
        node->is_up ? node->replicas[map->move.to].shard->db : NULL;

    if (db == NULL || db->moved < map->move.number) {
        return;
    }
    for (uint32_t i = 0; i < world->options.n_shards; i++) {
        if (slot_set_has(&map->move.slots, i * slots_per_shard(world))) {
            map->shards[i] = map->move.to;
        }
    }
    map->version = map->move.number;
    map->move.number = 0;
    world->result->n_moves++;
}

/* Like a mount, the client drops the inode numbers that it has reserved. */
static void update_client(struct sim_client *client, const struct sim_map *map)
{
    for (uint32_t i = 0; i < SIM_SHARDS_MAX; i++) {
        if (client->map.shards[i] != map->shards[i]) {
            client->seats[map->shards[i]].last_ino = 0;
        }
    }
    client->map = *map;
}

void sim_moves_plan(struct sim_world *world)
{
    sim_push(world, PLAN_MS, &(struct sim_event){ .kind = EV_PLAN });
    if (world->map.move.number != 0) {
        end_move(world);
    } else if (!world->is_calm && sim_one_in(world, 4)) {
        plan_move(world);
    }
    for (uint32_t i = 1; i <= world->options.n_nodes; i++) {
        if (sim_one_in(world, 4)) {
            world->node[i].map = world->map;
        }
    }
    for (uint32_t i = 0; i < SIM_CLIENTS; i++) {
        if (sim_one_in(world, 4)) {
            update_client(&world->clients[i], &world->map);
        }
    }
}

void sim_moves_init(struct sim_world *world)
{
    for (uint32_t i = 0; i < SIM_SHARDS_MAX; i++) {
        world->map.shards[i] = i;
    }
    for (uint32_t i = 1; i <= SIM_NODES; i++) {
        world->node[i].map = world->map;
    }
    if (world->options.has_moves) {
        sim_push(world, PLAN_MS, &(struct sim_event){ .kind = EV_PLAN });
    }
}

/* ----------------------------------------------------------------- checker */

/* The target now has the sessions that the source had, unless it has closed
 * them, and reserves no inode number that the source has reserved. */
static void take_last_chunk(struct sim_checker *checker,
                            const Gabion__MoveSlots *op)
{
    const struct model_shard *from = &checker->model->shards[op->move->from];
    struct model_shard *to = &checker->model->shards[op->move->to];

    if (to->next_sequence < from->next_sequence) {
        to->next_sequence = from->next_sequence;
    }
    for (size_t i = 0; i < op->chunk->n_session; i++) {
        sim_adopt_session(checker, op->move->to, op->chunk->session[i]);
    }
}

/* The first chunk with the next number counts, up to the last one. */
static void take_chunk(struct sim_checker *checker, const Gabion__MoveSlots *op)
{
    struct witness_move *move = &checker->move;

    if (move->number < op->move->number) {
        *move = (struct witness_move){ .number = op->move->number };
    } else if (op->chunk != NULL && !move->is_complete &&
               op->chunk->next->n_chunks == move->n_chunks + 1) {
        move->n_chunks++;
        move->is_complete = op->chunk->is_last;
        sim_world->result->n_replays +=
            op->chunk->n_row > 0 && op->chunk->row[0]->is_removal;
        if (move->is_complete) {
            take_last_chunk(checker, op);
        }
    }
}

void sim_judge_move(struct sim_world *world, const Gabion__MoveSlots *op)
{
    struct model *model = world->checker->model;
    const struct slot_set slots = meta_slots_of(op->move);

    if (op->action == GABION__SLOT_ACTION__SLOTS_IMPORT) {
        take_chunk(world->checker, op);
    }
    for (uint32_t i = 0; i < model->n_shards; i++) {
        if (!slot_set_has(&slots, i * model_slots(model))) {
            continue;
        }
        if (op->action == GABION__SLOT_ACTION__SLOTS_ACTIVATE) {
            model->servers[i] = op->move->to;
        } else if (op->action == GABION__SLOT_ACTION__SLOTS_RELEASE &&
                   model->servers[i] == op->move->from) {
            sim_violate(world, "shard %u releases slots that no other serves",
                        op->move->from);
        }
    }
}

/* Check that the owner has lent the borrowed object in the row. */
static void check_loan(struct sim_node *node, uint32_t shard, sqlite3_stmt *row)
{
    const struct object_id id = { (uint64_t)sqlite3_column_int64(row, 0),
                                  (uint64_t)sqlite3_column_int64(row, 1) };
    struct meta_db *owner = node->replicas[object_id_shard(&id)].shard->db;
    char *query = sim_checked(sqlite3_mprintf(
        "SELECT count(*) FROM loan WHERE session = %lld AND serial = %lld"
        " AND borrower = %u",
        (long long)id.session, (long long)id.serial, shard));
    int64_t n = 0;

    if (meta_sql_integer(&owner->writer, query, &n) != 0 || n != 1) {
        sim_violate(node->world, "shard %u uses an object without a loan",
                    shard);
    }
    node->world->result->n_loans++;
    sqlite3_free(query);
}

void sim_check_loans(struct sim_node *node)
{
    for (uint32_t i = 0; i < node->world->options.n_shards; i++) {
        sqlite3_stmt *rows = NULL;

        (void)sqlite3_prepare_v2(
            node->replicas[i].shard->db->writer.handle,
            "SELECT session, serial FROM object WHERE serial >> 56 <> ?1", -1,
            &rows, NULL);
        meta_sql_bind(sim_checked(rows), (int64_t[]){ i }, 1);
        while (meta_sql_row(rows) == 0) {
            check_loan(node, i, rows);
        }
        (void)sqlite3_finalize(rows);
    }
}
