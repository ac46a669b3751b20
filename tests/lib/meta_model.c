#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "common/object_id.h"
#include "storaged/meta/apply/apply.h"
#include "tests/lib/meta_model_internal.h"

struct model *model_new(int64_t now_ns, unsigned n_shards)
{
    struct model *model = calloc(1, sizeof *model);
    struct model_inode *root;

    ck_assert_ptr_nonnull(model);
    ck_assert_uint_le(n_shards, MODEL_SHARDS_MAX);
    model->n_shards = n_shards;
    root = &model->inodes[model_index(model, META_ROOT_INO)];
    gabion__attr__init(&root->attr);
    root->attr.ino = META_ROOT_INO;
    root->attr.mode = S_IFDIR | 0755;
    root->attr.nlink = 2;
    root->attr.parent = META_ROOT_INO;
    root->attr.atime_ns = root->attr.mtime_ns = root->attr.ctime_ns = now_ns;
    root->attr.data_version = 1;
    for (unsigned i = 0; i < n_shards; i++) {
        model->shards[i].next_sequence = META_ROOT_INO + 1;
        model->shards[i].next_session = 1;
        model->servers[i] = i;
    }
    return model;
}

void model_free(struct model *model)
{
    for (size_t i = 0; i < MODEL_INODES_MAX; i++) {
        free(model->inodes[i].bytes);
    }
    free(model);
}

unsigned model_slots(const struct model *model)
{
    return (METADATA_SLOTS + model->n_shards - 1) / model->n_shards;
}

unsigned model_shard_of(const struct model *model, uint64_t ino)
{
    return model->servers[ino_slot(ino) / model_slots(model)];
}

size_t model_index(const struct model *model, uint64_t ino)
{
    return ino_sequence(ino) * model->n_shards +
           ino_slot(ino) / model_slots(model);
}

struct model_inode *model_inode(struct model *model, uint64_t ino)
{
    size_t index = model_index(model, ino);

    return ino > 0 && index < MODEL_INODES_MAX &&
                   model->inodes[index].attr.ino == ino
               ? &model->inodes[index]
               : NULL;
}

uint8_t model_object_byte(uint64_t session, uint64_t serial, uint64_t offset)
{
    return (uint8_t)((session * 31 + serial) * 131 + offset * 7 + offset / 256);
}

void model_live(const struct model *model, uint64_t ret_live[MODEL_OBJECTS_MAX])
{
    memset(ret_live, 0, MODEL_OBJECTS_MAX * sizeof ret_live[0]);
    for (size_t i = 0; i < MODEL_INODES_MAX; i++) {
        const struct model_inode *inode = &model->inodes[i];

        for (size_t j = 0; inode->bytes != NULL && j < MODEL_FILE_MAX; j++) {
            if (inode->bytes[j].object != 0) {
                ret_live[inode->bytes[j].object - 1]++;
            }
        }
    }
}

/* ---------------------------------------------------------------- helpers */

int model_refuse(struct model_result *result, int error)
{
    *result = (struct model_result){ .error = error };
    return error;
}

void model_answer(struct model_result *result, const struct model_inode *inode)
{
    result->attr[result->n_attr++] = inode->attr;
}

struct model_entry *model_entry(struct model_inode *directory,
                                const ProtobufCBinaryData *name)
{
    for (size_t i = 0; i < directory->n_entries; i++) {
        if (strlen(directory->entries[i].name) == name->len &&
            memcmp(directory->entries[i].name, name->data, name->len) == 0) {
            return &directory->entries[i];
        }
    }
    return NULL;
}

/* An inode that is there. */
static struct model_inode *inode_of(struct model *model, uint64_t ino)
{
    struct model_inode *inode = model_inode(model, ino);

    ck_assert_ptr_nonnull(inode);
    return inode;
}

static bool is_directory(const struct model_inode *inode)
{
    return S_ISDIR(inode->attr.mode);
}

/* Whether another session has leased it. */
static bool is_kept(const struct model_inode *inode, const Gabion__Op *op)
{
    return inode->lease != 0 && inode->lease != op->session;
}

/* The directory to be changed, or NULL with the error in the result. */
static struct model_inode *directory_of(struct model *model,
                                        const Gabion__Op *op,
                                        uint64_t ino,
                                        struct model_result *result)
{
    struct model_inode *inode = model_inode(model, ino);

