#include "tests/sim/cluster/workload/names.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/workload/attributes.h"

/* Whether the error may be about the directory, and not the name. */
static bool lacks_directory(const struct place *place, int rc)
{
    return !place->is_fixed && inode_may_be_gone(place->directory, rc);
}

static void refuse(struct call *call)
{
    if (call->safe_ns != NEVER) {
        sim_fail("effect of a refused call", "%s: %s", call->mount->name,
                 call->text);
    }
    call_end(call, CALL_REFUSED);
}

bool names_refuse_plaintext(struct call *call, int rc)
{
    if (rc != -EXDEV || !sim_cluster.has_keys) {
        return false;
    }
    refuse(call);
    return true;
}

bool names_end(struct actor *actor,
               struct call *call,
               const struct place *place,
               int rc)
{
    if (lacks_directory(place, rc)) {
        refuse(call);
    } else if (rc == -ENOENT || rc == -EEXIST) {
        refuse(call);
        cell_expect_any(place->cell, call,
                        rc == -ENOENT ? values_of(0) : VALUES_NONZERO);
    } else {
        return actor_end(actor, call, nullptr, rc);
    }
    return false;
}

/* ----------------------------------------------------------------- lookups */

/* The target of a symbolic link is its tag. */
static void read_link(struct actor *actor, const struct place *place)
{
    struct call *call = actor_begin(actor, "readlink %s", place->cell->name);
    char target[PATH_MAX];
    int rc = sys_readlink(actor->program, place->path, target);

    if (names_end(actor, call, place, rc == -EINVAL ? -EEXIST : rc)) {
        cell_expect(place->cell, call, (uint32_t)strtoul(target, nullptr, 10));
    }
}

struct inode *names_stat(struct actor *actor,
                         const struct place *place,
                         struct stat *ret_stat)
{
    struct call *call = actor_begin(actor, "stat %s", place->cell->name);
    struct inode *inode;

    if (!names_end(actor, call, place,
                   sys_stat(actor->program, place->path, ret_stat))) {
        return nullptr;
    }
    inode = inode_identify(call, ret_stat);
    cell_expect(place->cell, call, inode->tag);
    attributes_expect(inode, call, ret_stat);
    if (inode->type == S_IFLNK) {
        read_link(actor, place);
    }
    return inode;
}

bool names_is_conflict(const char *name)
{
    return strstr(name, ".conflict-") != nullptr;
}

static struct values find_listed(const struct call *call,
                                 const struct sys_entry *entries,
                                 int n,
                                 const char *name)
{
    for (int i = 0; i < n; i++) {
        if (strcmp(entries[i].name, name) == 0) {
            struct inode *inode = call->moment == nullptr
                                      ? inode_by_number(entries[i].ino)
                                      : nullptr;

            if (inode == nullptr) {
                return VALUES_NONZERO;
            }
            if (entries[i].type != inode->type) {
                sim_fail("wrong listing", "%s: %s has the type %o", call->text,
                         name, entries[i].type);
            }
            inode_note_name(inode, call);
            return values_of(inode->tag);
        }
    }
    return values_of(0);
}

int names_list(struct actor *actor,
               const struct handle *directory,
               struct sys_entry **ret_entries)
{
    struct inode *inode = directory->inode;
    struct call *call = actor_begin(actor, "list #%u", inode->tag);
    int n = actor->program != nullptr
                ? sys_list(actor->program, directory->path, ret_entries)
                : gateway_list(actor->mount, directory->path, ret_entries);

    if (inode_may_be_gone(inode, n) || !actor_end(actor, call, nullptr, n)) {
        return n;
    }
    for (int i = 0; i < n; i++) {
        const char *name = (*ret_entries)[i].name;

        if (!names_is_conflict(name) || !calls_were_at_risk()) {
            const struct cell *cell = inode_entry(inode, name);

            if (i > 0 && strcmp(name, (*ret_entries)[i - 1].name) == 0 &&
                !cell_may_change(cell, call)) {
                sim_fail("wrong listing", "%s: %s comes twice", call->text,
                         name);
            }
        }
    }
    for (struct entry *entry = inode->entries; entry != nullptr;
         entry = entry->next) {
        struct values found = find_listed(call, *ret_entries, n, entry->name);

        /* POSIX lets readdir() omit a name that is replaced meanwhile. */
        if (!found.has_zero || call->moment != nullptr ||
            !cell_may_change(&entry->cell, call)) {
            cell_expect_any(&entry->cell, call, found);
        }
    }
    return n;
}

/* --------------------------------------------------------------- new names */

