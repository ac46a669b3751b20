#include "storaged/backup/backup_packs.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/calls/block_client.h"
#include "cluster/calls/key_client.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/crypto/inline_cipher.h"
#include "common/object/objio.h"
#include "common/sorted.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_extent.h"
#include "storaged/meta/db/meta_object.h"
#include "storaged/meta/db/meta_slots.h"
#include "storaged/meta/query/meta_read_rewrite.h"

constexpr int TIMEOUT_MS = 10000;
constexpr int HEDGE_MS = 200;

/* The write-ahead log is merged into the database beyond this. */
constexpr unsigned WAL_PAGES_MAX = 8192;

/* After this many timeouts in a row, no further pack is tried. */
constexpr unsigned TIMEOUTS_MAX = 6;

/* Pieces per transaction. */
constexpr unsigned PORTION = 1024;

/* Pieces within this many bytes of an object are read together. */
constexpr unsigned SPAN_MAX = 1u << 20;

struct backup_packs {
    struct rpc_client *rpc;              /* borrowed */
    const struct cluster_map *map;       /* borrowed */
    struct block_client *blocks;         /* owned */
    struct key_ring *keys;               /* owned */
    struct objio *objio;                 /* owned */
    bool is_refused[KEY_NUMBER_MAX + 1]; /* by the number of a key */
    unsigned n_timeouts;                 /* since the last successful read */

    /* Of backup_packs_copy(); borrowed. */
    struct meta_db *db;
    struct backup_packs_missed *missed;

    struct meta_piece pieces[PORTION];
    uint8_t span[SPAN_MAX];
};

/* key_source.find */
static int find_key(void *context,
                    uint32_t realm,
                    uint32_t version,
                    struct cipher_key *ret_key)
{
    struct backup_packs *packs = context;
    const struct key_query query = { realm, version,
                                     clock_mono_ms() + TIMEOUT_MS };
    struct errmsg msg = { "" };
    int rc =
        packs->is_refused[key_version_number(version)]
            ? -ENOKEY
            : key_client_get(packs->rpc, packs->map, &query, ret_key, &msg);

    if (rc == -ENOKEY) {
        packs->is_refused[key_version_number(version)] = true;
    }
    return rc;
}

/* Read from the start of the first piece to `end` into `packs->span`. */
static int read_span(struct backup_packs *packs,
                     const struct meta_piece *first,
                     uint64_t end)
{
    int rc =
        packs->n_timeouts < TIMEOUTS_MAX
            ? objio_read(packs->objio, &first->object, first->object_offset,
                         end - first->object_offset, packs->span)
            : -ETIMEDOUT;

    if (rc == 0) {
        packs->n_timeouts = 0;
    } else if (rc == -ETIMEDOUT || rc == -EHOSTUNREACH) {
        packs->n_timeouts++;
    }
    return rc;
}

/* Replace a piece that only snapshots have by the inline `extent`. */
static int replace_old(struct meta_db *db,
                       const struct meta_piece *piece,
                       const struct meta_extent *extent)
{
    const struct history_range place = { .ino = piece->ino,
                                         .offset = piece->offset,
                                         .length = piece->length,
                                         .object = extent->object,
                                         .object_offset =
                                             extent->object_offset };
    int rc =
        history_inline_extent(&db->history, &place, piece->died, extent->data);

    return rc != 0 ? rc
                   : meta_object_tally_add(&db->tally, &piece->object.id,
                                           -(int64_t)piece->length);
}

/* Replace the piece by an inline extent with the plain `bytes`, which are
 * encrypted with the key of the piece's object if it has one. */
static int store_piece(struct backup_packs *packs,
                       const struct meta_piece *piece,
                       const uint8_t *bytes)
{
    struct meta_extent extent = { .offset = piece->offset,
                                  .length = piece->length,
                                  .data = bytes };
    struct inline_position place = { 0 };
    uint8_t encrypted[META_INLINE_MAX];
    int rc = 0;

    if (object_id_key(&piece->object.id) != 0) {
        key_ring_set_newest(packs->keys, object_key_version(&piece->object));
        rc = inline_encrypt(packs->keys, ino_realm(piece->ino), bytes,
                            piece->length, encrypted, &place);
        extent.object.serial = place.stream;
        extent.object_offset = place.position;
        extent.data = encrypted;
    }
    if (rc != 0) {
        return rc;
    }
    return piece->died != 0
               ? replace_old(packs->db, piece, &extent)
               : meta_extent_replace(packs->db, piece->ino, &extent);
}

