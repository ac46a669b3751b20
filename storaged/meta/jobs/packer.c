#include "storaged/meta/jobs/packer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/object/write_outage.h"
#include "common/sorted.h"
#include "storaged/meta/db/meta_extent.h"
#include "storaged/meta/query/meta_read_inline.h"

/* Extents that are read at a time. */
constexpr unsigned PORTION = 256;

/* Extents that are sorted together. Their inode numbers are close, as those of
 * the files of a directory usually are. */
constexpr unsigned WINDOW = 8192;

/* Extents that packer_run_files() moves at most. */
constexpr unsigned REQUESTED_MAX = 65536;

/* The extents to pack: those of a part of the scan, or of requested files. */
struct window {
    struct meta_inline_item *items; /* owned */
    size_t n;
    size_t capacity;
    struct meta_inline_item passed; /* by the scan */
    bool is_old; /* it scans the extents that only snapshots have */
    bool is_last;
    int64_t begin_ns; /* of the scan, by clock_mono_ns() */
};

/* ------------------------------------------------------------------ upgrade */

static int is_upgrading(struct shard *shard, bool *ret_is_upgrading)
{
    return SHARD_QUERY(shard, meta_read_inline_is_upgrading, ret_is_upgrading);
}

int packer_upgrade(const struct extent_mover *mover)
{
    Gabion__Migrate step = GABION__MIGRATE__INIT;
    bool has_steps = false;
    int rc;

    step.feature_level = FEATURE_LEVEL_FLOOR;
    while ((rc = is_upgrading(mover->shard, &has_steps)) == 0 && has_steps) {
        rc = mover->is_stopping(mover->context)
                 ? -ECANCELED
                 : shard_run_op(mover->shard, GABION__OP__BODY_MIGRATE, &step);
        if (rc != 0) {
            break;
        }
    }
    return rc;
}

/* ---------------------------------------------------------------- selection */

/* Bytes whose encryption does not match the policy are first converted by the
 * rewriter (inline_copy.h). */
static bool has_right_cipher(const struct meta_inline_item *item)
{
    return (item->position.stream != 0) == policy_is_encrypted(item->policy);
}

/* A file that is written during a long scan is left to the next one. */
static bool is_ready(const struct packer_scan *scan,
                     const struct window *window,
                     const struct meta_inline_item *item)
{
    int64_t elapsed_ns = clock_mono_ns() - window->begin_ns;

    return (item->changed_ns < scan->busy_from_ns ||
            item->changed_ns > scan->busy_to_ns + elapsed_ns) &&
           has_right_cipher(item);
}

static int read_portion(const struct packer_scan *scan, struct window *window)
{
    struct shard *shard = scan->mover->shard;
    struct meta_inline_item items[PORTION];
    struct meta_reader *reader;
    size_t n = 0;
    int rc = shard_reader_take(shard, &reader);

    if (rc == 0) {
        rc = window->is_old ? meta_read_old_inline_items(
                                  reader, &window->passed, PORTION, items, &n)
                            : meta_read_inline_items(reader, window->passed.ino,
                                                     window->passed.offset,
                                                     PORTION, items, &n);
        shard_reader_release(shard, reader);
    }
    if (rc == 0 && n > 0) {
        rc = ARRAY_RESERVE(&window->items, &window->capacity, window->n + n);
    }
    for (size_t i = 0; i < n && rc == 0; i++) {
        if (is_ready(scan, window, &items[i])) {
            window->items[window->n++] = items[i];
        }
        window->passed = items[i];
    }
    window->is_last = n < PORTION;
    return rc;
}

static int fill_window(const struct packer_scan *scan, struct window *window)
{
    int rc = 0;

    window->n = 0;
    while (rc == 0 && !window->is_last && window->n + PORTION <= WINDOW) {
        rc = scan->mover->is_stopping(scan->mover->context)
                 ? -ECANCELED
                 : read_portion(scan, window);
    }
    return rc;
}

/* Equal for the extents that may share a pack. */
static uint64_t group_of(const struct meta_inline_item *item)
{
    return (uint64_t)ino_realm(item->ino) << 32 | item->policy;
}

