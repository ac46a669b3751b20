/* A file that an earlier rollback has brought back has another inode number, so
 * the diff replaces it. One that it has reverted has another data version. This
 * finds the ones that are still identical. A repeated rollback thus continues,
 * and needs no space for what is already in place. */
#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/name_order.h"
#include "common/array.h"
#include "common/sorted.h"

#include "client/bulk/bulk_data.h"
#include "transfer/apply/apply_impl.h"

/* A new file whose names all have the same occupant, or a kept one. */
struct match {
    struct diff_name **names; /* borrowed */
    size_t n_names;           /* 0 for a kept file */
    struct diff_inode *inode; /* borrowed */
};

struct search {
    const struct apply *apply; /* borrowed */
    struct diff_name **names;  /* owned array: of the new files, by inode */
    size_t n_names;
    struct match *matches; /* owned */
    size_t n_matches;
};

static const ProtobufCBinaryData *id_or_data(
    const Gabion__GetLayoutReply *layout,
    const Gabion__Extent *extent)
{
    return extent->object != 0 ? &layout->object[extent->object - 1]->id
                               : &extent->data;
}

static bool has_same_extents(const Gabion__GetLayoutReply *a,
                             const Gabion__GetLayoutReply *b)
{
    if (a == nullptr || b == nullptr || !a->end || !b->end ||
        a->n_extent != b->n_extent) {
        return false;
    }
    for (size_t i = 0; i < a->n_extent; i++) {
        const Gabion__Extent *x = a->extent[i];
        const Gabion__Extent *y = b->extent[i];

        if (x->offset != y->offset || x->length != y->length ||
            (x->object == 0) != (y->object == 0) ||
            x->object_offset != y->object_offset || x->stream != y->stream ||
            name_order_compare(id_or_data(a, x), id_or_data(b, y)) != 0) {
            return false;
        }
    }
    return true;
}

static struct bulk_source source_of(const struct inspection *side, size_t i)
{
    return (struct bulk_source){ side->snapshot, side->inos[i] };
}

/* Within a realm, a clone is cheaper than reading. But it writes inline data
 * again, and the packer may have moved that of only one of the files. */
static bool is_worth_reading(const Gabion__InodeInfo *live,
                             const Gabion__InodeInfo *goal)
{
    return ino_realm(live->attr->ino) != ino_realm(goal->attr->ino) ||
           (goal->attr->size <= WHOLE_SIZE_MAX &&
            live->attr->mtime_ns == goal->attr->mtime_ns);
}

/* Another owner could keep access through an open descriptor, and a further
 * link would share the changes. */
static bool is_identical(struct client *client,
                         const struct inspection sides[DIFF_SIDES],
                         size_t i,
                         size_t n_names)
{
    const Gabion__InodeInfo *live = sides[DIFF_SOURCE].infos[i];
    const Gabion__InodeInfo *goal = sides[DIFF_GOAL].infos[i];

    return live->error == 0 && goal->error == 0 &&
           (n_names > 0 ? live->attr->nlink == n_names
                        : live->attr->mtime_ns == goal->attr->mtime_ns) &&
           live->attr->size == goal->attr->size &&
           live->attr->uid == goal->attr->uid &&
           (has_same_extents(live->layout, goal->layout) ||
            (is_worth_reading(live, goal) &&
             bulk_has_same_bytes(client, source_of(&sides[DIFF_SOURCE], i),
                                 source_of(&sides[DIFF_GOAL], i))));
}

static void reuse(const struct match *match)
{
    if (match->n_names == 0) {
        match->inode->has_other_data = false;
    }
    for (size_t i = 0; i < match->n_names; i++) {
        struct diff_name *name = match->names[i];

        name->inode->copy = name->occupant->inode->ino;
        name->is_reused = name->inode->is_reused = true;
        name->occupant->is_reused = true;
    }
}

static int compare_chunk(void *context, size_t first, size_t n)
{
    const struct search *search = context;
    const struct apply_config *config = search->apply->config;
    const struct match *matches = &search->matches[first];
    struct inspection sides[DIFF_SIDES] = { 0 };
    int rc = 0;

    for (size_t i = 0; i < n; i++) {
        sides[DIFF_SOURCE].inos[i] =
            matches[i].n_names > 0 ? matches[i].names[0]->occupant->inode->ino
                                   : matches[i].inode->ino;
        sides[DIFF_GOAL].inos[i] = matches[i].inode->ino;
    }
    for (size_t side = 0; rc == 0 && side < DIFF_SIDES; side++) {
        sides[side].snapshot = config->diff->trees[side].snapshot;
        sides[side].n_extents = FEW_EXTENTS;
        sides[side].n = n;
        rc = inspect_all(search->apply->goal->meta, &sides[side]);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (is_identical(config->client, sides, i, matches[i].n_names)) {
            reuse(&matches[i]);
        }
    }
    inspect_clear(&sides[DIFF_SOURCE]);
    inspect_clear(&sides[DIFF_GOAL]);
    return rc;
}

DEFINE_ORDER(by_ino, struct diff_name *, name, (*name)->inode->ino);

static bool is_match(struct match match)
{
    for (size_t i = 0; i < match.n_names; i++) {
        const struct diff_name *old = match.names[i]->occupant;

        if (old == nullptr || old->in[DIFF_GOAL] != nullptr ||
            !S_ISREG(old->inode->type) ||
            old->inode != match.names[0]->occupant->inode) {
            return false;
        }
    }
    return true;
}

static int find_matches(struct search *search)
{
    struct diff_name **names = search->names;
    int rc = 0;

    SORT(names, search->n_names, by_ino);
    for (size_t first = 0, end = 1; rc == 0 && end <= search->n_names; end++) {
        const struct match match = { &names[first], end - first,
                                     names[first]->inode };

        if (end < search->n_names && names[end]->inode == names[first]->inode) {
            continue;
        }
        if (is_match(match) &&
            (rc = ARRAY_GROW(&search->matches, search->n_matches)) == 0) {
            search->matches[search->n_matches++] = match;
        }
        first = end;
    }
    return rc;
}

static int find_kept(struct search *search)
{
    HASH_TABLE_FOR_EACH (link, &search->apply->config->diff->inodes) {
        struct diff_inode *inode = HASH_ENTRY(link, struct diff_inode, link);

        if (!inode->is_new && inode->has_other_data && S_ISREG(inode->type)) {
            if (ARRAY_GROW(&search->matches, search->n_matches) != 0) {
                return -ENOMEM;
            }
            search->matches[search->n_matches++] =
                (struct match){ .inode = inode };
        }
    }
    return 0;
}

int apply_reuse_files(const struct apply *apply)
{
    const struct diff *diff = apply->config->diff;
    struct search search = { .apply = apply };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < diff->n_names; i++) {
        struct diff_name *name = &diff->names[i];

        if (name->in[DIFF_GOAL] != nullptr && name->inode->is_new &&
            S_ISREG(name->inode->type) &&
            (rc = ARRAY_GROW(&search.names, search.n_names)) == 0) {
            search.names[search.n_names++] = name;
        }
    }
    if (rc == 0 && search.n_names > 0) {
        rc = find_matches(&search);
    }
    rc = rc != 0 ? rc : find_kept(&search);
    if (rc == 0 && search.n_matches > 0) {
        rc = parallel_for_chunks(PARALLEL_THREADS, search.n_matches,
                                 compare_chunk, &search);
    }
    free(search.matches);
    free(search.names);
    return rc;
}
