/* `gabion trash restore`: links the newest entry of each path again, level by
 * level. Each link is atomic and replaces nothing, so the command may be
 * interrupted and repeated. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/terminal/path_print.h"
#include "ctl/tree/trash.h"
#include "ctl/tree/trash_view.h"
#include "ctl/util/json.h"
#include "ctl/util/shard_call.h"
#include "ctl/util/shard_session.h"
#include "proto/ino.h"
#include "proto/trash_key.h"

#define ROOT_INO UINT64_C(1)
#define BATCH    TXN_BATCH_OPS_MAX

/* An S3 gateway removes the parts of an upload when it has joined them. */
#define S3_UPLOADS "/.gabion-s3/uploads/"

/* An entry, and where it goes. */
struct target {
    const Gabion__TrashEntry *entry; /* borrowed */
    char *path;                      /* owned */
    size_t depth;
    uint64_t parent; /* 0: there is no such directory */
    bool is_linked;
};

/* Links into directories of one shard. */
struct batch {
    struct target *targets[BATCH]; /* borrowed */
    Gabion__Link links[BATCH];
    Gabion__CrossShard crossings[BATCH];
    Gabion__Op ops[BATCH];
    Gabion__Op *pointers[BATCH];
    size_t n;
};

struct restore {
    struct trash_view view;
    char to[PATH_MAX + 32]; /* takes the place of the view's `top` */
    struct target *targets; /* owned: by depth and path */
    size_t n_targets;
    struct batch batch;
    uint64_t n_restored, size;
    uint64_t n_taken;  /* files whose names exist */
    uint64_t n_failed; /* the first is described in `failure` */
    struct errmsg failure;
};

/* ---------------------------------------------------------------- choosing */

static bool is_wanted(const struct restore *restore,
                      const struct trash_item *item)
{
    const struct trash_view *view = &restore->view;
    const char *inode = tree_call_option(view->call, "inode");
    bool is_directory = S_ISDIR(item->entry->attr->mode);
    char number[24];

    if (!trash_path_is_in(item->path, view->top.path)) {
        return is_directory && tree_call_option(view->call, "to") == NULL;
    }
    (void)snprintf(number, sizeof number, "%" PRIu64,
                   ino_to_st_ino(item->entry->ino));
    if (inode != NULL && (strcmp(item->path, view->top.path) != 0 ||
                          strcmp(inode, number) != 0)) {
        return false;
    }
    /* A directory is removed after its contents, so --before skips it. */
    return strstr(item->path, S3_UPLOADS) == NULL &&
           (is_directory ? item->entry->removed_ns >= view->since_ns
                         : trash_view_selects(view, item));
}

/* A single file whose name is taken comes back beside it. */
static void avoid_name(struct restore *restore, uint64_t ino)
{
    char *name = strrchr(restore->to, '/') + 1;
    char suffix[32];
    size_t size = (size_t)snprintf(suffix, sizeof suffix, ".restored-%" PRIu64,
                                   ino_to_st_ino(ino));

    memcpy(name + strnlen(name, NAME_LENGTH_MAX - size), suffix, size + 1);
}

static int add_target(struct restore *restore, const struct trash_item *item)
{
    const struct tree_path *top = &restore->view.top;
    struct target target = { .entry = item->entry };
    bool is_moved;

    if (top->ino != 0 &&
        !(S_ISDIR(top->type) && S_ISDIR(item->entry->attr->mode)) &&
        strcmp(item->path, restore->to) == 0) {
        avoid_name(restore, item->entry->ino);
    }
    is_moved = trash_path_is_in(item->path, top->path);
    if (asprintf(&target.path, "%s%s",
                 is_moved && restore->to[1] != '\0' ? restore->to : "",
                 item->path + (is_moved && top->path[1] != '\0'
                                   ? strlen(top->path)
                                   : 0)) < 0) {
        return -ENOMEM;
    }
    for (const char *c = target.path; *c != '\0'; c++) {
        target.depth += *c == '/';
    }
    if (target.depth == 0) { /* the root exists */
        free(target.path);
    } else {
        restore->targets[restore->n_targets++] = target;
    }
    return 0;
}

static int compare_targets(const void *a_ptr, const void *b_ptr)
{
    const struct target *a = a_ptr;
    const struct target *b = b_ptr;

    return a->depth != b->depth ? (a->depth > b->depth) - (a->depth < b->depth)
                                : strcmp(a->path, b->path);
}

static int choose(struct restore *restore)
{
    const struct trash_view *view = &restore->view;
    const char *last = "";
    int rc = 0;

    restore->targets = calloc(view->n_items + 1, sizeof *restore->targets);
    if (restore->targets == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; rc == 0 && i < view->n_items; i++) {
        if (strcmp(view->items[i].path, last) != 0 &&
            is_wanted(restore, &view->items[i])) {
            last = view->items[i].path;
            rc = add_target(restore, &view->items[i]);
        }
    }
    if (rc == 0 && (*last == '\0' || !trash_path_is_in(last, view->top.path))) {
        errmsg_set(view->msg,
                   "the trash has nothing that matches at or below %s: see "
                   "gabion trash list",
                   view->top.path);
        return -ENOENT;
    }
    qsort(restore->targets, restore->n_targets, sizeof *restore->targets,
          compare_targets);
    return rc;
}

