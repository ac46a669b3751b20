#include "client/data/log_record.h"

#include <errno.h>

#include "common/object/object_rebuild.h"
#include "common/thread/lock_guard.h"

#include "client/data/file_types.h"
#include "client/data/log_impl.h"

static struct ledger_key key_of(const struct log_object *object)
{
    const struct object_id *id = &object->source.info.id;

    return LEDGER_KEY(LEDGER_OBJECTS, id->session, id->serial);
}

void log_object_record(struct log_object *object, uint64_t *inos, size_t n)
{
    const struct object_info *info = &object->source.info;
    Gabion__SavedObject saved = GABION__SAVED_OBJECT__INIT;

    LOCK_GUARD(&object->lock);
    if (object->is_synced) {
        return;
    }
    saved.session = info->id.session;
    saved.serial = info->id.serial;
    saved.size = object->size;
    saved.k = info->k;
    saved.m = info->m;
    saved.unit = info->unit;
    saved.min_write = object->env->policy.min_write;
    saved.ino = inos;
    saved.n_ino = n;
    object->ledger = object->env->meta->ledger;
    ledger_put(object->ledger, key_of(object), &saved.base);
}

void log_object_erase_record(struct log_object *object)
{
    ledger_erase(object->ledger, key_of(object));
    object->ledger = NULL;
}

int log_object_load(const struct log_env *env,
                    const Gabion__SavedObject *saved,
                    struct log_object **ret_object)
{
    const struct object_info info = { .id = { .session = saved->session,
                                              .serial = saved->serial },
                                      .size = saved->size,
                                      .k = saved->k,
                                      .m = saved->m,
                                      .unit = saved->unit };
    struct object_writer *writer;
    int rc = object_writer_adopt(env->objio, &info, saved->min_write, &writer);

    if (rc != 0) {
        return rc;
    }
    *ret_object = log_object_wrap(env, &info, writer);
    if (*ret_object == NULL) {
        return -ENOMEM;
    }
    (*ret_object)->size = info.size;
    (*ret_object)->committed = true;
    (*ret_object)->ledger = env->meta->ledger;
    return 0;
}
