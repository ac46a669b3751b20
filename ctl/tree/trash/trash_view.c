#include "ctl/tree/trash/trash_view.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/trash_key.h"
#include "cluster/snapshot/cluster_pause.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/config.h"
#include "common/feature.h"
#include "common/thread/backoff.h"
#include "ctl/tree/trash/live_tree.h"
#include "ctl/tree/trash/trash_walk.h"
#include "ctl/util/shard_call.h"
#include "proto/services.pb-c.h"

#define CALL_MS 10000
#define POLL_MS 50

/* A directory, in the tree or in the trash, and its name. */
struct directory {
    struct hash_link link;
    uint64_t parent;
    char name[];
};

bool trash_path_is_in(const char *path, const char *top)
{
    size_t n = strlen(top);

    return n == 1 ||
           (strncmp(path, top, n) == 0 && (path[n] == '\0' || path[n] == '/'));
}

int trash_view_fail(const struct trash_view *view, int rc)
{
    if (rc == -ERR_SLOT_MOVED || rc == -EAGAIN) {
        errmsg_set(
            view->msg,
            "slots or directories have just moved: run the command again");
    } else if (rc != 0 && view->msg->text[0] == '\0') {
        errmsg_set(view->msg, "%s", err_text(rc));
    }
    return rc;
}

/* ------------------------------------------------------------------ shards */

/* A shard migrates a moment after the map has reached the feature level, or
 * after the shard has been added. */
static int call_shard(const struct trash_view *view,
                      const struct call_spec *spec,
                      ProtobufCMessage **ret_reply)
{
    struct backoff backoff = backoff_until(clock_mono_ms() + CALL_MS, POLL_MS);
    int rc;

    do {
        view->msg->text[0] = '\0';
        rc = shard_call(view->call->rpc, view->call->map, spec, ret_reply,
                        view->msg);
    } while (rc == -EOPNOTSUPP && backoff_wait(&backoff) == 0);
    return rc;
}

