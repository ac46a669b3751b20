#include "proto/trash/trash_rules.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "proto/ino.h"
#include "proto/trash_key.h"

struct known_rule {
    struct hash_link link;
    Gabion__TrashRule rule;
};

void trash_rules_close(struct trash_rules *rules)
{
    HASH_TABLE_FOR_EACH (link, &rules->known) {
        free(HASH_ENTRY(link, struct known_rule, link));
    }
    hash_table_close(&rules->known);
}

static const struct known_rule *find(const struct trash_rules *rules,
                                     uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&rules->known, hash_u64(ino)),
                      struct known_rule, link);
}

static int add(struct trash_rules *rules, const Gabion__TrashRule *rule)
{
    struct known_rule *known;

    if (find(rules, rule->ino) != NULL) {
        return 0;
    }
    known = malloc(sizeof *known);
    if (known == NULL) {
        return -ENOMEM;
    }
    known->rule = *rule;
    known->rule.base.n_unknown_fields = 0;
    known->rule.base.unknown_fields = NULL;
    hash_table_insert(&rules->known, &known->link, hash_u64(rule->ino));
    return 0;
}

static int fetch(struct trash_rules *rules, uint64_t directory)
{
    Gabion__ReadTrashRequest request = GABION__READ_TRASH_REQUEST__INIT;
    struct leader_call call = rules->call;
    const Gabion__ReadTrashReply *reply;
    ProtobufCMessage *message;
    int rc;

    request.cluster = call.map->id;
    request.shard = call.map->slot_shard[ino_slot(directory)];
    request.directory = directory;
    call.shard = request.shard;
    call.method = "/gabion.Meta/ReadTrash";
    call.request = &request.base;
    call.reply_type = &gabion__read_trash_reply__descriptor;
    call.deadline_ms = clock_mono_ms() + rules->timeout_ms;
    rc = leader_call_run(&call, &message);
    if (rc != 0) {
        return rc;
    }
    reply = (const Gabion__ReadTrashReply *)message;
    rc = -leader_call_error(message, NULL);
    for (size_t i = 0; rc == 0 && i < reply->n_rule; i++) {
        rc = add(rules, reply->rule[i]);
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return rc;
}

int trash_rules_get(struct trash_rules *rules,
                    uint64_t directory,
                    Gabion__TrashRule *ret_rule)
{
    int rc = find(rules, directory) != NULL ? 0 : fetch(rules, directory);
    const struct known_rule *known = find(rules, directory);

    if (rc != 0 || known == NULL) {
        return rc != 0 ? rc : -EPROTO;
    }
    *ret_rule = known->rule;
    return 0;
}

int trash_rules_keep(struct trash_rules *rules,
                     const Gabion__TrashEntry *entry,
                     uint32_t *ret_keep_s)
{
    Gabion__TrashRule own = GABION__TRASH_RULE__INIT;
    Gabion__TrashRule above = GABION__TRASH_RULE__INIT;
    int rc = S_ISDIR(entry->attr->mode)
                 ? trash_rules_get(rules, entry->ino, &own)
                 : 0;

    above.parent = trash_key_parent(&entry->key);
    for (size_t depth = 0; rc == 0 && !above.is_set && above.parent != 0;
         depth++) {
        /* Parents that were read at different times can form a cycle. */
        rc = depth <= rules->known.n_entries
                 ? trash_rules_get(rules, above.parent, &above)
                 : -EAGAIN;
    }
    *ret_keep_s = MAX(above.keep_s, MAX(own.keep_s, own.own_keep_s));
    return rc;
}