    if (inode == NULL) {
        (void)model_refuse(result, ENOENT);
        return NULL;
    }
    if (!is_directory(inode)) {
        (void)model_refuse(result, ENOTDIR);
        return NULL;
    }
    if (inode->attr.nlink == 0) {
        (void)model_refuse(result, ENOENT);
        return NULL;
    }
    if (is_kept(inode, op)) {
        (void)model_refuse(result, EINPROGRESS);
        return NULL;
    }
    return inode;
}

/* The inode to be changed, or NULL with the error in the result. */
struct model_inode *model_target(struct model *model,
                                 const Gabion__Op *op,
                                 uint64_t ino,
                                 struct model_result *result)
{
    struct model_inode *inode = model_inode(model, ino);

    if (inode == NULL || is_kept(inode, op)) {
        (void)model_refuse(result, inode == NULL ? ENOENT : EINPROGRESS);
        return NULL;
    }
    return inode;
}

/* A directory's counts follow from its entries. */
static void recount(struct model *model,
                    struct model_inode *directory,
                    int64_t now_ns)
{
    directory->attr.size = directory->n_entries;
    directory->attr.nlink = 2;
    for (size_t i = 0; i < directory->n_entries; i++) {
        struct model_inode *child = inode_of(model, directory->entries[i].ino);

        if (is_directory(child)) {
            directory->attr.nlink++;
            child->attr.parent = directory->attr.ino;
        }
    }
    directory->attr.mtime_ns = directory->attr.ctime_ns = now_ns;
}

static void enter(struct model_inode *directory,
                  const ProtobufCBinaryData *name,
                  uint64_t ino)
{
    struct model_entry *entry = &directory->entries[directory->n_entries++];

    ck_assert_uint_le(directory->n_entries, MODEL_ENTRIES_MAX);
    memset(entry, 0, sizeof *entry);
    memcpy(entry->name, name->data, name->len);
    entry->ino = ino;
}

static void leave(struct model_inode *directory, struct model_entry *entry)
{
    ck_assert_ptr_nonnull(entry);
    *entry = directory->entries[--directory->n_entries];
}

static void wipe(struct model_inode *inode)
{
    free(inode->bytes);
    memset(inode, 0, sizeof *inode);
}

/* An inode may have lost its last name. */
static void flush_deferred(struct model *model,
                           const Gabion__Op *op,
                           struct model_inode *inode)
{
    if (inode->attr.nlink > 0) {
        return;
    }
    if (!op->held_open && model->n_shards == 1 &&
        model->shards[0].n_sessions == 1) {
        wipe(inode);
        return;
    }
    inode->orphan = true;
    model->orphans[model->n_orphans++] = inode->attr.ino;
}

static void drop(struct model_inode *inode, int64_t now_ns)
{
    if (is_directory(inode)) {
        inode->attr.nlink = 0;
        inode->attr.parent = 0;
        inode->lease = 0;
    } else {
        inode->attr.nlink--;
    }
    inode->attr.ctime_ns = now_ns;
}

void model_set_entry(struct model *model,
                     const Gabion__Op *op,
                     struct model_inode *directory,
                     const ProtobufCBinaryData *name,
                     uint64_t ino)
{
    struct model_entry *entry = model_entry(directory, name);

    if (entry != NULL) {
        leave(directory, entry);
    }
    if (ino != 0) {
        enter(directory, name, ino);
    }
    recount(model, directory, op->now_ns);
}

void model_drop_link(struct model *model,
                     const Gabion__Op *op,
                     struct model_inode *inode,
                     struct model_result *result)
{
    drop(inode, op->now_ns);
    model_answer(result, inode);
    flush_deferred(model, op, inode);
}

/* ---------------------------------------------------------------- names */

static void create(struct model *model,
                   const Gabion__Op *op,
                   struct model_result *result)
{
    const Gabion__Create *body = op->create;
    struct model_inode *parent = directory_of(model, op, body->parent, result);
    struct model_entry *entry;
    struct model_inode *inode;

