#include "storaged/meta/jobs/move_set.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/bisect.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "storaged/meta/query/meta_read_hold.h"

/* Finding followers reads all extents of a source. After so many, only sources
 * with more live bytes than their size are still searched. Unsharing any other
 * cannot take more space than the source itself. */
constexpr unsigned SEARCHED_MAX = 16384;

/* Limits the memory. Further followers get a copy of their own later. */
constexpr unsigned EXTENTS_MAX = 1u << 20;

/* Bytes of a source that are copied, and the first piece that has them. */
struct range {
    struct meta_piece piece;
    uint32_t index; /* in the order of the sources */
    bool is_used;   /* by an extent of the set */
};

/* A file as it is now, or as some snapshots have it. */
struct owner {
    uint64_t died;
    uint64_t ino;
};

struct builder {
    struct move_set *set;                         /* borrowed */
    const struct objio_policy *defaults;          /* borrowed */
    struct meta_piece pieces[REWRITE_PIECES_MAX]; /* of the plan, by source */
    struct owner owners[REWRITE_PIECES_MAX];      /* of those, sorted */
    size_t n_pieces;
    struct range ranges[REWRITE_PIECES_MAX];
    size_t n_ranges;
    size_t first_range; /* of the current source */
    size_t n_searched;
    uint64_t n_used; /* of a whole set: the bytes of all extents */
    int rc;
};

DEFINE_ORDER(by_source,
             struct meta_piece,
             p,
             &p->object.id,
             p->object_offset,
             p->died,
             p->ino);
DEFINE_ORDER(by_owner, struct owner, o, o->died, o->ino);
DEFINE_ORDER(by_piece,
             struct range,
             r,
             r->piece.died,
             r->piece.ino,
             r->piece.offset);
DEFINE_ORDER(by_position, struct moved_extent, e, e->died, e->ino, e->offset);

static uint64_t end_of(const struct meta_piece *piece)
{
    return piece->object_offset + piece->length;
}

bool move_set_recodes(const struct move_set *set,
                      const struct object_info *object)
{
    const struct objio_policy *copy = &set->ranges.policy;

    return object->k != copy->k || object->m != copy->m ||
           object->is_narrow != copy->is_narrow ||
           object_id_class(&object->id) != copy->disk_class ||
           object_is_compressed(object) != copy->is_compressed ||
           (object_id_key(&object->id) != 0) != copy->is_encrypted;
}

bool move_set_is_whole(const struct move_set *set)
{
    const struct object_info *source = &set->sources[0].object;
    uint64_t end = 0;

    for (size_t i = 0; i < set->ranges.n; i++) {
        if (set->ranges.pieces[i].object_offset != end) {
            return false;
        }
        end += set->ranges.pieces[i].length;
    }
    return set->n_sources == 1 && end == source->size &&
           (set->ranges.policy.is_encrypted || object_id_key(&source->id) == 0);
}

/* ---------------------------------------------------------------- followers */

/* A snapshot stays encrypted if its file no longer is. */
static bool suits(const struct builder *builder,
                  const struct meta_piece *piece,
                  uint32_t tier)
{
    const struct objio_policy *copy = &builder->set->ranges.policy;
    const struct objio_policy wanted = policy_to_objio(tier, builder->defaults);
    bool was_encrypted = object_id_key(&piece->object.id) != 0;

    return wanted.k == copy->k && wanted.m == copy->m &&
           wanted.disk_class == copy->disk_class &&
           wanted.is_compressed == copy->is_compressed &&
           (copy->is_encrypted
                ? wanted.is_encrypted || was_encrypted
                : !wanted.is_encrypted && !(was_encrypted && piece->died != 0));
}

static bool follows(const struct builder *builder, const struct meta_use *use)
{
    const struct meta_piece *piece = &use->piece;

    return ino_realm(piece->ino) == ino_realm(builder->pieces[0].ino) &&
           (!move_set_recodes(builder->set, &piece->object) ||
            suits(builder, piece, policy_hot(use->policy)) ||
            suits(builder, piece, policy_cold(use->policy)));
}

