/* What stands around a shard on its node: task pools, term checks for reads,
 * and the service that clients speak to. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/validate/validate.h"
#include "common/container.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/shard/meta_reply.h"
#include "tests/sim/shard/shard_sim_world.h"

#define TIMEOUT_MS READ_CHECK_TIMEOUT_MS

/* ---------------------------------------------------------------- task pools
 */

/* A simulated pool is its own only thread. */
static struct thread_pool *pool_of(const struct pool_task *task)
{
    return (void *)task->thread;
}

static void push_task(struct pool_task *task, uint64_t delay)
{
    struct sim_node *node = pool_of(task)->node;
    struct sim_event event = {
        .kind = EV_TASK, .node = node->number, .life = node->life, .task = task
    };

    sim_push(node->world, delay, &event);
}

void pool_task_init(struct pool_task *task,
                    struct thread_pool *pool,
                    unsigned number,
                    void (*run)(struct pool_task *task))
{
    (void)number;
    *task = (struct pool_task){ .run = run, .thread = (void *)pool };
}

void pool_task_post(struct pool_task *task)
{
    struct sim_world *world = pool_of(task)->node->world;

    if (task->is_posted) {
        return;
    }
    task->is_posted = true;
    switch (pool_of(task)->kind) {
    case POOL_APPLIERS:
        push_task(task, sim_one_in(world, 30) ? sim_below(world, 200)
                                              : sim_below(world, 3));
        break;
    case POOL_KEEPERS:
        push_task(task, sim_below(world, 100));
        break;
    case POOL_INSTALLERS:
        push_task(task, 2 + sim_below(world, 300));
        break;
    }
}

/* The shard's clock runs fast, because a task that waits for it is posted again
 * and again. So a commit is deferred for 50 simulated milliseconds. */
int64_t __wrap_clock_mono_ms(void);

int64_t __wrap_clock_mono_ms(void)
{
    return sim_world != NULL ? 1 + 20 * (int64_t)sim_world->now : 1;
}

/* Any task may be late here. */
void pool_task_post_later(struct pool_task *task, int64_t ms)
{
    (void)ms;
    pool_task_post(task);
}

void pool_task_cancel(struct pool_task *task)
{
    task->is_posted = false;
}

/* Fetching a copy blocks until there is one: so it begins when there is. */
static bool must_wait(struct sim_node *node, struct pool_task *task)
{
    struct shard *shard;
    struct sim_replica *replica;

    if (pool_of(task)->kind != POOL_INSTALLERS) {
        return false;
    }
    shard = CONTAINER_OF(task, struct shard, install_task);
    replica = &node->replicas[shard->config.id.shard];
    return shard->install.index != 0 &&
           sim_find_source(replica, shard->install.index) == NULL;
}

/* In the middle of another task: what its thread would do at that time. */
void sim_host_apply_now(struct sim_replica *replica)
{
    struct pool_task *task = &replica->shard->apply_task;

    if (task->is_posted && sim_one_in(sim_world, 3)) {
        task->is_posted = false;
        task->run(task);
    }
}

void sim_host_task(struct sim_node *node, const struct sim_event *event)
{
    struct pool_task *task = event->task;

    if (!task->is_posted) {
        return;
    }
    if (must_wait(node, task)) {
        push_task(task, 100);
        return;
    }
    if (sim_node_dies(node)) {
        return;
    }
    task->is_posted = false;
    task->run(task);
}

/* --------------------------------------------------------------- term checks
 */

static void end_check(struct sim_check *check, int rc)
{
    struct read_request *request = check->request;

    check->number = 0;
    request->rc = rc;
    request->index = check->read.index;
    if ((sim_world->options.plants & SIM_PLANT_NO_APPLIED_WAIT) != 0) {
        request->index = 0;
    }
    request->term = check->read.term;
    request->ready(request);
}

static void try_check(struct sim_node *node, struct sim_check *check)
{
    struct sim_replica *replica = &node->replicas[check->request->group];
    int rc = 0;

    if ((node->world->options.plants & SIM_PLANT_NO_TERM_CHECK) == 0) {
        rc = raft_read_quorum(replica->group, &check->read, check->answers,
                              check->n_answers);
    }
    if (rc != -EINPROGRESS) {
        end_check(check, rc == 0 ? 0 : -EREMCHG);
    }
}