static struct version *begin_creation(struct actor *actor,
                                      const struct place *place,
                                      struct inode *inode)
{
    struct call *call = actor_begin(actor, "create %s", place->cell->name);

    inode->creation = call;
    inode->is_in_tree = place->directory->is_in_tree;
    inode->is_private = place->is_private;
    inode->is_new = inode->type == S_IFREG;
    call->is_unopposed = place->is_private;
    program_set_group(actor->program, inode->tag);
    return cell_set(place->cell, call, inode->tag);
}

bool names_open(struct actor *actor,
                const struct place *place,
                int flags,
                struct handle *ret_handle)
{
    struct inode *created =
        (flags & O_CREAT) != 0 ? inode_new(S_IFREG, &actor->rng) : nullptr;
    struct version *version =
        created != nullptr ? begin_creation(actor, place, created) : nullptr;
    struct call *call = created != nullptr
                            ? created->creation
                            : actor_begin(actor, "open %s", place->cell->name);
    int fd = sys_open(actor->program, place->path, flags, INITIAL_MODE);
    struct stat stat;

    handle_init(ret_handle, call, fd, flags);
    if (fd < 0) {
        return names_end(actor, call, place,
                         fd == -ELOOP || fd == -ENXIO ? -EEXIST : fd);
    }
    program_peek(actor->program, fd, &stat);
    ret_handle->inode = inode_identify(call, &stat);
    assert(ret_handle->inode != nullptr);
    ret_handle->is_creator = ret_handle->inode == created;
    if (version != nullptr &&
        (ret_handle->is_creator || (flags & O_EXCL) != 0)) {
        call_end(call, CALL_DONE);
        cell_replace(version, values_of(0));
    } else {
        refuse(call);
        cell_expect(place->cell, call, ret_handle->inode->tag);
    }
    return true;
}

bool names_open_draft(struct actor *actor,
                      const struct handle *directory,
                      struct handle *ret_handle)
{
    struct inode *inode = inode_new(S_IFREG, &actor->rng);
    struct call *call = actor_begin(actor, "tmpfile #%u", inode->tag);
    struct stat stat;
    int fd;

    inode->creation = call;
    inode->is_in_tree = directory->inode->is_in_tree;
    inode->is_draft = inode->is_new = true;
    call_mark_change(call);
    program_set_group(actor->program, inode->tag);
    fd = sys_open(actor->program, directory->path, O_TMPFILE | O_RDWR,
                  INITIAL_MODE);
    handle_init(ret_handle, call, fd, O_RDWR);
    if (!actor_end(actor, call, nullptr, fd)) {
        return false;
    }
    program_peek(actor->program, fd, &stat);
    ret_handle->inode = inode_identify(call, &stat);
    ret_handle->is_creator = true;
    inode->named_ns = 0;
    return true;
}

struct inode *names_make(struct actor *actor,
                         const struct place *place,
                         mode_t type)
{
    struct inode *inode = inode_new(type, &actor->rng);
    struct version *version = begin_creation(actor, place, inode);
    char *target = sim_format("%u", inode->tag);
    int rc = type == S_IFDIR
                 ? sys_mkdir(actor->program, place->path, INITIAL_MODE)
             : type == S_IFIFO
                 ? sys_mknod(actor->program, place->path, type | INITIAL_MODE)
                 : sys_symlink(actor->program, target, place->path);

    free(target);
    if (!names_end(actor, version->call, place, rc)) {
        return nullptr;
    }
    cell_replace(version, values_of(0));
    inode->is_promised = place->is_fixed && type != S_IFIFO;
    return inode;
}

void names_link(struct actor *actor,
                struct handle *file,
                const struct place *place)
{
    struct inode *inode = file->inode;
    struct call *call =
        actor_begin(actor, "link #%u %s", inode->tag, place->cell->name);
    struct version *version = cell_set(place->cell, call, inode->tag);
    bool is_done = false;
    int rc;

    inode->n_links++;
    rc = sys_link(actor->program, file->path, place->path);
    if (names_refuse_plaintext(call, rc)) {
        return;
    }
    if (inode_may_be_gone(inode, rc)) {
        refuse(call);
    } else if (inode->is_draft && rc != -EEXIST &&
               !lacks_directory(place, rc)) {
        is_done = actor_end(actor, call, file, rc); /* it commits the data */
    } else {
        is_done = names_end(actor, call, place, rc);
    }
    if (is_done) {
        cell_replace(version, values_of(0));
    }
    if (is_done && inode_naming(inode) == nullptr) {
        inode->naming = call;
    }
}

/* ---------------------------------------------------- removals and renames */

