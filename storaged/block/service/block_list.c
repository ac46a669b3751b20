#include "storaged/block/service/block_list.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/validate/validate.h"

constexpr unsigned LIST_BLOCKS_MAX = 10000;

/* The parts of a reply for one block. */
struct list_entry {
    Gabion__BlockInfo info;
    Gabion__BlockKey key;
    uint8_t object[OBJECT_ID_SIZE];
};

void block_list_close(struct block_list *list)
{
    free(list->blocks);
    free(list->entries);
    free(list->infos);
}

static int list_read(struct block_store *store,
                     const struct block_key *after,
                     size_t limit,
                     struct block_list *list)
{
    int rc = -ENOMEM;

    list->blocks = calloc(limit, sizeof *list->blocks);
    list->entries = calloc(limit, sizeof *list->entries);
    list->infos = calloc(limit, sizeof(Gabion__BlockInfo *));
    if (list->blocks != nullptr && list->entries != nullptr &&
        list->infos != nullptr) {
        rc = block_store_list(store, after, limit, list->blocks, &list->n);
    }
    for (size_t i = 0; rc == 0 && i < list->n; i++) {
        struct list_entry *entry = &list->entries[i];

        gabion__block_info__init(&entry->info);
        gabion__block_key__init(&entry->key);
        object_id_encode(&list->blocks[i].key.object, entry->object);
        entry->key.object.len = sizeof entry->object;
        entry->key.object.data = entry->object;
        entry->key.stripe = list->blocks[i].key.stripe;
        entry->key.index = list->blocks[i].key.index;
        entry->info.key = &entry->key;
        entry->info.length = list->blocks[i].length;
        list->infos[i] = &entry->info;
    }
    return rc;
}

int block_list_read(struct block_store *store,
                    const Gabion__ListBlocksRequest *message,
                    struct block_list *list,
                    struct errmsg *msg)
{
    struct block_key after;
    int rc = 0;

    if (message->after != nullptr) {
        rc = validate_block_key(message->after, &after, msg);
    }
    if (rc < 0) {
        return rc;
    }
    if (message->limit == 0 || message->limit > LIST_BLOCKS_MAX) {
        errmsg_set(msg, "invalid limit %u: it must be 1..%u", message->limit,
                   LIST_BLOCKS_MAX);
        return -EINVAL;
    }
    return list_read(store, message->after != nullptr ? &after : nullptr,
                     message->limit, list);
}
