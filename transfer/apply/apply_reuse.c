/* Where the diff replaces a directory with another one of the same path, the
 * live one is used again. It so keeps what belongs to its inode: its quota and
 * other rules, its snapshots, and the programs and mounts that are inside it.
 *
 * Where it replaces a file, the two names are paired, so that one op can do
 * that.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/sorted.h"

#include "transfer/apply/apply_impl.h"

struct candidate {
    struct hash_link link;
    struct diff_name *name; /* borrowed */
};

struct reuse {
    const struct apply *apply; /* borrowed */
    struct candidate *all;     /* owned */
    size_t n;
    struct hash_table removed; /* by parent and text */
    struct hash_table files;   /* of the source, by parent and text */
    struct hash_table reused;  /* by inode number */
};

/* Whether it is the name of a directory that only one side has. */
static bool is_candidate(const struct diff_name *name)
{
    return S_ISDIR(name->inode->type) &&
           (name->in[DIFF_SOURCE] == nullptr || name->in[DIFF_GOAL] == nullptr);
}

static int64_t rank(const struct candidate *candidate)
{
    const struct tree_name *to = candidate->name->in[DIFF_GOAL];

    return to != nullptr ? (int64_t)to->parent->depth : -1;
}

/* Removed names first, and then added ones from the top down. */
DEFINE_ORDER(by_rank, struct candidate, candidate, rank(candidate));

static uint64_t hash_place(uint64_t parent, const char *text)
{
    return hash_buffer(parent, text, strlen(text));
}

bool apply_is_volume(const struct diff_name *name, enum diff_side side)
{
    return ino_realm(name->inode->ino) !=
           ino_realm(name->in[side]->parent->ino);
}

/* A directory that has become a volume stays one. */
static bool can_stand_for(const struct apply *apply,
                          const struct diff_name *old,
                          const struct diff_name *added)
{
    bool is_volume = apply_is_volume(old, DIFF_SOURCE);

    return is_volume == apply_is_volume(added, DIFF_GOAL) ||
           (is_volume && apply->config->operation == PROPERTY_AT_ROLLBACK);
}

/* The removed directory in the place of a name of the goal, or NULL. */
static struct candidate *find_removed(const struct reuse *reuse,
                                      const struct tree_name *to)
{
    uint64_t parent = apply_target(reuse->apply, to->parent->ino);

    HASH_TABLE_FOR_EACH_MATCH (link, &reuse->removed,
                               hash_place(parent, to->text)) {
        struct candidate *old = HASH_ENTRY(link, struct candidate, link);
        const struct tree_name *from = old->name->in[DIFF_SOURCE];

        if (from->parent->ino == parent && strcmp(from->text, to->text) == 0) {
            return old;
        }
    }
    return nullptr;
}

/* Whether a kept inode would have to move into such a volume, or take its
 * place, as the original of a conversion does after its return from the trash.
 */
static bool moves_across_volumes(const struct reuse *reuse)
{
    const struct apply *apply = reuse->apply;
    const struct diff *diff = apply->config->diff;

    for (size_t i = 0; i < diff->n_names; i++) {
        const struct tree_name *from = diff->names[i].in[DIFF_SOURCE];
        const struct tree_name *to = diff->names[i].in[DIFF_GOAL];
        const struct candidate *old;

        if (from == nullptr || to == nullptr) {
            continue;
        }
        old = find_removed(reuse, to);
        if (old != nullptr && apply_is_volume(old->name, DIFF_SOURCE) &&
            S_ISDIR(diff->names[i].inode->type) &&
            !apply_is_volume(&diff->names[i], DIFF_GOAL)) {
            return true;
        }
        while (apply_target(apply, to->parent->ino) == 0) {
            to = to->parent->names;
        }
        if (ino_realm(apply_target(apply, to->parent->ino)) !=
            ino_realm(from->parent->ino)) {
            return true;
        }
    }
    return false;
}

