/* Clients: each has a few calls on their way at a time, asks again under the
 * same numbers until it is answered or gives up, and now and then begins
 * anew under another session. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "storaged/meta/query/meta_read.h"
#include "tests/sim/shard/shard_sim_ops.h"

#define OPS_MAX    3u /* of a call, with one shard */
#define INOS       24u
#define NOBODY     UINT64_MAX
#define REAPED_MAX 8u

/* ------------------------------------------------------------------- sending
 */

static void wait_before(struct sim_client *client,
                        const struct sim_call *call,
                        uint64_t delay)
{
    struct sim_event event = { .kind = EV_PATIENCE,
                               .a = client->number,
                               .b = call->number,
                               .c = call->n_tries };

    sim_push(client->world, delay, &event);
}

/* Of several that think so any: who has led may still be asked. */
static uint32_t believed_leader(struct sim_client *client, uint32_t shard)
{
    const struct sim_replica *leader = sim_find_leader(client->world, shard);

    return leader != NULL ? leader->node->number : client->seats[shard].leader;
}

static void send(struct sim_client *client, struct sim_call *call)
{
    struct sim_world *world = client->world;
    struct sim_event event = { .kind = EV_REQUEST,
                               .node = client->seats[call->shard].leader,
                               .data = call->data,
                               .a = client->number,
                               .b = call->number,
                               .c = call->kind };

    if (client->number == SIM_READER) {
        event.node = believed_leader(client, call->shard);
    }
    call->n_tries++;
    sim_send(world, 0, event.node, &event);
    wait_before(client, call, 40 + sim_below(world, 300));
}

static struct sim_call *find_call(struct sim_client *client, uint64_t number)
{
    for (size_t i = 0; i < SIM_CALLS; i++) {
        if (client->calls[i].number == number) {
            return &client->calls[i];
        }
    }
    return NULL;
}

static void end_call(struct sim_call *call)
{
    buf_unref(call->data);
    *call = (struct sim_call){ .number = 0 };
}

static struct sim_call *new_call(struct sim_client *client,
                                 uint32_t shard,
                                 enum sim_call_kind kind)
{
    struct sim_call *call = sim_checked(find_call(client, 0));

    *call = (struct sim_call){ .number = client->world->next_call++,
                               .shard = shard,
                               .kind = kind,
                               .floor = sim_check_floor(client->world) };
    client->world->n_calls += client->number != SIM_READER;
    return call;
}

/* The client waits for no result of the shard up to this. */
static uint64_t acked_of(const struct sim_client *client, uint32_t shard)
{
    uint64_t acked = client->seats[shard].sequence;

    for (size_t i = 0; i < SIM_CALLS; i++) {
        const struct sim_call *call = &client->calls[i];

        if (call->number != 0 && call->kind == SIM_SUBMIT &&
            call->shard == shard && call->session == client->session &&
            call->sequence <= acked && call->session != 0) {
            acked = call->sequence - 1;
        }
    }
    return acked;
}

static void submit(struct sim_client *client,
                   uint32_t shard,
                   struct sim_draft *drafts,
                   size_t n,
                   bool is_close)
{
    struct sim_world *world = client->world;
    Gabion__SubmitRequest request;
    Gabion__Op *ops[SIM_OPS];
    uint64_t acked = acked_of(client, shard);
    struct sim_call *call = new_call(client, shard, SIM_SUBMIT);

    gabion__submit_request__init(&request);
    request.cluster = SIM_CLUSTER;
    request.shard = shard;
    request.n_op = n;
    request.op = ops;
    for (size_t i = 0; i < n; i++) {
        ops[i] = &drafts[i].op;
        ops[i]->acked = acked;
        if (ops[i]->session != 0) {
            client->seats[shard].sequence = ops[i]->sequence;
        }
        if (ops[i]->body_case == GABION__OP__BODY_OPEN_SESSION) {
            (void)snprintf(drafts[i].host, sizeof drafts[i].host, "%" PRIu64,
                           call->number);
        }
    }
    call->session = ops[0]->session;
    call->sequence = ops[0]->sequence;
    call->n_ops = n;
    call->is_close = is_close;
    call->is_reservation = ops[0]->body_case == GABION__OP__BODY_RESERVE_INODES;
    call->version = client->map.version;
    call->data = sim_pack(&request.base);
    for (size_t i = 0; i < n; i++) {
        sim_check_sent(world, call, ops[i]);
    }
    send(client, call);
}

