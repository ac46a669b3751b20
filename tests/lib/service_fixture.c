#include "tests/lib/service_fixture.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/apply/apply.h"

struct service_fixture fixture;

static int64_t clock_offset_ms; /* atomic */

static int64_t test_mono_ms(void)
{
    return clock_mono_ms() +
           __atomic_load_n(&clock_offset_ms, __ATOMIC_SEQ_CST);
}

void fixture_set_clock(int64_t offset_ms)
{
    __atomic_store_n(&clock_offset_ms, offset_ms, __ATOMIC_SEQ_CST);
}

/* --------------------------------------------------------- block services */

static void delete_objects(struct rpc_request *rpc, void *context)
{
    const Gabion__DeleteObjectsRequest *request =
        (const Gabion__DeleteObjectsRequest *)rpc_request_message(rpc);
    struct fake_node *fake = context;
    Gabion__DeleteObjectsReply reply;

    gabion__delete_objects_reply__init(&reply);
    (void)pthread_mutex_lock(&fake->lock);
    for (size_t i = 0; i < request->n_object; i++) {
        if (request->cluster != FIXTURE_CLUSTER ||
            request->object[i].len != 16 ||
            fake->n_deleted == sizeof fake->deleted / sizeof *fake->deleted) {
            reply.error = EINVAL;
        } else {
            object_id_decode(request->object[i].data,
                             &fake->deleted[fake->n_deleted++]);
        }
    }
    (void)pthread_mutex_unlock(&fake->lock);
    (void)usleep(1000 * fake->delay_ms);
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
}

void fake_start(struct fake_node *fake)
{
    struct errmsg msg;

    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = fake->address },
                       fake->methods, fake->n_methods, 1, &fake->server, &msg),
        0);
    (void)snprintf(fake->address, sizeof fake->address, "127.0.0.1:%d",
                   rpc_server_port(fake->server));
    ck_assert_int_eq(rpc_server_start(fake->server), 0);
}

void fake_stop(struct fake_node *fake)
{
    if (fake->server != NULL) {
        rpc_server_stop(fake->server, 0);
        rpc_server_free(fake->server);
        fake->server = NULL;
    }
}

static void fake_init(struct fake_node *fake)
{
    *fake = (struct fake_node){ 0 };
    (void)pthread_mutex_init(&fake->lock, NULL);
    (void)snprintf(fake->address, sizeof fake->address, "127.0.0.1:0");
    fake->methods[fake->n_methods++] = (struct rpc_binding){
        .method = &rpc_block_delete_objects,
        .handler = delete_objects,
        .context = fake,
    };
    fake_start(fake);
}

/* How often the node was told to delete the object. */
unsigned fake_times_deleted(struct fake_node *fake,
                            const struct object_id *object)
{
    unsigned n = 0;

    (void)pthread_mutex_lock(&fake->lock);
    for (size_t i = 0; i < fake->n_deleted; i++) {
        n += object_id_compare(&fake->deleted[i], object) == 0;
    }
    (void)pthread_mutex_unlock(&fake->lock);
    return n;
}

/* ---------------------------------------------------------------- fixture */

static struct cluster_map *make_map(void)
{
    Gabion__ClusterMap message;
    Gabion__Policy policy = GABION__POLICY__INIT;
    Gabion__Shard shard = GABION__SHARD__INIT;
    Gabion__Shard *shards = &shard;
    Gabion__Node nodes[FIXTURE_NODES];
    Gabion__Node *pointers[FIXTURE_NODES];
    struct placement_node places[FIXTURE_NODES];
    struct placement *placement;
    uint32_t replica = 1;
    struct cluster_map *made;
    struct errmsg msg = { "" };