/* Copy `n` pieces that end at or before `end`. Recurses one level deep. */
static int copy_span(struct backup_packs *packs,
                     const struct meta_piece *pieces,
                     size_t n,
                     uint64_t end)
{
    int read_rc = read_span(packs, pieces, end);
    int rc = read_rc == -ENOMEM ? read_rc : 0;

    for (size_t i = 0; i < n && rc == 0; i++) {
        const struct meta_piece *piece = &pieces[i];

        if (read_rc == 0) {
            rc = store_piece(
                packs, piece,
                &packs->span[piece->object_offset - pieces[0].object_offset]);
        } else if (read_rc != -EIO) {
            packs->missed->n_unavailable++;
        } else if (n == 1) {
            packs->missed->n_lost++;
        } else { /* the damage may be confined to other pieces */
            rc = copy_span(packs, piece, 1,
                           piece->object_offset + piece->length);
        }
    }
    return rc;
}

DEFINE_ORDER(by_object_offset, struct meta_piece, piece, piece->object_offset);

static int copy_pieces(struct backup_packs *packs, size_t n)
{
    const struct meta_piece *pieces = packs->pieces;
    size_t next = 0;
    int rc = 0;

    SORT(packs->pieces, n, by_object_offset);
    while (next < n && rc == 0) {
        size_t first = next;
        uint64_t end = 0;

        for (; next < n && pieces[next].object_offset + META_INLINE_MAX <=
                               pieces[first].object_offset + SPAN_MAX;
             next++) {
            uint64_t piece_end =
                pieces[next].object_offset + pieces[next].length;

            end = piece_end > end ? piece_end : end;
        }
        rc = copy_span(packs, &pieces[first], next - first, end);
    }
    return rc;
}

/* Copy the first `n` of `packs->pieces` in one transaction. */
static int copy_portion(struct backup_packs *packs, size_t n)
{
    int rc = meta_db_begin(packs->db);

    if (rc != 0) {
        return rc;
    }
    rc = copy_pieces(packs, n);
    if (rc == 0) {
        rc = meta_object_flush(packs->db);
    }
    if (rc == 0) {
        rc = meta_db_commit(packs->db);
    }
    if (rc != 0) {
        meta_db_rollback(packs->db);
        return rc;
    }
    return meta_db_wal_pages(packs->db) < WAL_PAGES_MAX
               ? 0
               : meta_db_checkpoint(packs->db);
}

/* Keep those of the `n` pieces whose files are complete, and return their
 * number. After a restore, the source of a move sends the changes to the
 * target. A target that has had the last chunk needs copies of its own. */
static size_t keep_complete(struct backup_packs *packs, size_t n)
{
    const struct meta_db *db = packs->db;
    size_t n_left = 0;

    for (size_t i = 0; i < n; i++) {
        if (db->move_phase == GABION__SLOT_PHASE__SLOTS_IMPORTED ||
            meta_slots_state(&db->slots, packs->pieces[i].ino) !=
                META_SLOT_AWAY) {
            packs->pieces[n_left++] = packs->pieces[i];
        }
    }
    return n_left;
}

static int copy_object(struct backup_packs *packs,
                       struct meta_reader *reader,
                       const struct object_id *id)
{
    struct meta_piece after = { .object.id = *id };
    size_t n = PORTION;
    int rc = 0;

    while (rc == 0 && n == PORTION) {
        rc = meta_read_small_pieces(reader, &after, PORTION, packs->pieces, &n);
        if (rc == 0 && n > 0) {
            after = packs->pieces[n - 1];
            rc = copy_portion(packs, keep_complete(packs, n));
        }
    }
    return rc;
}

int backup_packs_copy(struct backup_packs *packs,
                      struct meta_db *db,
                      struct meta_reader *reader,
                      struct backup_packs_missed *missed)
{
    struct object_id id = { 0, 0 };
    int rc;

    packs->db = db;
    packs->missed = missed;
    while ((rc = meta_read_next_live(reader, &id, &id)) == 0) {
        rc = copy_object(packs, reader, &id);
        if (rc != 0) {
            return rc;
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

int backup_packs_new(struct rpc_client *rpc,
                     struct cluster_map *map,
                     struct backup_packs **ret_packs)
{
    struct backup_packs *packs = calloc(1, sizeof *packs);
    const struct key_source source = { .find = find_key, .context = packs };
    struct objio_config config = { .placement = map->placement,
                                   .timeout_ms = TIMEOUT_MS,
                                   .hedge_ms = HEDGE_MS };
    int rc = packs != nullptr ? key_ring_new(&source, &packs->keys) : -ENOMEM;

    if (rc == 0) {
        packs->rpc = rpc;
        packs->map = map;
        rc = block_client_new(rpc, map, &packs->blocks);
    }
    if (rc == 0) {
        config.io = block_client_io(packs->blocks);
        config.keys = packs->keys;
        rc = objio_new(&config, &packs->objio);
    }
    if (rc != 0) {
        backup_packs_free(packs);
        return rc;
    }
    *ret_packs = packs;
    return 0;
}

void backup_packs_free(struct backup_packs *packs)
{
    if (packs != nullptr) {
        objio_free(packs->objio);
        block_client_free(packs->blocks);
        key_ring_free(packs->keys);
        free(packs);
    }
}
