#include "storaged/meta/jobs/object_copier.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/object/patient_writer.h"
#include "common/sorted.h"
#include "common/thread/ticket_lock.h"

/* After a stripe of a copy that can wait, such copies pause for this multiple
 * of its time, unless no client has been active for CLIENT_MS. */
constexpr int PAUSE_FACTOR = 40;
constexpr int PAUSE_MS_MAX = 3000;
constexpr int CLIENT_MS = 2000;
constexpr int POLL_MS = 100;

/* A plan of up to this size is read in the order of its objects. One read
 * covers pieces with small gaps between them. */
constexpr unsigned GATHERED_MAX = 8u << 20;
constexpr unsigned GAP_MAX = 32u << 10;
constexpr unsigned SPAN_MAX = 1u << 20;

struct object_copier {
    struct object_copier_config config;
    struct move_figures figures;
    struct ticket_lock ticket_lock; /* held to copy a stripe */
    _Atomic bool is_stopping;
    _Atomic int64_t client_until_ms;
    struct ticket_lock pause_lock; /* taken before ticket_lock; guards: */
    int64_t pause_until_ms;
};

/* How far a copy has come. */
struct source {
    size_t piece;  /* of the plan */
    uint64_t done; /* bytes of it */
};

static bool is_stopping(struct object_copier *copier,
                        const struct object_copy *copy)
{
    return copier->is_stopping || copy->is_stopping(copy->context);
}

/* As objio_read(), but that nodes are away is a matter of this object: others
 * may be on nodes that are there. */
static int read_object(struct object_copier *copier,
                       const struct object_info *object,
                       uint64_t offset,
                       size_t length,
                       uint8_t *target)
{
    int rc = objio_read(copier->config.objio, object, offset, length, target);

    return rc == -ETIMEDOUT || rc == -EHOSTUNREACH || rc == -ENOKEY ? -EIO : rc;
}

/* Advance by up to `length` bytes that are contiguous in one object, and return
 * their number. */
static size_t take_contiguous(const struct rewrite_plan *plan,
                              struct source *source,
                              size_t length)
{
    const struct meta_piece *piece = &plan->pieces[source->piece];
    const struct object_id *id = &piece->object.id;
    uint64_t start = piece->object_offset + source->done;
    size_t taken = 0;

    while (taken < length && object_id_compare(&piece->object.id, id) == 0 &&
           piece->object_offset + source->done == start + taken) {
        size_t n = MIN(length - taken, piece->length - source->done);

        taken += n;
        source->done += n;
        if (source->done == piece->length) {
            *source = (struct source){ .piece = source->piece + 1 };
            piece++;
        }
    }
    return taken;
}

/* Copy up to `length` bytes of a piece that has `data`, and return their
 * number. */
static size_t take_inline(const struct rewrite_plan *plan,
                          struct source *source,
                          uint8_t *target,
                          size_t length)
{
    const struct meta_piece *piece = &plan->pieces[source->piece];
    size_t n = MIN(length, piece->length - source->done);

    memcpy(target, piece->data + source->done, n);
    source->done += n;
    if (source->done == piece->length) {
        *source = (struct source){ .piece = source->piece + 1 };
    }
    return n;
}

/* Read the next `length` bytes of the pieces. */
static int read_pieces(struct object_copier *copier,
                       const struct object_copy *copy,
                       struct source *source,
                       uint8_t *target,
                       size_t length)
{
    int rc = 0;

    while (length > 0 && rc == 0) {
        const struct meta_piece *piece = &copy->plan->pieces[source->piece];
        uint64_t offset = piece->object_offset + source->done;
        size_t n;

        if (is_stopping(copier, copy)) {
            return -ECANCELED;
        }
        if (piece->data != nullptr) {
            n = take_inline(copy->plan, source, target, length);
        } else {
            n = take_contiguous(copy->plan, source, length);
            rc = read_object(copier, &piece->object, offset, n, target);
        }
        target += n;
        length -= n;
    }
    return rc;
}

/* A plan, of which some pieces have been read already. */
struct gathered {
    struct rewrite_plan plan;
    struct meta_piece *order[REWRITE_PIECES_MAX]; /* borrowed: of `plan` */
    uint8_t span[SPAN_MAX];
    size_t n_bytes;
    uint8_t bytes[]; /* that their `data` points to */
};

