/* The requests of trash_view.h that read and change the trash at the shards. */
#include <errno.h>
#include <stdlib.h>

#include "cli/admin/trash_view.h"
#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/trash_key.h"
#include "common/array.h"

static int send_to_shard(struct stub_route route,
                         const struct rpc_method *method,
                         ProtobufCMessage *request,
                         ProtobufCMessage **ret_reply)
{
    const struct trash_view *view = route.context;
    int rc;

    route = TO_SHARD(view->call->rpc, view->client.map, (uint32_t)route.target,
                     view->msg);
    view->msg->text[0] = '\0';
    rc = route.send(route, method, request, ret_reply);
    if (rc == -EACCES && method == &rpc_meta_trash) {
        errmsg_set(view->msg, "only administrators may change the rules of the "
                              "trash, or delete its entries");
    }
    return rc;
}

static struct stub_route to_trash(struct trash_view *view, uint32_t shard)
{
    return (struct stub_route){ send_to_shard, view, shard };
}

static int send_to_inode(struct stub_route route,
                         const struct rpc_method *method,
                         ProtobufCMessage *request,
                         ProtobufCMessage **ret_reply)
{
    struct trash_view *view = route.context;

    return light_client_send(&view->client, route.target, to_trash(view, 0),
                             method, request, ret_reply);
}

struct stub_route trash_view_to_inode(struct trash_view *view, uint64_t ino)
{
    return (struct stub_route){ send_to_inode, view, ino };
}

static int change_shard(struct trash_view *view,
                        uint32_t shard,
                        Gabion__ChangeTrash *change)
{
    return CALL_TRASH(to_trash(view, shard), nullptr, .change = change);
}

int trash_view_change(struct trash_view *view, Gabion__ChangeTrash *change)
{
    const struct cluster_map *map = view->client.map;
    int rc = 0;

    if (change->undo != nullptr) {
        return change_shard(view, 0, change);
    }
    if (change->rule != nullptr) {
        return CALL_TRASH(trash_view_to_inode(view, change->rule->ino), nullptr,
                          .change = change);
    }
    for (uint32_t shard = 0; rc == 0 && shard < map->n_shards; shard++) {
        rc = change_shard(view, shard, change);
    }
    return rc;
}

/* Backwards, so that a directory follows its contents. */
static int store_shard(struct trash_view *view, uint32_t shard)
{
    Gabion__ChangeTrash change = GABION__CHANGE_TRASH__INIT;
    Gabion__TrashEntry *entries[TRASH_PAGE_MAX];
    int rc = 0;

    change.entry = entries;
    for (size_t i = view->n_items; rc == 0 && i-- > 0;) {
        const struct trash_item *item = &view->items[i];

        if (item->is_chosen &&
            view->client.map->slot_shard[ino_slot(item->entry->ino)] == shard) {
            entries[change.n_entry++] = item->entry;
        }
        if (change.n_entry == TRASH_PAGE_MAX ||
            (i == 0 && change.n_entry > 0)) {
            rc = change_shard(view, shard, &change);
            change.n_entry = 0;
        }
    }
    return rc;
}

static int store_shards(struct trash_view *view)
{
    size_t n_shards = view->client.map->n_shards;
    int rc = 0;

    for (uint32_t shard = 0; rc == 0 && shard < n_shards; shard++) {
        progress_show(&view->progress, shard, n_shards, "changing the trash");
        rc = store_shard(view, shard);
    }
    progress_clear(&view->progress);
    return rc;
}

/* An entry that is sent twice changes nothing the second time. */
int trash_view_store(struct trash_view *view)
{
    int rc;

    do {
        rc = store_shards(view);
    } while (light_client_follows(&view->client, rc));
    return rc;
}

/* Check a page, and advance the request past it. */
static int pass_page(const Gabion__ReadTrashReply *page,
                     Gabion__ReadTrashRequest *request)
{
    if (request->n_place > 0 && !page->is_selective) {
        return -E2BIG;
    }
    for (size_t i = 0; i < page->n_entry; i++) {
        const Gabion__TrashEntry *entry = page->entry[i];

        if (entry->attr == nullptr || !trash_key_is_valid(&entry->key)) {
            return -EPROTO;
        }
        request->after_ino = entry->ino;
        request->after_key = entry->key;
    }
    if (page->n_rule > 0) {
        request->after_ino = page->rule[page->n_rule - 1]->ino;
    }
    if (page->n_entry + page->n_rule < TRASH_PAGE_MAX) {
        request->shard++;
        request->after_ino = 0;
        request->after_key.len = 0;
    }
    return 0;
}