/* A session has its number from shard 0, and is told to the others. */
static void open_session(struct sim_client *client, uint32_t shard)
{
    struct sim_draft draft;

    sim_draft_init(client->world, &draft, client->session, 1);
    gabion__open_session__init(&draft.body.open);
    draft.body.open.host = draft.host;
    draft.op.body_case = GABION__OP__BODY_OPEN_SESSION;
    draft.op.open_session = &draft.body.open;
    client->seats[shard].is_opening = true;
    submit(client, shard, &draft, 1, false);
}

static void draft_next(struct sim_client *client,
                       uint32_t shard,
                       struct sim_draft *draft)
{
    sim_draft_init(client->world, draft, client->session,
                   client->seats[shard].sequence + 1);
}

static void reserve(struct sim_client *client, uint32_t shard)
{
    struct sim_draft draft;

    draft_next(client, shard, &draft);
    gabion__reserve_inodes__init(&draft.body.reserve);
    draft.body.reserve.count = INOS;
    draft.op.slots_version = client->map.version + 1;
    draft.op.body_case = GABION__OP__BODY_RESERVE_INODES;
    draft.op.reserve_inodes = &draft.body.reserve;
    client->seats[shard].is_opening = true;
    submit(client, shard, &draft, 1, false);
}

static void close_session(struct sim_client *client, uint32_t shard)
{
    struct sim_draft draft;

    draft_next(client, shard, &draft);
    gabion__close_session__init(&draft.body.close);
    draft.op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    draft.op.close_session = &draft.body.close;
    submit(client, shard, &draft, 1, true);
}

/* Ops go together when there is one shard only: what may be a transaction goes
 * alone. */
static void change(struct sim_client *client)
{
    struct sim_world *world = client->world;
    struct sim_draft drafts[OPS_MAX];
    size_t n = world->options.n_shards == 1 && sim_one_in(world, 6)
                   ? 1 + (size_t)sim_below(world, OPS_MAX)
                   : 1;
    uint32_t shard = 0;

    for (size_t i = 0; i < n; i++) {
        sim_draft_init(world, &drafts[i], client->session, 0);
        sim_draft_change(client, &drafts[i]);
        shard = sim_shard_for(world, &drafts[i].op);
        drafts[i].op.sequence = client->seats[shard].sequence + 1 + i;
    }
    if (client->seats[shard].is_open) {
        submit(client, shard, drafts, n, false);
    }
}

/* As a mount sends its deferred ops: those that state their inodes, to any
 * shard, and others of that shard between them. */
static void change_many(struct sim_client *client, uint32_t shard)
{
    struct sim_world *world = client->world;
    struct sim_draft drafts[SIM_OPS];
    size_t n = 0;

    for (size_t i = 0; i < SIM_OPS; i++) {
        struct sim_draft *draft = &drafts[n];

        sim_draft_init(world, draft, client->session,
                       client->seats[shard].sequence + 1 + n);
        if (sim_one_in(world, 4)) {
            sim_draft_change(client, draft);
            n += sim_shard_for(world, &draft->op) == shard;
        } else {
            n += sim_draft_stated(world, n > 0 ? &drafts[n - 1].op : NULL,
                                  draft);
        }
    }
    if (n > 0) {
        submit(client, shard, drafts, n, false);
    }
}

static struct buf *pack_look(struct sim_world *world, struct sim_call *call)
{
    Gabion__GetAttrRequest attr;
    Gabion__LookupRequest lookup;
    Gabion__ReadDirRequest dir;

    switch (call->kind) {
    case SIM_GET_ATTR:
        gabion__get_attr_request__init(&attr);
        attr.cluster = SIM_CLUSTER;
        attr.shard = call->shard;
        attr.ino = call->ino;
        return sim_pack(&attr.base);
    case SIM_LOOKUP:
        gabion__lookup_request__init(&lookup);
        lookup.cluster = SIM_CLUSTER;
        lookup.shard = call->shard;
        lookup.parent = call->ino;
        lookup.name = sim_random_name(world, call->name);
        return sim_pack(&lookup.base);
    default:
        gabion__read_dir_request__init(&dir);
        dir.cluster = SIM_CLUSTER;
        dir.shard = call->shard;
        dir.ino = call->ino;
        dir.limit = SIM_NAMES + 1;
        dir.plus = sim_one_in(world, 2);
        return sim_pack(&dir.base);
    }
}