DEFINE_ORDER(by_source,
             struct meta_piece *,
             piece,
             (const struct object_id *)&(*piece)->object.id,
             (*piece)->object_offset);

/* Read the pieces from `order[first]` on that one read can cover, if they are
 * several. Returns their number. After a failure each is read at its turn. */
static size_t gather_span(struct object_copier *copier,
                          struct gathered *gathered,
                          size_t first)
{
    struct meta_piece *const *pieces = &gathered->order[first];
    const struct object_info *object = &pieces[0]->object;
    uint64_t start = pieces[0]->object_offset;
    uint64_t end = start + pieces[0]->length;
    size_t n = 1;

    while (first + n < gathered->plan.n &&
           object_id_compare(&pieces[n]->object.id, &object->id) == 0 &&
           pieces[n]->object_offset <= end + GAP_MAX &&
           MAX(end, pieces[n]->object_offset + pieces[n]->length) <=
               start + SPAN_MAX) {
        end = MAX(end, pieces[n]->object_offset + pieces[n]->length);
        n++;
    }
    if (n == 1) {
        return 1;
    }
    if (read_object(copier, object, start, end - start, gathered->span) != 0) {
        return gathered->plan.n - first;
    }
    for (size_t i = 0; i < n; i++) {
        pieces[i]->data =
            memcpy(gathered->bytes + gathered->n_bytes,
                   gathered->span + (pieces[i]->object_offset - start),
                   pieces[i]->length);
        gathered->n_bytes += pieces[i]->length;
    }
    assert(gathered->n_bytes <= gathered->plan.bytes);
    return n;
}

static int copy_stripe(struct object_copier *copier,
                       const struct object_copy *copy,
                       struct source *source,
                       struct object_writer *writer,
                       uint32_t stripe,
                       size_t length)
{
    struct buf *buf = buf_new(objio_stripe_buf_size(&copy->plan->policy));
    int rc = buf != nullptr
                 ? read_pieces(copier, copy, source, buf->data, length)
                 : -ENOMEM;

    if (rc == 0) {
        rc = object_writer_put(writer, stripe, buf, length);
    }
    buf_unref(buf);
    return rc;
}

void object_copier_note_client(struct object_copier *copier)
{
    copier->client_until_ms = clock_mono_ms() + CLIENT_MS;
}

static bool is_pausing(struct object_copier *copier)
{
    int64_t now_ms = clock_mono_ms();

    return now_ms < copier->pause_until_ms &&
           (now_ms < copier->client_until_ms ||
            disk_scheduler_has_requests(copier->config.scheduler));
}

static struct disk_turn begin_turn(struct object_copier *copier,
                                   const struct object_copy *copy)
{
    if (copy->can_wait) {
        ticket_lock_acquire(&copier->pause_lock);
        while (is_pausing(copier) && !is_stopping(copier, copy)) {
            (void)poll(nullptr, 0, POLL_MS);
        }
    }
    ticket_lock_acquire(&copier->ticket_lock);
    return disk_scheduler_wait(copier->config.scheduler, DISK_COMPACT);
}

static void end_turn(struct object_copier *copier,
                     const struct object_copy *copy,
                     const struct disk_turn *turn)
{
    /* The copier's own reads count as repair, so it yields only to requests. */
    if (disk_scheduler_has_requests(copier->config.scheduler)) {
        disk_scheduler_end(turn);
    }
    ticket_lock_release(&copier->ticket_lock);
    if (copy->can_wait) {
        int64_t pause_ms =
            (clock_mono_ns() - turn->begin_ns) * PAUSE_FACTOR / 1000000;

        copier->pause_until_ms = clock_mono_ms() + MIN(pause_ms, PAUSE_MS_MAX);
        ticket_lock_release(&copier->pause_lock);
    }
}

/* Scattered small pieces would otherwise cost a round trip each. The caller
 * frees the result. NULL: the plan is to be read as it is. */
