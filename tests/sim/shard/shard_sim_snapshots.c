/* Snapshots: a driver that stands for the leader of shard 0, and the check that
 * each published snapshot still shows the model as it was during its pause. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_txn.h"
#include "tests/sim/shard/shard_sim_witness.h"

#define ATTEMPTS_MAX 200u
#define PERIOD_MS    100u
#define POLL_MS      3u
#define PAUSE_MS     300u

struct snapshot {
    struct model_inode
        *inodes; /* owned, without bytes; NULL: failed or deleted */
    size_t n_inodes;
};

/* A shard's part in the current attempt. */
struct member {
    struct sim_replica *leader; /* borrowed */
    uint64_t life;              /* of its node */
    struct shard_read check;    /* of its leadership */
    struct shard_request request;
};

struct sim_snapshots {
    struct snapshot list[ATTEMPTS_MAX + 1]; /* by number */
    uint64_t number;                        /* of the latest attempt */
    struct member members[SIM_SHARDS_MAX];
    uint64_t paused_until; /* 0: no pause */
    unsigned n_pending;    /* callbacks */
    bool has_failed;
};

static void discard(struct snapshot *snapshot)
{
    free(snapshot->inodes);
    *snapshot = (struct snapshot){ 0 };
}

static void submit(struct shard *shard,
                   struct shard_request *request,
                   Gabion__HistoryAction action,
                   uint64_t number)
{
    Gabion__ShardSnapshot snapshot = GABION__SHARD_SNAPSHOT__INIT;
    Gabion__ChangeHistory body = GABION__CHANGE_HISTORY__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Op *ops = &op;

    snapshot.number = number;
    body.action = action;
    body.snapshot = &snapshot;
    op.body_case = GABION__OP__BODY_CHANGE_HISTORY;
    op.change_history = &body;
    request->ops = &ops;
    request->n_ops = 1;
    if (action == GABION__HISTORY_ACTION__HISTORY_BEGIN_EPOCH) {
        shard_resume_with(shard, request);
    } else {
        shard_submit(shard, request);
    }
    request->ops = NULL;
}

/* ------------------------------------------------------------------ taking */

static void end_call(int rc)
{
    struct sim_snapshots *all = sim_world->snapshots;

    all->n_pending--;
    if (rc != 0) {
        all->has_failed = true;
        discard(&all->list[all->number]);
    }
}

static void checked(struct shard_read *read, int rc)
{
    (void)read;
    end_call(rc);
}

static void submitted(struct shard_request *request)
{
    end_call(request->rc != 0 ? request->rc : -request->results[0]->error);
}

static void pause_all(struct sim_world *world)
{
    struct sim_snapshots *all = world->snapshots;

    for (uint32_t i = 0; i < world->options.n_shards; i++) {
        struct sim_replica *leader = sim_find_leader(world, i);

        if (leader == NULL || !sim_check_model(world)->shards[i].is_migrated) {
            return;
        }
        all->members[i] = (struct member){ .leader = leader,
                                           .life = leader->node->life,
                                           .check.ready = checked,
                                           .request.done = submitted };
    }
    all->number++;
    all->has_failed = false;
    all->paused_until = world->now + PAUSE_MS;
    all->n_pending = world->options.n_shards;
    for (uint32_t i = 0; i < world->options.n_shards; i++) {
        shard_pause(all->members[i].leader->shard, true);
        shard_read(all->members[i].leader->shard, &all->members[i].check);
    }
}

/* The member's shard, or NULL if its node has crashed since the pause began. */
static struct shard *shard_of(const struct member *member)
{
    const struct sim_node *node =
        member->leader != NULL ? member->leader->node : NULL;

    return node != NULL && node->is_up && node->life == member->life
               ? member->leader->shard
               : NULL;
}

/* Whether the shard has prepared a part that its coordinator has committed. */
static bool awaits_finish(const struct sim_snapshots *all, struct shard *shard)
{
    struct txn_records records = { 0 };
    struct meta_reader *reader;
    bool awaits;

    if (shard_reader_take(shard, &reader) != 0) {
        return true;
    }
    awaits = meta_read_txns(reader, &records) != 0;
    shard_reader_release(shard, reader);
    for (size_t i = 0; !awaits && i < records.n_intents; i++) {
        const struct txn_intent *part = &records.intents[i];
        const struct meta_txn *txn = meta_db_txn(
            all->members[part->coordinator].leader->shard->db, part->number);

        awaits = txn != NULL && txn->state == META_TXN_COMMITTED;
    }
    txn_records_close(&records);
    return awaits;
}

static bool is_quiet(const struct sim_world *world)
{
    const struct sim_snapshots *all = world->snapshots;
    bool waits = (world->options.plants & SIM_PLANT_NO_FINISH_WAIT) == 0;
    bool is = all->n_pending == 0 && !all->has_failed;

    for (uint32_t i = 0; is && i < world->options.n_shards; i++) {
        struct shard *shard = shard_of(&all->members[i]);

        is = shard != NULL && shard->db != NULL && shard_is_idle(shard);
    }
    for (uint32_t i = 0; is && waits && i < world->options.n_shards; i++) {
        is = !awaits_finish(all, shard_of(&all->members[i]));
    }
    return is;
}

static void begin_epochs(struct sim_world *world)
{
    struct sim_snapshots *all = world->snapshots;
    struct snapshot *snapshot = &all->list[all->number];
    const struct model *model = sim_check_model(world);

    snapshot->n_inodes = model_end(model);
    snapshot->inodes =
        sim_checked(calloc(snapshot->n_inodes, sizeof *snapshot->inodes));
    memcpy(snapshot->inodes, model->inodes,
           snapshot->n_inodes * sizeof *snapshot->inodes);
    all->paused_until = 0;
    all->n_pending = world->options.n_shards;
    for (uint32_t i = 0; i < world->options.n_shards; i++) {
        submit(shard_of(&all->members[i]), &all->members[i].request,
               GABION__HISTORY_ACTION__HISTORY_BEGIN_EPOCH, all->number);
    }
}

