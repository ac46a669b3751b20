/* The steps that change names. An inode that they create is empty and belongs
 * to root until PHASE_INODES, so that no user sees it with the wrong
 * permissions. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/volume.h"
#include "cluster/meta/ino.h"
#include "common/terminal/path_print.h"
#include "common/thread/lock_guard.h"

#include "client/api/snapshot_find.h"
#include "client/bulk/bulk.h"
#include "transfer/apply/apply_impl.h"

PROPERTY_ASSERT(RETENTION, ROLLBACK, KEEP);
PROPERTY_ASSERT(LEGAL_HOLD, ROLLBACK, KEEP);

/* The entries of the map that received volumes leave to this cluster's clients.
 */
constexpr unsigned CLIENTS_RESERVED = 256;

static int add_unlink(const struct apply *apply,
                      struct op_queue *queue,
                      const struct diff_name *name,
                      struct fs_name place)
{
    const struct diff_inode *inode = name->inode;
    unsigned flags = (S_ISDIR(inode->type) ? BULK_DIRECTORY : 0) |
                     (name->is_vacated ? BULK_VACATES : 0);

    /* A version without an anchor has a locked copy in its bucket's history,
     * which is in another volume. */
    if (apply->config->has_leftovers && inode->is_retained) {
        flags |= BULK_MANAGES_RETENTION;
    }
    queue->series = apply->series;
    return bulk_remove(queue, inode->ino, place, flags);
}

static int add_rename(struct op_queue *queue,
                      uint64_t ino,
                      struct fs_name from,
                      struct fs_name to)
{
    return bulk_rename(queue, ino, from, to, RENAME_NOREPLACE);
}

/* A directory gets the slot of its original. The copy is thus spread over the
 * shards like that, and its files are in the shards that own their data. */
static int add_create_in(const struct apply *apply,
                         uint32_t realm,
                         struct op_queue *queue,
                         struct diff_inode *inode,
                         struct fs_name place)
{
    struct snapshot_inode goal = { apply->goal->snapshot,
                                   { .ino = inode->ino } };
    char target[PATH_MAX + 1];
    struct bulk_new_inode copy = {
        .type = inode->type,
        .realm = realm,
        .slot = ino_slot(S_ISDIR(inode->type) ? inode->ino : place.parent),
        .target = target,
    };
    int rc = 0;

    target[0] = '\0';
    if (apply->config->plan != nullptr) {
        const struct stream_node *node =
            &apply->config->plan->nodes[ino_sequence(inode->ino)];

        goal.attr.rdev = node->rdev;
        (void)snprintf(target, sizeof target, "%s",
                       node->target != nullptr ? node->target : "");
    } else if (S_ISLNK(inode->type)) {
        rc = bulk_read_link(apply->goal->meta, goal.snapshot, goal.attr.ino,
                            target);
    } else if (S_ISCHR(inode->type) || S_ISBLK(inode->type)) {
        rc = snapshot_find_attr(apply->goal->meta, &goal);
    }
    copy.rdev = goal.attr.rdev;
    return rc != 0 ? rc : bulk_create(queue, place, &copy, &inode->copy);
}

static int add_create(const struct apply *apply,
                      struct op_queue *queue,
                      struct diff_inode *inode,
                      struct fs_name place)
{
    return add_create_in(apply, ino_realm(place.parent), queue, inode, place);
}

static bool keeps_volumes(const struct apply *apply)
{
    return property_rule(PROPERTY_VOLUME, apply->config->operation) !=
           PROPERTY_RULE_DROP;
}

static bool is_new_volume(const struct apply *apply,
                          const struct diff_name *name)
{
    const struct stream_plan *plan = apply->config->plan;

    return keeps_volumes(apply) && S_ISDIR(name->inode->type) &&
           (plan != nullptr
                ? plan->nodes[ino_sequence(name->inode->ino)].is_volume
                : apply_is_volume(name, DIFF_GOAL));
}

/* All pointers are borrowed. */
struct new_volume {
    const struct apply *apply;
    struct diff_inode *inode;
    struct fs_name place;
};

