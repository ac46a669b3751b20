/* Part of the image: it reports to promises.h what a node tells its peers, its
 * index and its Raft log, and changes only the level that it claims
 * to support. */
#include <sys/param.h>

#include "common/object/objio.h"
#include "common/object/stripe.h"
#include "common/rpc/rpc_server.h"
#include "proto/block.pb-c.h"
#include "proto/cluster.pb-c.h"
#include "storaged/block/block_index_dead.h"
#include "storaged/block/block_state.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/jobs/heal_ops.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/raft/raft_message.h"
#include "tests/sim/cluster/admin/upgrade.h"
#include "tests/sim/cluster/durable/hooks.h"
#include "tests/sim/cluster/durable/promises.h"

#define WRAP(name) typeof(name) __real_##name, __wrap_##name

/* Further syncs that wait at the same time are not checked. */
constexpr unsigned SYNCS_MAX = 64;

/* Of this process; NULL until it has opened them. */
static struct store *own_store;
static struct voter *own_voter;

/* The requests to sync that have no reply yet. */
static struct arrival {
    const struct rpc_request *request; /* NULL: the slot is free */
    uint64_t mark;
} arrivals[SYNCS_MAX];

static struct block_name name_of(ProtobufCBinaryData object,
                                 uint32_t stripe,
                                 uint32_t index)
{
    struct object_id id;

    object_id_decode(object.data, &id);
    return (struct block_name){ id.session, id.serial, stripe, index };
}

static uint32_t count_stripes(uint64_t size, uint32_t k, uint32_t unit)
{
    return stripe_count(size, k,
                        object_unit(&(struct object_info){ .unit = unit }));
}

/* ------------------------------------------------------------------ replies */

WRAP(rpc_request_message);
WRAP(rpc_reply);

static struct arrival *find_arrival(const struct rpc_request *request)
{
    for (size_t i = 0; i < SYNCS_MAX; i++) {
        if (arrivals[i].request == request) {
            return &arrivals[i];
        }
    }
    return nullptr;
}

/* A request has arrived when the node first reads it. */
const ProtobufCMessage *__wrap_rpc_request_message(
    const struct rpc_request *request)
{
    const ProtobufCMessage *message = __real_rpc_request_message(request);
    struct arrival *slot;

    if (message != nullptr &&
        message->descriptor == &gabion__sync_blocks_request__descriptor &&
        find_arrival(request) == nullptr &&
        (slot = find_arrival(nullptr)) != nullptr) {
        *slot = (struct arrival){ request, promise_mark() };
    }
    return message;
}

static void report_put(const Gabion__PutBlockRequest *request,
                       const Gabion__PutBlockReply *reply)
{
    const Gabion__BlockKey *key = request->key;

    if (reply->error == 0) {
        promise_note_put(own_store,
                         name_of(key->object, key->stripe, key->index));
    }
}

static void report_sync(struct arrival *arrival,
                        const Gabion__SyncBlocksReply *reply)
{
    if (arrival != nullptr) {
        if (reply->error == 0) {
            promise_synced(own_store, arrival->mark);
        }
        arrival->request = nullptr;
    }
}

static void report_held(const Gabion__StoredObject *object,
                        uint32_t index,
                        const char *check)
{
    uint32_t n = count_stripes(object->size, object->k, object->unit);

    for (uint32_t stripe = 0; stripe < n; stripe++) {
        promise_held(own_store, name_of(object->id, stripe, index), check);
    }
}

static void report_check(const Gabion__CheckObjectsRequest *request,
                         const Gabion__CheckObjectsReply *reply)
{
    for (size_t i = 0; request->sync && reply->error == 0 && i < reply->n_held;
         i++) {
        for (uint32_t left = reply->held[i]; left != 0; left &= left - 1) {
            report_held(request->object[i], (uint32_t)__builtin_ctz(left),
                        "not durable: reported block");
        }
    }
}

static void report_restore(const Gabion__RestoreBlocksRequest *request,
                           const Gabion__RestoreBlocksReply *reply)
{
    for (size_t i = 0; reply->error == 0 && i < reply->n_result; i++) {
        if (reply->result[i] == 0) {
            report_held(request->block[i]->object, request->block[i]->index,
                        "not durable: restored block");
        }
    }
}

static void report_deletion(const Gabion__DeleteObjectsReply *reply)
{
    if (reply->error == 0 && reply->n_blocks > 0) {
        promise_deleted(own_store);
    }
}

void __wrap_rpc_reply(struct rpc_request *request,
                      const ProtobufCMessage *reply,
                      struct buf *payload,
                      size_t payload_offset,
                      size_t payload_size)
{
    const ProtobufCMessageDescriptor *type = reply->descriptor;
    const void *message = __real_rpc_request_message(request);
    Gabion__FeatureLevelReply level;
    Gabion__HelloReply hello;

    durable_before_success();
    if (type == &gabion__put_block_reply__descriptor) {
        report_put(message, (const void *)reply);
    } else if (type == &gabion__sync_blocks_reply__descriptor) {
        report_sync(find_arrival(request), (const void *)reply);
    } else if (type == &gabion__check_objects_reply__descriptor) {
        report_check(message, (const void *)reply);
    } else if (type == &gabion__restore_blocks_reply__descriptor) {
        report_restore(message, (const void *)reply);
    } else if (type == &gabion__delete_objects_reply__descriptor) {
        report_deletion((const void *)reply);
    } else if (type == &gabion__feature_level_reply__descriptor) {
        level = *(const Gabion__FeatureLevelReply *)reply;
        level.supported = MIN(level.supported, upgrade_supported_level());
        reply = &level.base;
    } else if (type == &gabion__hello_reply__descriptor) {
        hello = *(const Gabion__HelloReply *)reply;
        hello.feature_level =
            MIN(hello.feature_level, upgrade_supported_level());
        reply = &hello.base;
    }
    __real_rpc_reply(request, reply, payload, payload_offset, payload_size);
}

