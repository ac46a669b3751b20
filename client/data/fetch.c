#include "client/data/fetch.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/checksum.h"
#include "common/sorted.h"

/* Transferring this many unwanted bytes costs less than another RPC. */
constexpr uint64_t GAP_MAX = (uint64_t)16 << 10;

/* A chunk is read ahead if one in this many of its bytes is wanted. */
constexpr unsigned DENSITY_MIN = 4;

/* Maximum number of chunks that one call of fetch_ahead() starts. */
constexpr unsigned AHEAD_CHUNKS_MAX = 128;

/* Pieces of one object that are read together. */
struct group {
    const struct fetch_piece *pieces; /* borrowed: by offset */
    size_t n;
    uint64_t end; /* of the piece that ends last */
};

struct helper {
    struct pool_job job; /* first, so that run() can cast it */
    struct fetch *fetch; /* counted */
};

/* Pieces that several threads read. Freed with the last reference. */
struct fetch {
    const struct fetch_env *env;      /* borrowed while a piece is unfinished */
    const struct fetch_piece *pieces; /* borrowed as `env` is; sorted */
    size_t n;                         /* pieces */
    _Atomic size_t refs;              /* the caller and the helpers */
    struct helper helpers[IO_WINDOW_MAX];
    pthread_mutex_t lock; /* guards all below */
    pthread_cond_t done;  /* n_done == n */
    size_t next;          /* first piece not yet started */
    size_t n_done;        /* finished */
    int rc;               /* first failure, or 0 */
};

/* ------------------------------------------------------------------ groups */

DEFINE_ORDER(by_place, struct fetch_piece, p, &p->object.id, p->offset);

static bool is_same_chunk(const struct fetch_piece *a,
                          const struct fetch_piece *b)
{
    uint64_t chunk = read_cache_chunk_size(&a->object);

    return object_id_compare(&a->object.id, &b->object.id) == 0 &&
           a->offset / chunk == b->offset / chunk;
}

static bool can_join(const struct group *group, const struct fetch_piece *piece)
{
    const struct fetch_piece *first = &group->pieces[0];

    if (first->use_cache || piece->use_cache) {
        return first->use_cache == piece->use_cache &&
               is_same_chunk(first, piece);
    }
    return object_id_compare(&first->object.id, &piece->object.id) == 0 &&
           first->object.size == piece->object.size &&
           piece->offset <= group->end + GAP_MAX &&
           piece->offset + piece->length - first->offset <= READ_CHUNK_MAX;
}

/* The group that begins with the piece `index`. */
static struct group group_at(const struct fetch *fetch, size_t index)
{
    struct group group = { .pieces = &fetch->pieces[index] };

    do {
        const struct fetch_piece *piece = &group.pieces[group.n++];

        group.end = MAX(group.end, piece->offset + piece->length);
    } while (index + group.n < fetch->n &&
             can_join(&group, &group.pieces[group.n]));
    return group;
}

/* ----------------------------------------------------------------- reading */

static int read_piece(const struct fetch_env *env,
                      const struct fetch_piece *piece)
{
    struct read_chunk *chunk;

    if (piece->use_cache &&
        read_cache_pin(env->cache, &piece->object, piece->offset, piece->length,
                       &chunk) == 0) {
        slices_copy(read_cache_bytes(chunk),
                    piece->offset - read_cache_start(chunk), piece->length,
                    piece->target);
        read_cache_unpin(chunk);
        return 0;
    }
    /* The chunk may be unreadable only outside the requested range. */
    return objio_read(env->objio, &piece->object, piece->offset, piece->length,
                      piece->target);
}

