#include "client/api/feed_later.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/feed/feed_impl.h"

constexpr int CALL_MS = 15000;
constexpr unsigned NAMES_MAX = 1u << 20;

struct changed_name {
    struct hash_link by_name;
    struct hash_link by_parent;
    uint64_t parent TRANSIENT;
    uint64_t ino TRANSIENT;
    mode_t type TRANSIENT;
    bool is_sealed TRANSIENT; /* the change gives no event */
    char text[] TRANSIENT;
};

struct feed_later {
    struct feed *feed TRANSIENT; /* borrowed */
    struct hash_table names;     /* owns its entries */
    struct hash_table parents;
    /* The earlier records of these slots are in another shard. */
    struct slot_set arrived TRANSIENT;
    bool has_gap[SHARDS_MAX] TRANSIENT;
    Gabion__FeedPosition fetched[SHARDS_MAX] TRANSIENT;
};

struct feed_later *feed_later_new(struct feed *feed)
{
    struct feed_later *later = calloc(1, sizeof *later);

    if (later == nullptr) {
        return nullptr;
    }
    later->feed = feed;
    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        later->fetched[i] = feed->shards[i].passed;
    }
    return later;
}

void feed_later_free(struct feed_later *later)
{
    if (later == nullptr) {
        return;
    }
    assert(later->names.n_entries == later->parents.n_entries);
    HASH_TABLE_FOR_EACH (link, &later->names) {
        free(HASH_ENTRY(link, struct changed_name, by_name));
    }
    hash_table_close(&later->names);
    hash_table_close(&later->parents);
    free(later);
}

static bool has_name(const struct feed_later *later,
                     uint64_t parent,
                     ProtobufCBinaryData name)
{
    uint64_t hash = hash_buffer(parent, name.data, name.len);

    HASH_TABLE_FOR_EACH_MATCH (link, &later->names, hash) {
        const struct changed_name *found =
            HASH_ENTRY(link, struct changed_name, by_name);

        if (found->parent == parent && wire_is_text(&name, found->text)) {
            return true;
        }
    }
    return false;
}

/* Errors: -EPROTO, -ENOMEM */
static int add_entry(struct feed_later *later, const Gabion__FeedRecord *record)
{
    const ProtobufCBinaryData name = record->name;
    struct changed_name *changed;

    if (validate_name(&name, nullptr) != 0) {
        return -EPROTO;
    }
    if (has_name(later, record->parent, name)) {
        return 0;
    }
    changed = calloc(1, sizeof *changed + name.len + 1);
    if (changed == nullptr) {
        return -ENOMEM;
    }
    changed->parent = record->parent;
    changed->ino = record->old_ino;
    changed->type = record->old_type;
    changed->is_sealed = (record->flags & RECORD_IS_SEALED) != 0;
    memcpy(changed->text, name.data, name.len);
    hash_table_insert(&later->names, &changed->by_name,
                      hash_buffer(record->parent, name.data, name.len));
    hash_table_insert(&later->parents, &changed->by_parent,
                      hash_u64(record->parent));
    return 0;
}

/* Errors: -EPROTO */
static int add_slots(struct feed_later *later, const Gabion__FeedRecord *record)
{
    struct slot_set slots;

    if (record->slots.len != sizeof slots) {
        return -EPROTO;
    }
    memcpy(&slots, record->slots.data, sizeof slots);
    for (size_t i = 0; i < sizeof slots.bits; i++) {
        later->arrived.bits[i] |= slots.bits[i];
    }
    return 0;
}

static int fetch_page(struct feed_later *later,
                      uint32_t shard,
                      bool *ret_has_more)
{
    const struct feed *feed = later->feed;
    const Gabion__ReadFeedRequest request =
        READ_FEED_REQUEST(.cluster = feed->meta->cluster, .shard = shard,
                          .from = &later->fetched[shard],
                          .keep_s = feed->config.keep_s);
    struct meta_call call = { .shard = shard,
                              RPC_CALL(rpc_meta_read_feed, &request),
                              .deadline_ms = clock_mono_ms() + CALL_MS };
    ProtobufCMessage *message = nullptr;
    int rc = meta_call_run(&feed->meta->caller, &call, &message);
    Gabion__ReadFeedReply *reply = (void *)message;

    rc = rc == 0 && reply->next == nullptr ? -EPROTO : rc;
    for (size_t i = 0; rc == 0 && !reply->has_gap && i < reply->n_record; i++) {
        const Gabion__FeedRecord *record = reply->record[i];

        if (record->kind == GABION__RECORD_KIND__RECORD_ENTRY) {
            rc = add_entry(later, record);
        } else if (record->kind == GABION__RECORD_KIND__RECORD_SLOTS) {
            rc = add_slots(later, record);
        }
    }
    if (rc == 0) {
        later->has_gap[shard] =
            reply->has_gap || later->names.n_entries > NAMES_MAX;
        later->fetched[shard].epoch = reply->next->epoch;
        later->fetched[shard].offset = reply->next->offset;
        *ret_has_more = reply->has_more;
    }
    gabion__read_feed_reply__free_unpacked(reply, nullptr);
    return rc;
}

static bool is_sealed(const struct feed_later *later, uint64_t directory)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &later->parents, hash_u64(directory)) {
        if (HASH_ENTRY(link, struct changed_name, by_parent)->is_sealed) {
            return true;
        }
    }
    return false;
}

int feed_later_fetch(struct feed_later *later, uint64_t directory)
{
    const uint32_t shard = meta_client_shard(later->feed->meta, directory);
    bool has_more = true;
    int rc = 0;

    assert(shard < SHARDS_MAX);
    while (rc == 0 && has_more && !later->has_gap[shard]) {
        rc = fetch_page(later, shard, &has_more);
    }
    return rc == 0 && (later->has_gap[shard] || is_sealed(later, directory) ||
                       slot_set_has(&later->arrived, ino_slot(directory)))
               ? -ERANGE
               : rc;
}

bool feed_later_has_changed(const struct feed_later *later,
                            uint64_t directory,
                            const char *name)
{
    return has_name(later, directory, wire_text(name));
}

int feed_later_visit(const struct feed_later *later,
                     uint64_t directory,
                     feed_former_name_cb *visit,
                     void *context)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &later->parents, hash_u64(directory)) {
        const struct changed_name *changed =
            HASH_ENTRY(link, struct changed_name, by_parent);
        int rc =
            visit(context, &(struct feed_former_name){
                               changed->text, changed->ino, changed->type });

        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}