/* ----------------------------------------------------------------- parents */

/* Look up a directory, of which "" is the root. `*ret_ino` is 0 if there is
 * none. */
static int look_up(const struct trash_view *view, char *path, uint64_t *ret_ino)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;

    for (*ret_ino = ROOT_INO; *path != '\0' && *ret_ino != 0;
         path += request.name.len + 1) {
        const struct inode_spec spec = { *ret_ino, "/gabion.Meta/Lookup",
                                         &request.base,
                                         &gabion__attr_reply__descriptor };
        ProtobufCMessage *reply = NULL;
        const Gabion__Attr *attr;
        int rc;

        request.parent = *ret_ino;
        request.name = (ProtobufCBinaryData){ strcspn(path + 1, "/"),
                                              (uint8_t *)path + 1 };
        rc = inode_call(view->call->rpc, view->call->map, &spec, &reply,
                        view->msg);
        if (rc != 0) {
            *ret_ino = 0;
            return rc == -ENOENT ? 0 : rc;
        }
        attr = ((const Gabion__AttrReply *)reply)->attr;
        *ret_ino = attr != NULL && S_ISDIR(attr->mode) ? attr->ino : 0;
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return 0;
}

/* The levels above the target must be done. */
static int find_parent(const struct restore *restore, size_t index)
{
    struct target *target = &restore->targets[index];
    char *slash = strrchr(target->path, '/');
    const struct target key = { .path = target->path,
                                .depth = target->depth - 1 };
    const struct target *above;
    int rc = 0;

    if (index > 0 && target[-1].depth == target->depth &&
        strncmp(target[-1].path, target->path,
                (size_t)(slash - target->path) + 1) == 0) {
        target->parent = target[-1].parent;
        return 0;
    }
    *slash = '\0';
    above = bsearch(&key, restore->targets, index, sizeof key, compare_targets);
    if (above != NULL && above->is_linked) {
        target->parent = above->entry->ino;
    } else {
        rc = look_up(&restore->view, target->path, &target->parent);
    }
    *slash = '/';
    return rc;
}

/* ----------------------------------------------------------------- linking */

static void count_failure(struct restore *restore,
                          struct target *target,
                          const char *why)
{
    target->parent = 0;
    if (restore->n_failed++ == 0) {
        errmsg_set(&restore->failure, "%s", why);
    }
}

static void count_result(struct restore *restore,
                         struct target *target,
                         int error)
{
    target->is_linked = error == 0;
    if (error == 0) {
        restore->n_restored++;
        restore->size += target->entry->attr->allocated;
    } else if (error == EEXIST) {
        restore->n_taken += !S_ISDIR(target->entry->attr->mode);
    } else {
        count_failure(restore, target,
                      error == EBADSLT
                          ? "slots have just moved: run the command again"
                          : err_text(-error));
    }
}

static void add_link(struct batch *batch,
                     struct target *target,
                     bool is_crossing)
{
    char *name = strrchr(target->path, '/') + 1;
    size_t i = batch->n++;

    gabion__link__init(&batch->links[i]);
    batch->links[i].ino = target->entry->ino;
    batch->links[i].parent = target->parent;
    batch->links[i].name =
        (ProtobufCBinaryData){ strlen(name), (uint8_t *)name };
    batch->links[i].restores = target->entry->key;
    gabion__cross_shard__init(&batch->crossings[i]);
    batch->crossings[i].type = target->entry->attr->mode & S_IFMT;
    gabion__op__init(&batch->ops[i]);
    batch->ops[i].body_case = GABION__OP__BODY_LINK;
    batch->ops[i].link = &batch->links[i];
    batch->ops[i].cross_shard = is_crossing ? &batch->crossings[i] : NULL;
    batch->pointers[i] = &batch->ops[i];
    batch->targets[i] = target;
}

/* Sessions without heartbeats expire soon, so each batch has its own. */
static int submit(struct restore *restore, uint32_t shard)
{
    struct trash_view *view = &restore->view;
    struct batch *batch = &restore->batch;
    struct shard_session first = { .rpc = view->call->rpc,
                                   .map = view->call->map,
                                   .purpose = "restore" };
    struct shard_session other = first;
    Gabion__SubmitReply *reply = NULL;
    int rc = shard_session_open(&first, view->msg);

    if (rc == 0 && shard != 0) {
        other.shard = shard;
        other.number = first.number;
        rc = shard_session_open(&other, view->msg);
    }
    if (rc == 0) {
        rc = shard_session_submit_all(shard != 0 ? &other : &first,
                                      batch->pointers, batch->n, &reply,
                                      view->msg);
    }
    if (rc == 0) {
        for (size_t i = 0; i < batch->n; i++) {
            count_result(restore, batch->targets[i], reply->result[i]->error);
        }
        gabion__submit_reply__free_unpacked(reply, NULL);
    }
    batch->n = 0;
    shard_session_close(&other);
    shard_session_close(&first);
    progress_show(&view->progress, restore->n_restored, restore->n_targets,
                  "restoring");
    return rc;
}

