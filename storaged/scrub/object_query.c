#include "storaged/scrub/object_query.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/calls/leader_call.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/sorted.h"
#include "proto/services.pb-c.h"

#define CALL_MS 3000

/* A request to one shard, in a single allocation. */
struct request_buffer {
    Gabion__JudgeObjectsRequest request;
    Gabion__HeldObject objects[CLASSIFY_OBJECTS_MAX];
    Gabion__HeldObject *pointers[CLASSIFY_OBJECTS_MAX];
    uint8_t ids[CLASSIFY_OBJECTS_MAX][OBJECT_ID_SIZE];
};

/* The shard to query. */
static uint32_t shard_of(const struct queried_object *object)
{
    return object->loan != 0 ? object->borrower : object_id_shard(&object->id);
}

static void fill(struct request_buffer *buffer,
                 const struct object_query *object_query,
                 const struct queried_object *objects,
                 size_t n)
{
    gabion__judge_objects_request__init(&buffer->request);
    buffer->request.cluster = object_query->map->id;
    buffer->request.shard = shard_of(&objects[0]);
    buffer->request.n_object = n;
    buffer->request.object = buffer->pointers;
    for (size_t i = 0; i < n; i++) {
        Gabion__HeldObject *to = &buffer->objects[i];

        gabion__held_object__init(to);
        object_id_encode(&objects[i].id, buffer->ids[i]);
        to->id.len = OBJECT_ID_SIZE;
        to->id.data = buffer->ids[i];
        to->is_old = objects[i].is_old;
        to->damaged = objects[i].damaged;
        to->renews_mark = objects[i].renews_mark;
        to->loan = objects[i].loan;
        buffer->pointers[i] = to;
    }
}

/* Copy the states from a reply, unless it is an error or invalid. */
static void read_reply(const Gabion__JudgeObjectsReply *reply,
                       struct queried_object *objects,
                       size_t n)
{
    static struct log_limit limit;
    struct errmsg msg = { "" };
    uint64_t dropped;

    if (reply->error != 0 || validate_classify_reply(reply, n, &msg) != 0) {
        if (log_limit_allow(&limit, 60000, &dropped)) {
            log_warn("cannot query object states shard=%u error=\"%s\"",
                     shard_of(&objects[0]),
                     reply->error != 0 ? err_text(-reply->error) : msg.text);
        }
        return;
    }
    for (size_t i = 0; i < n; i++) {
        objects[i].verdict = (enum object_state)reply->verdict[i];
        objects[i].layout = reply->layout;
    }
}

/* Query objects of one shard. */
static int query_shard(const struct object_query *object_query,
                       struct request_buffer *buffer,
                       struct queried_object *objects,
                       size_t n)
{
    const struct leader_call call = {
        .rpc = object_query->rpc,
        .map = object_query->map,
        .shard = shard_of(&objects[0]),
        RPC_CALL(rpc_meta_judge_objects, &buffer->request),
        .deadline_ms = clock_mono_ms() + CALL_MS,
        .should_abort = object_query->should_abort,
        .context = object_query->context,
    };
    ProtobufCMessage *reply = NULL;
    int rc;

    if (call.shard >= object_query->map->n_shards) {
        return 0; /* no such shard */
    }
    fill(buffer, object_query, objects, n);
    rc = leader_call_run(&call, &reply);
    if (rc == 0) {
        read_reply((const Gabion__JudgeObjectsReply *)reply, objects, n);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc == -EHOSTUNREACH ? 0 : rc;
}

DEFINE_ORDER(by_shard, struct queried_object, o, shard_of(o), &o->id);

int object_query_run(const struct object_query *object_query,
                     struct queried_object *objects,
                     size_t n)
{
    struct request_buffer *buffer = malloc(sizeof *buffer);
    size_t from = 0;
    int rc = buffer != NULL ? 0 : -ENOMEM;

    SORT(objects, n, by_shard);
    while (rc == 0 && from < n) {
        uint32_t shard = shard_of(&objects[from]);
        size_t end = from;

        while (end < n && end - from < CLASSIFY_OBJECTS_MAX &&
               shard_of(&objects[end]) == shard) {
            objects[end++].verdict = 0;
        }
        rc = query_shard(object_query, buffer, objects + from, end - from);
        from = end;
    }
    free(buffer);
    return rc;
}
