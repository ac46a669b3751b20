#include "cluster/trash/trash_rules.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/trash_key.h"

struct known_rule {
    struct hash_link link;
    Gabion__TrashRule rule;
    size_t n_moves;
    struct former_parent {
        uint64_t ino;
        int64_t until_ns;
    } moves[]; /* the oldest first */
};

void trash_rules_close(struct trash_rules *rules)
{
    HASH_TABLE_FOR_EACH (link, &rules->known) {
        free(HASH_ENTRY(link, struct known_rule, link));
    }
    hash_table_close(&rules->known);
}

static struct known_rule *find(const struct trash_rules *rules, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&rules->known, hash_u64(ino)),
                      struct known_rule, link);
}

static int add(struct trash_rules *rules,
               const Gabion__TrashRule *rule,
               const Gabion__ReadTrashReply *reply)
{
    struct known_rule *known;
    size_t n_moves = 0;

    if (find(rules, rule->ino) != nullptr) {
        return 0;
    }
    for (size_t i = 0; i < reply->n_move; i++) {
        n_moves += reply->move[i]->ino == rule->ino;
    }
    known = calloc(1, sizeof *known + n_moves * sizeof known->moves[0]);
    if (known == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < reply->n_move; i++) {
        const Gabion__TrashMove *move = reply->move[i];

        if (move->ino == rule->ino) {
            known->moves[known->n_moves++] =
                (struct former_parent){ move->parent, move->moved_ns };
        }
    }
    known->rule = *rule;
    known->rule.base.n_unknown_fields = 0;
    known->rule.base.unknown_fields = nullptr;
    hash_table_insert(&rules->known, &known->link, hash_u64(rule->ino));
    return 0;
}

static int fetch(struct trash_rules *rules, uint64_t directory)
{
    struct leader_call call = rules->call;
    struct stub_route route = rules->route;
    Gabion__ReadTrashReply *reply;
    int rc;

    route.target = directory;
    if (route.send == nullptr) {
        call.shard = call.map->slot_shard[ino_slot(directory)];
        call.timeout_ms = rules->timeout_ms;
        route = to_leader(&call);
    }
    rc = CALL_READ_TRASH(route, &reply, .directory = directory);
    for (size_t i = 0; rc == 0 && i < reply->n_rule; i++) {
        rc = add(rules, reply->rule[i], reply);
    }
    gabion__read_trash_reply__free_unpacked(reply, nullptr);
    return rc;
}

int trash_rules_get(struct trash_rules *rules,
                    uint64_t directory,
                    Gabion__TrashRule *ret_rule)
{
    int rc = find(rules, directory) != nullptr ? 0 : fetch(rules, directory);
    const struct known_rule *known = find(rules, directory);

    if (rc != 0 || known == nullptr) {
        return rc != 0 ? rc : -EPROTO;
    }
    *ret_rule = known->rule;
    return 0;
}

int trash_rules_assume(struct trash_rules *rules,
                       uint64_t directory,
                       const Gabion__TrashRule *rule)
{
    Gabion__TrashRule present;
    int rc = trash_rules_get(rules, directory, &present);
    struct known_rule *known = find(rules, directory);

    if (known != nullptr) {
        known->rule.is_set = rule->is_set;
        known->rule.keep_s = rule->keep_s;
    }
    return rc;
}

static uint64_t parent_at(const struct known_rule *known, int64_t time_ns)
{
    assert(known != nullptr);
    for (size_t i = 0; i < known->n_moves; i++) {
        if (known->moves[i].until_ns > time_ns) {
            return known->moves[i].ino;
        }
    }
    return known->rule.parent;
}

/* Raise `*keep_s` to the period of the nearest rule in the tree of that time.
 */
static int walk_up(struct trash_rules *rules,
                   uint64_t directory,
                   int64_t time_ns,
                   uint32_t *keep_s)
{
    Gabion__TrashRule rule = GABION__TRASH_RULE__INIT;

    for (size_t depth = 0; !rule.is_set && directory != 0; depth++) {
        /* Parents that were read at different times can form a cycle. */
        int rc = depth <= rules->known.n_entries
                     ? trash_rules_get(rules, directory, &rule)
                     : -ELOOP;

        if (rc != 0) {
            return rc;
        }
        directory = parent_at(find(rules, directory), time_ns);
    }
    *keep_s = MAX(*keep_s, rule.keep_s);
    return 0;
}

int trash_rules_keep(struct trash_rules *rules,
                     const Gabion__TrashEntry *entry,
                     uint32_t *ret_keep_s)
{
    uint64_t parent = trash_key_parent(&entry->key);
    Gabion__TrashRule own = GABION__TRASH_RULE__INIT;
    int rc = S_ISDIR(entry->attr->mode)
                 ? trash_rules_get(rules, entry->ino, &own)
                 : 0;

    *ret_keep_s = MAX(own.keep_s, own.own_keep_s);
    if (rc == 0 && entry->until_ms == 0) {
        rc = walk_up(rules, parent, entry->removed_ns, ret_keep_s);
    }
    /* Wrong clocks can make a cycle of former parents, which would last. */
    if (rc == 0 || rc == -ELOOP) {
        rc = walk_up(rules, parent, INT64_MAX, ret_keep_s);
    }
    return rc == -ELOOP ? -EAGAIN : rc;
}