DEFINE_ORDER(by_group,
             struct meta_inline_item,
             item,
             group_of(item),
             item->died,
             item->directory,
             item->ino,
             item->offset);

/* -------------------------------------------------------------------- packs */

/* Errors: -ENOENT the extent has changed */
static int read_item(const struct packer_scan *scan,
                     const struct meta_inline_item *item,
                     uint8_t *target)
{
    struct shard *shard = scan->mover->shard;
    ProtobufCBinaryData bytes = { 0, nullptr };
    struct meta_reader *reader;
    int rc = 0;

    if (!item->is_in_row && (rc = shard_reader_take(shard, &reader)) == 0) {
        rc = item->died != 0 ? meta_read_old_inline_bytes(reader, item, &bytes)
                             : meta_read_inline_bytes(reader, item->ino,
                                                      item->offset, &bytes);
        shard_reader_release(shard, reader);
        rc = rc == 0 && bytes.len != item->length ? -ENOENT : rc;
    }
    if (rc == 0) {
        rc = inline_decrypt(scan->keys, ino_realm(item->ino), &item->position,
                            item->is_in_row ? item->bytes : bytes.data,
                            item->length, target);
    }
    free(bytes.data);
    return rc;
}

/* Append the extent to the plan, and its decrypted bytes to `pack`. The bytes
 * may be newer than the item, in which case the commit ignores them. */
static int add_item(const struct packer_scan *scan,
                    const struct meta_inline_item *item,
                    uint8_t *pack)
{
    struct rewrite_plan *plan = scan->plan;
    int rc = read_item(scan, item, pack + plan->bytes);

    if (rc == 0) {
        plan->pieces[plan->n++] =
            (struct meta_piece){ .ino = item->ino,
                                 .offset = item->offset,
                                 .length = item->length,
                                 .died = item->died,
                                 .data = pack + plan->bytes,
                                 .data_version = item->data_version };
        plan->bytes += item->length;
    }
    return rc == -ENOENT ? 0 : rc;
}

/* A pack that a client waits for narrows its code as that client's own writes
 * do. Its first attempt may be what reveals the outage. */
static int move_pack(const struct packer_scan *scan)
{
    struct objio *objio = object_copier_objio(scan->mover->copier);
    struct objio_policy *policy = &scan->plan->policy;
    int rc;

    if (scan->mover->is_awaited) {
        write_outage_fit(objio, policy);
    }
    rc = extent_mover_run(scan->mover, scan->plan, false);
    if (rc == -EHOSTUNREACH && scan->mover->is_awaited && !policy->is_narrow) {
        write_outage_fit(objio, policy);
        rc = policy->is_narrow
                 ? extent_mover_run(scan->mover, scan->plan, false)
                 : rc;
    }
    return rc;
}

/* Store one pack of the first of the `n` items. `*ret_n` is how many it has
 * dealt with. */
static int store_pack(const struct packer_scan *scan,
                      const struct meta_inline_item *items,
                      size_t n,
                      size_t *ret_n)
{
    struct rewrite_plan *plan = scan->plan;
    uint8_t *pack = malloc(PACK_SIZE_MAX);
    int rc = pack != nullptr ? 0 : -ENOMEM;

    plan->policy = policy_to_objio(
        policy_for_writes(items[0].policy, scan->spilling), scan->defaults);
    plan->file_policy = items[0].policy;
    plan->n = 0;
    plan->bytes = 0;
    *ret_n = 0;
    while (rc == 0 && *ret_n < n && plan->n < REWRITE_PIECES_MAX &&
           plan->bytes + META_INLINE_MAX <= PACK_SIZE_MAX) {
        rc = add_item(scan, &items[(*ret_n)++], pack);
    }
    if (rc == 0 && plan->n > 0) {
        rc = move_pack(scan);
    }
    free(pack);
    return rc;
}

/* Whether packs of other realms or policies may succeed nevertheless. */
static bool is_failure_of_group(int rc)
{
    return rc == -EIO || rc == -ENOKEY || rc == -ENOSPC || rc == -ETIMEDOUT ||
           rc == -EHOSTUNREACH || rc == -EAGAIN;
}

