#include "tests/lib/shard_world.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/raft/raft_group.h"

#define PATIENCE_MS 60000

bool sem_wait_ms(sem_t *sem, int64_t ms)
{
    int64_t until = clock_real_ns() + ms * 1000000;
    struct timespec ts = { until / 1000000000, until % 1000000000 };
    int rc;

    do {
        rc = sem_timedwait(sem, &ts);
    } while (rc < 0 && errno == EINTR);
    return rc == 0;
}

void look_again(int64_t deadline_ms)
{
    struct timespec pause = { .tv_nsec = 2000000 };

    (void)nanosleep(&pause, NULL);
    ck_assert_int_lt(clock_mono_ms(), deadline_ms);
}

/* ------------------------------------------------------------------- seams */

static void applied(void *context, const Gabion__Batch *batch)
{
    struct shard_world *world = context;

    (void)batch;
    if (__atomic_load_n(&world->holds, __ATOMIC_SEQ_CST)) {
        (void)sem_post(&world->entered);
        (void)sem_wait(&world->go);
    }
}

static void led(void *context, bool leads, uint64_t term)
{
    struct shard_world *world = context;

    __atomic_store_n(&world->term, leads ? term : 0, __ATOMIC_SEQ_CST);
}

static int no_fetch(void *context,
                    const struct shard_fetch *fetch,
                    struct errmsg *msg)
{
    (void)context;
    (void)fetch;
    errmsg_set(msg, "a lone voter has nobody to fetch from");
    return -EIO;
}

static void no_send(void *context,
                    uint32_t node,
                    Gabion__RaftMessage *const *messages,
                    size_t n)
{
    (void)context;
    (void)node;
    (void)messages;
    (void)n;
}

static int view(void *context, uint32_t group, struct raft_view *ret_view)
{
    struct shard_world *world = context;

    return raft_node_view(world->raft, group, ret_view);
}

static struct rpc_peer *no_peer(void *context, uint32_t node)
{
    (void)context;
    (void)node;
    return NULL;
}

/* -------------------------------------------------------------------- life */

void shard_world_init(struct shard_world *world)
{
    memset(world, 0, sizeof *world);
    (void)sem_init(&world->entered, 0, 0);
    (void)sem_init(&world->go, 0, 0);
    (void)snprintf(world->dir, sizeof world->dir, "/tmp/gabion-shard-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(world->dir));
    (void)snprintf(world->path, sizeof world->path, "%s/shard.db", world->dir);
    (void)snprintf(world->log_path, sizeof world->log_path, "%s/raft.db",
                   world->dir);
}

void shard_world_close(struct shard_world *world)
{
    char command[128];

    if (world->shard != NULL) {
        shard_world_stop(world);
    }
    (void)snprintf(command, sizeof command, "rm -rf '%s'", world->dir);
    ck_assert_int_eq(system(command), 0);
}

static void start_host(struct shard_world *world)
{
    struct raft_node_config raft = {
        .path = world->log_path,
        .create = access(world->log_path, F_OK) != 0,
        .cluster = SHARD_WORLD_CLUSTER,
        .node = 1,
        .election_ms = 50,
        .heartbeat_ms = 10,
        .restart_ms = SHARD_WORLD_RESTART_MS,
        .trailing = world->trailing,
        .send = no_send,
        .context = world,
    };
    struct read_check_config reads = { .cluster = SHARD_WORLD_CLUSTER,
                                       .node = 1,
                                       .view = view,
                                       .view_context = world,
                                       .peer = no_peer };
    struct errmsg msg = { "" };

    ck_assert_msg(raft_node_new(&raft, &world->raft, &msg) == 0, "%s",
                  msg.text);
    ck_assert_int_eq(read_check_new(&reads, &world->reads), 0);
    ck_assert_int_eq(thread_pool_new("apply", 1, &world->appliers), 0);
    ck_assert_int_eq(thread_pool_new("checkpoint", 1, &world->checkpointers),
                     0);
    ck_assert_int_eq(thread_pool_new("install", 1, &world->installers), 0);
    world->host = (struct shard_host){ world->raft,       world->reads,
                                       world->appliers,   world->checkpointers,
                                       world->installers, NULL };
}

void shard_world_start(struct shard_world *world)
{
    struct shard_config config = {
        .host = &world->host,
        .path = world->path,
        .cluster = SHARD_WORLD_CLUSTER,
        .id = { 0, 0, 1023 },
        .created_ns = 1,
        .wal_pages_max = world->wal_pages_max,
        .snapshot_entries = world->snapshot_entries,
        .log_room = world->log_room,
        .reserve = world->reserve,
        .applied = applied,
        .led = led,
        .fetch = no_fetch,
        .context = world,
    };
    struct raft_members members = { .n = world->has_others ? 3 : 1,
                                    .member = { { 9, 1, MEMBER_VOTER },
                                                { 8, 2, MEMBER_VOTER },
                                                { 7, 3, MEMBER_VOTER } } };
    struct raft_saved first;
    struct errmsg msg = { "" };

    world->term = 0;
    start_host(world);
    ck_assert_int_eq(raft_saved_bootstrap(9, &members, &first), 0);
    ck_assert_int_eq(shard_new(&config, &world->shard), 0);
    ck_assert_msg(shard_start(world->shard, &first, &msg) == 0, "%s", msg.text);
    raft_saved_close(&first);
    ck_assert_int_eq(raft_node_start(world->raft), 0);
    if (!world->has_others) {
        shard_world_wait_leads(world);
    }
}

void shard_world_stop(struct shard_world *world)
{
    shard_stop(world->shard);
    raft_node_stop(world->raft);
    read_check_stop(world->reads);
    shard_free(world->shard);
    raft_node_free(world->raft);
    read_check_free(world->reads);
    thread_pool_free(world->installers);
    thread_pool_free(world->checkpointers);
    thread_pool_free(world->appliers);
    world->shard = NULL;
}

void shard_world_wait_leads(struct shard_world *world)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;

    while (__atomic_load_n(&world->term, __ATOMIC_SEQ_CST) == 0) {
        look_again(deadline_ms);
    }
}

