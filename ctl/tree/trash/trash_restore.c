/* `gabion trash restore`: undoes one removal. Each link is atomic and replaces
 * nothing. The links change what the trash shows of the removal, so its period
 * is stored first, and a repeated command continues with that. */
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cli/admin/trash_view.h"
#include "cli/output/json.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/temporary_name.h"
#include "cluster/meta/trash_key.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/terminal/path_print.h"
#include "common/text/path.h"
#include "ctl/tree/trash.h"
#include "ctl/tree/trash/trash_plan.h"

/* An S3 gateway removes the parts of an upload when it has joined them, and
 * the files of a queue when it has sent their events. */
#define S3_UPLOADS "/.gabion-s3/uploads/"
#define S3_QUEUES  "/.gabion-s3/queues/"

struct restore {
    struct arena arena;
    struct trash_view view;
    /* A directory that has returned in another place has taken the entries of
     * its contents along. This view has them. */
    struct trash_view moved;
    struct path_cache live;
    struct trash_tree tree;
    struct trash_plan plan;
    const char *to; /* in the arena: --to, or else the view's `top` */
    Gabion__TrashUndo undo;
    bool is_repeated; /* `undo` is that of an earlier command */
};

static bool has_option(const struct restore *restore, const char *name)
{
    return tree_call_option(restore->view.call, name) != nullptr;
}

static bool is_below(const char *path, const char *top)
{
    return path_is_within(path, top) && strcmp(path, top) != 0;
}

/* Replace the start `from` of a path, if it has that. */
static const char *rebase(struct arena *arena,
                          const char *path,
                          const char *from,
                          const char *to)
{
    if (!is_below(path, from) || strcmp(from, to) == 0) {
        return strcmp(path, from) == 0 ? to : path;
    }
    return arena_printf(arena, "%s%s", to[1] != '\0' ? to : "",
                        path + (from[1] != '\0' ? strlen(from) : 0));
}

/* The path that takes the place of the view's `top`. */
static const char *destination(struct restore *restore)
{
    const char *name = strrchr(restore->to, '/') + 1;
    const char *suffix;

    if (restore->undo.beside == 0) {
        return restore->to;
    }
    suffix = arena_printf(&restore->arena, ".restored-%" PRIu64,
                          ino_to_st_ino(restore->undo.beside));
    name += strnlen(name, NAME_LENGTH_MAX - strlen(suffix));
    return arena_printf(&restore->arena, "%.*s%s", (int)(name - restore->to),
                        restore->to, suffix);
}

/* ------------------------------------------------------ an earlier command */

static uint64_t identify(const struct restore *restore)
{
    const struct tree_call *call = restore->view.call;
    const char *const words[] = {
        restore->view.top.path,          restore->to,
        tree_call_option(call, "since"), tree_call_option(call, "before"),
        tree_call_option(call, "inode"), tree_call_option(call, "all")
    };
    uint64_t id = 0;

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        id = hash_buffer(id, words[i] != nullptr ? words[i] : "",
                         words[i] != nullptr ? strlen(words[i]) + 1 : 0);
    }
    return id | 1;
}

/* The records are shared by all directories, so a client may not change them.
 */
static bool can_store_undo(const struct restore *restore)
{
    return !tree_path_is_client(restore->view.call->rpc);
}

static int load_undo(struct restore *restore)
{
    struct trash_pages pages = { nullptr, 0 };
    int rc;

    gabion__trash_undo__init(&restore->undo);
    restore->undo.id = identify(restore);
    rc = can_store_undo(restore)
             ? trash_view_query(&restore->view,
                                READ_TRASH_REQUEST(.undo = restore->undo.id),
                                &pages)
             : 0;
    if (rc == 0 && pages.n > 0 && pages.pages[0]->undo != nullptr) {
        restore->undo.first_ns = pages.pages[0]->undo->first_ns;
        restore->undo.last_ns = pages.pages[0]->undo->last_ns;
        restore->undo.beside = pages.pages[0]->undo->beside;
        restore->is_repeated = true;
    }
    trash_pages_close(&pages);
    return rc;
}