/* A volume_root_cb. The op needs the stamp and the rights of this client. */
static int create_volume_root(void *context, uint32_t realm, uint64_t *ret_root)
{
    const struct new_volume *volume = context;
    struct op_queue queue = { .client = volume->apply->config->client };
    int rc = add_create_in(volume->apply, realm, &queue, volume->inode,
                           volume->place);

    *ret_root = volume->inode->copy;
    return op_queue_finish(&queue, rc);
}

/* Create a volume that will have the path of `name`. A transfer does with a
 * plain directory if the map cannot record one. */
static int create_volume(struct apply *apply,
                         struct diff_inode *inode,
                         const struct tree_name *name,
                         struct fs_name place)
{
    const struct apply_config *config = apply->config;
    struct tree_call call = { .rpc = bulk_rpc(config->client) };
    struct new_volume volume = { apply, inode, place };
    bool is_optional = config->operation == PROPERTY_AT_SEND;
    char *path = tree_name_path(name, config->path);
    struct errmsg why = { "" };
    int rc;

    if (path == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_lock(&apply->lock);
    call.map = fs_whole_map(config->client);
    rc =
        is_optional && call.map->n_clients + CLIENTS_RESERVED >= MAP_CLIENTS_MAX
            ? -EUSERS
            : volume_register(&call, path, place.parent, create_volume_root,
                              &volume, &why);
    cluster_map_unref(call.map);
    if (is_optional && (rc == -EUSERS || rc == -EINVAL)) {
        (void)fputs("gabion: warning: the volume ", stderr);
        path_print(path, stderr);
        (void)fprintf(stderr, " becomes a plain directory: %s\n",
                      rc == -EUSERS ? "there are too many clients and volumes"
                                    : why.text);
        rc = create_volume_root(&volume, ino_realm(place.parent), &inode->copy);
    } else if (rc != 0 && why.text[0] != '\0') {
        *config->msg = why;
    }
    (void)pthread_mutex_unlock(&apply->lock);
    free(path);
    return rc;
}

/* Errors: -EBUSY it needs create_volume() */
static int revive_volume(struct apply *apply,
                         struct diff_inode *inode,
                         struct fs_name place)
{
    struct op_queue queue = { .client = apply->config->client };
    int rc;

    if (apply->config->rollback == nullptr || apply->config->makes_volume) {
        return -EBUSY;
    }
    LOCK_GUARD(&apply->lock);
    rc = add_create_in(apply, ino_realm(inode->ino), &queue, inode, place);
    return rc != 0 ? rc
                   : apply_revive_volume(&queue, inode->copy, place.parent);
}

static struct fs_name goal_place(const struct apply *apply,
                                 const struct tree_name *name)
{
    return (struct fs_name){ apply_target(apply, name->parent->ino),
                             name->text };
}

/* A locked version with an anchor keeps its name there, as below a newer one.
 */
int apply_install(const struct apply *apply,
                  struct op_queue *queue,
                  struct bulk_publication body,
                  const struct tree_name *name,
                  const struct diff_inode *occupant)
{
    if (occupant != nullptr) {
        body.occupant = occupant->ino;
        body.flags = occupant->is_anchored ? BULK_MANAGES_RETENTION : 0;
    }
    body.to = goal_place(apply, name);
    return bulk_publish(queue, &body);
}

/* Pin the directories above a name of the goal, as a retained file needs. */
static int add_pins(const struct apply *apply,
                    struct op_queue *queue,
                    const struct tree_name *name)
{
    int rc = 0;

    for (; rc == 0 && name != nullptr; name = name->parent->names) {
        rc = bulk_change_pin(queue, goal_place(apply, name).parent,
                             GABION__PIN_CHANGE__PIN_SET);
    }
    return rc;
}

/* Give an existing inode its name in the goal, in place of `from` unless that
 * is NULL. Only Publish can link or replace a retained file. */
static int add_name(const struct apply *apply,
                    struct op_queue *queue,
                    const struct diff_name *name,
                    const struct fs_name *from)
{
    struct bulk_publication body = { 0 };
    const struct tree_name *to = name->in[DIFF_GOAL];
    bool is_retained = name->inode->is_retained &&
                       (!name->inode->is_new || apply->config->plan != nullptr);
    int rc;

    body.ino = apply_target(apply, name->inode->ino);
    if (!is_retained &&
        (name->occupant == nullptr || !S_ISREG(name->inode->type))) {
        return from != nullptr
                   ? add_rename(queue, body.ino, *from, goal_place(apply, to))
                   : bulk_link(queue, body.ino, goal_place(apply, to));
    }
    if (from != nullptr) {
        body.from = *from;
    }
    rc = is_retained ? add_pins(apply, queue, to) : 0;
    if (rc == 0) {
        rc = apply_install(apply, queue, body, to,
                           name->occupant != nullptr ? name->occupant->inode
                                                     : nullptr);
    }
    /* A pin may end for as long as no retained file is below it. */
    return rc == 0 && is_retained ? add_pins(apply, queue, to) : rc;
}

/* A retained file cannot be renamed. It gets the new name, and the shard
 * decides whether it loses the old one. */
static int move_retained(const struct apply *apply,
                         struct op_queue *queue,
                         const struct diff_name *name,
                         struct fs_name from)
{
    int rc = add_name(apply, queue, name, nullptr);