static struct sim_check *find_check(struct sim_node *node, uint64_t number)
{
    for (size_t i = 0; i < SIM_READS; i++) {
        if (node->checks[i].number == number) {
            return &node->checks[i];
        }
    }
    return NULL;
}

static void ask(struct sim_node *node, const struct sim_check *check)
{
    const struct sim_replica *replica = &node->replicas[check->request->group];
    struct raft_group_status status;

    raft_group_get_status(replica->group, &status);
    for (size_t i = 0; i < status.members.n; i++) {
        const struct raft_member *member = &status.members.member[i];
        struct sim_event question = { .kind = EV_QUESTION,
                                      .node = member->node,
                                      .a = check->number,
                                      .b = node->number,
                                      .c = check->request->group };

        if (member->role == MEMBER_VOTER && member->node != node->number) {
            sim_send(node->world, node->number, member->node, &question);
        }
    }
}

void read_check_submit(struct read_check *reads, struct read_request *request)
{
    struct sim_node *node = reads->node;
    struct sim_check *check = find_check(node, 0);
    struct sim_event timeout = { .kind = EV_TIMEOUT,
                                 .node = node->number,
                                 .life = node->life };

    if (check == NULL || node->is_dying) {
        request->rc = -EREMCHG;
        request->ready(request);
        return;
    }
    *check = (struct sim_check){ .number = node->world->next_check++,
                                 .request = request };
    if (raft_group_read_begin(node->replicas[request->group].group,
                              &check->read) != 0) {
        end_check(check, -EREMCHG);
        return;
    }
    timeout.a = check->number;
    sim_push(node->world, TIMEOUT_MS, &timeout);
    ask(node, check);
    try_check(node, check);
}

void sim_host_question(struct sim_node *node, const struct sim_event *event)
{
    const struct sim_replica *replica = &node->replicas[event->c];
    struct sim_event answer = { .kind = EV_TERM,
                                .node = (uint32_t)event->b,
                                .a = event->a,
                                .c = replica->disk.replica };
    struct raft_group_status status;

    raft_group_get_status(replica->group, &status);
    answer.b = status.term;
    sim_send(node->world, node->number, answer.node, &answer);
}

void sim_host_term(struct sim_node *node, const struct sim_event *event)
{
    struct sim_check *check = find_check(node, event->a);

    if (check == NULL) {
        return;
    }
    for (size_t i = 0; i < check->n_answers; i++) {
        if (check->answers[i].replica == event->c) {
            return;
        }
    }
    if (check->n_answers < RAFT_MEMBERS_MAX) {
        check->answers[check->n_answers++] =
            (struct raft_answer){ event->c, event->b };
    }
    try_check(node, check);
}

void sim_host_timeout(struct sim_node *node, const struct sim_event *event)
{
    struct sim_check *check = find_check(node, event->a);

    if (check != NULL) {
        end_check(check, -EREMCHG);
    }
}

void sim_host_end_reads(struct sim_node *node)
{
    for (size_t i = 0; i < SIM_READS; i++) {
        if (node->checks[i].number != 0) {
            end_check(&node->checks[i], -EREMCHG);
        }
    }
}

/* --------------------------------------------------------------- the service
 */

/* A request of a client on its way. */
struct served {
    struct sim_replica *replica; /* borrowed */
    uint64_t client, call;
    Gabion__SubmitRequest *submit;      /* owned, or */
    Gabion__GetAttrRequest *attr;       /* owned, or */
    Gabion__LookupRequest *lookup;      /* owned, or */
    Gabion__ReadDirRequest *dir;        /* owned */
    struct shard_request request;       /* the ops that are not done */
    Gabion__OpResult *results[SIM_OPS]; /* owned: n_done */
    size_t n_done;
    struct shard_read read;
};