static int query_shards(struct trash_view *view,
                        Gabion__ReadTrashRequest request,
                        struct trash_pages *pages)
{
    const struct cluster_map *map = view->client.map;
    int rc = 0;

    while (rc == 0 && request.shard < map->n_shards) {
        Gabion__ReadTrashReply *page = nullptr;

        rc = ARRAY_GROW(&pages->pages, pages->n);
        if (rc == 0) {
            rc =
                call_read_trash(to_trash(view, request.shard), &request, &page);
        }
        if (rc == 0) {
            pages->pages[pages->n++] = page;
            rc = page->moved > map->slots_version ? -ERR_SLOT_MOVED
                                                  : pass_page(page, &request);
        }
    }
    return rc;
}

static void drop_pages(struct trash_pages *pages, size_t n_kept)
{
    while (pages->n > n_kept) {
        gabion__read_trash_reply__free_unpacked(pages->pages[--pages->n],
                                                nullptr);
    }
}

/* Pages from before and after a move could omit or repeat entries. */
int trash_view_query(struct trash_view *view,
                     Gabion__ReadTrashRequest request,
                     struct trash_pages *pages)
{
    size_t n_earlier = pages->n;
    int rc;

    do {
        drop_pages(pages, n_earlier);
        rc = query_shards(view, request, pages);
    } while (light_client_follows(&view->client, rc));
    return tree_path_explain_refusal(view->call->rpc, view->client.map,
                                     "the trash", rc, view->msg);
}

int trash_view_read(struct trash_view *view,
                    bool lists_rules,
                    struct trash_pages *pages)
{
    Gabion__ReadTrashRequest request =
        READ_TRASH_REQUEST(.lists_rules = lists_rules);

    return trash_view_fail(view, trash_view_query(view, request, pages));
}

void trash_pages_close(struct trash_pages *pages)
{
    drop_pages(pages, 0);
    free(pages->pages);
    *pages = (struct trash_pages){ nullptr, 0 };
}

/* ------------------------------------------------------------------- rules */

int trash_find_any_rule(struct trash_view *view, bool *ret_has)
{
    struct trash_pages rules = { nullptr, 0 };
    int rc = trash_view_read(view, true, &rules);

    *ret_has = false;
    for (size_t i = 0; i < rules.n; i++) {
        for (size_t j = 0; j < rules.pages[i]->n_rule; j++) {
            *ret_has |= rules.pages[i]->rule[j]->keep_s > 0;
        }
    }
    trash_pages_close(&rules);
    return rc;
}

int trash_set_recording(struct trash_view *view, bool is_on)
{
    Gabion__ChangeTrash change = GABION__CHANGE_TRASH__INIT;

    change.turns_on = is_on;
    change.turns_off = !is_on;
    return trash_view_change(view, &change);
}

int trash_follow_rules(struct trash_view *view)
{
    bool has_rule;
    int rc = trash_find_any_rule(view, &has_rule);

    if (rc == 0 && !has_rule) {
        rc = trash_set_recording(view, false);
        if (rc == 0) {
            rc = trash_find_any_rule(view, &has_rule);
        }
    }
    return rc == 0 && has_rule ? trash_set_recording(view, true) : rc;
}

int trash_put_rule(struct trash_view *view,
                   uint64_t directory,
                   const Gabion__TrashRule *wanted)
{
    Gabion__ChangeTrash change = GABION__CHANGE_TRASH__INIT;
    Gabion__TrashRule rule = GABION__TRASH_RULE__INIT;
    int rc = trash_rules_get(&view->rules, directory, &rule);

    change.rule = &rule;
    rule.is_set = wanted->is_set;
    rule.keep_s = wanted->keep_s;
    if (rc == 0) {
        rc = trash_view_change(view, &change);
    }
    for (size_t n = 0; rc == 0 && rule.parent != 0 && n < PATH_MAX; n++) {
        rc = trash_rules_get(&view->rules, rule.parent, &rule);
        if (rc == 0 && rule.own_keep_s < wanted->keep_s) {
            rule.own_keep_s = wanted->keep_s;
            rc = trash_view_change(view, &change);
        }
    }
    return rc;
}
