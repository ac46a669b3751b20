#include "ctl/tree/trash/trash_plan.h"

#include <errno.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/property_table.h"
#include "cluster/meta/trash_key.h"
#include "common/acl.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "common/terminal/path_print.h"
#include "common/text/path.h"
#include "proto/wire.h"

/* The order makes every interruption safe: nothing appears unprotected, and no
 * database without its journal. A directory's stage is its depth. */
constexpr unsigned STAGE_PROTECTION = 0;
constexpr size_t STAGE_JOURNALS = SIZE_MAX - 1;
constexpr size_t STAGE_FILES = SIZE_MAX;

constexpr int OPEN_TO_ALL = S_IRGRP | S_IXGRP | S_IROTH | S_IXOTH;

#define REFUSAL "nothing is restored without --to or --merge, because "

/* Users choose the names, which must not reach a terminal as they are. */
static struct errmsg quote(const char *path)
{
    struct errmsg quoted = { "" };
    FILE *file = fmemopen(quoted.text, sizeof quoted.text - 1, "w");

    if (file != nullptr) {
        path_print(path, file);
        (void)fclose(file);
    }
    return quoted;
}

static void protect(struct trash_plan *plan,
                    enum trash_op_kind kind,
                    const Gabion__Attr *attr,
                    const char *path)
{
    plan->ops[plan->n_ops++] = (struct trash_op){
        .kind = kind,
        .value = kind == TRASH_OP_MODE ? attr->mode & ALLPERMS : attr->policy,
        .ino = attr->ino,
        .path = path,
        .stage = STAGE_PROTECTION
    };
}

/* ------------------------------------------- a directory that exists again */

static int read_acl(const struct path_cache *live,
                    const Gabion__Attr *attr,
                    ProtobufCBinaryData *ret_acl)
{
    Gabion__GetXattrReply *reply = nullptr;
    int rc = -ENODATA;

    *ret_acl = wire_text("");
    if (attr->has_xattrs) {
        rc = CALL_GET_XATTR(light_to_inode(live->client, attr->ino), &reply,
                            .ino = attr->ino,
                            .name = wire_text(ACL_XATTR_ACCESS));
    }
    if (rc == 0) {
        *ret_acl = reply->value;
        ret_acl->data =
            (uint8_t *)arena_copy(live->arena, ret_acl->data, ret_acl->len);
        gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    }
    return rc == -ENODATA ? 0 : rc;
}

/* Whether `now` may admit users that `old` did not, even with its mode. */
static int admits_others(const struct path_cache *live,
                         const Gabion__Attr *old,
                         const Gabion__Attr *now,
                         bool *ret_admits)
{
    ProtobufCBinaryData old_acl, acl;
    int rc = read_acl(live, old, &old_acl);

    if (rc == 0) {
        rc = read_acl(live, now, &acl);
    }
    if (rc != 0) {
        return rc;
    }
    if (old_acl.len == 0 && (old->mode & OPEN_TO_ALL) == OPEN_TO_ALL) {
        *ret_admits = now->uid != old->uid && now->uid != 0;
    } else {
        *ret_admits =
            now->uid != old->uid || now->gid != old->gid ||
            acl.len != old_acl.len ||
            (acl.len > 0 && memcmp(acl.data, old_acl.data, acl.len) != 0);
    }
    return 0;
}

/* The contents of `old` return into another directory. */
static int merge_directory(struct trash_plan *plan,
                           const Gabion__Attr *old,
                           struct path_node *node,
                           const char *path)
{
    PROPERTY_ASSERT(PERMISSIONS, TRASH, KEEP);
    bool is_named = plan->is_elsewhere && strcmp(path, plan->to) == 0;
    bool admits = false;
    uint32_t excess;
    int rc = path_cache_stat(plan->live, node);

    if (rc == 0) {
        rc = admits_others(plan->live, old, &node->attr, &admits);
    }
    excess = node->attr.mode & ~old->mode & (S_IRWXG | S_IRWXO);
    if (rc != 0 || (!admits && excess == 0)) {
        return rc;
    }
    if (!admits && !is_named) {
        node->attr.mode &= ~excess;
        protect(plan, TRASH_OP_MODE, &node->attr, path);
        return 0;
    }
    if (is_named || plan->merges) {
        (void)fprintf(stderr,
                      "gabion: warning: %s has other owners or permissions "
                      "than the removed directory\n",
                      quote(path).text);
        return 0;
    }
    errmsg_set(plan->live->client->msg,
               REFUSAL
               "other owners or permissions would expose the files in %s",
               quote(path).text);
    return -EEXIST;
}

/* ----------------------------------------------------------- a vacant name */