    if (parent == NULL) {
        return;
    }
    entry = model_entry(parent, &body->name);
    if (entry != NULL) {
        inode = inode_of(model, entry->ino);
        if (body->exclusive || !S_ISREG(body->mode) ||
            !S_ISREG(inode->attr.mode)) {
            (void)model_refuse(result, EEXIST);
            result->ino = entry->ino == body->ino ? body->ino : 0;
            return;
        }
        result->existed = true;
        model_answer(result, inode);
        model_answer(result, parent);
        return;
    }
    if (body->ino == 0 ||
        ino_sequence(body->ino) >=
            model->shards[model_shard_of(model, body->ino)].next_sequence) {
        (void)model_refuse(result, EINVAL);
        return;
    }
    if (model_inode(model, body->ino) != NULL) {
        (void)model_refuse(result, EEXIST);
        result->ino = body->ino;
        return;
    }
    inode = &model->inodes[model_index(model, body->ino)];
    gabion__attr__init(&inode->attr);
    inode->attr.ino = body->ino;
    inode->attr.mode = body->mode & ~body->umask;
    inode->attr.nlink = S_ISDIR(body->mode) ? 2 : 1;
    inode->attr.uid = body->uid;
    inode->attr.gid = body->gid;
    inode->attr.data_version = 1;
    inode->attr.policy = parent->attr.policy;
    inode->attr.atime_ns = inode->attr.mtime_ns = inode->attr.ctime_ns =
        op->now_ns;
    if (S_ISLNK(body->mode)) {
        inode->attr.mode = S_IFLNK | 0777;
        inode->attr.size = body->target.len;
        memcpy(inode->target, body->target.data, body->target.len);
    }
    if (S_ISREG(body->mode)) {
        inode->bytes = calloc(MODEL_FILE_MAX, sizeof *inode->bytes);
    }
    if ((parent->attr.mode & S_ISGID) != 0) {
        inode->attr.gid = parent->attr.gid;
        inode->attr.mode |= S_ISDIR(body->mode) ? (uint32_t)S_ISGID : 0;
    }
    if (body->presets != NULL) {
        model_set_annotation(inode, &body->presets->annotation);
        if (body->presets->sets_policy) {
            inode->attr.policy = body->presets->policy;
        }
    }
    inode->lease = body->lease && S_ISDIR(body->mode) ? op->session : 0;
    enter(parent, &body->name, body->ino);
    recount(model, parent, op->now_ns);
    model_answer(result, inode);
    model_answer(result, parent);
}

static void make_link(struct model *model,
                      const Gabion__Op *op,
                      struct model_result *result)
{
    const Gabion__Link *body = op->link;
    struct model_inode *parent = directory_of(model, op, body->parent, result);
    struct model_inode *inode = model_inode(model, body->ino);
    const struct model_entry *entry;

    if (parent == NULL) {
        return;
    }
    entry = model_entry(parent, &body->name);
    if (inode == NULL || is_kept(inode, op)) {
        (void)model_refuse(result, inode == NULL ? ENOENT : EINPROGRESS);
    } else if (entry != NULL) {
        (void)model_refuse(result, EEXIST);
        result->ino = entry->ino == body->ino ? body->ino : 0;
    } else if (is_directory(inode)) {
        (void)model_refuse(result, EPERM);
    } else if (inode->attr.nlink == 0) {
        (void)model_refuse(result, ENOENT);
    } else {
        inode->attr.nlink++;
        inode->attr.ctime_ns = op->now_ns;
        enter(parent, &body->name, body->ino);
        recount(model, parent, op->now_ns);
        model_answer(result, inode);
        model_answer(result, parent);
    }
}

static void make_unlink(struct model *model,
                        const Gabion__Op *op,
                        struct model_result *result)
{
    const Gabion__Unlink *body = op->unlink;
    struct model_inode *parent = directory_of(model, op, body->parent, result);
    struct model_entry *entry;
    struct model_inode *inode;

    if (parent == NULL) {
        return;
    }
    entry = model_entry(parent, &body->name);
    if (entry == NULL) {
        (void)model_refuse(result, ENOENT);
        return;
    }
    inode = model_target(model, op, entry->ino, result);
    if (inode == NULL) {
        return;
    }
    if (is_directory(inode) != (body->directory != 0)) {
        (void)model_refuse(result, body->directory ? ENOTDIR : EISDIR);
        return;
    }
    if (is_directory(inode) && inode->n_entries > 0) {
        (void)model_refuse(result, ENOTEMPTY);
        return;
    }
    model_set_entry(model, op, parent, &body->name, 0);
    model_drop_link(model, op, inode, result);
    model_answer(result, parent);
}

