#include "cli/admin/trash_view.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cli/admin/cluster_time.h"
#include "cli/local_mount.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/trash_key.h"
#include "cluster/snapshot/cluster_pause.h"
#include "cluster/time/expiry_clock.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/config.h"
#include "common/sorted.h"
#include "common/text/path.h"
#include "common/thread/backoff.h"

/* A shard examines a new entry within seconds. */
constexpr int DATING_MS = 10000;
constexpr int DATING_POLL_MS = 300;

/* A directory, in the tree or in the trash, and its name. */
struct directory {
    struct hash_link link;
    uint64_t parent;
    char name[];
};

static bool is_confined(const struct trash_view *view)
{
    return view->own.path[0] != '\0';
}

int trash_view_fail(const struct trash_view *view, int rc)
{
    if (rc == -ERR_SLOT_MOVED) {
        errmsg_set(view->msg,
                   "a move of slots does not finish: see gabion status");
    } else if (rc == -EAGAIN) {
        errmsg_set(view->msg,
                   "directories have just moved: run the command again");
    } else if (rc != 0 && view->msg->text[0] == '\0') {
        errmsg_set(view->msg, "%s", err_text(rc));
    }
    return rc;
}

/* ------------------------------------------------------------------- paths */

static const struct directory *find_directory(const struct trash_view *view,
                                              uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&view->directories, hash_u64(ino)),
                      struct directory, link);
}

static int note_name(struct trash_view *view,
                     uint64_t ino,
                     uint64_t parent,
                     ProtobufCBinaryData name)
{
    struct directory *directory;

    if (find_directory(view, ino) != nullptr) {
        return 0;
    }
    directory = calloc(1, sizeof *directory + name.len + 1);
    if (directory == nullptr) {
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
               ? note_name(view, entry->ino, parent, entry->name)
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
        rc = light_client_list(&view->client, rule.parent, true,
                               add_subdirectory, view);
    }
    (void)snprintf(lost, sizeof lost, "lost+found/%" PRIu64,
                   ino_to_st_ino(ino));
    return rc != 0 ? rc
                   : note_name(view, ino, view->own.ino,
                               (ProtobufCBinaryData){ strlen(lost),
                                                      (uint8_t *)lost });
}