/* Read the range that covers all pieces of the group, and distribute it. */
static int read_merged(const struct fetch_env *env, const struct group *group)
{
    const struct fetch_piece *first = &group->pieces[0];
    size_t length = (size_t)(group->end - first->offset);
    uint8_t *data = malloc(length);
    int rc = data != nullptr ? objio_read(env->objio, &first->object,
                                          first->offset, length, data)
                             : -ENOMEM;

    for (size_t i = 0; i < group->n && rc == 0; i++) {
        const struct fetch_piece *piece = &group->pieces[i];

        assert(piece->offset >= first->offset &&
               piece->offset + piece->length <= group->end);
        memcpy(piece->target, data + (piece->offset - first->offset),
               piece->length);
    }
    free(data);
    return rc;
}

static int read_group(const struct fetch_env *env, const struct group *group)
{
    int rc = group->n > 1 && !group->pieces->use_cache ? read_merged(env, group)
                                                       : -EIO;

    if (rc == -EIO) { /* damage may be confined to a gap between the pieces */
        rc = 0;
        for (size_t i = 0; i < group->n && rc == 0; i++) {
            rc = read_piece(env, &group->pieces[i]);
        }
    }
    return rc;
}

/* Read groups until none is left to start. */
static void work(struct fetch *fetch)
{
    (void)pthread_mutex_lock(&fetch->lock);
    while (fetch->next < fetch->n) {
        struct group group = group_at(fetch, fetch->next);
        int rc;

        fetch->next += group.n;
        (void)pthread_mutex_unlock(&fetch->lock);
        rc = read_group(fetch->env, &group);
        (void)pthread_mutex_lock(&fetch->lock);
        fetch->rc = fetch->rc != 0 ? fetch->rc : rc;
        fetch->n_done += group.n;
        assert(fetch->n_done <= fetch->next && fetch->next <= fetch->n);
        if (fetch->n_done == fetch->n) {
            (void)pthread_cond_signal(&fetch->done);
        }
    }
    (void)pthread_mutex_unlock(&fetch->lock);
}

static void unref(struct fetch *fetch)
{
    if (--fetch->refs == 0) {
        assert(fetch->n_done == fetch->n);
        (void)pthread_cond_destroy(&fetch->done);
        (void)pthread_mutex_destroy(&fetch->lock);
        free(fetch);
    }
}

static void run_helper(struct pool_job *job)
{
    struct helper *helper = (struct helper *)job;

    work(helper->fetch);
    unref(helper->fetch);
}

/* Queue a job for each group but the first, as far as the window allows. */
static void call_helpers(struct fetch *fetch)
{
    size_t n_threads = io_window_size(fetch->env->window);

    for (size_t i = group_at(fetch, 0).n; i < fetch->n && n_threads > 0;
         i += group_at(fetch, i).n) {
        struct helper *helper = &fetch->helpers[--n_threads];

        *helper = (struct helper){ .job.run = run_helper, .fetch = fetch };
        fetch->refs++;
        io_window_submit(fetch->env->window, &helper->job);
    }
}

int fetch_pieces(const struct fetch_env *env,
                 struct fetch_piece *pieces,
                 size_t n)
{
    struct fetch *fetch;
    int rc;

    if (n <= 1) {
        return n == 0 ? 0 : read_piece(env, pieces);
    }
    fetch = malloc(sizeof *fetch);
    if (fetch == nullptr) {
        return -ENOMEM;
    }
    SORT(pieces, n, by_place);
    *fetch = (struct fetch){ .env = env, .pieces = pieces, .n = n, .refs = 1 };
    (void)pthread_mutex_init(&fetch->lock, nullptr);
    (void)pthread_cond_init(&fetch->done, nullptr);
    call_helpers(fetch);
    work(fetch);
    (void)pthread_mutex_lock(&fetch->lock);
    while (fetch->n_done < fetch->n) {
        (void)pthread_cond_wait(&fetch->done, &fetch->lock);
    }
    rc = fetch->rc;
    (void)pthread_mutex_unlock(&fetch->lock);
    unref(fetch);
    return rc;
}

/* -------------------------------------------------------------- read-ahead */

