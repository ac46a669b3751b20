#include "storaged/block/block_presence.h"

#include <string.h>

#include "common/object/stripe.h"
#include "storaged/block/block_index.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"

/* Rows per index query. */
constexpr unsigned ROWS = 128;

/* An iteration over the stored blocks of one object. */
struct walk {
    struct block_store *store;        /* borrowed */
    const struct object_info *object; /* borrowed */
    uint32_t n_stripes;
    void (*visit)(struct walk *walk, const struct block_key *key);
    uint32_t *counts;  /* borrowed: by index */
    uint64_t *stripes; /* borrowed: a bit for each */
    uint32_t index;    /* the block index that `stripes` refers to */
};

/* The greatest key of any earlier object. */
static struct block_key key_before(const struct object_id *object)
{
    struct block_key key = { *object, UINT32_MAX, UINT32_MAX };

    if (key.object.serial-- == 0) {
        key.object.session--;
    }
    return key;
}

/* Whether the row is a block of the object, has the expected length and is not
 * known to be damaged. */
static bool is_usable(const struct walk *walk, const struct index_row *row)
{
    const struct object_info *object = walk->object;

    return row->damage == DAMAGE_NONE &&
           row->key.index < object->k + object->m &&
           row->key.stripe < walk->n_stripes &&
           object_allows_block_size(object, row->key.stripe, row->length);
}

static int walk_object(struct walk *walk)
{
    struct block_key after = key_before(&walk->object->id);
    struct index_row rows[ROWS];
    size_t n;

    walk->n_stripes = stripe_count(walk->object->size, walk->object->k,
                                   object_unit(walk->object));
    do {
        int rc = block_store_index_result(
            walk->store,
            block_index_list(walk->store->index, &after, ROWS, rows, &n));

        if (rc != 0) {
            return rc;
        }
        for (size_t i = 0; i < n; i++) {
            if (object_id_compare(&rows[i].key.object, &walk->object->id) !=
                0) {
                return 0;
            }
            if (is_usable(walk, &rows[i])) {
                walk->visit(walk, &rows[i].key);
            }
        }
        after = rows[n > 0 ? n - 1 : 0].key;
    } while (n == ROWS);
    return 0;
}

static void count_block(struct walk *walk, const struct block_key *key)
{
    walk->counts[key->index]++;
}

int block_presence(struct block_store *store,
                   const struct object_info *objects,
                   size_t n,
                   uint32_t *ret_present,
                   uint32_t *ret_partial)
{
    int rc = index_tx_flush(store);

    for (size_t i = 0; i < n && rc == 0; i++) {
        uint32_t counts[EC_BLOCKS_MAX] = { 0 };
        struct walk walk = { .store = store,
                             .object = &objects[i],
                             .visit = count_block,
                             .counts = counts };

        rc = walk_object(&walk);
        ret_present[i] = ret_partial[i] = 0;
        for (uint32_t j = 0; j < EC_BLOCKS_MAX; j++) {
            if (counts[j] == walk.n_stripes) {
                ret_present[i] |= 1u << j;
            } else if (counts[j] > 0) {
                ret_partial[i] |= 1u << j;
            }
        }
    }
    return rc;
}

static void mark_stripe(struct walk *walk, const struct block_key *key)
{
    if (key->index == walk->index) {
        walk->stripes[key->stripe / 64] |= 1ull << key->stripe % 64;
    }
}

int block_presence_stripes(struct block_store *store,
                           const struct object_info *object,
                           uint32_t index,
                           uint64_t *ret_stripes)
{
    struct walk walk = { .store = store,
                         .object = object,
                         .visit = mark_stripe,
                         .stripes = ret_stripes,
                         .index = index };
    uint32_t n_stripes =
        stripe_count(object->size, object->k, object_unit(object));
    int rc = index_tx_flush(store);

    memset(ret_stripes, 0, (n_stripes + 63) / 64 * sizeof *ret_stripes);
    return rc != 0 ? rc : walk_object(&walk);
}