/* Add the part of the piece that is in a range of the current source. */
static void add_extent(struct builder *builder,
                       const struct meta_piece *piece,
                       struct range *range)
{
    struct move_set *set = builder->set;
    uint64_t start = MAX(piece->object_offset, range->piece.object_offset);
    uint64_t end = MIN(end_of(piece), end_of(&range->piece));

    assert(start < end);
    if (builder->rc == 0) {
        builder->rc =
            ARRAY_RESERVE(&set->extents, &set->capacity, set->n_extents + 1);
    }
    if (builder->rc == 0) {
        set->extents[set->n_extents++] = (struct moved_extent){
            .ino = piece->ino,
            .died = piece->died,
            .offset = piece->offset + (start - piece->object_offset),
            .length = end - start,
            .old_offset = start,
            .new_offset = start - range->piece.object_offset,
            .source_index = (uint32_t)set->n_sources,
            .range_index = range->index,
        };
        set->sources[set->n_sources].moved += end - start;
        range->is_used = true;
    }
}

/* The first of those ranges, which are disjoint, that ends after the piece's
 * start. */
static size_t find_range(const struct builder *builder,
                         const struct meta_piece *piece)
{
    return BISECT(builder->first_range, builder->n_ranges, i,
                  end_of(&builder->ranges[i].piece) <= piece->object_offset);
}

static bool overlaps(const struct builder *builder,
                     size_t index,
                     const struct meta_piece *piece)
{
    return index < builder->n_ranges &&
           builder->ranges[index].piece.object_offset < end_of(piece);
}

/* Add the parts of the piece in all of those ranges. */
static void add_overlaps(struct builder *builder,
                         const struct meta_piece *piece)
{
    for (size_t i = find_range(builder, piece); overlaps(builder, i, piece);
         i++) {
        add_extent(builder, piece, &builder->ranges[i]);
    }
}

static bool is_planned(const struct builder *builder,
                       const struct meta_piece *piece)
{
    return SEARCH(builder->owners, builder->n_pieces, by_owner,
                  .died = piece->died, .ino = piece->ino) != nullptr;
}

static void visit(void *context, const struct meta_use *use)
{
    struct builder *builder = context;

    builder->n_searched++;
    if (is_planned(builder, &use->piece) ||
        (builder->set->n_extents < EXTENTS_MAX && follows(builder, use))) {
        add_overlaps(builder, &use->piece);
    }
}

/* ------------------------------------------------------------------ sources */

/* Add a range for the bytes of each piece that no earlier one has. */
static void add_ranges(struct builder *builder,
                       const struct meta_piece *pieces,
                       size_t n)
{
    uint64_t end = 0;

    builder->first_range = builder->n_ranges;
    for (size_t i = 0; i < n; i++) {
        struct meta_piece rest = pieces[i];
        uint64_t n_shared = MAX(rest.object_offset, end) - rest.object_offset;

        if (n_shared < rest.length) {
            rest.offset += n_shared;
            rest.object_offset += n_shared;
            rest.length -= n_shared;
            builder->ranges[builder->n_ranges] =
                (struct range){ rest, (uint32_t)builder->n_ranges, false };
            builder->n_ranges++;
            end = end_of(&rest);
        }
    }
}