bool model_is_within(struct model *model,
                     const struct model_inode *below,
                     uint64_t above)
{
    while (below->attr.ino != above && below->attr.ino != META_ROOT_INO) {
        below = inode_of(model, below->attr.parent);
    }
    return below->attr.ino == above;
}

static int check_rename(struct model *model,
                        const Gabion__Rename *body,
                        struct model_entry *from,
                        struct model_entry *to)
{
    struct model_inode *parent = inode_of(model, body->parent);
    struct model_inode *new_parent = inode_of(model, body->new_parent);
    struct model_inode *moved;
    struct model_inode *victim;

    if (from == NULL) {
        return ENOENT;
    }
    if (to != NULL && body->flags == 1) {
        return EEXIST;
    }
    if (to == NULL && body->flags == 2) {
        return ENOENT;
    }
    moved = inode_of(model, from->ino);
    if (is_directory(moved) && model_is_within(model, new_parent, from->ino)) {
        return EINVAL;
    }
    if (to == NULL || to->ino == from->ino) {
        return 0;
    }
    victim = inode_of(model, to->ino);
    if (body->flags == 2) {
        return is_directory(victim) && model_is_within(model, parent, to->ino)
                   ? EINVAL
                   : 0;
    }
    if (is_directory(moved) && !is_directory(victim)) {
        return ENOTDIR;
    }
    if (!is_directory(moved) && is_directory(victim)) {
        return EISDIR;
    }
    return victim->n_entries > 0 ? ENOTEMPTY : 0;
}

static void make_rename(struct model *model,
                        const Gabion__Op *op,
                        struct model_result *result)
{
    const Gabion__Rename *body = op->rename;
    struct model_inode *parent;
    struct model_inode *new_parent;
    struct model_inode *moved;
    struct model_inode *other = NULL;
    struct model_entry *from;
    struct model_entry *to;
    int error;

    if (body->flags > 2) {
        (void)model_refuse(result, EINVAL);
        return;
    }
    parent = directory_of(model, op, body->parent, result);
    new_parent = parent != NULL
                     ? directory_of(model, op, body->new_parent, result)
                     : NULL;
    if (parent == NULL || new_parent == NULL) {
        return;
    }
    from = model_entry(parent, &body->name);
    to = model_entry(new_parent, &body->new_name);
    if ((from != NULL && model_target(model, op, from->ino, result) == NULL) ||
        (to != NULL && model_target(model, op, to->ino, result) == NULL)) {
        return;
    }
    error = check_rename(model, body, from, to);
    if (error != 0) {
        (void)model_refuse(result, error);
        return;
    }
    moved = inode_of(model, from->ino);
    if (to != NULL && to->ino != from->ino) {
        other = inode_of(model, to->ino);
        other->attr.ctime_ns = op->now_ns;
    }
    if (to == NULL || other != NULL) {
        moved->attr.ctime_ns = op->now_ns;
        if (body->flags == 2) {
            ck_assert_ptr_nonnull(to);
            ck_assert_ptr_nonnull(other);
            to->ino = moved->attr.ino;
            from->ino = other->attr.ino;
        } else {
            uint64_t ino = from->ino;

            if (other != NULL) {
                drop(other, op->now_ns);
                to->ino = ino;
            } else {
                enter(new_parent, &body->new_name, ino);
            }
            leave(parent, model_entry(parent, &body->name));
        }
        recount(model, parent, op->now_ns);
        recount(model, new_parent, op->now_ns);
    }
    model_answer(result, moved);
    model_answer(result, parent);
    model_answer(result, new_parent);
    if (other != NULL) {
        model_answer(result, other);
        flush_deferred(model, op, other);
    }
}

/* ---------------------------------------------------------------- xattrs */

static struct model_xattr *find_xattr(struct model_inode *inode,
                                      const ProtobufCBinaryData *name)
{
    for (size_t i = 0; i < inode->n_xattrs; i++) {
        if (strlen(inode->xattrs[i].name) == name->len &&
            memcmp(inode->xattrs[i].name, name->data, name->len) == 0) {
            return &inode->xattrs[i];
        }
    }
    return NULL;
}

