#include "storaged/scrub/judge.h"

#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"
#include "proto/leader_call.h"

#define CALL_MS 3000

/* A request to one shard, in a single allocation. */
struct request_buffer {
    Gabion__JudgeObjectsRequest request;
    Gabion__HeldObject objects[JUDGED_OBJECTS_MAX];
    Gabion__HeldObject *pointers[JUDGED_OBJECTS_MAX];
    uint8_t ids[JUDGED_OBJECTS_MAX][OBJECT_ID_SIZE];
};

static void fill(struct request_buffer *buffer,
                 const struct judge *judge,
                 const struct judged *objects,
                 size_t n)
{
    gabion__judge_objects_request__init(&buffer->request);
    buffer->request.cluster = judge->map->id;
    buffer->request.shard = object_id_shard(&objects[0].id);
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
        buffer->pointers[i] = to;
    }
}

/* Copy the states from a reply, unless it is an error or invalid. */
static void read_reply(const Gabion__JudgeObjectsReply *reply,
                       struct judged *objects,
                       size_t n)
{
    static struct log_limit limit;
    struct errmsg msg = { "" };
    uint64_t dropped;

    if (reply->error != 0 || validate_judge_reply(reply, n, &msg) != 0) {
        if (log_limit_pass(&limit, 60000, &dropped)) {
            log_warn("cannot query object states shard=%u error=\"%s\"",
                     object_id_shard(&objects[0].id),
                     reply->error != 0 ? err_text(-reply->error) : msg.text);
        }
        return;
    }
    for (size_t i = 0; i < n; i++) {
        objects[i].verdict = (enum object_verdict)reply->verdict[i];
        objects[i].layout = reply->layout;
    }
}

/* Query objects of one shard. */
static int query_shard(const struct judge *judge,
                       struct request_buffer *buffer,
                       struct judged *objects,
                       size_t n)
{
    const struct leader_call call = {
        .rpc = judge->rpc,
        .map = judge->map,
        .shard = object_id_shard(&objects[0].id),
        .method = "/gabion.Meta/JudgeObjects",
        .request = &buffer->request.base,
        .reply_type = &gabion__judge_objects_reply__descriptor,
        .deadline_ms = clock_mono_ms() + CALL_MS,
        .is_over = judge->is_over,
        .context = judge->context,
    };
    ProtobufCMessage *reply = NULL;
    int rc;

    if (call.shard >= judge->map->n_shards) {
        return 0; /* no such shard */
    }
    fill(buffer, judge, objects, n);
    rc = leader_call_run(&call, &reply);
    if (rc == 0) {
        read_reply((const Gabion__JudgeObjectsReply *)reply, objects, n);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc == -EHOSTUNREACH ? 0 : rc;
}

static int compare_shards(const void *a, const void *b)
{
    const struct judged *first = a;
    const struct judged *second = b;
    uint32_t shard = object_id_shard(&first->id);
    uint32_t other = object_id_shard(&second->id);

    return shard != other ? (shard > other) - (shard < other)
                          : object_id_compare(&first->id, &second->id);
}

int judge_objects(const struct judge *judge, struct judged *objects, size_t n)
{
    struct request_buffer *buffer = malloc(sizeof *buffer);
    size_t from = 0;
    int rc = buffer != NULL ? 0 : -ENOMEM;

    if (n > 0) {
        qsort(objects, n, sizeof *objects, compare_shards);
    }
    while (rc == 0 && from < n) {
        uint32_t shard = object_id_shard(&objects[from].id);
        size_t end = from;

        while (end < n && end - from < JUDGED_OBJECTS_MAX &&
               object_id_shard(&objects[end].id) == shard) {
            objects[end++].verdict = 0;
        }
        rc = query_shard(judge, buffer, objects + from, end - from);
        from = end;
    }
    free(buffer);
    return rc;
}