static void continue_pause(struct sim_world *world)
{
    struct sim_snapshots *all = world->snapshots;

    if (all->has_failed || world->now > all->paused_until) {
        all->paused_until = 0;
    }
    for (uint32_t i = 0; i < world->options.n_shards; i++) {
        struct shard *shard = shard_of(&all->members[i]);

        if (shard != NULL && all->paused_until == 0) {
            shard_pause(shard, false);
        } else if (shard != NULL) {
            shard_pass_finishes(shard);
        }
    }
}

/* ---------------------------------------------------------------- deleting */

static void tidied(struct shard_request *request)
{
    sim_world->snapshots->n_pending--;
    (void)request;
}

/* Have some shards drop a snapshot, and the others prune. */
static void tidy(struct sim_world *world)
{
    struct sim_snapshots *all = world->snapshots;
    uint64_t number = 1 + sim_below(world, all->number);

    if (number % 2 == 0) {
        discard(&all->list[number]);
    }
    for (uint32_t i = 0; i < world->options.n_shards; i++) {
        struct sim_replica *leader = sim_find_leader(world, i);
        bool drops = all->list[number].inodes == NULL && !sim_one_in(world, 4);

        if (leader != NULL) {
            all->n_pending++;
            all->members[i].request.done = tidied;
            submit(leader->shard, &all->members[i].request,
                   drops ? GABION__HISTORY_ACTION__HISTORY_DROP
                         : GABION__HISTORY_ACTION__HISTORY_PRUNE,
                   number);
        }
    }
}

void sim_snapshots_step(struct sim_world *world)
{
    const struct sim_snapshots *all = world->snapshots;

    if (all->paused_until != 0) {
        (is_quiet(world) ? begin_epochs : continue_pause)(world);
    } else if (world->is_calm || all->number == ATTEMPTS_MAX) {
        return;
    } else if (all->n_pending == 0) {
        (all->number == 0 || sim_one_in(world, 2) ? pause_all : tidy)(world);
    }
    sim_push(world, all->paused_until != 0 ? POLL_MS : PERIOD_MS,
             &(struct sim_event){ .kind = EV_SNAPSHOT });
}

/* ---------------------------------------------------------------- checking */

static bool has_entries(struct meta_reader *reader,
                        uint64_t number,
                        struct model_inode *inode)
{
    Gabion__ReadDirRequest request = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *reply = NULL;
    bool has;

    request.snapshot = number;
    request.ino = inode->attr.ino;
    request.limit = MODEL_ENTRIES_MAX;
    has = meta_read_dir(reader, &request, &reply) == 0 &&
          reply->n_entry == inode->n_entries;
    for (size_t i = 0; has && i < reply->n_entry; i++) {
        const struct model_entry *entry =
            model_entry(inode, &reply->entry[i]->name);

        has = entry != NULL && entry->ino == reply->entry[i]->ino;
    }
    gabion__read_dir_reply__free_unpacked(reply, NULL);
    return has;
}

static bool has_attr(struct meta_reader *reader,
                     uint64_t number,
                     Gabion__Attr expected)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply = NULL;
    bool has;

    request.snapshot = number;
    request.ino = expected.ino;
    has = meta_read_attr(reader, &request, &reply) == 0 &&
          reply->error == (expected.nlink > 0 ? 0 : ENOENT);
    if (has && expected.nlink > 0) {
        expected.atime_ns = reply->attr->mtime_ns;
        has = sim_shows(sim_world->checker, reply->attr, &expected);
    }
    gabion__attr_reply__free_unpacked(reply, NULL);
    return has;
}

static void check_inode(struct sim_node *node,
                        uint64_t number,
                        struct model_inode *inode)
{
    unsigned home =
        model_shard_of(sim_check_model(node->world), inode->attr.ino);
    struct shard *shard = node->replicas[home].shard;
    struct meta_reader *reader;

    if (shard_reader_take(shard, &reader) != 0) {
        abort();
    }
    if (!has_attr(reader, number, inode->attr) ||
        !has_entries(reader, number, inode)) {
        sim_violate(node->world,
                    "snapshot %" PRIu64 " does not show inode %" PRIx64
                    " as it was",
                    number, inode->attr.ino);
    }
    shard_reader_release(shard, reader);
}

void sim_snapshots_check(struct sim_world *world)
{
    const struct sim_snapshots *all = world->snapshots;

    for (uint64_t number = 1; number <= all->number; number++) {
        const struct snapshot *snapshot = &all->list[number];
        struct sim_node *node =
            &world->node[1 + number % world->options.n_nodes];

        world->result->n_epochs += snapshot->inodes != NULL;
        for (size_t i = 0; snapshot->inodes != NULL && i < snapshot->n_inodes;
             i++) {
            if (snapshot->inodes[i].attr.ino != 0) {
                check_inode(node, number, &snapshot->inodes[i]);
            }
        }
    }
}

void sim_snapshots_init(struct sim_world *world)
{
    world->snapshots = sim_checked(calloc(1, sizeof *world->snapshots));
    if (world->options.has_snapshots) {
        sim_push(world, PERIOD_MS, &(struct sim_event){ .kind = EV_SNAPSHOT });
    }
}

void sim_snapshots_free(struct sim_world *world)
{
    for (size_t i = 0; i <= ATTEMPTS_MAX; i++) {
        discard(&world->snapshots->list[i]);
    }
    free(world->snapshots);
}