static void pair(struct reuse *reuse, struct diff_name *added)
{
    struct candidate *old = find_removed(reuse, added->in[DIFF_GOAL]);

    if (old != nullptr && can_stand_for(reuse->apply, old->name, added)) {
        added->inode->copy = old->name->inode->ino;
        added->inode->is_reused = true;
        added->is_reused = old->name->is_reused = true;
        hash_table_remove(&reuse->removed, &old->link);
        hash_table_insert(&reuse->reused, &old->link,
                          hash_u64(old->name->inode->ino));
    }
}

static void pair_all(struct reuse *reuse)
{
    SORT(reuse->all, reuse->n, by_rank);
    for (size_t i = 0; i < reuse->n; i++) {
        const struct tree_name *from = reuse->all[i].name->in[DIFF_SOURCE];

        if (from != nullptr) {
            hash_table_insert(&reuse->removed, &reuse->all[i].link,
                              hash_place(from->parent->ino, from->text));
        } else {
            pair(reuse, reuse->all[i].name);
        }
    }
}

static void find_occupant(const struct reuse *reuse, struct diff_name *name)
{
    const struct tree_name *to = name->in[DIFF_GOAL];
    uint64_t parent = apply_target(reuse->apply, to->parent->ino);

    HASH_TABLE_FOR_EACH_MATCH (link, &reuse->files,
                               hash_place(parent, to->text)) {
        struct diff_name *old = HASH_ENTRY(link, struct candidate, link)->name;
        const struct tree_name *from = old->in[DIFF_SOURCE];

        if (from->parent->ino != parent || strcmp(from->text, to->text) != 0) {
            continue;
        }
        if (old == name) {
            name->is_reused = true;
        } else if (old->inode != name->inode || name->inode->is_new) {
            name->occupant = old;
            old->is_displaced = old->inode->is_displaced = true;
        }
    }
}

static void find_occupants(struct reuse *reuse, const struct diff *diff)
{
    for (size_t i = 0; i < diff->n_names; i++) {
        const struct tree_name *from = diff->names[i].in[DIFF_SOURCE];

        if (from != nullptr && diff->names[i].is_replaced &&
            !S_ISDIR(diff->names[i].inode->type)) {
            reuse->all[reuse->n].name = &diff->names[i];
            hash_table_insert(&reuse->files, &reuse->all[reuse->n++].link,
                              hash_place(from->parent->ino, from->text));
        }
    }
    for (size_t i = 0; i < diff->n_names; i++) {
        if (diff->names[i].in[DIFF_GOAL] != nullptr &&
            !S_ISDIR(diff->names[i].inode->type)) {
            find_occupant(reuse, &diff->names[i]);
        }
    }
}

int apply_reuse_places(const struct apply *apply)
{
    struct diff *diff = apply->config->diff;
    struct reuse reuse = { .apply = apply,
                           .all =
                               calloc(diff->n_names + 1, sizeof *reuse.all) };
    bool crosses;

    if (reuse.all == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < diff->n_names; i++) {
        if (is_candidate(&diff->names[i])) {
            reuse.all[reuse.n++].name = &diff->names[i];
        }
    }
    pair_all(&reuse);
    /* Any name in such a directory may now be in the way of a new one. */
    for (size_t i = 0; i < diff->n_names; i++) {
        const struct tree_name *from = diff->names[i].in[DIFF_SOURCE];

        if (from != nullptr &&
            hash_table_find(&reuse.reused, hash_u64(from->parent->ino)) !=
                nullptr) {
            diff->names[i].is_replaced = true;
        }
    }
    if (apply->config->rollback != nullptr) {
        find_occupants(&reuse, diff);
    }
    crosses = apply->config->operation == PROPERTY_AT_ROLLBACK &&
              moves_across_volumes(&reuse);
    hash_table_close(&reuse.files);
    hash_table_close(&reuse.removed);
    hash_table_close(&reuse.reused);
    free(reuse.all);
    return crosses ? -EXDEV : 0;
}