static void look(struct sim_client *client)
{
    static const enum sim_call_kind kinds[] = { SIM_GET_ATTR, SIM_GET_ATTR,
                                                SIM_LOOKUP, SIM_LOOKUP,
                                                SIM_READ_DIR };
    struct sim_world *world = client->world;
    enum sim_call_kind kind =
        kinds[sim_below(world, sizeof kinds / sizeof kinds[0])];
    bool any = kind == SIM_GET_ATTR && sim_one_in(world, 2);
    uint64_t ino = sim_random_ino(world, any ? S_IFREG : S_IFDIR);
    struct sim_call *call = new_call(client, sim_shard_of(world, ino), kind);

    call->ino = ino;
    call->data = pack_look(world, call);
    send(client, call);
}

/* Whether the model has room for the inodes that would be reserved, and those
 * of requests that come late. */
static bool has_room(struct sim_world *world, uint32_t shard)
{
    const struct model *model = sim_check_model(world);

    return (model->shards[shard].next_sequence + 16 * INOS) * model->n_shards <
           MODEL_INODES_MAX;
}

static void act(struct sim_client *client)
{
    struct sim_world *world = client->world;
    uint32_t shard = (uint32_t)sim_below(world, world->options.n_shards);
    struct sim_seat *seat = &client->seats[client->session != 0 ? shard : 0];

    if (!seat->is_open) {
        if (!seat->is_opening) {
            open_session(client, client->session != 0 ? shard : 0);
        }
    } else if (seat->next_ino >= seat->last_ino && !seat->is_opening &&
               has_room(world, shard)) {
        reserve(client, shard);
    } else if (sim_one_in(world, 150)) {
        close_session(client, shard);
    } else if (sim_one_in(world, 3)) {
        look(client);
    } else if (world->options.has_stated_ops && world->options.n_shards > 1 &&
               sim_check_model(world)->shards[shard].is_migrated &&
               sim_one_in(world, 3)) {
        change_many(client, shard);
    } else {
        change(client);
    }
}

void sim_client_next(struct sim_client *client)
{
    struct sim_world *world = client->world;
    struct sim_event event = { .kind = EV_NEXT, .a = client->number };

    if (world->n_calls >= world->options.n_calls) {
        return;
    }
    if (client->number == SIM_READER) {
        sim_push(world, 1 + sim_below(world, 60), &event);
    } else {
        sim_push(world, 1 + sim_below(world, world->call_every_ms), &event);
    }
    if (find_call(client, 0) == NULL) {
        return;
    }
    world->client_map = &client->map;
    if (client->number == SIM_READER) {
        look(client);
    } else {
        act(client);
    }
    world->client_map = NULL;
}

/* ------------------------------------------------------------------- answers
 */

/* All that it had under way is given up: nobody knows what became of it. */
static void lose_session(struct sim_client *client)
{
    client->session = 0;
    for (uint32_t i = 0; i < SIM_SHARDS_MAX; i++) {
        client->seats[i] =
            (struct sim_seat){ .sequence = 1,
                               .leader = client->seats[i].leader };
    }
    for (size_t i = 0; i < SIM_CALLS; i++) {
        if (client->calls[i].kind == SIM_SUBMIT) {
            end_call(&client->calls[i]);
        }
    }
}

void sim_client_patience(struct sim_client *client,
                         const struct sim_event *event)
{
    struct sim_world *world = client->world;
    struct sim_call *call = find_call(client, event->b);

    if (event->b == 0 || call == NULL || call->n_tries != event->c) {
        return;
    }
    if (!world->is_calm && call->n_tries > 3 &&
        !client->seats[call->shard].is_opening && sim_one_in(world, 30)) {
        end_call(call);
        return;
    }
    if (sim_one_in(world, 2)) {
        client->seats[call->shard].leader =
            1 + (uint32_t)sim_below(world, world->options.n_nodes);
    }
    send(client, call);
}

/* Of what succeeds only sessions and reserved inodes have a number. */
static void take_result(struct sim_client *client,
                        const struct sim_call *call,
                        const Gabion__OpResult *result)
{
    struct sim_seat *seat = &client->seats[call->shard];

    if (call->is_reservation &&
        (result->error != 0 || call->version != client->map.version)) {
        seat->is_opening = false; /* slots have moved */
        return;
    }
    if (result->error != 0 || result->ino == 0) {
        return;
    }
    seat->is_opening = false;
    if (seat->is_open) {
        seat->next_ino = result->ino;
        seat->last_ino = result->ino + INOS;
    } else {
        client->session = result->ino;
        seat->is_open = true;
    }
}

