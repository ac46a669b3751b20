#include "storaged/meta/jobs/heal_ops.h"

void heal_ops_add_mark(struct heal_marks *marks,
                       const struct heal_object *object)
{
    size_t i = marks->body.n_object++;

    gabion__marked_object__init(&marks->objects[i]);
    object_id_encode(&object->stored.id, marks->ids[i]);
    marks->objects[i].id =
        (ProtobufCBinaryData){ OBJECT_ID_SIZE, marks->ids[i] };
    marks->objects[i].lacking =
        (uint32_t)((int32_t)object->stored.m - heal_object_margin(object));
    marks->pointers[i] = &marks->objects[i];
    marks->body.object = marks->pointers;
}

void heal_ops_add_settled(struct heal_settlements *settled,
                          const struct meta_stored_object *object)
{
    size_t i = settled->body.n_object++;

    gabion__settled_object__init(&settled->objects[i]);
    object_id_encode(&object->id, settled->ids[i]);
    settled->objects[i].id =
        (ProtobufCBinaryData){ OBJECT_ID_SIZE, settled->ids[i] };
    settled->objects[i].mark = object->mark;
    settled->pointers[i] = &settled->objects[i];
    settled->body.object = settled->pointers;
}

bool heal_ops_needs_mark(const struct heal_object *object, bool is_new_layout)
{
    uint32_t known = is_new_layout ? 0 : object->no_reply;

    if (object->stored.is_marked) {
        return heal_object_margin(object) < object->stored.margin;
    }
    return (object->home | known) != heal_object_all(object);
}

int heal_ops_set_layout(struct shard *shard, uint64_t layout, uint64_t pass)
{
    Gabion__SetLayout body = GABION__SET_LAYOUT__INIT;

    body.layout = layout;
    body.pass = pass;
    return shard_run_op(shard, GABION__OP__BODY_SET_LAYOUT, &body);
}

int heal_ops_run_marks(struct shard *shard, struct heal_marks *marks)
{
    if (marks->body.n_object == 0) {
        return 0;
    }
    return shard_run_op(shard, GABION__OP__BODY_MARK_OBJECTS, &marks->body);
}

int heal_ops_run_settled(struct shard *shard,
                         uint64_t layout,
                         struct heal_settlements *settled)
{
    if (settled->body.n_object == 0) {
        return 0;
    }
    settled->body.layout = layout;
    return shard_run_op(shard, GABION__OP__BODY_SETTLE_OBJECTS, &settled->body);
}