static struct gathered *gather(struct object_copier *copier,
                               const struct object_copy *copy)
{
    const struct rewrite_plan *plan = copy->plan;
    struct gathered *gathered = plan->pieces[0].data == nullptr &&
                                        plan->n >= REWRITE_FRAGMENTS_MIN &&
                                        plan->bytes <= GATHERED_MAX
                                    ? malloc(sizeof *gathered + plan->bytes)
                                    : nullptr;
    struct disk_turn turn;

    if (gathered == nullptr) {
        return nullptr;
    }
    gathered->plan = *plan;
    gathered->n_bytes = 0;
    for (size_t i = 0; i < plan->n; i++) {
        gathered->order[i] = &gathered->plan.pieces[i];
    }
    SORT(gathered->order, plan->n, by_source);
    turn = begin_turn(copier, copy);
    for (size_t i = 0; i < plan->n && !is_stopping(copier, copy);) {
        i += gather_span(copier, gathered, i);
    }
    end_turn(copier, copy, &turn);
    return gathered;
}

static int copy_stripes(struct object_copier *copier,
                        const struct object_copy *copy,
                        struct object_writer *writer)
{
    const struct objio_policy *policy = &copy->plan->policy;
    size_t stripe_size = (size_t)policy->k * policy->unit;
    struct source source = { 0 };
    uint64_t left = copy->plan->bytes;
    int rc = 0;

    for (uint32_t stripe = 0; left > 0 && rc == 0; stripe++) {
        size_t length = left < stripe_size ? (size_t)left : stripe_size;
        struct disk_turn turn;

        left -= length;
        if (copy->admission == nullptr) {
            rc = copy_stripe(copier, copy, &source, writer, stripe, length);
            continue;
        }
        rc = move_admission_take(copy->admission, length);
        if (rc == 0) {
            turn = begin_turn(copier, copy);
            rc = copy_stripe(copier, copy, &source, writer, stripe, length);
            end_turn(copier, copy, &turn);
        }
    }
    return rc;
}

int object_copier_run(struct object_copier *copier,
                      struct object_copy *copy,
                      struct object_info *ret_info)
{
    const struct objio_policy *policy = &copy->plan->policy;
    struct object_writer *writer;
    struct gathered *gathered;
    struct object_copy rest;
    int rc =
        object_writer_new(copier->config.objio, policy, &copy->id, &writer);

    if (rc != 0) {
        return rc == -ENOKEY ? -EIO : rc;
    }
    if (copy->admission != nullptr && copy->admission->effect == MOVE_FREES) {
        object_writer_use_reserve(writer);
    }
    if (copy->admission != nullptr) {
        object_writer_be_patient(writer);
    }
    gathered = gather(copier, copy);
    rest = *copy;
    rest.plan = gathered != nullptr ? &gathered->plan : copy->plan;
    rc = copy_stripes(copier, &rest, writer);
    free(gathered);
    if (rc == 0) {
        rc = object_writer_sync(writer);
    }
    if (rc == 0) {
        *ret_info = (struct object_info){
            .id = copy->id,
            .size = copy->plan->bytes,
            .k = policy->k,
            .m = policy->m,
            .unit = object_writer_unit(writer),
            .missing = object_writer_missing(writer),
            .layout = object_writer_layout(writer),
            .is_narrow = policy->is_narrow,
        };
    }
    object_writer_free(writer);
    return rc == -ERR_TOO_WIDE ? -EHOSTUNREACH : rc;
}

struct objio *object_copier_objio(const struct object_copier *copier)
{
    return copier->config.objio;
}

struct move_figures *object_copier_figures(struct object_copier *copier)
{
    return &copier->figures;
}

int object_copier_new(const struct object_copier_config *config,
                      struct object_copier **ret_copier)
{
    struct object_copier *copier = calloc(1, sizeof *copier);

    if (copier == nullptr) {
        return -ENOMEM;
    }
    copier->config = *config;
    move_figures_init(&copier->figures);
    ticket_lock_init(&copier->ticket_lock);
    ticket_lock_init(&copier->pause_lock);
    *ret_copier = copier;
    return 0;
}

void object_copier_stop(struct object_copier *copier)
{
    copier->is_stopping = true;
}

void object_copier_free(struct object_copier *copier)
{
    if (copier == nullptr) {
        return;
    }
    move_figures_close(&copier->figures);
    ticket_lock_close(&copier->ticket_lock);
    ticket_lock_close(&copier->pause_lock);
    free(copier);
}
