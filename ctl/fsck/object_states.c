#include "ctl/fsck/object_states.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "cluster/calls/routes.h"

/* A borrower reports whether it uses an object under any loan number. */
constexpr unsigned ANY_LOAN = 1;

static int call(const struct object_states *query,
                Gabion__JudgeObjectsReply **ret_reply,
                struct errmsg *msg)
{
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
    return CALL_JUDGE_OBJECTS(
        TO_SHARD(query->rpc, query->map, query->shard, msg), ret_reply,
        .object = pointers, .n_object = query->n,
        .checks_loans = query->checks_loans, .borrower = query->borrower);
}

int object_states_query(const struct object_states *query, struct errmsg *msg)
{
    Gabion__JudgeObjectsReply *reply;
    struct errmsg why = { "" };
    int rc;

    if (query->n == 0) {
        return 0;
    }
    rc = call(query, &reply, msg);
    if (rc != 0) {
        return rc;
    }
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
            object->is_lent = i >= reply->n_is_lent || reply->is_lent[i] != 0;
        }
    }
    gabion__judge_objects_reply__free_unpacked(reply, nullptr);
    return rc;
}