/* If the destination does not exist, nothing has been restored to it. */
static int load_moved(struct restore *restore)
{
    struct trash_view *moved = &restore->moved;
    const char *to = destination(restore);
    struct path_node *node;
    int rc = path_cache_find(&restore->live, to, false, &node);

    restore->is_repeated = S_ISDIR(node->attr.mode);
    if (rc != 0 || !restore->is_repeated ||
        strcmp(to, restore->view.top.path) == 0) {
        return rc;
    }
    trash_view_init(moved, restore->view.call, restore->view.msg);
    (void)snprintf(moved->top.path, sizeof moved->top.path, "%s", to);
    return trash_view_load(moved);
}

/* ---------------------------------------------------------------- choosing */

/* An entry of the top returns beside its name if that is taken. */
static bool goes_beside(const struct restore *restore,
                        const struct trash_candidate *candidate)
{
    const struct tree_path *top = &restore->view.top;

    return top->ino != 0 && strcmp(candidate->path, top->path) == 0 &&
           !(S_ISDIR(top->type) && S_ISDIR(candidate->entry->attr->mode));
}

/* A conversion leaves its sealed directories in the trash, above the earlier
 * removals. Those return only if the command names their new path. */
static bool is_of_conversion(const struct restore *restore,
                             const struct trash_candidate *candidate)
{
    size_t skipped = S_ISDIR(candidate->entry->attr->mode) &&
                             candidate->entry->attr->is_sealed
                         ? 0
                         : strlen(restore->view.top.path) - 1;

    return strstr(candidate->path + skipped, "/" TEMPORARY_OF_CONVERT) !=
           nullptr;
}

static bool is_selected(const struct restore *restore,
                        const struct trash_candidate *candidate)
{
    const struct trash_view *view = &restore->view;
    const char *inode = tree_call_option(view->call, "inode");
    int64_t removed_ns = candidate->entry->removed_ns;
    char number[24];

    if (inode != nullptr) {
        (void)snprintf(number, sizeof number, "%" PRIu64,
                       ino_to_st_ino(candidate->entry->ino));
        if (strcmp(candidate->path, view->top.path) != 0 ||
            strcmp(inode, number) != 0) {
            return false;
        }
    }
    /* --since has moved on since the earlier command. */
    return path_is_within(candidate->path, view->top.path) &&
           strstr(candidate->path, S3_UPLOADS) == nullptr &&
           strstr(candidate->path, S3_QUEUES) == nullptr &&
           !is_of_conversion(restore, candidate) &&
           removed_ns <= view->before_ns &&
           (removed_ns >= view->since_ns ||
            (restore->is_repeated && removed_ns >= restore->undo.first_ns &&
             removed_ns <= restore->undo.last_ns));
}

static int look_around(struct restore *restore,
                       struct trash_candidate *candidate)
{
    bool lists = is_below(candidate->path, restore->view.top.path);
    const char *database =
        trash_database_path(&restore->arena, candidate->path);
    struct path_node *node;
    int rc = path_cache_find(&restore->live, candidate->path, lists, &node);

    /* With --to, a name that was unlinked and created again is free. */
    candidate->is_taken =
        node->attr.ino != 0 && !goes_beside(restore, candidate) &&
        !(has_option(restore, "to") && candidate->entry->series_ns != 0);
    if (rc == 0 && database != nullptr) {
        rc = path_cache_find(&restore->live, database, lists, &node);
        candidate->has_live_database = S_ISREG(node->attr.mode);
    }
    if (rc == 0 && database != nullptr && !candidate->has_live_database) {
        database = rebase(&restore->arena, database, restore->view.top.path,
                          destination(restore));
        rc = path_cache_find(&restore->live, database, lists, &node);
        candidate->has_live_database = S_ISREG(node->attr.mode);
    }
    return rc;
}

static int add_candidate(struct restore *restore,
                         Gabion__TrashEntry *entry,
                         const char *path)
{
    struct trash_candidate *candidate =
        &restore->tree.candidates[restore->tree.n];

    *candidate = (struct trash_candidate){ .entry = entry, .path = path };
    if (is_selected(restore, candidate)) {
        restore->tree.n++;
        return look_around(restore, candidate);
    }
    if (S_ISDIR(entry->attr->mode) &&
        (path_is_within(path, restore->tree.top) ||
         !has_option(restore, "to"))) {
        candidate->role = TRASH_PARENT;
        restore->tree.n++;
    }
    return 0;
}