    for (unsigned i = 0; i < FIXTURE_NODES; i++) {
        gabion__node__init(&nodes[i]);
        nodes[i].id = i + 1;
        nodes[i].weight = 1;
        nodes[i].address = fixture.fakes[i].address;
        pointers[i] = &nodes[i];
        places[i] = (struct placement_node){ .id = i + 1, .weight = 1 };
    }
    ck_assert_int_eq(
        placement_new(places, FIXTURE_NODES, FIXTURE_WIDTH, &placement), 0);
    policy.k = 2;
    policy.m = 1;
    policy.unit = 32768;
    policy.min_write = 2;
    shard.replica = &replica;
    shard.n_replica = 1;
    shard.last_slot = 1023;
    gabion__cluster_map__init(&message);
    message.id = FIXTURE_CLUSTER;
    message.version = 1;
    message.policy = &policy;
    message.node = pointers;
    message.n_node = FIXTURE_NODES;
    message.shard = &shards;
    message.n_shard = 1;
    message.placement_width = FIXTURE_WIDTH;
    message.n_placement = (size_t)FIXTURE_WIDTH * PLACEMENT_PARTITIONS;
    message.placement = calloc(message.n_placement, sizeof(uint32_t));
    memcpy(message.placement, placement_table(placement),
           message.n_placement * sizeof(uint32_t));
    ck_assert_msg(cluster_map_decode(&message, &made, &msg) == 0, "%s",
                  msg.text);
    free(message.placement);
    placement_unref(placement);
    for (unsigned i = 0; i < FIXTURE_NODES; i++) {
        made->nodes[i].incarnation = 1000 + i;
    }
    return made;
}

/* Whether the replica leads, and knows the sessions. */
static bool is_served(void)
{
    Gabion__SubmitReply *reply = fixture_submit(NULL, 0);
    bool is = reply->error == 0;

    free_reply(reply);
    return is;
}

void fixture_start(void)
{
    struct metadata_config config = {
        .dir = fixture.dir,
        .node = 1,
        .rpc = fixture.client,
        .map = fixture.map,
        .copier = fixture.copier,
        .deletions = &fixture.deletions,
        .wal_pages_max = 4096,
        .reserve = fixture.reserve,
        .expiry_ms = fixture.expiry_ms,
        .mono_ms = test_mono_ms,
    };
    struct metadata_bootstrap_info bootstrap = { .map = fixture.map,
                                                 .created_ns = 1 };
    int64_t deadline_ms = clock_mono_ms() + 30000;
    struct rpc_bindings bindings = { .n = 0 };
    struct errmsg msg = { "" };
    char address[32];

    ck_assert_msg(metadata_new(&config, &fixture.metadata, &msg) == 0, "%s",
                  msg.text);
    metadata_bind(fixture.metadata, &bindings);
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" },
                       bindings.items, bindings.n, 2, &fixture.server, &msg),
        0);
    ck_assert_int_eq(metadata_start(fixture.metadata, fixture.server), 0);
    ck_assert_msg(metadata_open(fixture.metadata, &bootstrap, &msg) == 0, "%s",
                  msg.text);
    ck_assert_int_eq(rpc_server_start(fixture.server), 0);
    (void)snprintf(address, sizeof address, "127.0.0.1:%d",
                   rpc_server_port(fixture.server));
    ck_assert_int_eq(rpc_client_peer(fixture.client, address, &fixture.peer),
                     0);
    while (!is_served()) {
        ck_assert(look_again(deadline_ms));
    }
}

void fixture_stop(void)
{
    metadata_close(fixture.metadata);
    rpc_server_stop(fixture.server, 1000);
    rpc_server_free(fixture.server);
    metadata_free(fixture.metadata);
}

void fixture_setup(void)
{
    memset(&fixture, 0, sizeof fixture);
    fixture_set_clock(0);
    (void)snprintf(fixture.dir, sizeof fixture.dir, "/tmp/gabion-meta-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(fixture.dir));
    (void)snprintf(fixture.path, sizeof fixture.path, "%s/shard-0.db",
                   fixture.dir);
    ck_assert_int_eq(rpc_client_new(true, &fixture.client), 0);
    for (unsigned i = 0; i < FIXTURE_NODES; i++) {
        fake_init(&fixture.fakes[i]);
    }
    fixture.map = make_map();
    fixture_start();
}

void fixture_teardown(void)
{
    char command[128];

    fixture_stop();
    for (unsigned i = 0; i < FIXTURE_NODES; i++) {
        fake_stop(&fixture.fakes[i]);
    }
    cluster_map_unref(fixture.map);
    rpc_client_free(fixture.client);
    (void)snprintf(command, sizeof command, "rm -rf '%s'", fixture.dir);
    ck_assert_int_eq(system(command), 0);
}

/* ------------------------------------------------------------------ calls */

/* A copy of the reply, for free_reply(). */
void *fixture_call(const struct rpc_method *method,
                   const ProtobufCMessage *request)
{
    struct rpc_call rpc = {
        .method = method,
        .request = request,
        .deadline_ms = clock_mono_ms() + 20000,
    };
    ProtobufCMessage *reply;
    uint8_t *packed;
    size_t size;

    ck_assert_int_eq(rpc_call_sync(fixture.client, fixture.peer, &rpc), 0);
    size = protobuf_c_message_get_packed_size(rpc.reply);
    packed = malloc(size + 1);
    ck_assert_uint_eq(protobuf_c_message_pack(rpc.reply, packed), size);
    reply = protobuf_c_message_unpack(method->reply_type, NULL, size, packed);
    ck_assert_ptr_nonnull(reply);
    free(packed);
    rpc_call_clear(&rpc);
    return reply;
}

void free_reply(void *reply)
{
    protobuf_c_message_free_unpacked(reply, NULL);
}

Gabion__SubmitReply *fixture_submit(Gabion__Op **ops, size_t n)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;

    request.cluster = FIXTURE_CLUSTER;
    request.op = ops;
    request.n_op = n;
    return fixture_call(&rpc_meta_submit, &request.base);
}