/* ---------------------------------------------------------- the block store */

WRAP(block_store_open);
WRAP(block_store_delete_surplus);
WRAP(block_index_add_dead);
WRAP(block_index_mark_erased);

int __wrap_block_store_open(const struct block_store_options *options,
                            struct block_store **ret_store,
                            struct errmsg *msg)
{
    int rc = __real_block_store_open(options, ret_store, msg);

    if (rc == 0) {
        own_store = promise_open_store(options->dir, (*ret_store)->index_path);
    }
    return rc;
}

int __wrap_block_store_delete_surplus(struct block_store *store,
                                      const struct block_info *blocks,
                                      size_t n,
                                      bool (*is_allowed)(void *context),
                                      void *context,
                                      uint64_t *ret_n_blocks)
{
    int rc = __real_block_store_delete_surplus(store, blocks, n, is_allowed,
                                               context, ret_n_blocks);

    for (size_t i = 0; rc == 0 && i < n; i++) {
        const struct block_key *key = &blocks[i].key;

        promise_surplus(own_store, (struct block_name){
                                       key->object.session, key->object.serial,
                                       key->stripe, key->index });
    }
    return rc;
}

int __wrap_block_index_add_dead(struct block_index *index,
                                const struct dead_range *range)
{
    uint32_t from = place_offset(range->place);

    if (own_store != nullptr) {
        promise_superseded(own_store, place_segment(range->place), from,
                           from + range->size);
    }
    return __real_block_index_add_dead(index, range);
}

int __wrap_block_index_mark_erased(struct block_index *index,
                                   const struct dead_range *range)
{
    uint32_t from = place_offset(range->place);

    if (own_store != nullptr) {
        promise_erased(own_store, place_segment(range->place), from,
                       from + range->size);
    }
    return __real_block_index_mark_erased(index, range);
}

/* ------------------------------------------------------------------- shards */

WRAP(meta_object_flush);
WRAP(heal_ops_add_settled);

/* A commit also names objects to which nothing refers, to have them deleted. */
int __wrap_meta_object_flush(struct meta_db *db)
{
    for (size_t i = 0; i < db->tally.n; i++) {
        const Gabion__ObjectInfo *info = db->tally.changes[i].created;

        if (info != nullptr && db->tally.changes[i].live > 0) {
            promise_committed(name_of(info->id, 0, 0),
                              count_stripes(info->size, info->k, info->unit),
                              info->k, info->m, info->missing);
        }
    }
    return __real_meta_object_flush(db);
}

void __wrap_heal_ops_add_settled(struct heal_settlements *settled,
                                 const struct meta_stored_object *object)
{
    if (object->is_live) {
        promise_repaired(
            (struct block_name){ object->id.session, object->id.serial, 0, 0 });
    }
    __real_heal_ops_add_settled(settled, object);
}

/* --------------------------------------------------------------------- Raft */

WRAP(raft_log_open);
WRAP(raft_log_write);
WRAP(raft_frame_pack);

int __wrap_raft_log_open(const char *path,
                         uint64_t cluster,
                         struct raft_log **ret_log,
                         struct errmsg *msg)
{
    int rc = __real_raft_log_open(path, cluster, ret_log, msg);

    if (rc == 0) {
        own_voter = promise_open_log(path);
    }
    return rc;
}

int __wrap_raft_log_write(struct raft_log *log,
                          uint32_t group,
                          const struct raft_write *write)
{
    if (write->snapshot != nullptr) {
        promise_applied(own_voter, group, write->snapshot->index);
    }
    return __real_raft_log_write(log, group, write);
}

/* The term is 0 if the message promises nothing. */
static struct replica_state claim_of(const Gabion__RaftMessage *message)
{
    struct replica_state claim = { .id = message->from };

    switch (message->body_case) {
    case GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE:
        if (!message->request_vote->pre_vote) {
            claim.term = message->request_vote->term;
            claim.vote = message->from;
        }
        break;
    case GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE_RESULT:
        if (!message->request_vote_result->pre_vote &&
            message->request_vote_result->vote_granted) {
            claim.term = message->request_vote_result->term;
            claim.vote = message->to;
        }
        break;
    case GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES:
        claim.term = message->append_entries->term;
        break;
    case GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES_RESULT:
        if (message->append_entries_result->rejected == 0) {
            claim.term = message->append_entries_result->term;
            claim.last_index = message->append_entries_result->last_log_index;
        }
        break;
    default:
        break;
    }
    return claim;
}

int __wrap_raft_frame_pack(uint64_t cluster,
                           Gabion__RaftMessage *const *messages,
                           size_t n,
                           struct buf **ret_data)
{
    for (size_t i = 0; i < n; i++) {
        struct replica_state claim = claim_of(messages[i]);

        if (claim.term != 0) {
            promise_state(own_voter, messages[i]->group, claim);
        }
    }
    return __real_raft_frame_pack(cluster, messages, n, ret_data);
}