static void take_results(struct sim_client *client,
                         struct sim_call *call,
                         const Gabion__SubmitReply *reply)
{
    struct sim_world *world = client->world;
    bool is_stale = call->is_close;

    if (reply->n_result != call->n_ops) {
        sim_violate(world, "a reply has %zu results", reply->n_result);
        return;
    }
    for (size_t i = 0; i < call->n_ops; i++) {
        sim_check_answer(world, call, i, reply->result[i]);
        world->result->n_answers++;
        is_stale = is_stale || reply->result[i]->error == ESTALE;
    }
    if (is_stale) {
        lose_session(client);
        return;
    }
    take_result(client, call, reply->result[0]);
    end_call(call);
}

/* Not the leader, or nobody knows. */
static void try_elsewhere(struct sim_client *client,
                          struct sim_call *call,
                          uint32_t leader)
{
    struct sim_world *world = client->world;

    client->seats[call->shard].leader =
        leader != 0 ? leader
                    : 1 + (uint32_t)sim_below(world, world->options.n_nodes);
    call->n_tries++;
    wait_before(client, call, 5 + sim_below(world, 50));
}

static void take_submit(struct sim_client *client,
                        struct sim_call *call,
                        const struct buf *data)
{
    Gabion__SubmitReply *reply =
        sim_checked(gabion__submit_reply__unpack(NULL, data->size, data->data));

    if (reply->error == EREMCHG) {
        try_elsewhere(client, call, reply->leader);
    } else if (reply->error != 0) {
        sim_violate(client->world, "a request ends with %d", reply->error);
    } else {
        take_results(client, call, reply);
    }
    gabion__submit_reply__free_unpacked(reply, NULL);
}

/* Whether the read has no result: it is made again, or its slot has moved. */
static bool is_put_off(struct sim_client *client,
                       struct sim_call *call,
                       int error,
                       uint32_t leader)
{
    if (error == EREMCHG || error == EINPROGRESS) {
        try_elsewhere(client, call, leader);
        return true;
    }
    if (error == EBADSLT && client->world->options.has_moves) {
        end_call(call);
        return true;
    }
    client->world->result->n_reads++;
    return false;
}

static void take_attr(struct sim_client *client,
                      struct sim_call *call,
                      const struct sim_event *event)
{
    Gabion__AttrReply *reply = sim_checked(
        gabion__attr_reply__unpack(NULL, event->data->size, event->data->data));

    if (!is_put_off(client, call, reply->error, reply->leader)) {
        sim_check_read(client->world, call, event->c, reply);
        end_call(call);
    }
    gabion__attr_reply__free_unpacked(reply, NULL);
}

static void take_dir(struct sim_client *client,
                     struct sim_call *call,
                     const struct sim_event *event)
{
    Gabion__ReadDirReply *reply = sim_checked(gabion__read_dir_reply__unpack(
        NULL, event->data->size, event->data->data));

    if (!is_put_off(client, call, reply->error, reply->leader)) {
        sim_check_dir(client->world, call, event->c, reply);
        end_call(call);
    }
    gabion__read_dir_reply__free_unpacked(reply, NULL);
}

void sim_client_answer(struct sim_client *client, const struct sim_event *event)
{
    struct sim_call *call = find_call(client, event->b);

    if (call == NULL) {
        return;
    }
    switch (call->kind) {
    case SIM_SUBMIT:
        take_submit(client, call, event->data);
        break;
    case SIM_READ_DIR:
        take_dir(client, call, event);
        break;
    default:
        take_attr(client, call, event);
        break;
    }
}

/* ------------------------------------------------------- the shard's keepers
 */

/* An op of the shard itself: nobody waits for it. */
static void submit_own(struct sim_replica *leader, struct sim_draft *draft)
{
    struct sim_event event = { .kind = EV_REQUEST,
                               .node = leader->node->number,
                               .a = NOBODY,
                               .c = SIM_SUBMIT };
    Gabion__SubmitRequest request;

    gabion__submit_request__init(&request);
    request.shard = leader->number;
    request.n_op = 1;
    request.op = &draft->pointer;
    event.data = sim_pack(&request.base);
    sim_push(leader->node->world, 0, &event);
}