/* Whether the path is below `top`, and not in another tree within that. */
static bool is_own(const char *path, const char *top, const char *other)
{
    return is_below(path, top) &&
           !(is_below(other, top) && path_is_within(path, other));
}

static int add_candidates(struct restore *restore)
{
    const struct trash_view *view = &restore->view;
    const struct trash_view *moved = &restore->moved;
    const char *top = view->top.path;
    int rc = 0;

    restore->tree = (struct trash_tree){
        .arena = &restore->arena,
        .top = top,
        .candidates = ARENA_NEW(&restore->arena, struct trash_candidate,
                                view->n_items + moved->n_items + 1)
    };
    for (size_t i = 0; rc == 0 && i < view->n_items; i++) {
        const struct trash_item *item = &view->items[i];

        if (moved->n_items == 0 || !is_own(item->path, moved->top.path, top)) {
            rc = add_candidate(restore, item->entry, item->path);
        }
    }
    for (size_t i = 0; rc == 0 && i < moved->n_items; i++) {
        const struct trash_item *item = &moved->items[i];

        if (is_own(item->path, moved->top.path, top) &&
            trash_began_ns(item->entry) <= restore->undo.last_ns) {
            rc = add_candidate(
                restore, item->entry,
                rebase(&restore->arena, item->path, moved->top.path, top));
        }
    }
    return rc;
}

static int64_t newest_ns(const struct trash_tree *tree)
{
    int64_t ns = INT64_MIN;

    for (size_t i = 0; i < tree->n; i++) {
        if (tree->candidates[i].role == TRASH_PLAIN) {
            ns = MAX(ns, tree->candidates[i].entry->removed_ns);
        }
    }
    return ns;
}

static void choose(struct restore *restore)
{
    struct trash_tree *tree = &restore->tree;
    Gabion__TrashUndo *undo = &restore->undo;
    struct trash_period period;
    bool has_vacancy;

    trash_moment_prepare(tree);
    has_vacancy = trash_moment_find(tree, &period);
    if (!restore->is_repeated ||
        (has_vacancy && period.last_ns > undo->last_ns)) {
        restore->is_repeated = false;
        undo->first_ns = has_option(restore, "all")
                             ? restore->view.since_ns
                             : MAX(period.first_ns, restore->view.since_ns);
        undo->last_ns =
            has_option(restore, "all") ? newest_ns(tree) : period.last_ns;
        undo->beside = 0;
    }
    trash_moment_choose(tree,
                        (struct trash_period){ undo->first_ns, undo->last_ns });
    for (size_t i = 0; i < tree->n && undo->beside == 0; i++) {
        const struct trash_candidate *candidate = &tree->candidates[i];

        if (candidate->verdict == TRASH_RETURNS &&
            strcmp(restore->to, tree->top) == 0 &&
            goes_beside(restore, candidate)) {
            undo->beside = candidate->entry->ino;
        }
    }
}

/* Each path counts once, unless something returns to it. */
static uint64_t count_others(const struct trash_tree *tree)
{
    bool is_vacant = false;
    bool returns = false;
    uint64_t n = 0;

    for (size_t i = 0; i < tree->n; i++) {
        const struct trash_candidate *candidate = &tree->candidates[i];

        is_vacant |= candidate->role == TRASH_PLAIN && !candidate->is_taken;
        returns |= candidate->verdict != TRASH_STAYS;
        if (i + 1 == tree->n ||
            strcmp(candidate->path, candidate[1].path) != 0) {
            n += is_vacant && !returns;
            is_vacant = returns = false;
        }
    }
    return n;
}

static bool has_links(const struct trash_plan *plan)
{
    for (size_t i = 0; i < plan->n_ops; i++) {
        if (plan->ops[i].kind == TRASH_OP_LINK) {
            return true;
        }
    }
    return false;
}