static void served_free(struct served *served)
{
    for (size_t i = 0; i < served->n_done; i++) {
        gabion__op_result__free_unpacked(served->results[i], NULL);
    }
    if (served->submit != NULL) {
        gabion__submit_request__free_unpacked(served->submit, NULL);
    }
    if (served->attr != NULL) {
        gabion__get_attr_request__free_unpacked(served->attr, NULL);
    }
    if (served->lookup != NULL) {
        gabion__lookup_request__free_unpacked(served->lookup, NULL);
    }
    if (served->dir != NULL) {
        gabion__read_dir_request__free_unpacked(served->dir, NULL);
    }
    free(served);
}

/* `index`: that the answer shows. */
static void answer(struct served *served,
                   const ProtobufCMessage *message,
                   uint64_t index)
{
    struct sim_node *node = served->replica->node;
    struct sim_event event = {
        .kind = EV_ANSWER, .a = served->client, .b = served->call, .c = index
    };

    if (served->client < SIM_CLIENTS && !sim_node_dies(node)) {
        event.data = sim_pack(message);
        sim_send(node->world, node->number, 0, &event);
        buf_unref(event.data);
    }
}

static void answer_submit(struct served *served,
                          int rc,
                          Gabion__OpResult **results)
{
    Gabion__SubmitReply reply;

    gabion__submit_reply__init(&reply);
    reply.error = -rc;
    if (rc == 0) {
        reply.n_result = served->submit->n_op;
        reply.result = results;
    } else if (rc == -EREMCHG) {
        reply.leader = shard_leader_node(served->replica->shard);
    }
    answer(served, &reply.base, 0);
}

static void keep_results(struct served *served,
                         Gabion__OpResult *const *results,
                         size_t n)
{
    for (size_t i = 0; i < n; i++) {
        served->results[served->n_done++] =
            sim_checked(meta_reply_copy(&results[i]->base));
    }
    served->request.ops += n;
    served->request.n_ops -= n;
    if (served->request.n_ops > 0) {
        served->request.ops[0]->follows = false;
    }
}

void sim_host_answer(void *cookie,
                     int rc,
                     Gabion__OpResult *const *results,
                     size_t n)
{
    struct served *served = cookie;

    keep_results(served, results, n);
    if (rc == 0 && served->request.n_ops > 0) {
        shard_submit(served->replica->shard, &served->request);
        return;
    }
    answer_submit(served, rc == 0 ? 0 : -EREMCHG, served->results);
    served_free(served);
}

/* As meta_submit.c. */
static void coordinate(struct served *served, int was_refused)
{
    struct sim_replica *replica = served->replica;
    int rc = txn_coordinator_start(
        replica->coordinator, (int64_t)sim_node_now(replica->node),
        served->request.ops, served->request.n_ops, was_refused, served);

    if (rc != 0) {
        sim_host_answer(served, rc, NULL, 0);
    }
}

static void submit_done(struct shard_request *request)
{
    struct served *served = request->context;
    size_t n = request->rc == 0 ? request->n_ops : 0;

    for (size_t i = 0; i < n && served->client < SIM_CLIENTS; i++) {
        int error = request->results[i]->error;

        if (error == EREMOTE || error == EINPROGRESS) {
            keep_results(served, request->results, i);
            coordinate(served, error);
            return;
        }
    }
    keep_results(served, request->results, n);
    if (request->rc != -ECANCELED &&
        (served->replica->node->world->options.plants &
         SIM_PLANT_EARLY_ANSWER) == 0) {
        answer_submit(served, request->rc, served->results);
    }
    served_free(served);
}

/* Planted: a leader works out the results, and answers, before anybody else has
 * the entry. */
static void answer_early(struct served *served)
{
    struct shard *shard = served->replica->shard;
    struct meta_db *db = shard_hold(shard);
    struct apply_results results;
    Gabion__Batch batch;

    gabion__batch__init(&batch);
    batch.version = 1;
    batch.n_op = served->submit->n_op;
    batch.op = served->submit->op;
    if (db != NULL) {
        if (meta_db_flush(db) != 0 || meta_db_begin(db) != 0 ||
            __real_apply_entry(db, UINT64_MAX >> 2, &batch, &results) != 0) {
            abort();
        }
        meta_db_rollback(db);
        answer_submit(served, 0, results.results);
        apply_results_free(&results);
        shard_release(shard);
    }
}