static int prepend(char **path, const char *name, size_t size)
{
    char *longer;

    if (asprintf(&longer, "/%.*s%s", (int)size, name,
                 *path != nullptr ? *path : "") < 0) {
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

    while (rc == 0 && ino != view->own.ino) {
        const struct directory *directory = find_directory(view, ino);

        if (directory == nullptr) {
            rc = name_directory(view, ino);
        } else if (depth++ > view->directories.n_entries) {
            rc = -EAGAIN;
        } else {
            rc = prepend(&item->path, directory->name, strlen(directory->name));
            ino = directory->parent;
        }
    }
    return rc == 0 && is_confined(view)
               ? prepend(&item->path, view->own.path + 1,
                         strlen(view->own.path + 1))
               : rc;
}

/* ----------------------------------------------------------- one subtree */

/* A walk reads only the part of the trash that concerns one path. It descends
 * level by level through live and removed directories. An entry is stored with
 * its inode, so each level queries all shards. */

/* Costs, in entries of the trash that could be read instead. */
constexpr unsigned LISTING_COST = 32;
constexpr unsigned FREE_COST = 1024;

/* What a confined client takes for the size of the whole trash. */
constexpr unsigned ASSUMED_TOTAL = 16384;

struct level {
    struct stop {
        uint64_t ino;
        bool is_live;
    } * stops; /* owned: directories */
    size_t n;
};

struct walk {
    struct trash_view *view;  /* borrowed */
    ProtobufCBinaryData name; /* to follow from this level; empty: all */
    struct level next;
    uint64_t cost;  /* of the live directories so far */
    uint64_t total; /* entries in the whole trash */
};

static int add_stop(struct level *level, uint64_t ino, bool is_live)
{
    int rc = ARRAY_GROW(&level->stops, level->n);

    if (rc == 0) {
        level->stops[level->n++] = (struct stop){ ino, is_live };
    }
    return rc;
}

static int visit_live(void *context,
                      uint64_t directory,
                      const Gabion__DirEntry *entry)
{
    struct walk *walk = context;
    int rc;

    walk->cost += S_ISDIR(entry->mode) ? LISTING_COST : 1;
    if (walk->cost > FREE_COST + walk->total) {
        return -E2BIG;
    }
    if (!S_ISDIR(entry->mode)) {
        return 0;
    }
    rc = note_name(walk->view, entry->ino, directory, entry->name);
    return rc != 0 ? rc : add_stop(&walk->next, entry->ino, true);
}

static int read_live(struct walk *walk, uint64_t directory)
{
    struct light_client *client = &walk->view->client;
    Gabion__Attr attr;
    int rc;

    if (walk->name.len == 0) {
        return light_client_list(client, directory, true, visit_live, walk);
    }
    rc = light_client_look_up(client, directory, walk->name, &attr);
    if (rc != 0) {
        return rc;
    }
    return visit_live(walk, directory,
                      &(Gabion__DirEntry){ .name = walk->name,
                                           .ino = attr.ino,
                                           .mode = attr.mode });
}

static int visit_page(struct walk *walk, const Gabion__ReadTrashReply *page)
{
    int rc = 0;

    if (page->n_entry < TRASH_PAGE_MAX) { /* the last one of its shard */
        walk->total += page->total;
    }
    for (size_t i = 0; rc == 0 && i < page->n_entry; i++) {
        if (S_ISDIR(page->entry[i]->attr->mode)) {
            rc = add_stop(&walk->next, page->entry[i]->ino, false);
        }
    }
    return rc;
}

static int read_removed(struct walk *walk, const struct stop *stops, size_t n)
{
    Gabion__ReadTrashRequest request = READ_TRASH_REQUEST();
    struct trash_pages *pages = &walk->view->entries;
    size_t size = sizeof(uint64_t) + walk->name.len;
    size_t first_page = pages->n;
    struct arena arena = { 0 };
    int rc;

    assert(n > 0 && n <= TRASH_PAGE_MAX);
    request.place = ARENA_NEW(&arena, ProtobufCBinaryData, n);
    for (size_t i = 0; i < n; i++) {
        const uint64_t encoded = htobe64(stops[i].ino);
        uint8_t *place = arena_reserve(&arena, size);

        memcpy(place, &encoded, sizeof encoded);
        memcpy(place + sizeof encoded, walk->name.data, walk->name.len);
        if (i == 0 || stops[i].ino != stops[i - 1].ino) {
            request.place[request.n_place++] =
                (ProtobufCBinaryData){ size, place };
        }
    }
    rc = trash_view_query(walk->view, request, pages);
    arena_close(&arena);
    walk->total = is_confined(walk->view) ? ASSUMED_TOTAL : 0;
    for (size_t i = first_page; rc == 0 && i < pages->n; i++) {
        rc = visit_page(walk, pages->pages[i]);
    }
    return rc;
}

DEFINE_ORDER(by_ino, struct stop, stop, stop->ino);

static int descend(struct walk *walk)
{
    struct level level = walk->next;
    int rc = 0;

    walk->next = (struct level){ nullptr, 0 };
    SORT(level.stops, level.n, by_ino);
    for (size_t i = 0; rc == 0 && i < level.n; i += TRASH_PAGE_MAX) {
        rc = read_removed(walk, level.stops + i,
                          MIN(level.n - i, TRASH_PAGE_MAX));
    }
    for (size_t i = 0; rc == 0 && walk->total > 0 && i < level.n; i++) {
        rc = level.stops[i].is_live ? read_live(walk, level.stops[i].ino) : 0;
    }
    free(level.stops);
    return rc;
}

/* Read the entries at, below and above `top`, and name the live directories on
 * the way. Errors: also -E2BIG reading the whole trash is cheaper or necessary
 */
static int walk_to_top(struct trash_view *view)
{
    struct walk walk = { .view = view };
    char *rest = view->top.path + strlen(view->own.path);
    int rc;

    /* No walk leads to an entry whose directory has left the trash. */
    if (rest[0] == '\0' || rest[1] == '\0' ||
        path_is_within(rest, "/lost+found")) {
        return -E2BIG;
    }
    rest++;
    rc = add_stop(&walk.next, view->own.ino, true);
    while (rc == 0 && walk.next.n > 0) {
        walk.name =
            (ProtobufCBinaryData){ strcspn(rest, "/"), (uint8_t *)rest };
        rest += walk.name.len + (rest[walk.name.len] == '/');
        rc = descend(&walk);
    }
    free(walk.next.stops);
    return rc;
}

/* ------------------------------------------------------------------- items */

static int add_if_directory(struct trash_view *view, Gabion__TrashEntry *entry)
{
    return S_ISDIR(entry->attr->mode)
               ? note_name(view, entry->ino, trash_key_parent(&entry->key),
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
            view->first_undated_ns =
                MIN(view->first_undated_ns, entry->removed_ns);
            return rc; /* its shard is about to delete it */
        }
    }
    if (rc == 0) {
        rc = find_path(view, &item);
    }
    if (rc == 0 && (path_is_within(item.path, view->top.path) ||
                    path_is_within(view->top.path, item.path))) {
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

DEFINE_ORDER(by_path,
             struct trash_item,
             item,
             item->path,
             DESCENDING(item->entry->removed_ns));

static void unload(struct trash_view *view)
{
    for (size_t i = 0; i < view->n_items; i++) {
        free(view->items[i].path);
    }
    free(view->items);
    view->items = nullptr;
    view->n_items = 0;
    HASH_TABLE_FOR_EACH (link, &view->directories) {
        free(HASH_ENTRY(link, struct directory, link));
    }
    hash_table_close(&view->directories);
    trash_pages_close(&view->entries);
    trash_rules_close(&view->rules);
}

static int load(struct trash_view *view)
{
    int rc;

    unload(view);
    view->first_undated_ns = INT64_MAX;
    rc = walk_to_top(view);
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
    SORT(view->items, view->n_items, by_path);
    return rc;
}

/* A confined client cannot read a rule above its directory. It waits until the
 * shards have dated or deleted the entries that such a rule may keep. */
int trash_view_load(struct trash_view *view)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + DATING_MS, DATING_POLL_MS);
    int64_t began_ns = clock_real_ns();
    int rc;

    do {
        rc = load(view);
    } while (rc == 0 && is_confined(view) &&
             view->first_undated_ns <= began_ns && backoff_wait(&backoff) == 0);
    return trash_view_fail(view, rc);
}

