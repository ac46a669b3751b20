#include "storaged/meta/jobs/heal_ops.h"

void heal_ops_add_mark(struct heal_marks *marks,
                       const struct heal_object *object)
{
    size_t i = marks->body.n_object++;

    gabion__marked_object__init(&marks->objects[i]);
    object_id_encode(&object->stored.id, marks->ids[i]);
    marks->objects[i].id =
        (ProtobufCBinaryData){ OBJECT_ID_SIZE, marks->ids[i] };
    marks->objects[i].lacking = heal_object_n_lost(object);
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

bool heal_ops_has_other_margin(const struct heal_object *object)
{
    int32_t margin = (int32_t)(object->stored.m - heal_object_n_lost(object));

    return margin < object->stored.margin ||
           (margin > object->stored.margin && object->no_reply == 0);
}
