#include "client/file/legacy_unsynced.h"

#include "common/object/legacy_adopt.h"

#include "client/file/file_store.h"
#include "client/ledger/ledger.h"
#include "client/meta/unsaved.h"

static int sync_object(struct objio *objio, const Gabion__SavedObject *saved)
{
    const struct object_info info = { .id = { .session = saved->session,
                                              .serial = saved->serial },
                                      .size = saved->size,
                                      .k = saved->k,
                                      .m = saved->m,
                                      .unit = saved->unit };
    struct object_writer *writer;
    int rc = object_writer_adopt(objio, &info, saved->min_write, &writer);

    if (rc == 0) {
        rc = object_writer_try_sync(writer);
        object_writer_free(writer);
    }
    return rc;
}

void legacy_unsynced_load(struct file_store *store,
                          const Gabion__SavedMount *saved)
{
    struct file_meta *meta = store->config.meta;
    int rc = 0;

    for (size_t i = 0; i < saved->n_object; i++) {
        const Gabion__SavedObject *object = saved->object[i];

        /* After a timeout, the other objects would time out too. */
        if (!file_error_is_transient(rc)) {
            rc = sync_object(store->config.objio, object);
        }
        for (size_t j = 0; rc != 0 && j < object->n_ino; j++) {
            unsaved_inherit_loss(meta->unsaved, object->ino[j]);
        }
        ledger_erase(meta->ledger, LEDGER_KEY(LEDGER_OBJECTS, object->session,
                                              object->serial));
    }
}