static int make_plan(struct restore *restore)
{
    const struct trash_tree *tree = &restore->tree;
    struct trash_plan *plan = &restore->plan;
    int rc = 0;

    *plan = (struct trash_plan){
        .live = &restore->live,
        .top = tree->top,
        .to = destination(restore),
        .last_ns = restore->undo.last_ns,
        .is_elsewhere = has_option(restore, "to"),
        .merges = has_option(restore, "merge"),
        .is_dry = has_option(restore, "dry-run"),
        .ops = ARENA_NEW(&restore->arena, struct trash_op,
                         TRASH_PLAN_OPS_MAX * tree->n + 1),
    };
    if (restore->undo.last_ns == INT64_MIN) {
        errmsg_set(restore->view.msg,
                   "the trash has nothing that matches at or below %s: see "
                   "gabion trash list",
                   tree->top);
        return -ENOENT;
    }
    for (size_t i = 0; rc == 0 && i < tree->n; i++) {
        const struct trash_candidate *candidate = &tree->candidates[i];

        if (candidate->verdict == TRASH_RETURNS) {
            rc = trash_plan_add(
                plan, candidate,
                rebase(&restore->arena, candidate->path, tree->top, plan->to));
        }
    }
    plan->n_ops = has_links(plan) ? plan->n_ops : 0;
    for (size_t i = 0; rc == 0 && i < plan->n_ops; i++) {
        if (plan->ops[i].kind == TRASH_OP_MODE) {
            (void)fputs("gabion: warning: ", stderr);
            path_print(plan->ops[i].path, stderr);
            (void)fprintf(stderr,
                          " exists again; the restore narrows its mode to %o\n",
                          plan->ops[i].value);
        }
    }
    return rc;
}

/* ---------------------------------------------------------------- changing */

/* Once the versions are back, nothing would show these names to be obsolete. */
static int delete_obsolete(struct restore *restore)
{
    struct trash_view obsolete;
    int rc;

    trash_view_init(&obsolete, restore->view.call, restore->view.msg);
    obsolete.items =
        ARENA_NEW(&restore->arena, struct trash_item, restore->tree.n);
    for (size_t i = 0; i < restore->tree.n; i++) {
        const struct trash_candidate *candidate = &restore->tree.candidates[i];

        if (candidate->verdict == TRASH_OBSOLETE) {
            candidate->entry->until_ms = 0;
            obsolete.items[obsolete.n_items++] =
                (struct trash_item){ .entry = candidate->entry,
                                     .is_chosen = true };
        }
    }
    if (obsolete.n_items > 0 && tree_path_is_client(obsolete.call->rpc)) {
        errmsg_set(obsolete.msg,
                   "only administrators may restore these S3 "
                   "versions, because that deletes obsolete ones");
        return -EACCES;
    }
    rc = trash_view_store(&obsolete);
    light_client_close(&obsolete.client);
    return rc;
}

static int execute(struct restore *restore)
{
    Gabion__ChangeTrash change = GABION__CHANGE_TRASH__INIT;
    int rc = 0;

    change.undo = &restore->undo;
    if (can_store_undo(restore) && !restore->is_repeated) {
        rc = trash_view_change(&restore->view, &change);
    }
    if (rc == 0) {
        rc = delete_obsolete(restore);
    }
    return rc != 0 ? rc
                   : trash_plan_run(&restore->plan, &restore->view.progress);
}

/* -------------------------------------------------------------- the report */

struct outcome {
    uint64_t n_planned, n_restored, size, n_taken;
    const char *failure; /* the first; NULL: none */
};

static struct outcome add_up(const struct trash_plan *plan)
{
    struct outcome outcome = { .n_planned = plan->n_blocked,
                               .n_taken = plan->n_taken,
                               .failure = plan->n_blocked > 0 ? plan->why.text
                                                              : nullptr };

    for (size_t i = 0; i < plan->n_ops; i++) {
        const struct trash_op *op = &plan->ops[i];

        outcome.n_planned += op->kind == TRASH_OP_LINK;
        if (op->error == EEXIST) {
            outcome.n_taken++;
        } else if (op->error != 0 && outcome.failure == nullptr) {
            outcome.failure =
                op->error == ENOENT
                    ? "files have just moved: run the command again"
                    : err_text(-op->error);
        } else if (op->error == 0 && op->kind == TRASH_OP_LINK) {
            outcome.n_restored++;
            outcome.size += op->entry->attr->allocated;
        }
    }
    return outcome;
}

