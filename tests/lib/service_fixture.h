/* The metadata of a cluster with one replica behind a real RPC server, asked by
 * a real client, and fake block services that only record which objects they
 * are told to delete. What fails fails the test. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/object_id.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/block/deletion_window.h"
#include "storaged/replicas/metadata.h"
#include "tests/lib/meta_ops.h"

constexpr unsigned FIXTURE_CLUSTER = 0x1234;
constexpr unsigned FIXTURE_NODES = 4;
constexpr unsigned FIXTURE_WIDTH = 3;
constexpr unsigned FAKE_METHODS = 4;

/* A block service of the map; node `place + 1`. */
struct fake_node {
    struct rpc_server *server;                /* owned; NULL: down */
    struct rpc_binding methods[FAKE_METHODS]; /* a test may add some */
    size_t n_methods;
    char address[32];
    pthread_mutex_t lock;
    struct object_id deleted[1024]; /* under lock */
    size_t n_deleted;
    _Atomic unsigned delay_ms; /* of replies to deletions */
};

struct service_fixture {
    char dir[64];
    char path[96]; /* of the shard's database */
    struct fake_node fakes[FIXTURE_NODES];
    struct cluster_map *map;      /* owned */
    struct rpc_client *client;    /* owned */
    struct rpc_server *server;    /* owned */
    struct metadata *metadata;    /* owned */
    struct rpc_peer *peer;        /* the server, to the client */
    uint64_t reserve;             /* of the next fixture_start() */
    int64_t expiry_ms;            /* likewise */
    struct object_copier *copier; /* likewise; borrowed, may be NULL */
    struct deletion_window deletions;
};

/* The one there is. */
extern struct service_fixture fixture;

/* With one running: as Check's fixtures. */
void fixture_setup(void);
void fixture_teardown(void);

/* Start the service and wait until it serves; stop it. */
void fixture_start(void);
void fixture_stop(void);

/* Let the clock of the sessions run ahead by so much. */
void fixture_set_clock(int64_t offset_ms);

void fake_start(struct fake_node *fake);
void fake_stop(struct fake_node *fake);

/* How often the node was told to delete the object. */
unsigned fake_times_deleted(struct fake_node *fake,
                            const struct object_id *object);

/* Call the service. A copy of the reply, for free_reply(). */
void *fixture_call(const struct rpc_method *method,
                   const ProtobufCMessage *request);
void free_reply(void *reply);

Gabion__SubmitReply *fixture_submit(Gabion__Op **ops, size_t n);

/* Submit one op; the error of the request or of the op, negative. */
int fixture_submit_op(struct op_box *box, uint64_t *ret_ino);

/* A session as the tests use it. */
struct mount {
    uint64_t session;
    uint64_t sequence; /* last used */
    uint64_t next_ino;
};

struct mount mount_open(void);
uint64_t mount_create(struct mount *mount, const char *name);
void mount_unlink(struct mount *mount, const char *name);

/* Give the file an object of its own. */
void mount_write(struct mount *mount,
                 uint64_t ino,
                 const struct object_id *object);

Gabion__HeartbeatReply *mount_heartbeat(const struct mount *mount,
                                        uint64_t seen,
                                        uint64_t *held,
                                        size_t n);

/* The same, only the error. */
int mount_beat(const struct mount *mount,
               uint64_t seen,
               uint64_t *held,
               size_t n);

/* 0 or -errno. */
int fixture_get_attr(uint64_t ino);

Gabion__ShardStatsReply fixture_stats(void);

/* Pause between looks at a state that another thread changes. False when the
 * time is over. */
bool look_again(int64_t deadline_ms);