static int check_neighbours(const struct trash_plan *plan,
                            struct path_node *directory,
                            const char *path)
{
    if (directory->is_checked) {
        return 0;
    }
    assert(directory->is_listed);
    directory->is_checked = true;
    for (struct path_node *node = directory->children; node != nullptr;
         node = node->sibling) {
        int rc;

        if (node->attr.ino == 0 || S_ISDIR(node->attr.mode)) {
            continue;
        }
        rc = path_cache_stat(plan->live, node);
        if (rc != 0) {
            return rc;
        }
        if (trash_earliest_ns(&node->attr) > plan->last_ns) {
            path = arena_printf(plan->live->arena, "%.*s/%s",
                                (int)(strrchr(path, '/') - path), path,
                                node->name);
            errmsg_set(plan->live->client->msg,
                       REFUSAL
                       "old files would be mixed with newer ones, such as %s",
                       quote(path).text);
            return -EEXIST;
        }
    }
    return 0;
}

static size_t stage_of(const struct trash_candidate *candidate,
                       const struct path_node *node)
{
    size_t depth = 0;

    if (!S_ISDIR(node->attr.mode)) {
        return candidate->role == TRASH_PLAIN ? STAGE_FILES : STAGE_JOURNALS;
    }
    for (; node->parent != nullptr; node = node->parent) {
        depth++;
    }
    return depth;
}

/* Its directory may have been encrypted since the removal. */
static bool needs_encryption(const struct path_node *node)
{
    return property_rule(PROPERTY_ENCRYPTION, PROPERTY_AT_RESTORE) ==
               PROPERTY_RULE_STRONGER &&
           node->attr.nlink == 0 &&
           (S_ISREG(node->attr.mode) || S_ISDIR(node->attr.mode)) &&
           (node->parent->attr.policy & ~node->attr.policy &
            POLICY_ENCRYPTED) != 0;
}

static void add_link(struct trash_plan *plan,
                     const struct trash_candidate *candidate,
                     struct path_node *node,
                     const char *path)
{
    Gabion__Attr *attr = &node->attr;

    assert(attr->ino == 0);
    *attr = *candidate->entry->attr;
    if (needs_encryption(node)) {
        attr->policy = attr->policy != 0 ? policy_encrypt(attr->policy)
                                         : node->parent->attr.policy;
        protect(plan, TRASH_OP_POLICY, attr, path);
    }
    attr->nlink++;
    node->is_listed = true;
    plan->ops[plan->n_ops++] =
        (struct trash_op){ .kind = TRASH_OP_LINK,
                           .ino = node->parent->attr.ino,
                           .entry = candidate->entry,
                           .path = path,
                           .stage = stage_of(candidate, node) };
}

/* Returns NULL if the entry can be linked into the directory. */
static const char *find_obstacle(const Gabion__TrashEntry *entry,
                                 const Gabion__Attr *directory)
{
    PROPERTY_ASSERT(VOLUME, TRASH, CONFINE);

    if (!S_ISDIR(directory->mode)) {
        return "a directory is missing: create it, or use --to";
    }
    return ino_realm(directory->ino) != ino_realm(trash_key_parent(&entry->key))
               ? "the destination is in another volume"
               : nullptr;
}

/* Create `node` with the owners and the mode of `model`. Only the owner gets
 * permissions if an ACL or another group could give them a wider meaning. */
static int create_like(const struct trash_plan *plan,
                       struct path_node *model,
                       struct path_node *node)
{
    struct path_cache *live = plan->live;
    const Gabion__Attr *parent = &node->parent->attr;
    struct bulk_owner owner;
    int rc = path_cache_stat(live, model);

    if (rc == 0) {
        rc = path_cache_stat(live, node->parent);
    }
    if (rc != 0 || !S_ISDIR(model->attr.mode)) {
        return rc;
    }
    owner = (struct bulk_owner){ model->attr.uid, model->attr.gid,
                                 model->attr.mode & ALLPERMS };
    if (model->attr.has_xattrs || parent->has_xattrs ||
        ((parent->mode & S_ISGID) != 0 && parent->gid != owner.gid)) {
        owner.mode &= S_IRWXU;
    }
    node->is_listed = true;
    if (plan->is_dry) {
        node->attr = *parent;
        return 0;
    }
    node->attr = (Gabion__Attr){ .mode = S_IFDIR, .policy = parent->policy };
    return light_client_mkdir(live->client,
                              (struct fs_name){ parent->ino, node->name },
                              ino_realm(parent->ino), &owner, &node->attr.ino);
}

/* Create the missing directories from the destination down to `node`. */
static int create_parents(const struct trash_plan *plan,
                          const struct trash_candidate *candidate,
                          struct path_node *node)
{
    struct path_node *top, *source;
    int rc = path_cache_find(plan->live, plan->top, false, &top);