static int change_shard(const struct trash_view *view,
                        uint32_t shard,
                        Gabion__ChangeTrash *change)
{
    Gabion__TrashRequest request = GABION__TRASH_REQUEST__INIT;
    const struct call_spec spec = { shard, RPC_CALL(rpc_meta_trash, &request) };
    ProtobufCMessage *reply;
    int rc;

    request.cluster = view->call->map->id;
    request.shard = shard;
    request.change = change;
    rc = call_shard(view, &spec, &reply);
    if (rc == 0) {
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}

int trash_view_change(const struct trash_view *view,
                      Gabion__ChangeTrash *change)
{
    const struct cluster_map *map = view->call->map;
    int rc = 0;

    if (change->undo != NULL) {
        return change_shard(view, 0, change);
    }
    if (change->rule != NULL) {
        return change_shard(view, map->slot_shard[ino_slot(change->rule->ino)],
                            change);
    }
    for (uint32_t shard = 0; rc == 0 && shard < map->n_shards; shard++) {
        rc = change_shard(view, shard, change);
    }
    return rc;
}

/* Backwards, so that a directory follows its contents. */
static int store_shard(const struct trash_view *view, uint32_t shard)
{
    Gabion__ChangeTrash change = GABION__CHANGE_TRASH__INIT;
    Gabion__TrashEntry *entries[TRASH_PAGE_MAX];
    int rc = 0;

    change.entry = entries;
    for (size_t i = view->n_items; rc == 0 && i-- > 0;) {
        const struct trash_item *item = &view->items[i];

        if (item->is_chosen &&
            view->call->map->slot_shard[ino_slot(item->entry->ino)] == shard) {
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

int trash_view_store(struct trash_view *view)
{
    size_t n_shards = view->call->map->n_shards;
    int rc = 0;

    for (uint32_t shard = 0; rc == 0 && shard < n_shards; shard++) {
        progress_show(&view->progress, shard, n_shards, "changing the trash");
        rc = store_shard(view, shard);
    }
    progress_clear(&view->progress);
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

        if (entry->attr == NULL || !trash_key_is_valid(&entry->key)) {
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

int trash_view_query(const struct trash_view *view,
                     Gabion__ReadTrashRequest request,
                     struct trash_pages *pages)
{
    const struct cluster_map *map = view->call->map;
    int rc = 0;

    request.cluster = map->id;
    while (rc == 0 && request.shard < map->n_shards) {
        const struct call_spec spec = {
            request.shard, RPC_CALL(rpc_meta_read_trash, &request)
        };
        ProtobufCMessage *reply = NULL;

        rc = ARRAY_GROW(&pages->pages, pages->n);
        if (rc == 0) {
            rc = call_shard(view, &spec, &reply);
        }
        if (rc == 0) {
            Gabion__ReadTrashReply *page = (Gabion__ReadTrashReply *)reply;

            pages->pages[pages->n++] = page;
            rc = page->moved > map->slots_version ? -ERR_SLOT_MOVED
                                                  : pass_page(page, &request);
        }
    }
    return rc;
}

int trash_view_read(const struct trash_view *view,
                    bool lists_rules,
                    struct trash_pages *pages)
{
    Gabion__ReadTrashRequest request = GABION__READ_TRASH_REQUEST__INIT;

    request.lists_rules = lists_rules;
    return trash_view_fail(view, trash_view_query(view, request, pages));
}

void trash_pages_close(struct trash_pages *pages)
{
    for (size_t i = 0; i < pages->n; i++) {
        gabion__read_trash_reply__free_unpacked(pages->pages[i], NULL);
    }
    free(pages->pages);
    *pages = (struct trash_pages){ NULL, 0 };
}

/* ------------------------------------------------------------------- paths */

static const struct directory *find_directory(const struct trash_view *view,
                                              uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&view->directories, hash_u64(ino)),
                      struct directory, link);
}

int trash_view_name(struct trash_view *view,
                    uint64_t ino,
                    uint64_t parent,
                    ProtobufCBinaryData name)
{
    struct directory *directory;

    if (find_directory(view, ino) != NULL) {
        return 0;
    }
    directory = calloc(1, sizeof *directory + name.len + 1);
    if (directory == NULL) {
        return -ENOMEM;
    }
    directory->parent = parent;
    memcpy(directory->name, name.data, name.len);
    hash_table_insert(&view->directories, &directory->link, hash_u64(ino));
    return 0;
}

static int add_subdirectory(void *view,
                            uint64_t parent,
                            const Gabion__DirEntry *entry)
{
    return S_ISDIR(entry->mode)
               ? trash_view_name(view, entry->ino, parent, entry->name)
               : 0;
}

/* Add a directory that is not in the trash. If it is not in the tree either, it
 * gets a place in /lost+found. */
static int name_directory(struct trash_view *view, uint64_t ino)
{
    Gabion__TrashRule rule;
    char lost[64];
    int rc = trash_rules_get(&view->rules, ino, &rule);

    if (rc == 0 && rule.parent != 0) {
        rc = live_tree_list(view->call, rule.parent, add_subdirectory, view,
                            view->msg);
    }
    (void)snprintf(lost, sizeof lost, "lost+found/%" PRIu64,
                   ino_to_st_ino(ino));
    return rc != 0 ? rc
                   : trash_view_name(view, ino, FILESYSTEM_ROOT,
                                     (ProtobufCBinaryData){ strlen(lost),
                                                            (uint8_t *)lost });
}

static int prepend(char **path, const char *name, size_t size)
{
    char *longer;

    if (asprintf(&longer, "/%.*s%s", (int)size, name,
                 *path != NULL ? *path : "") < 0) {
        return -ENOMEM;
    }
    free(*path);
    *path = longer;
    return 0;
}

static int find_path(struct trash_view *view, struct trash_item *item)
{
    const ProtobufCBinaryData name = trash_key_name(&item->entry->key);
    uint64_t ino = trash_key_parent(&item->entry->key);
    size_t depth = 0;
    int rc = prepend(&item->path, (const char *)name.data, name.len);

    while (rc == 0 && ino != FILESYSTEM_ROOT) {
        const struct directory *directory = find_directory(view, ino);

        if (directory == NULL) {
            rc = name_directory(view, ino);
        } else if (depth++ > view->directories.n_entries) {
            rc = -EAGAIN;
        } else {
            rc = prepend(&item->path, directory->name, strlen(directory->name));
            ino = directory->parent;
        }
    }
    return rc;
}

/* ------------------------------------------------------------------- items */

static int add_if_directory(struct trash_view *view, Gabion__TrashEntry *entry)
{
    return S_ISDIR(entry->attr->mode)
               ? trash_view_name(view, entry->ino,
                                 trash_key_parent(&entry->key),
                                 trash_key_name(&entry->key))
               : 0;
}

static int add_item(struct trash_view *view, Gabion__TrashEntry *entry)
{
    struct trash_item item = { .entry = entry };
    int rc = ARRAY_GROW(&view->items, view->n_items);

    if (rc == 0 && entry->until_ms == 0) {
        rc = trash_rules_keep(&view->rules, entry, &item.keep_s);
        if (item.keep_s == 0) {
            return rc; /* its shard is about to delete it */
        }
    }
    if (rc == 0) {
        rc = find_path(view, &item);
    }
    if (rc == 0 && (trash_path_is_in(item.path, view->top.path) ||
                    trash_path_is_in(view->top.path, item.path))) {
        view->items[view->n_items++] = item;
    } else {
        free(item.path);
    }
    return rc;
}

static int visit_entries(struct trash_view *view,
                         int (*visit)(struct trash_view *view,
                                      Gabion__TrashEntry *entry))
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < view->entries.n; i++) {
        const Gabion__ReadTrashReply *page = view->entries.pages[i];

        progress_show(&view->progress, i, view->entries.n, "reading the trash");
        for (size_t j = 0; rc == 0 && j < page->n_entry; j++) {
            rc = visit(view, page->entry[j]);
        }
    }
    progress_clear(&view->progress);
    return rc;
}

static int compare_items(const void *a_ptr, const void *b_ptr)
{
    const struct trash_item *a = a_ptr;
    const struct trash_item *b = b_ptr;
    int order = strcmp(a->path, b->path);

    return order != 0 ? order
                      : (a->entry->removed_ns < b->entry->removed_ns) -
                            (a->entry->removed_ns > b->entry->removed_ns);
}

int trash_view_load(struct trash_view *view)
{
    int rc;

    trash_view_close(view);
    rc = trash_walk(view);
    if (rc == -E2BIG) {
        trash_pages_close(&view->entries);
        rc = trash_view_read(view, false, &view->entries);
    }
    if (rc == 0) {
        rc = visit_entries(view, add_if_directory);
    }
    if (rc == 0) {
        rc = visit_entries(view, add_item);
    }
    if (view->n_items > 0) {
        qsort(view->items, view->n_items, sizeof *view->items, compare_items);
    }
    return trash_view_fail(view, rc);
}

bool trash_view_selects(const struct trash_view *view,
                        const struct trash_item *item)
{
    return item->entry->removed_ns >= view->since_ns &&
           item->entry->removed_ns <= view->before_ns &&
           trash_path_is_in(item->path, view->top.path);
}

/* -------------------------------------------------------------------- life */

static int parse_age(const struct trash_view *view,
                     const char *option,
                     int64_t *time_ns)
{
    const char *text = tree_call_option(view->call, option);
    int64_t age_ms;

    if (text == NULL) {
        return 0;
    }
    if (config_parse_duration(text, &age_ms) != 0) {
        errmsg_set(view->msg,
                   "--%s needs a duration such as 30m or 2d, not '%s'", option,
                   text);
        return -EINVAL;
    }
    *time_ns = clock_real_ns() - age_ms * 1000000;
    return 0;
}

void trash_view_init(struct trash_view *view,
                     const struct tree_call *call,
                     struct errmsg *msg)
{
    *view = (struct trash_view){
        .call = call,
        .msg = msg,
        .since_ns = INT64_MIN,
        .before_ns = INT64_MAX,
        .rules = { .call = { .rpc = call->rpc, .map = call->map },
                   .timeout_ms = CALL_MS },
    };
    progress_init(&view->progress, call->progress);
}

int trash_view_open(struct trash_view *view,
                    const struct tree_call *call,
                    struct errmsg *msg)
{
    int rc;

    trash_view_init(view, call, msg);
    if (parse_age(view, "since", &view->since_ns) != 0 ||
        parse_age(view, "before", &view->before_ns) != 0) {
        return -EINVAL;
    }
    if (call->map->feature_level < FEATURE_LEVEL_TRASH) {
        errmsg_set(msg,
                   "the trash needs feature level %u: upgrade all nodes first",
                   FEATURE_LEVEL_TRASH);
        return -EOPNOTSUPP;
    }
    rc = cluster_pause_flush(call->rpc, call->map, msg);
    if (rc == 0) {
        rc = tree_path_find(call->rpc, call->map,
                            call->n_operands > 0 ? call->operands[0] : "/",
                            &view->top, msg);
    }
    if (rc == 0) {
        msg->text[0] = '\0';
    }
    return rc;
}

void trash_view_close(struct trash_view *view)
{
    for (size_t i = 0; i < view->n_items; i++) {
        free(view->items[i].path);
    }
    free(view->items);
    view->items = NULL;
    view->n_items = 0;
    HASH_TABLE_FOR_EACH (link, &view->directories) {
        free(HASH_ENTRY(link, struct directory, link));
    }
    hash_table_close(&view->directories);
    trash_pages_close(&view->entries);
    trash_rules_close(&view->rules);
}
