#include "ctl/fsck/object_states.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "ctl/util/shard_call.h"
#include "proto/services.pb-c.h"

/* A borrower reports whether it uses an object under any loan number. */
#define ANY_LOAN 1u

static int call(const struct object_states *query,
                ProtobufCMessage **ret_reply,
                struct errmsg *msg)
{
    Gabion__JudgeObjectsRequest request = GABION__JUDGE_OBJECTS_REQUEST__INIT;
    const struct call_spec spec = {
        query->shard, RPC_CALL(rpc_meta_judge_objects, &request)
    };
    Gabion__HeldObject held[CLASSIFY_OBJECTS_MAX];
    Gabion__HeldObject *pointers[CLASSIFY_OBJECTS_MAX];
    uint8_t ids[CLASSIFY_OBJECTS_MAX][OBJECT_ID_SIZE];

    assert(query->n <= CLASSIFY_OBJECTS_MAX);
    for (size_t i = 0; i < query->n; i++) {
        const struct checked_object *object = query->objects[i];

        gabion__held_object__init(&held[i]);
        object_id_encode(&object->info.id, ids[i]);
        held[i].id = (ProtobufCBinaryData){ OBJECT_ID_SIZE, ids[i] };
        if (object_id_shard(&object->info.id) != query->shard) {
            held[i].loan = ANY_LOAN;
        } else if (query->reports_missing) {
            held[i].damaged = object->n_missing;
        }
        pointers[i] = &held[i];
    }
    request.cluster = query->map->id;
    request.shard = query->shard;
    request.object = pointers;
    request.n_object = query->n;
    request.checks_loans = query->checks_loans;
    request.borrower = query->borrower;
    return shard_call(query->rpc, query->map, &spec, ret_reply, msg);
}

int object_states_query(const struct object_states *query, struct errmsg *msg)
{
    const Gabion__JudgeObjectsReply *reply;
    struct errmsg why = { "" };
    ProtobufCMessage *message;
    int rc;

    if (query->n == 0) {
        return 0;
    }
    rc = call(query, &message, msg);
    if (rc != 0) {
        return rc;
    }
    reply = (const Gabion__JudgeObjectsReply *)message;
    if (validate_classify_reply(reply, query->n, &why) != 0) {
        errmsg_set(msg, "shard %" PRIu32 ": invalid reply: %s", query->shard,
                   why.text);
        rc = -EPROTO;
    }
    for (size_t i = 0; i < query->n && rc == 0; i++) {
        struct checked_object *object = query->objects[i];

        object->is_referenced = reply->verdict[i] <= OBJECT_MISPLACED;
        object->is_marked = reply->verdict[i] == OBJECT_MISPLACED;
        if (query->checks_loans) {
            object->is_lent = i < reply->n_is_lent ? reply->is_lent[i] != 0
                                                   : object->is_referenced;
        }
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return rc;
}