void fetch_add_chunks(const struct fetch_piece *range,
                      struct fetch_piece **pieces,
                      size_t *n)
{
    uint64_t chunk = read_cache_chunk_size(&range->object);
    uint64_t end = range->offset + range->length;
    struct fetch_piece piece = *range;

    while (piece.offset < end && ARRAY_GROW(pieces, *n) == 0) {
        piece.length = MIN(end - piece.offset, chunk - piece.offset % chunk);
        (*pieces)[(*n)++] = piece;
        piece.offset += piece.length;
    }
}

/* One call of fetch_ahead(). */
struct ahead {
    struct read_cache *cache; /* borrowed */
    enum read_need need;
    unsigned n_chunks;        /* started */
    struct read_range *parts; /* owned, with room for all pieces */
    size_t n_parts;
};

/* Add the parts for `n` pieces of one chunk. A part has whole checksum units,
 * since a node sends no less. */
static void add_parts(struct ahead *ahead,
                      const struct fetch_piece *pieces,
                      size_t n)
{
    struct read_range *part = nullptr;

    for (const struct fetch_piece *piece = pieces; piece < pieces + n;
         piece++) {
        uint64_t start = piece->offset - piece->offset % CHECKSUM_UNIT;
        uint64_t end =
            MIN(roundup(piece->offset + piece->length, CHECKSUM_UNIT),
                piece->object.size);

        if (part == nullptr || start > part->offset + part->length) {
            part = &ahead->parts[ahead->n_parts++];
            *part = (struct read_range){ &piece->object, start, 0, 0 };
        }
        part->length = MAX(part->length, end - part->offset);
        part->wanted_size += piece->length;
    }
}

/* Read ahead for `n` pieces of one chunk, if they are as dense as specified. */
static void add_chunk(struct ahead *ahead,
                      const struct fetch_piece *pieces,
                      size_t n,
                      bool is_dense)
{
    struct read_range range = { &pieces->object, pieces->offset, pieces->length,
                                0 };
    uint64_t chunk = read_cache_chunk_size(range.object);
    uint64_t size =
        MIN(chunk, range.object->size - range.offset / chunk * chunk);
    bool use_cache = false;

    for (size_t i = 0; i < n; i++) {
        use_cache = use_cache || pieces[i].use_cache;
        range.wanted_size += pieces[i].length;
    }
    if (is_dense != (use_cache || range.wanted_size * DENSITY_MIN >= size)) {
        return;
    }
    if (!is_dense || ahead->n_chunks++ >= AHEAD_CHUNKS_MAX ||
        !read_cache_prefetch_chunk(ahead->cache, &range,
                                   2 * range.wanted_size < size &&
                                           ahead->need != READ_TREE
                                       ? READ_GUESS
                                       : ahead->need)) {
        add_parts(ahead, pieces, n);
    }
}

static void start_ahead(struct ahead *ahead,
                        const struct fetch_piece *pieces,
                        size_t n,
                        bool is_dense)
{
    ahead->n_parts = 0;
    for (size_t first = 0, end = 1; end <= n; end++) {
        if (end == n || !is_same_chunk(&pieces[first], &pieces[end])) {
            add_chunk(ahead, &pieces[first], end - first, is_dense);
            first = end;
        }
    }
    read_cache_prefetch_parts(ahead->cache, ahead->parts, ahead->n_parts,
                              ahead->need);
}

/* Scattered pieces come first, because the first read needs all their batches.
 */
void fetch_ahead(struct read_cache *cache,
                 struct fetch_piece *pieces,
                 size_t n,
                 enum read_need need)
{
    struct ahead ahead = { .cache = cache, .need = need };

    ahead.parts = n > 0 ? malloc(n * sizeof *ahead.parts) : nullptr;
    if (ahead.parts != nullptr) {
        SORT(pieces, n, by_place);
        start_ahead(&ahead, pieces, n, false);
        start_ahead(&ahead, pieces, n, true);
        free(ahead.parts);
    }
}