/* Submit one op; the error of the request or of the op, negative. */
int fixture_submit_op(struct op_box *box, uint64_t *ret_ino)
{
    Gabion__SubmitReply *reply = fixture_submit(&box->pointer, 1);
    int rc = -reply->error;

    if (rc == 0) {
        ck_assert_uint_eq(reply->n_result, 1);
        rc = -reply->result[0]->error;
        if (ret_ino != NULL) {
            *ret_ino = reply->result[0]->ino;
        }
    }
    free_reply(reply);
    return rc;
}

struct mount mount_open(void)
{
    struct mount mount = { .sequence = 1 };
    struct op_box box;

    op_open(&box);
    ck_assert_int_eq(fixture_submit_op(&box, &mount.session), 0);
    ck_assert_uint_ne(mount.session, 0);
    op_reserve(&box, mount.session, ++mount.sequence, 10000);
    ck_assert_int_eq(fixture_submit_op(&box, &mount.next_ino), 0);
    return mount;
}

uint64_t mount_create(struct mount *mount, const char *name)
{
    struct op_box box;

    op_create(&box, mount->session, ++mount->sequence, name, mount->next_ino);
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
    return mount->next_ino++;
}

int fixture_get_attr(uint64_t ino)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int rc;

    request.cluster = FIXTURE_CLUSTER;
    request.ino = ino;
    reply = fixture_call(&rpc_meta_get_attr, &request.base);
    rc = -reply->error;
    free_reply(reply);
    return rc;
}

Gabion__HeartbeatReply *mount_heartbeat(const struct mount *mount,
                                        uint64_t seen,
                                        uint64_t *held,
                                        size_t n)
{
    Gabion__HeartbeatRequest request = GABION__HEARTBEAT_REQUEST__INIT;

    request.cluster = FIXTURE_CLUSTER;
    request.session = mount->session;
    request.serial = 2;
    request.orphans_seen = seen;
    request.held = held;
    request.n_held = n;
    return fixture_call(&rpc_meta_heartbeat, &request.base);
}

int mount_beat(const struct mount *mount,
               uint64_t seen,
               uint64_t *held,
               size_t n)
{
    Gabion__HeartbeatReply *reply = mount_heartbeat(mount, seen, held, n);
    int rc = -reply->error;

    free_reply(reply);
    return rc;
}

Gabion__ShardStatsReply fixture_stats(void)
{
    Gabion__ShardStatsRequest request = GABION__SHARD_STATS_REQUEST__INIT;
    Gabion__ShardStatsReply *reply;
    Gabion__ShardStatsReply copy;

    request.cluster = FIXTURE_CLUSTER;
    reply = fixture_call(&rpc_meta_shard_stats, &request.base);
    ck_assert_int_eq(reply->error, 0);
    copy = *reply;
    free_reply(reply);
    return copy;
}

/* Pause between looks at a state that another thread changes. */
bool look_again(int64_t deadline_ms)
{
    struct timespec pause = { .tv_nsec = 10000000 };

    (void)nanosleep(&pause, NULL);
    return clock_mono_ms() < deadline_ms;
}

void mount_unlink(struct mount *mount, const char *name)
{
    struct op_box box;

    op_unlink(&box, mount->session, ++mount->sequence, name);
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
}

/* Give the file an object of its own. */
void mount_write(struct mount *mount,
                 uint64_t ino,
                 const struct object_id *object)
{
    struct op_box box;

    op_commit(&box, mount->session, ++mount->sequence, ino, object);
    ck_assert_int_eq(fixture_submit_op(&box, NULL), 0);
}