static void set_xattr(struct model *model,
                      const Gabion__Op *op,
                      struct model_result *result)
{
    const Gabion__SetXattr *body = op->set_xattr;
    struct model_inode *inode = model_target(model, op, body->ino, result);
    struct model_xattr *xattr;

    if (inode == NULL) {
        return;
    }
    xattr = find_xattr(inode, &body->name);
    if (xattr != NULL && body->flags == 1) {
        (void)model_refuse(result, EEXIST);
        return;
    }
    if (xattr == NULL && body->flags == 2) {
        (void)model_refuse(result, ENODATA);
        return;
    }
    if (xattr == NULL) {
        xattr = &inode->xattrs[inode->n_xattrs++];
        memset(xattr, 0, sizeof *xattr);
        memcpy(xattr->name, body->name.data, body->name.len);
    }
    xattr->size = body->value.len;
    if (xattr->size > 0) {
        memcpy(xattr->value, body->value.data, xattr->size);
    }
    inode->attr.has_xattrs = true;
    inode->attr.ctime_ns = op->now_ns;
    model_answer(result, inode);
}

static void remove_xattr(struct model *model,
                         const Gabion__Op *op,
                         struct model_result *result)
{
    const Gabion__RemoveXattr *body = op->remove_xattr;
    struct model_inode *inode = model_target(model, op, body->ino, result);
    struct model_xattr *xattr =
        inode != NULL ? find_xattr(inode, &body->name) : NULL;

    if (inode != NULL && xattr == NULL) {
        (void)model_refuse(result, ENODATA);
    }
    if (xattr == NULL) {
        return;
    }
    *xattr = inode->xattrs[--inode->n_xattrs];
    inode->attr.has_xattrs = inode->n_xattrs > 0;
    inode->attr.ctime_ns = op->now_ns;
    model_answer(result, inode);
}

/* ---------------------------------------------------------------- the shard */

void model_forget_orphan(struct model *model, struct model_inode *inode)
{
    size_t at = 0;

    while (model->orphans[at] != inode->attr.ino) {
        at++;
    }
    model->n_orphans--;
    memmove(&model->orphans[at], &model->orphans[at + 1],
            (model->n_orphans - at) * sizeof model->orphans[0]);
    inode->orphan = false;
}

static void reap(struct model *model, const Gabion__ReapOrphans *body)
{
    for (size_t i = 0; model->n_shards == 1 && i < body->n_ino; i++) {
        struct model_inode *inode = model_inode(model, body->ino[i]);

        if (inode != NULL && inode->orphan) {
            model_forget_orphan(model, inode);
            wipe(inode);
        }
    }
}

static void forget(struct model *model, const Gabion__ForgetObjects *body)
{
    static uint64_t live[MODEL_OBJECTS_MAX];

    model_live(model, live);
    for (size_t i = 0; i < body->n_id; i++) {
        struct object_id id;

        object_id_decode(body->id[i].data, &id);
        for (size_t j = 0; j < model->n_objects; j++) {
            struct model_object *object = &model->objects[j];

            if (object->session == id.session && object->serial == id.serial &&
                live[j] == 0) {
                object->forgotten = true;
            }
        }
    }
}

static size_t find_session(const struct model_shard *shard, uint64_t session)
{
    size_t i = 0;

    while (i < shard->n_sessions && shard->sessions[i] != session) {
        i++;
    }
    return i;
}

static bool is_gone(const struct model_shard *shard, uint64_t session)
{
    size_t i = 0;

    while (i < shard->n_gone && shard->gone[i] != session) {
        i++;
    }
    return i < shard->n_gone;
}

static void close_session(struct model *model,
                          struct model_shard *shard,
                          size_t session)
{
    if (shard->n_gone < MODEL_GONE_MAX) {
        shard->gone[shard->n_gone++] = shard->sessions[session];
    }
    for (size_t i = 0; i < MODEL_INODES_MAX; i++) {
        if (model->inodes[i].locker == shard->sessions[session]) {
            model->inodes[i].locker = 0;
        }
        if (model->inodes[i].lease == shard->sessions[session]) {
            model->inodes[i].lease = 0;
        }
    }
    shard->sessions[session] = shard->sessions[--shard->n_sessions];
}