/* Add the object that the `n` pieces are in. */
static int add_source(struct meta_reader *reader,
                      struct builder *builder,
                      const struct meta_piece *pieces,
                      size_t n)
{
    struct move_set *set = builder->set;
    struct move_source *source = &set->sources[set->n_sources];
    uint64_t planned = 0;
    int rc = 0;

    *source = (struct move_source){ pieces->object, .live = pieces->live };
    add_ranges(builder, pieces, n);
    for (size_t i = 0; i < n; i++) {
        planned += pieces[i].length;
    }
    if (planned < source->live && (source->live > source->object.size ||
                                   builder->n_searched < SEARCHED_MAX)) {
        rc = meta_read_uses(reader, &source->object.id, visit, builder);
    } else {
        for (size_t i = 0; i < n; i++) {
            add_overlaps(builder, &pieces[i]);
        }
    }
    for (size_t i = builder->first_range; i < builder->n_ranges; i++) {
        source->copied +=
            builder->ranges[i].is_used ? builder->ranges[i].piece.length : 0;
    }
    if (rc == 0) {
        rc = meta_read_any_covered(reader, &source->object.id, 1,
                                   &source->is_held);
    }
    set->n_sources += source->moved > 0;
    return rc != 0 ? rc : builder->rc;
}

/* --------------------------------------------------------------------- copy */

/* Put the ranges into the copy in the order of their files. */
static void lay_out(struct builder *builder)
{
    struct move_set *set = builder->set;
    struct rewrite_plan *copy = &set->ranges;
    uint64_t starts[REWRITE_PIECES_MAX];

    SORT(builder->ranges, builder->n_ranges, by_piece);
    copy->n = 0;
    copy->bytes = 0;
    for (size_t i = 0; i < builder->n_ranges; i++) {
        const struct range *range = &builder->ranges[i];

        starts[range->index] = copy->bytes;
        if (range->is_used) {
            copy->pieces[copy->n++] = range->piece;
            copy->bytes += range->piece.length;
        }
    }
    for (size_t i = 0; i < set->n_extents; i++) {
        set->extents[i].new_offset += starts[set->extents[i].range_index];
    }
}

/* The sources are read one after the other, so a file that changes meanwhile
 * can appear twice at one position. One of the two is enough. */
static void sort_extents(struct move_set *set)
{
    size_t n = 0;

    SORT(set->extents, set->n_extents, by_position);
    for (size_t i = 0; i < set->n_extents; i++) {
        const struct moved_extent *last = &set->extents[n > 0 ? n - 1 : 0];
        const struct moved_extent *next = &set->extents[i];

        if (n == 0 || next->died != 0 || next->ino != last->ino ||
            next->offset >= last->offset + last->length) {
            set->extents[n++] = *next;
        }
    }
    set->n_extents = n;
}

static void take_pieces(struct builder *builder,
                        const struct meta_piece *pieces,
                        size_t n)
{
    builder->n_pieces = n;
    for (size_t i = 0; i < n; i++) {
        builder->pieces[i] = pieces[i];
        builder->owners[i] = (struct owner){ pieces[i].died, pieces[i].ino };
    }
    SORT(builder->pieces, n, by_source);
    SORT(builder->owners, n, by_owner);
}

static int build(struct meta_reader *reader, struct builder *builder)
{
    const struct rewrite_plan *plan = &builder->set->ranges;
    struct meta_piece *pieces = builder->pieces;
    size_t end = 0;
    int rc = 0;

    take_pieces(builder, plan->pieces, plan->n);
    while (end < plan->n && rc == 0) {
        const struct meta_piece *first = &pieces[end];

        while (end < plan->n && object_id_compare(&pieces[end].object.id,
                                                  &first->object.id) == 0) {
            end++;
        }
        rc = add_source(reader, builder, first, (size_t)(&pieces[end] - first));
    }
    if (rc == 0) {
        lay_out(builder);
        sort_extents(builder->set);
    }
    return rc;
}

int move_set_new(struct meta_reader *reader,
                 const struct rewrite_plan *plan,
                 const struct objio_policy *defaults,
                 struct move_set **ret_set)
{
    struct move_set *set = calloc(1, sizeof *set);
    struct builder *builder = calloc(1, sizeof *builder);
    int rc = -ENOMEM;

    assert(plan->n > 0 && plan->n <= REWRITE_PIECES_MAX);
    if (set != nullptr && builder != nullptr) {
        set->ranges = *plan;
        builder->set = set;
        builder->defaults = defaults;
        rc = plan->pieces[0].data != nullptr ? 0 : build(reader, builder);
    }
    free(builder);
    if (rc != 0) {
        move_set_free(set);
        return rc;
    }
    *ret_set = set;
    return 0;
}