static int link_level(struct restore *restore, size_t first, size_t end)
{
    const struct cluster_map *map = restore->view.call->map;
    int rc = 0;

    for (uint32_t shard = 0; rc == 0 && shard < map->n_shards; shard++) {
        for (size_t i = first; rc == 0 && i < end; i++) {
            struct target *target = &restore->targets[i];

            if (target->parent != 0 &&
                map->slot_shard[ino_slot(target->parent)] == shard) {
                add_link(&restore->batch, target,
                         map->slot_shard[ino_slot(target->entry->ino)] !=
                             shard);
            }
            if (restore->batch.n == BATCH ||
                (i + 1 == end && restore->batch.n > 0)) {
                rc = submit(restore, shard);
            }
        }
    }
    return rc;
}

static void check_parent(struct restore *restore, struct target *target)
{
    if (target->parent == 0) {
        count_failure(restore, target,
                      "a directory is missing: create it, or use --to");
    } else if (ino_realm(target->parent) !=
               ino_realm(trash_key_parent(&target->entry->key))) {
        count_failure(restore, target, "the destination is in another volume");
    }
}

static int link_all(struct restore *restore)
{
    struct target *targets = restore->targets;
    size_t end = 0;
    int rc = 0;

    while (rc == 0 && end < restore->n_targets) {
        size_t first = end;

        while (rc == 0 && end < restore->n_targets &&
               targets[end].depth == targets[first].depth) {
            rc = find_parent(restore, end++);
        }
        for (size_t i = first; rc == 0 && i < end; i++) {
            check_parent(restore, &targets[i]);
        }
        if (rc == 0) {
            rc = link_level(restore, first, end);
        }
    }
    progress_clear(&restore->view.progress);
    return rc;
}

/* ------------------------------------------------------------- the command */

static int report(const struct restore *restore)
{
    const struct tree_call *call = restore->view.call;

    if (restore->n_failed > 0) {
        errmsg_set(restore->view.msg, "restored %" PRIu64 " of %zu entries: %s",
                   restore->n_restored, restore->n_targets,
                   restore->failure.text);
        return -EIO;
    }
    if (restore->n_restored == 0) {
        errmsg_set(restore->view.msg, "nothing was restored, because the names "
                                      "exist: name a single file, or use --to");
        return -EEXIST;
    }
    if (call->json) {
        json_print(json_pack("{so so so so}", "path", json_text(restore->to),
                             "restored", json_uint(restore->n_restored),
                             "bytes", json_uint(restore->size), "skipped",
                             json_uint(restore->n_taken)),
                   call->file);
        return 0;
    }
    (void)fprintf(call->file, "restored %" PRIu64 " %s to ",
                  restore->n_restored,
                  restore->n_restored == 1 ? "entry" : "entries");
    path_print(restore->to, call->file);
    (void)fputc('\n', call->file);
    if (restore->n_taken > 0) {
        (void)fprintf(call->file,
                      "left in the trash because their names exist: %" PRIu64
                      "\n",
                      restore->n_taken);
    }
    return 0;
}

static int run(struct restore *restore)
{
    struct trash_view *view = &restore->view;
    const char *option = tree_call_option(view->call, "to");
    struct tree_path to = view->top;
    int rc = option != NULL ? tree_path_find(view->call->rpc, view->call->map,
                                             option, &to, view->msg)
                            : 0;

    if (rc == 0) {
        memcpy(restore->to, to.path, sizeof to.path);
        rc = trash_view_load(view);
    }
    if (rc == 0) {
        rc = choose(restore);
    }
    if (rc == 0) {
        rc = link_all(restore);
    }
    return rc != 0 ? trash_view_fail(view, rc) : report(restore);
}

int trash_restore(const struct tree_call *call, struct errmsg *msg)
{
    struct restore *restore = calloc(1, sizeof *restore);
    int rc;

    if (restore == NULL) {
        errmsg_set(msg, "%s", err_text(-ENOMEM));
        return -ENOMEM;
    }
    rc = trash_view_open(&restore->view, call, msg);
    if (rc == 0) {
        rc = run(restore);
    }
    for (size_t i = 0; i < restore->n_targets; i++) {
        free(restore->targets[i].path);
    }
    free(restore->targets);
    trash_view_close(&restore->view);
    free(restore);
    return rc;
}