struct range {
    uint64_t first, last;
};

static int get_range(struct raft_group *group, uint64_t now_ms, void *context)
{
    struct range *range = context;
    struct raft_group_status status;

    (void)now_ms;
    raft_group_get_status(group, &status);
    *range = (struct range){ status.first, status.last };
    return 0;
}

void shard_world_log(struct shard_world *world,
                     uint64_t *ret_first,
                     uint64_t *ret_last)
{
    struct range range;

    ck_assert_int_eq(raft_node_call(world->raft, 0, get_range, &range), 0);
    *ret_first = range.first;
    *ret_last = range.last;
}

/* ---------------------------------------------------------------- requests */

static void sent_done(struct shard_request *request)
{
    struct sent *sent = request->context;

    sent->rc = request->rc;
    if (request->rc == 0 && request->n_ops > 0) {
        sent->error = request->results[0]->error;
        sent->ino = request->results[0]->ino;
    }
    __atomic_add_fetch(&sent->n_done, 1, __ATOMIC_SEQ_CST);
    (void)sem_post(&sent->done);
}

void sent_prepare(struct sent *sent)
{
    (void)sem_init(&sent->done, 0, 0);
    sent->n_done = 0;
    sent->error = 0;
    sent->request = (struct shard_request){ .ops = &sent->box.pointer,
                                            .n_ops = 1,
                                            .done = sent_done,
                                            .context = sent };
}

void sent_start(struct sent *sent, struct shard *shard)
{
    sent_prepare(sent);
    shard_submit(shard, &sent->request);
}

int sent_finish(struct sent *sent)
{
    ck_assert(sem_wait_ms(&sent->done, PATIENCE_MS));
    return sent->rc < 0 ? sent->rc : -sent->error;
}

int sent_run(struct sent *sent, struct shard *shard)
{
    sent_start(sent, shard);
    return sent_finish(sent);
}

uint64_t shard_world_session(struct shard_world *world)
{
    struct sent sent;

    op_open(&sent.box);
    ck_assert_int_eq(sent_run(&sent, world->shard), 0);
    return sent.ino;
}

uint64_t shard_world_reserve(struct shard_world *world,
                             uint64_t session,
                             uint64_t sequence,
                             uint32_t count)
{
    struct sent sent;

    op_reserve(&sent.box, session, sequence, count);
    ck_assert_int_eq(sent_run(&sent, world->shard), 0);
    return sent.ino;
}

/* ------------------------------------------------------------------- reads */

struct reading {
    struct shard_read read;
    sem_t ready;
    int rc;
};

static void read_ready(struct shard_read *read, int rc)
{
    struct reading *reading = read->context;

    reading->rc = rc;
    (void)sem_post(&reading->ready);
}

int shard_world_read(struct shard_world *world)
{
    struct reading reading = { .read = { .ready = read_ready,
                                         .context = &reading } };

    (void)sem_init(&reading.ready, 0, 0);
    shard_read(world->shard, &reading.read);
    ck_assert(sem_wait_ms(&reading.ready, PATIENCE_MS));
    return reading.rc;
}

uint64_t shard_world_lookup(struct shard_world *world, const char *name)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    Gabion__AttrReply *reply;
    struct meta_reader *reader;
    char copy[64];
    uint64_t ino;

    (void)snprintf(copy, sizeof copy, "%s", name);
    request.parent = 1;
    request.name = (ProtobufCBinaryData){ strlen(copy), (uint8_t *)copy };
    ck_assert_int_eq(shard_world_read(world), 0);
    ck_assert_int_eq(shard_reader_take(world->shard, &reader), 0);
    ck_assert_int_eq(meta_read_lookup(reader, &request, &reply), 0);
    shard_reader_release(world->shard, reader);
    ino = reply->error == 0 ? reply->attr->ino : 0;
    gabion__attr_reply__free_unpacked(reply, NULL);
    return ino;
}