static void reap(struct sim_replica *leader)
{
    struct sim_world *world = leader->node->world;
    struct meta_orphan orphans[REAPED_MAX];
    uint64_t inos[REAPED_MAX];
    struct meta_reader *reader;
    struct sim_draft draft;
    size_t n = 0;

    if (shard_reader_take(leader->shard, &reader) != 0) {
        return;
    }
    if (meta_read_orphans(reader, 0, REAPED_MAX, orphans, &n) != 0) {
        sim_violate(world, "orphans cannot be read");
    }
    shard_reader_release(leader->shard, reader);
    for (size_t i = 0; i < n; i++) {
        inos[i] = orphans[i].ino;
    }
    sim_draft_init(world, &draft, 0, 0);
    gabion__reap_orphans__init(&draft.body.reap);
    draft.body.reap.n_ino = n;
    draft.body.reap.ino = inos;
    draft.op.body_case = GABION__OP__BODY_REAP_ORPHANS;
    draft.op.reap_orphans = &draft.body.reap;
    if (n > 0) {
        submit_own(leader, &draft);
    }
}

/* The shard closes a session that it holds to be dead. */
static void expire(struct sim_replica *leader)
{
    struct sim_world *world = leader->node->world;
    const struct sim_client *client =
        &world->clients[sim_below(world, SIM_CLIENTS)];
    struct sim_draft draft;

    sim_draft_init(world, &draft, client->session, 0);
    gabion__close_session__init(&draft.body.close);
    draft.body.close.expired = true;
    draft.op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    draft.op.close_session = &draft.body.close;
    if (client->session != 0) {
        submit_own(leader, &draft);
    }
}

/* Have some of the shards migrate. Returns whether all have done so. */
static bool migrate(struct sim_world *world)
{
    bool is_done = true;

    for (uint32_t i = 0; i < world->options.n_shards; i++) {
        struct sim_replica *leader = sim_find_leader(world, i);
        struct sim_draft draft;

        if (sim_check_model(world)->shards[i].is_migrated) {
            continue;
        }
        is_done = false;
        if (leader != NULL && sim_one_in(world, 2)) {
            sim_draft_init(world, &draft, 0, 0);
            gabion__migrate__init(&draft.body.migrate);
            draft.body.migrate.feature_level = world->options.has_snapshots
                                                   ? FEATURE_LEVEL_HISTORY
                                                   : FEATURE_LEVEL_WHOLE_FILES;
            draft.op.body_case = GABION__OP__BODY_MIGRATE;
            draft.op.migrate = &draft.body.migrate;
            submit_own(leader, &draft);
        }
    }
    return is_done;
}

void sim_client_reap(struct sim_world *world)
{
    struct sim_replica *leader = sim_find_leader(
        world, (uint32_t)sim_below(world, world->options.n_shards));

    if ((world->options.has_whole_ops || world->options.has_stated_ops) &&
        !migrate(world)) {
        sim_push(world, 200, &(struct sim_event){ .kind = EV_REAP });
        return;
    }
    if (world->is_calm) {
        return;
    }
    sim_push(world, 100 + sim_below(world, 900),
             &(struct sim_event){ .kind = EV_REAP });
    if (leader == NULL) {
        return;
    }
    if (sim_one_in(world, 10)) {
        expire(leader);
    } else {
        reap(leader);
    }
}

/* ----------------------------------------------------------------------- life
 */

void sim_client_init(struct sim_world *world)
{
    for (uint32_t i = 0; i < SIM_CLIENTS; i++) {
        struct sim_event event = { .kind = EV_NEXT, .a = i };

        world->clients[i] = (struct sim_client){ .number = i,
                                                 .world = world,
                                                 .map = world->map };
        for (uint32_t k = 0; k < SIM_SHARDS_MAX; k++) {
            world->clients[i].seats[k] =
                (struct sim_seat){ .sequence = 1, .leader = 1 };
        }
        sim_push(world, i, &event);
    }
}

bool sim_clients_rest(const struct sim_world *world)
{
    for (uint32_t i = 0; i < SIM_CLIENTS; i++) {
        for (size_t k = 0; k < SIM_CALLS; k++) {
            if (world->clients[i].calls[k].number != 0) {
                return false;
            }
        }
    }
    return true;
}

void sim_client_free(struct sim_world *world)
{
    for (uint32_t i = 0; i < SIM_CLIENTS; i++) {
        for (size_t k = 0; k < SIM_CALLS; k++) {
            end_call(&world->clients[i].calls[k]);
        }
    }
}
