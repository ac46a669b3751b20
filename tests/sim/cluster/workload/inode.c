#include "tests/sim/cluster/workload/inode.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/workload/contact.h"
#include "tests/sim/cluster/workload/stamp.h"

struct removal {
    struct version *version; /* borrowed */
    struct removal *next;    /* owned */
};

static struct inode **inodes; /* by tag */
static uint32_t n_inodes;
static struct removal *removals;

/* A run has few sizes, because only files with the same can exchange records.
 */
static size_t pick_record_size(struct rng *rng)
{
    static int64_t sizes[3];

    if (sizes[0] == 0) {
        sizes[0] = STAMP_SIZE_MIN << choose("work.aligned_record_shift", 0, 8);
        sizes[1] =
            STAMP_SIZE_MIN * choose_scale("work.small_record_units", 16, 1024);
        sizes[2] = 2048 * choose_scale("work.large_record_units", 4, 96);
    }
    return (size_t)sizes[rng_below(rng, 5) / 2];
}

struct inode *inode_new(mode_t type, struct rng *rng)
{
    static const char *const names[N_ATTRIBUTES] = {
        "mode", "owner", "mtime", "first xattr", "second xattr", "flags"
    };
    struct inode **grown =
        reallocarray(inodes, ++n_inodes + 1, sizeof(struct inode *));
    struct inode *inode = sim_alloc(sizeof *inode);

    assert(grown != nullptr);
    inodes = grown;
    inodes[n_inodes] = inode;
    inode->tag = n_inodes;
    inode->type = type;
    inode->record_size = pick_record_size(rng);
    for (unsigned i = 0; i < N_ATTRIBUTES; i++) {
        cell_init(&inode->attributes[i],
                  sim_format("the %s of #%u", names[i], inode->tag));
    }
    for (unsigned i = 0; type == S_IFREG && i < RECORDS_MAX; i++) {
        size_t offset = i * inode->record_size;

        cell_init(&inode->records[i], sim_format("record %u (at %zu) of #%u", i,
                                                 offset, inode->tag));
        cell_init(&inode->reaches[i],
                  sim_format("\"#%u has record %u (at %zu)\"", inode->tag, i,
                             offset));
    }
    return inode;
}

struct inode *inode_get(uint32_t tag)
{
    return tag > 0 && tag <= n_inodes ? inodes[tag] : nullptr;
}

uint32_t inodes_count(void)
{
    return n_inodes;
}

struct inode *inode_by_number(ino_t ino)
{
    for (uint32_t tag = n_inodes; ino != 0 && tag > 0; tag--) {
        if (inodes[tag]->ino == ino) {
            return inodes[tag];
        }
    }
    return nullptr;
}

/* consistency.md, "Inode numbers". */
struct inode *inode_identify(const struct call *call, const struct stat *stat)
{
    struct inode *inode = inode_get(stat->st_gid);

    if (inode == nullptr || inode->type != (stat->st_mode & S_IFMT) ||
        inode->creation->outcome == CALL_REFUSED) {
        sim_fail("unknown inode", "%s: no call has created #%u with mode %o",
                 call->text, stat->st_gid, stat->st_mode);
    }
    if (call->moment == nullptr && inode->ino != stat->st_ino) {
        if (inode->ino != 0 || inode_by_number(stat->st_ino) != nullptr) {
            sim_fail("wrong inode number", "%s: #%u has %lu, and had %lu",
                     call->text, inode->tag, stat->st_ino, inode->ino);
        }
        inode->ino = stat->st_ino;
        trace(TRACE_STEPS, "#%u is inode %lu", inode->tag, inode->ino);
    }
    inode_note_name(inode, call);
    return inode;
}

struct cell *inode_entry(struct inode *directory, const char *name)
{
    struct entry *entry = directory->entries;

    while (entry != nullptr && strcmp(entry->name, name) != 0) {
        entry = entry->next;
    }
    if (entry == nullptr) {
        entry = sim_alloc(sizeof *entry);
        entry->name = sim_format("%s", name);
        cell_init(&entry->cell, sim_format("#%u/%s", directory->tag, name));
        entry->cell.is_entry = true;
        entry->next = directory->entries;
        directory->entries = entry;
    }
    return &entry->cell;
}

void inodes_note_removal(struct version *version)
{
    struct removal *removal = sim_alloc(sizeof *removal);

    *removal = (struct removal){ version, removals };
    removals = removal;
}

bool inode_may_be_removed(const struct inode *inode, int64_t since_ns)
{
    for (const struct removal *r = removals; r != nullptr; r = r->next) {
        if ((call_deadline_ns(r->version->call) > since_ns ||
             r->version->call->mount == inode->needed_by) &&
            cell_may_replace(r->version, inode->tag)) {
            return true;
        }
    }
    return false;
}

bool inode_may_be_removed_late(const struct inode *inode,
                               const struct mount *writer)
{
    for (const struct removal *r = removals; r != nullptr; r = r->next) {
        struct call *call = r->version->call;

        if (call->mount != writer &&
            contact_may_have_expired(call->mount, call->begin_ns) &&
            cell_may_replace(r->version, inode->tag) && call_is_at_risk(call)) {
            return true;
        }
    }
    return false;
}

bool inode_may_be_gone(const struct inode *inode, int rc)
{
    return (rc == -ENOENT || rc == -ESTALE) &&
           (call_is_at_risk(inode->creation) || inode_may_be_removed(inode, 0));
}

struct call *inode_naming(const struct inode *inode)
{
    return inode->is_draft ? inode->naming : inode->creation;
}

void inode_note_name(struct inode *inode, const struct call *call)
{
    if (call->moment == nullptr && call->begin_ns > inode->named_ns) {
        inode->named_ns = call->begin_ns;
    }
}