static void serve_submit(struct served *served)
{
    struct shard *shard = served->replica->shard;

    if (served->client < SIM_CLIENTS &&
        validate_submit(served->submit, NULL) != 0) {
        abort();
    }
    served->request = (struct shard_request){ .ops = served->submit->op,
                                              .n_ops = served->submit->n_op,
                                              .done = submit_done,
                                              .context = served };
    if ((sim_world->options.plants & SIM_PLANT_EARLY_ANSWER) != 0 &&
        shard->leads) {
        answer_early(served);
    }
    for (size_t i = 0; i < served->submit->n_op; i++) {
        served->submit->op[i]->follows = i > 0;
    }
    if (txn_coordinator_is_cross_shard(served->replica->coordinator,
                                       served->submit->op,
                                       served->submit->n_op)) {
        coordinate(served, 0);
    } else {
        shard_submit(shard, &served->request);
    }
}

static int read_now(const struct served *served,
                    struct meta_reader *reader,
                    ProtobufCMessage **ret_reply)
{
    Gabion__AttrReply *attr = NULL;
    Gabion__ReadDirReply *dir = NULL;
    int rc;

    if (served->dir != NULL) {
        rc = meta_read_dir(reader, served->dir, &dir);
        *ret_reply = rc == 0 ? &dir->base : NULL;
        return rc;
    }
    rc = served->attr != NULL ? meta_read_attr(reader, served->attr, &attr)
                              : meta_read_lookup(reader, served->lookup, &attr);
    *ret_reply = rc == 0 ? &attr->base : NULL;
    return rc;
}

static void answer_read(struct served *served, int rc)
{
    struct shard *shard = served->replica->shard;
    struct meta_reader *reader = NULL;
    ProtobufCMessage *reply = NULL;
    Gabion__AttrReply refusal; /* all replies begin like this one */

    gabion__attr_reply__init(&refusal);
    refusal.error = EREMCHG;
    if (rc == 0) {
        rc = shard_reader_take(shard, &reader);
    }
    if (rc == 0) {
        rc = read_now(served, reader, &reply);
        shard_reader_release(shard, reader);
        if (rc != 0) {
            sim_violate(sim_world, "node %u cannot read: %d",
                        served->replica->node->number, rc);
        }
    } else {
        refusal.leader = shard_leader_node(shard);
    }
    answer(served, reply != NULL ? reply : &refusal.base, shard_applied(shard));
    if (reply != NULL) {
        protobuf_c_message_free_unpacked(reply, NULL);
    }
}

static void read_ready(struct shard_read *read, int rc)
{
    struct served *served = read->context;

    if (!served->replica->node->is_dying) {
        answer_read(served, rc);
    }
    served_free(served);
}

void sim_host_request(struct sim_node *node, const struct sim_event *event)
{
    struct served *served = sim_checked(calloc(1, sizeof *served));
    const struct buf *data = event->data;

    served->client = event->a;
    served->call = event->b;
    switch (event->c) {
    case SIM_SUBMIT:
        served->submit = sim_checked(
            gabion__submit_request__unpack(NULL, data->size, data->data));
        served->replica = &node->replicas[served->submit->shard];
        serve_submit(served);
        return;
    case SIM_GET_ATTR:
        served->attr = sim_checked(
            gabion__get_attr_request__unpack(NULL, data->size, data->data));
        served->replica = &node->replicas[served->attr->shard];
        break;
    case SIM_READ_DIR:
        served->dir = sim_checked(
            gabion__read_dir_request__unpack(NULL, data->size, data->data));
        served->replica = &node->replicas[served->dir->shard];
        break;
    default:
        served->lookup = sim_checked(
            gabion__lookup_request__unpack(NULL, data->size, data->data));
        served->replica = &node->replicas[served->lookup->shard];
        break;
    }
    served->read.ready = read_ready;
    served->read.context = served;
    shard_read(served->replica->shard, &served->read);
}