static void print_json(const struct restore *restore, struct outcome outcome)
{
    const struct trash_plan *plan = &restore->plan;
    json_t *paths = has_option(restore, "dry-run") ? json_array() : nullptr;

    for (size_t i = 0; paths != nullptr && i < plan->n_ops; i++) {
        if (plan->ops[i].kind == TRASH_OP_LINK) {
            json_append(&paths, json_text(plan->ops[i].path));
        }
    }
    json_print(
        json_pack("{so so so so so so so*}", "path", json_text(plan->to),
                  "restored", json_uint(outcome.n_restored), "bytes",
                  json_uint(outcome.size), "skipped",
                  json_uint(outcome.n_taken), "other",
                  json_uint(count_others(&restore->tree)), "moment_s",
                  has_option(restore, "all")
                      ? json_null()
                      : json_integer(restore->undo.first_ns / 1000000000),
                  "paths", paths),
        restore->view.call->file);
}

static void print_text(const struct restore *restore, struct outcome outcome)
{
    const struct trash_plan *plan = &restore->plan;
    uint64_t n_others = count_others(&restore->tree);
    bool is_dry = has_option(restore, "dry-run");
    FILE *file = restore->view.call->file;

    for (size_t i = 0; is_dry && i < plan->n_ops; i++) {
        if (plan->ops[i].kind == TRASH_OP_LINK) {
            path_print(plan->ops[i].path, file);
            (void)fputc('\n', file);
        }
    }
    (void)fprintf(file, "%s %" PRIu64 " %s to ",
                  is_dry ? "would restore" : "restored", outcome.n_restored,
                  outcome.n_restored == 1 ? "entry" : "entries");
    path_print(plan->to, file);
    (void)fputc('\n', file);
    if (!has_option(restore, "all")) {
        (void)fprintf(file, "moment: just before the removal at %s%s\n",
                      snapshot_time_text(restore->undo.first_ns / 1000000).text,
                      restore->is_repeated ? ", as for the previous restore"
                                           : "");
    }
    if (outcome.n_taken > 0) {
        (void)fprintf(
            file, "left in the trash because their names exist: %" PRIu64 "\n",
            outcome.n_taken);
    }
    if (n_others > 0) {
        (void)fprintf(file,
                      "left in the trash from other removals: %" PRIu64
                      " (see --before and --all)\n",
                      n_others);
    }
}

static int report(const struct restore *restore)
{
    struct outcome outcome = add_up(&restore->plan);

    if (outcome.failure != nullptr) {
        errmsg_set(
            restore->view.msg, "%s %" PRIu64 " of %" PRIu64 " entries: %s",
            has_option(restore, "dry-run") ? "would restore" : "restored",
            outcome.n_restored, outcome.n_planned, outcome.failure);
        return -EIO;
    }
    if (outcome.n_restored == 0 && !restore->is_repeated) {
        errmsg_set(restore->view.msg, "nothing was restored, because the names "
                                      "exist: name a single file, or use --to");
        return -EEXIST;
    }
    if (restore->view.call->json) {
        print_json(restore, outcome);
    } else {
        print_text(restore, outcome);
    }
    return 0;
}

/* ------------------------------------------------------------- the command */

static int run(struct restore *restore)
{
    struct trash_view *view = &restore->view;
    const char *option = tree_call_option(view->call, "to");
    struct tree_path to = view->top;
    int rc = option != nullptr
                 ? tree_path_find(view->call->rpc, view->call->map, option, &to,
                                  view->msg)
                 : 0;

    if (rc == 0) {
        restore->to = arena_strdup(&restore->arena, to.path);
        rc = load_undo(restore);
    }
    if (rc == 0) {
        rc = trash_view_load(view);
    }
    if (rc == 0 && restore->is_repeated) {
        rc = load_moved(restore);
    }
    if (rc == 0) {
        rc = add_candidates(restore);
    }
    if (rc == 0) {
        choose(restore);
        rc = make_plan(restore);
    }
    if (rc == 0 && restore->plan.n_ops > 0 && !has_option(restore, "dry-run")) {
        rc = execute(restore);
    }
    return rc != 0 ? trash_view_fail(view, rc) : report(restore);
}

int trash_restore(const struct tree_call *call, struct errmsg *msg)
{
    struct restore restore = { .live = { .client = &restore.view.client,
                                         .arena = &restore.arena } };
    int rc = trash_view_open(&restore.view, call, msg);

    if (rc == 0) {
        path_cache_confine(&restore.live, restore.view.own.path,
                           restore.view.own.ino);
        rc = run(&restore);
    }
    path_cache_close(&restore.live);
    trash_view_close(&restore.moved);
    trash_view_close(&restore.view);
    arena_close(&restore.arena);
    return rc;
}