    return rc != 0 || name->is_displaced ? rc
                                         : add_unlink(apply, queue, name, from);
}

/* An append-only directory would accept the link, and refuse its removal. */
static int add_parked_link(struct apply *apply,
                           struct op_queue *queue,
                           uint64_t ino,
                           struct fs_name parked)
{
    struct snapshot_inode live = { .attr.ino = parked.parent };
    int rc = snapshot_find_attr(apply->goal->meta, &live);

    if (rc == 0 && apply_is_protected(apply, &live.attr)) {
        rc = -EPERM;
    }
    return rc != 0 ? apply_failed(apply, queue->subject, rc)
                   : bulk_link(queue, ino, parked);
}

/* A name that is in the way is *parked* in its own directory, where its inode
 * stays in its realm and behind the same permissions. A displaced file also
 * keeps its place until the other file takes that. */
static int change_name(struct apply *apply,
                       struct op_queue *queue,
                       const struct apply_step *step)
{
    const struct tree_name *from = step->name->in[DIFF_SOURCE];
    const struct tree_name *to = step->name->in[DIFF_GOAL];
    char text[NAME_LENGTH_MAX + 1];
    const struct fs_name parked = { from->parent->ino, text };
    struct fs_name place = { from->parent->ino, from->text };

    (void)snprintf(text, sizeof text, "%s-%td", apply->config->temporary,
                   step->name - apply->config->diff->names);
    if (to != nullptr && step->inode->is_retained) {
        return step->phase != PHASE_DETACH
                   ? move_retained(apply, queue, step->name, place)
                   : 0;
    }
    if (step->phase != PHASE_DETACH) {
        place = step->name->is_replaced ? parked : place;
    } else if (step->name->is_displaced) {
        return add_parked_link(apply, queue, step->inode->ino, parked);
    } else if (to != nullptr || S_ISDIR(step->inode->type)) {
        return bulk_park(queue, step->inode->ino, place, parked,
                         step->name->is_vacated ? BULK_VACATES : 0);
    }
    return to != nullptr ? add_name(apply, queue, step->name, &place)
                         : add_unlink(apply, queue, step->name, place);
}

/* The sender of a stream may lack a volume that the live tree has. */
static bool crosses_volumes(const struct apply *apply,
                            const struct apply_step *step)
{
    const struct tree_name *from = step->name->in[DIFF_SOURCE];
    const struct tree_name *to = step->name->in[DIFF_GOAL];

    return to != nullptr && step->phase != PHASE_DETACH &&
           (from != nullptr || step->phase == PHASE_LINKS) &&
           ino_realm(from != nullptr ? from->parent->ino
                                     : apply_target(apply, step->inode->ino)) !=
               ino_realm(goal_place(apply, to).parent);
}

/* A hard link from before its directory became a volume returns as a copy. */
static int add_copy(struct apply *apply,
                    struct op_queue *queue,
                    struct apply_step step)
{
    const struct fs_name place = goal_place(apply, step.name->in[DIFF_GOAL]);
    struct diff_inode twin = { .ino = step.inode->ino,
                               .type = step.inode->type,
                               .is_new = true };
    int rc = 0;