/* --------------------------------------------------------------- whole sets */

int move_set_new_bare(struct meta_reader *reader,
                      const struct object_id *id,
                      const struct objio_policy *policy,
                      struct move_set **ret_set)
{
    struct move_set *set = calloc(1, sizeof *set);
    struct meta_piece all;
    int rc =
        set != nullptr ? meta_read_object_piece(reader, id, &all) : -ENOMEM;

    if (rc == 0) {
        set->ranges.policy = *policy;
        set->ranges.pieces[set->ranges.n++] = all;
        set->ranges.bytes = all.length;
        set->sources[set->n_sources++] =
            (struct move_source){ all.object, all.live, all.live, all.length,
                                  .is_shared = true };
        rc = meta_read_any_covered(reader, id, 1, &set->sources[0].is_held);
    }
    if (rc != 0) {
        move_set_free(set);
        return rc;
    }
    *ret_set = set;
    return 0;
}

/* A file with tiers follows only with the planned bytes, as it may be in use.
 */
static void visit_whole(void *context, const struct meta_use *use)
{
    struct builder *builder = context;
    struct move_set *set = builder->set;
    const struct meta_piece *piece = &use->piece;
    bool is_clone = overlaps(builder, find_range(builder, piece), piece);

    builder->n_used += piece->length;
    if (is_planned(builder, piece) ||
        (set->n_extents < EXTENTS_MAX && follows(builder, use) &&
         (is_clone || !policy_has_tiers(use->policy)))) {
        add_extent(builder, piece,
                   &(struct range){ .piece = set->ranges.pieces[0] });
    } else {
        set->sources[0].is_shared |= is_clone;
    }
}

DEFINE_ORDER(by_old_offset, struct moved_extent, e, e->old_offset);

static uint64_t count_distinct(struct move_set *set)
{
    uint64_t size = 0;
    uint64_t end = 0;

    SORT(set->extents, set->n_extents, by_old_offset);
    for (size_t i = 0; i < set->n_extents; i++) {
        uint64_t start = MAX(end, set->extents[i].old_offset);

        end = MAX(end, set->extents[i].old_offset + set->extents[i].length);
        size += end - start;
    }
    return size;
}

static int build_whole(struct meta_reader *reader, struct builder *builder)
{
    struct move_set *set = builder->set;
    struct move_source *source = &set->sources[0];
    int rc;

    source->moved = 0;
    source->is_shared = false;
    set->n_sources = 0; /* for add_extent() */
    add_ranges(builder, builder->pieces, builder->n_pieces);
    rc = meta_read_uses(reader, &source->object.id, visit_whole, builder);
    set->n_sources = 1;
    source->is_shared |= source->live > builder->n_used; /* by loans */
    source->copied = count_distinct(set);
    sort_extents(set);
    return rc != 0 ? rc : builder->rc;
}

int move_set_new_whole(struct meta_reader *reader,
                       const struct meta_piece *pieces,
                       size_t n,
                       const struct objio_policy *policy,
                       const struct objio_policy *defaults,
                       struct move_set **ret_set)
{
    struct builder *builder = calloc(1, sizeof *builder);
    int rc;

    assert(n > 0 && n <= REWRITE_PIECES_MAX);
    if (builder == nullptr) {
        return -ENOMEM;
    }
    builder->defaults = defaults;
    take_pieces(builder, pieces, n);
    rc = move_set_new_bare(reader, &pieces->object.id, policy, &builder->set);
    if (rc == 0) {
        rc = build_whole(reader, builder);
    }
    if (rc == 0) {
        *ret_set = builder->set;
    } else {
        move_set_free(builder->set);
    }
    free(builder);
    return rc;
}

void move_set_free(struct move_set *set)
{
    if (set != nullptr) {
        free(set->extents);
        free(set);
    }
}