bool trash_view_selects(const struct trash_view *view,
                        const struct trash_item *item)
{
    return item->entry->removed_ns >= view->since_ns &&
           item->entry->removed_ns <= view->before_ns &&
           path_is_within(item->path, view->top.path);
}

/* -------------------------------------------------------------------- life */

static int parse_age(const struct trash_view *view,
                     const char *option,
                     int64_t now_ns,
                     int64_t *time_ns)
{
    const char *text = tree_call_option(view->call, option);
    int64_t age_ms;

    if (text == nullptr) {
        return 0;
    }
    if (config_parse_duration(text, &age_ms) != 0) {
        errmsg_set(view->msg,
                   "--%s needs a duration such as 30m or 2d, not '%s'", option,
                   text);
        return -EINVAL;
    }
    *time_ns = now_ns - age_ms * 1000000;
    return 0;
}

void trash_view_init(struct trash_view *view,
                     const struct tree_call *call,
                     struct errmsg *msg)
{
    *view = (struct trash_view){
        .call = call,
        .msg = msg,
        .own = tree_path_top(call->rpc, call->map),
        .client = { .rpc = call->rpc,
                    .map = call->map,
                    .msg = msg,
                    .is_undo = !tree_path_is_client(call->rpc) },
        .since_ns = INT64_MIN,
        .before_ns = INT64_MAX,
        .rules = { .route = trash_view_to_inode(view, 0) },
    };
    progress_init(&view->progress, call->progress);
}

/* Only an administrator can make all mounts commit their removals. A client
 * does that for the mount of the operand, or else of the working directory. */
static int flush_mounts(const struct tree_call *call, struct errmsg *msg)
{
    if (!tree_path_is_client(call->rpc)) {
        return cluster_pause_flush(call->rpc, call->map, msg);
    }
    if (call->n_operands == 0 || !local_mount_sync(call->operands[0])) {
        (void)local_mount_sync(".");
    }
    return 0;
}

int trash_view_open(struct trash_view *view,
                    const struct tree_call *call,
                    struct errmsg *msg)
{
    int rc;

    trash_view_init(view, call, msg);
    if (parse_age(view, "since", clock_real_ns(), &view->since_ns) != 0 ||
        parse_age(view, "before", clock_real_ns(), &view->before_ns) != 0) {
        return -EINVAL;
    }
    rc = flush_mounts(call, msg);
    if (rc == 0) {
        rc = tree_path_find_listed(call->rpc, call->map,
                                   call->n_operands > 0 ? call->operands[0]
                                                        : nullptr,
                                   &view->top, msg);
    }
    if (rc == 0) {
        msg->text[0] = '\0';
    }
    return rc;
}

int trash_view_use_expiry(struct trash_view *view)
{
    const struct tree_call *call = view->call;
    int64_t expiry_ns;

    if (tree_call_option(call, "before") == nullptr) {
        return 0;
    }
    if (cluster_time_expiry(call->rpc, call->map, &expiry_ns, view->msg) != 0) {
        return -ERR_NO_AGREED_TIME;
    }
    if ((clock_real_ns() - expiry_ns) / 1000000 > EXPIRY_CLOCK_TOLERANCE_MS) {
        (void)fputs("gabion: note: expiry is behind the date, so --before "
                    "selects less: see gabion status\n",
                    stderr);
    }
    return parse_age(view, "before", expiry_ns, &view->before_ns);
}

void trash_view_close(struct trash_view *view)
{
    unload(view);
    light_client_close(&view->client);
}