    step.inode = &twin;
    step.phase = PHASE_DRAFTS;
    queue->subject = step.name->in[DIFF_GOAL];
    if (S_ISREG(twin.type)) {
        rc = apply_drafts(apply, queue, &step, 1);
        return rc != 0 ? rc : apply_add_flags(apply, queue, &twin);
    }
    if (step.name->occupant != nullptr) {
        rc = add_unlink(apply, queue, step.name->occupant, place);
    }
    rc = op_queue_finish(queue,
                         rc != 0 ? rc : add_create(apply, queue, &twin, place));
    return rc != 0 ? rc : apply_inodes(apply, queue, &step, 1);
}

int apply_name(struct apply *apply,
               struct op_queue *queue,
               const struct apply_step *step)
{
    const struct tree_name *to = step->name->in[DIFF_GOAL];

    if (crosses_volumes(apply, step)) {
        return apply->config->operation == PROPERTY_AT_ROLLBACK &&
                       step->phase == PHASE_LINKS
                   ? add_copy(apply, queue, *step)
                   : apply_failed(apply, to, -EXDEV);
    }
    queue->subject = to;
    if (step->name->occupant != nullptr && step->phase != PHASE_DETACH &&
        !S_ISREG(step->inode->type)) {
        int rc = add_unlink(apply, queue, step->name->occupant,
                            goal_place(apply, to));

        if (rc != 0) {
            return rc;
        }
    }
    if (step->name->in[DIFF_SOURCE] != nullptr) {
        queue->subject = step->name->in[DIFF_SOURCE];
        return change_name(apply, queue, step);
    }
    if (is_new_volume(apply, step->name)) {
        const struct fs_name place = goal_place(apply, to);
        int rc = revive_volume(apply, step->inode, place);

        return rc != -EBUSY ? rc : create_volume(apply, step->inode, to, place);
    }
    return step->phase == PHASE_LINKS
               ? add_name(apply, queue, step->name, nullptr)
               : add_create(apply, queue, step->inode, goal_place(apply, to));
}

int apply_create_root(struct apply *apply, struct diff_inode *root)
{
    const struct apply_config *config = apply->config;
    const struct fs_name place = { config->parent, config->temporary };
    struct op_queue queue = { .client = config->client };
    struct snapshot_inode goal = { apply->goal->snapshot,
                                   { .ino = root->ino } };

    apply->has_temporary_root = true;
    if (keeps_volumes(apply)) {
        int rc = snapshot_find_attr(apply->goal->meta, &goal);

        if (rc != 0) {
            return rc;
        }
        if (config->makes_volume ||
            ino_realm(goal.attr.parent) != ino_realm(root->ino)) {
            rc = revive_volume(
                apply, root, (struct fs_name){ config->parent, config->name });
            apply->has_temporary_root = rc == -EBUSY;
            return rc != -EBUSY ? rc
                                : create_volume(apply, root, nullptr, place);
        }
    }
    return op_queue_finish(&queue, add_create(apply, &queue, root, place));
}

int apply_publish_root(const struct apply *apply)
{
    const struct apply_config *config = apply->config;
    struct op_queue queue = { .client = config->client };
    const uint64_t root = apply_target(apply, apply->goal->root->ino);
    int rc = add_rename(&queue, root,
                        (struct fs_name){ config->parent, config->temporary },
                        (struct fs_name){ config->parent, config->name });

    if (rc == 0 &&
        S_ISREG(diff_find(config->diff, apply->goal->root->ino)->type)) {
        rc = bulk_note_close(&queue, root);
    }
    return op_queue_finish(&queue, rc);
}