static void open_session(struct model_shard *shard,
                         const Gabion__Op *op,
                         struct model_result *result)
{
    uint64_t id = op->session != 0 ? op->session : shard->next_session;

    if (find_session(shard, id) < shard->n_sessions) {
        (void)model_refuse(result, EEXIST);
    } else if (is_gone(shard, id)) {
        (void)model_refuse(result, ESTALE);
    } else {
        shard->sessions[shard->n_sessions++] = id;
        if (id >= shard->next_session) {
            shard->next_session = id + 1;
        }
        result->ino = id;
    }
}

static void apply_own(struct model *model,
                      const Gabion__Op *op,
                      struct model_result *result)
{
    if (op->body_case == GABION__OP__BODY_REAP_ORPHANS) {
        reap(model, op->reap_orphans);
    } else if (op->body_case == GABION__OP__BODY_FORGET_OBJECTS) {
        forget(model, op->forget_objects);
    } else if (op->body_case == GABION__OP__BODY_SET_LAYOUT) {
        model->shards[model->shard].layout = op->set_layout->layout;
    } else if (op->body_case == GABION__OP__BODY_SETTLE_OBJECTS) {
        if (op->settle_objects->layout != model->shards[model->shard].layout) {
            (void)model_refuse(result, ESTALE);
        }
    } else if (op->body_case == GABION__OP__BODY_CLAIM_OBJECT) {
        model->shards[model->shard].next_object++;
    } else if (op->body_case == GABION__OP__BODY_MOVE_EXTENTS) {
        model_move(model, op->move_extents);
    } else if (op->body_case != GABION__OP__BODY_MIGRATE &&
               op->body_case != GABION__OP__BODY_MARK_OBJECTS) {
        (void)model_refuse(result, ESTALE);
    }
}

void model_apply(struct model *model,
                 const Gabion__Op *op,
                 struct model_result *ret_result)
{
    static void (*const handlers[])(struct model *, const Gabion__Op *,
                                    struct model_result *) = {
        [GABION__OP__BODY_CREATE] = create,
        [GABION__OP__BODY_LINK] = make_link,
        [GABION__OP__BODY_UNLINK] = make_unlink,
        [GABION__OP__BODY_RENAME] = make_rename,
        [GABION__OP__BODY_SET_ATTR] = model_set_attr,
        [GABION__OP__BODY_SET_XATTR] = set_xattr,
        [GABION__OP__BODY_REMOVE_XATTR] = remove_xattr,
        [GABION__OP__BODY_COMMIT_WRITES] = model_commit_writes,
        [GABION__OP__BODY_ALLOCATE] = model_allocate,
        [GABION__OP__BODY_CLONE] = model_clone,
        [GABION__OP__BODY_TAKE_LEASE] = model_take_lease,
        [GABION__OP__BODY_GIVE_LEASES] = model_give_leases,
        [GABION__OP__BODY_NOTE_READS] = model_note_reads,
        [GABION__OP__BODY_CREATE_DRAFT] = model_whole,
        [GABION__OP__BODY_PUBLISH] = model_whole,
        [GABION__OP__BODY_REMOVE] = model_whole,
        [GABION__OP__BODY_ANNOTATE] = model_whole,
    };
    struct model_shard *shard = &model->shards[model->shard];
    size_t session = find_session(shard, op->session);

    *ret_result = (struct model_result){ 0 };
    if (op->body_case == GABION__OP__BODY_OPEN_SESSION) {
        open_session(shard, op, ret_result);
    } else if (op->session == 0) {
        apply_own(model, op, ret_result);
    } else if (session == shard->n_sessions && model->n_shards == 1) {
        (void)model_refuse(ret_result, ESTALE);
    } else if (op->body_case == GABION__OP__BODY_RESERVE_INODES) {
        ret_result->ino =
            ino_make(model->shard * model_slots(model), shard->next_sequence);
        shard->next_sequence += op->reserve_inodes->count;
    } else if (op->body_case == GABION__OP__BODY_CLOSE_SESSION) {
        close_session(model, shard, session);
    } else {
        handlers[op->body_case](model, op, ret_result);
    }
}