    if (rc == 0) {
        rc = path_cache_find(plan->live, candidate->path, false, &source);
    }
    while (rc == 0 && node->parent->attr.ino == 0) {
        struct path_node *missing = node;
        struct path_node *model = source;

        while (model != top && missing->parent->attr.ino == 0) {
            missing = missing->parent;
            model = model->parent;
        }
        if (!S_ISDIR(model->attr.mode) ||
            find_obstacle(candidate->entry, &missing->parent->attr) !=
                nullptr) {
            break;
        }
        rc = create_like(plan, model, missing);
    }
    return rc;
}

static int fill_vacancy(struct trash_plan *plan,
                        const struct trash_candidate *candidate,
                        struct path_node *node,
                        const char *path)
{
    int rc = path_cache_stat(plan->live, node->parent);
    const char *obstacle = find_obstacle(candidate->entry, &node->parent->attr);

    if (rc != 0 || obstacle != nullptr) {
        if (rc == 0 && plan->n_blocked++ == 0) {
            errmsg_set(&plan->why, "%s", obstacle);
        }
        return rc;
    }
    if (!plan->merges && !plan->is_elsewhere &&
        !S_ISDIR(candidate->entry->attr->mode) &&
        !path_is_within(plan->to, path)) {
        rc = check_neighbours(plan, node->parent, path);
    }
    if (rc == 0) {
        add_link(plan, candidate, node, path);
    }
    return rc;
}

int trash_plan_add(struct trash_plan *plan,
                   const struct trash_candidate *candidate,
                   const char *path)
{
    const Gabion__Attr *old = candidate->entry->attr;
    struct path_cache *live = plan->live;
    struct path_node *database = nullptr;
    struct path_node *node;
    int rc =
        path_cache_find(live, path, !path_is_within(plan->to, path), &node);

    if (rc == 0 && candidate->role == TRASH_JOURNAL) {
        rc = path_cache_find(live, trash_database_path(live->arena, path), true,
                             &database);
    }
    if (rc != 0) {
        return rc;
    }
    if (S_ISDIR(node->attr.mode) && S_ISDIR(old->mode)) {
        return merge_directory(plan, old, node, path);
    }
    if (node->attr.ino != 0 ||
        (database != nullptr && database->attr.ino != candidate->database)) {
        plan->n_taken++;
        return 0;
    }
    rc = plan->is_elsewhere ? create_parents(plan, candidate, node) : 0;
    return rc != 0 ? rc : fill_vacancy(plan, candidate, node, path);
}

/* ----------------------------------------------------------------- running */

/* The ops of one slot share messages. A mode that is narrowed twice ends with
 * the lower value. */
DEFINE_ORDER(by_stage,
             struct trash_op,
             op,
             op->stage,
             ino_slot(op->ino),
             op->path,
             DESCENDING(op->value));

/* op_queue.failed */
static int note_error(void *context, const void *subject, int rc)
{
    struct trash_plan *plan = context;

    plan->ops[(const struct trash_op *)subject - plan->ops].error = -rc;
    plan->has_failed |= rc != -EEXIST;
    return 0;
}

static int add_to_queue(struct op_queue *queue, const struct trash_op *op)
{
    queue->subject = op;
    if (op->kind != TRASH_OP_LINK) {
        const struct bulk_attr mode = { FS_SET_MODE, .mode = op->value };
        const struct bulk_attr policy = { BULK_SET_POLICY,
                                          .policy = op->value };

        return bulk_set_attr(queue, op->ino,
                             op->kind == TRASH_OP_MODE ? mode : policy);
    }
    return bulk_restore(
        queue, op->entry,
        (struct fs_name){ op->ino, strrchr(op->path, '/') + 1 });
}

int trash_plan_run(struct trash_plan *plan, struct progress *progress)
{
    struct op_queue queue = { .failed = note_error, .context = plan };
    struct trash_op *ops = plan->ops;
    bool has_stopped = false;
    int rc = light_client_begin(plan->live->client, &queue);

    SORT(ops, plan->n_ops, by_stage);
    for (size_t i = 0; rc == 0 && i < plan->n_ops; i++) {
        progress_show(progress, i, plan->n_ops, "changing the trash");
        if (i > 0 && ops[i].stage != ops[i - 1].stage) {
            rc = op_queue_finish(&queue, 0);
            has_stopped = plan->has_failed;
        }
        if (rc != 0 || has_stopped) {
            ops[i].error = ECANCELED;
        } else {
            rc = add_to_queue(&queue, &ops[i]);
        }
    }
    progress_clear(progress);
    return light_client_end(plan->live->client, &queue, rc, "change the trash");
}
