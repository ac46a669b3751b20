#include "storaged/scrub/object_query.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/calls/routes.h"
#include "common/log.h"
#include "common/sorted.h"

constexpr int CALL_MS = 3000;

/* The objects of a request, in a single allocation. */
struct request_buffer {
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
                 const struct queried_object *objects,
                 size_t n)
{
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

/* Copy the states from a reply, unless it is invalid or `rc` is its error. */
static void read_reply(int rc,
                       const Gabion__JudgeObjectsReply *reply,
                       struct queried_object *objects,
                       size_t n)
{
    static struct log_limit limit;
    struct errmsg msg = { "" };
    uint64_t dropped;

    if (rc != 0 || validate_classify_reply(reply, n, &msg) != 0) {
        if (log_limit_allow(&limit, 60000, &dropped)) {
            log_warn("cannot query object states shard=%u error=\"%s\"",
                     shard_of(&objects[0]), rc != 0 ? err_text(rc) : msg.text);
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
    uint32_t shard = shard_of(&objects[0]);
    Gabion__JudgeObjectsReply *reply;
    uint32_t replier = 0;
    int rc;

    if (shard >= object_query->map->n_shards) {
        return 0; /* no such shard */
    }
    fill(buffer, objects, n);
    rc = CALL_JUDGE_OBJECTS(
        TO_LEADER(object_query->rpc, object_query->map, .shard = shard,
                  .timeout_ms = CALL_MS, .replier = &replier,
                  .should_abort = object_query->should_abort,
                  .context = object_query->context),
        &reply, .object = buffer->pointers, .n_object = n);
    if (replier == 0) {
        return rc == -EHOSTUNREACH ? 0 : rc;
    }
    read_reply(rc, reply, objects, n);
    gabion__judge_objects_reply__free_unpacked(reply, nullptr);
    return 0;
}

DEFINE_ORDER(by_shard, struct queried_object, o, shard_of(o), &o->id);

int object_query_run(const struct object_query *object_query,
                     struct queried_object *objects,
                     size_t n)
{
    struct request_buffer *buffer = malloc(sizeof *buffer);
    size_t from = 0;
    int rc = buffer != nullptr ? 0 : -ENOMEM;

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