static int pack_group(const struct packer_scan *scan,
                      const struct meta_inline_item *items,
                      size_t n)
{
    static struct log_limit limit;
    uint64_t n_dropped;
    size_t n_packed;
    int rc = 0;

    if (backoff_set_has(scan->failed, group_of(items), 0, clock_mono_ms())) {
        return 0;
    }
    for (size_t i = 0; i < n && rc == 0; i += n_packed) {
        rc = store_pack(scan, &items[i], n - i, &n_packed);
    }
    if (!is_failure_of_group(rc)) {
        return rc;
    }
    backoff_set_add(scan->failed, group_of(items), 0,
                    clock_mono_ms() + scan->retry_ms);
    if (rc != -EAGAIN && log_limit_allow(&limit, 600000, &n_dropped)) {
        log_warn("cannot pack small files, they stay in the metadata for now "
                 "shard=%" PRIu32 " error=\"%s\"",
                 shard_number(scan->mover->shard), err_text(rc));
    }
    return 0;
}

static int pack_window(const struct packer_scan *scan, struct window *window)
{
    const struct meta_inline_item *items = window->items;
    size_t end = 0;
    int rc = 0;

    SORT(window->items, window->n, by_group);
    while (end < window->n && rc == 0) {
        size_t first = end;
        uint64_t bytes = 0;

        while (end < window->n &&
               group_of(&items[end]) == group_of(&items[first])) {
            bytes += items[end++].length;
        }
        if (bytes >= PACK_SIZE_MIN || scan->mover->is_awaited) {
            rc = pack_group(scan, &items[first], end - first);
        }
    }
    return rc;
}

static int pack_all(const struct packer_scan *scan, bool is_old)
{
    struct window window = { .is_old = is_old, .begin_ns = clock_mono_ns() };
    int rc = 0;

    while (rc == 0 && !window.is_last) {
        rc = fill_window(scan, &window);
        if (rc == 0 && window.n > 0) {
            rc = pack_window(scan, &window);
        }
    }
    free(window.items);
    return rc;
}

int packer_run(const struct packer_scan *scan)
{
    int rc = pack_all(scan, false);

    return rc != 0 ? rc : pack_all(scan, true);
}

/* ---------------------------------------------------------- requested files */

/* Returns -EBUSY if the file has more inline data than a small file, and then
 * adds its extents to `window`, unless that is NULL. */
static int examine_file(const struct packer_scan *scan,
                        const struct packer_file *file,
                        struct window *window)
{
    struct meta_inline_item *items = nullptr;
    uint64_t size = 0;
    size_t n = 0;
    int rc = SHARD_QUERY(scan->mover->shard, meta_read_inline_of_file,
                         file->ino, file->end, REQUESTED_MAX, &items, &n);

    for (size_t i = 0; i < n; i++) {
        size += items[i].length;
    }
    if (rc == 0 && size > META_INLINE_MAX && window != nullptr) {
        rc = ARRAY_RESERVE(&window->items, &window->capacity, window->n + n);
        for (size_t i = 0; rc == 0 && i < n && window->n < REQUESTED_MAX; i++) {
            if (has_right_cipher(&items[i])) {
                window->items[window->n++] = items[i];
            }
        }
    }
    free(items);
    return rc == 0 && size > META_INLINE_MAX ? -EBUSY : rc;
}

static bool is_repeated(const struct packer_file *files, size_t index)
{
    for (size_t i = 0; i < index; i++) {
        if (files[i].ino == files[index].ino) {
            return true;
        }
    }
    return false;
}

/* MoveExtents skips a file that has changed, so only the database shows which
 * files have been packed. */
void packer_run_files(const struct packer_scan *scan,
                      struct packer_file *files,
                      size_t n)
{
    struct window window = { 0 };
    int rc;

    for (size_t i = 0; i < n; i++) {
        files[i].rc = is_repeated(files, i)
                          ? -EBUSY
                          : examine_file(scan, &files[i], &window);
    }
    rc = window.n > 0 ? pack_window(scan, &window) : 0;
    free(window.items);
    for (size_t i = 0; i < n; i++) {
        if (files[i].rc == -EBUSY) {
            files[i].rc = rc != 0 ? rc : examine_file(scan, &files[i], nullptr);
        }
    }
}