static bool may_have_entries(struct inode *directory, struct call *call)
{
    for (struct entry *entry = directory->entries; entry != nullptr;
         entry = entry->next) {
        struct values possible = cell_possible(&entry->cell, call);

        if (values_meet(&possible, &VALUES_NONZERO)) {
            return true;
        }
    }
    /* It may have a conflict file. */
    return directory->entries != nullptr && calls_were_at_risk();
}

/* Check -ENOTEMPTY. The removal of a directory that is not empty shows later,
 * as the loss of its files. */
static void expect_entries(const struct place *place, struct call *call)
{
    struct values possible = cell_possible(place->cell, call);

    refuse(call);
    for (uint32_t tag = 1; tag <= inodes_count(); tag++) {
        if (values_have(&possible, tag) &&
            may_have_entries(inode_get(tag), call)) {
            return;
        }
    }
    cell_fail("wrong ENOTEMPTY", place->cell, call, possible);
}

bool names_remove(struct actor *actor,
                  const struct place *place,
                  bool is_directory)
{
    struct call *call = actor_begin(actor, "remove %s", place->cell->name);
    struct version *version = cell_set(place->cell, call, 0);
    int rc;

    call->destroys_data = place->is_private;
    call->is_removal = !place->is_private;
    inodes_note_removal(version);
    if (actor->program != nullptr) {
        rc = (is_directory ? sys_rmdir : sys_unlink)(actor->program,
                                                     place->path);
    } else {
        rc = (is_directory ? gateway_rmdir : gateway_remove)(actor->mount,
                                                             place->path);
    }
    if (rc == -ENOTEMPTY) {
        expect_entries(place, call);
    } else if (names_end(actor, call, place, rc)) {
        cell_replace(version, VALUES_NONZERO);
    }
    return rc == 0;
}

/* rename(2) does nothing if both names are links to one file. */
static bool may_be_one_file(const struct place *from,
                            const struct place *to,
                            struct call *call)
{
    struct values sources = cell_possible(from->cell, call);
    struct values targets = cell_possible(to->cell, call);

    for (uint32_t tag = 1; tag <= inodes_count(); tag++) {
        if (inode_get(tag)->n_links > 0 && values_have(&sources, tag) &&
            values_have(&targets, tag)) {
            return true;
        }
    }
    return false;
}

static bool end_rename(struct actor *actor,
                       struct call *call,
                       const struct place *from,
                       const struct place *to,
                       unsigned flags,
                       int rc)
{
    bool is_exchange = flags == RENAME_EXCHANGE;
    /* One of two directories may be below the other. */
    bool may_be_nested =
        from->directory != to->directory && !(from->is_fixed && to->is_fixed);

    if (from->directory != to->directory && names_refuse_plaintext(call, rc)) {
        return false;
    }
    if (lacks_directory(to, rc) ||
        (may_be_nested && (rc == -EINVAL || rc == -ENOTEMPTY)) ||
        (rc == -ENOENT && is_exchange &&
         cell_possible(to->cell, call).has_zero)) {
        refuse(call);
        return false;
    }
    if (rc == -ENOTEMPTY) {
        expect_entries(to, call);
        return false;
    }
    if (rc == -EEXIST && flags != RENAME_NOREPLACE) {
        return actor_end(actor, call, nullptr, rc);
    }
    return names_end(actor, call, rc == -EEXIST ? to : from, rc);
}

bool names_rename(struct actor *actor,
                  const struct place *from,
                  const struct place *to,
                  unsigned flags)
{
    struct call *call = actor_begin(actor, "rename %s %s, flags %u",
                                    from->cell->name, to->cell->name, flags);
    struct version *target =
        cell_copy(to->cell, call, from->cell, VALUES_NONZERO);
    struct version *source =
        flags == RENAME_EXCHANGE
            ? cell_copy(from->cell, call, to->cell, VALUES_NONZERO)
            : cell_set(from->cell, call, 0);

    if (flags == 0) {
        call->is_removal = !cell_possible(to->cell, call).has_zero;
        inodes_note_removal(target);
    }
    if (!end_rename(actor, call, from, to, flags,
                    sys_rename(actor->program, from->path, to->path, flags))) {
        return false;
    }
    cell_resolve(target);
    if (flags == RENAME_EXCHANGE) {
        cell_resolve(source);
    }
    source->is_optional =
        flags != RENAME_NOREPLACE && may_be_one_file(from, to, call);
    target->is_optional = source->is_optional;
    cell_replace(source, VALUES_NONZERO);
    cell_replace(
        target, (struct values){ .has_zero = flags != RENAME_EXCHANGE,
                                 .has_all_others = flags != RENAME_NOREPLACE });
    return true;
}
