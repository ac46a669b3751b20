#include "gateway/memory.h"

#include <assert.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/resident.h"

#include "gateway/http/server.h"
#include "gateway/protocol/xml_reader.h"

#define FIXED_SIZE (UINT64_C(64) << 20)

/* The smallest cache that the client library accepts. */
#define FILE_DATA_SIZE_MIN (UINT64_C(32) << 20)

/* A page of 1,000 entries: the shard's reply, the entries and the XML. */
#define LISTING_SIZE (UINT64_C(3) << 20)

/* Bytes of memory for each byte of an XML body: the body, the parser's copy,
 * the tree and the response. A connection's own share covers a small body. */
#define XML_SIZE_FACTOR     8u
#define SMALL_BODY_SIZE_MAX 4096u

#define TRIM_PERIOD_MS 100

struct reservation {
    struct memory_pool *pool; /* borrowed */
    uint64_t size;
    uint64_t body_size; /* `size` if that is for a body, or else 0 */
};

struct memory_shares memory_divide(uint64_t total)
{
    uint64_t rest = total - FIXED_SIZE;
    uint64_t documents_size = rest / 7;
    uint64_t file_data_size = MAX(3 * documents_size, FILE_DATA_SIZE_MIN);

    assert(total >= MEMORY_MIN && total <= MEMORY_MAX);
    return (struct memory_shares){
        .file_data_size = file_data_size,
        .connections_max = (unsigned)((rest - documents_size - file_data_size) /
                                      HTTP_CONNECTION_MEMORY),
        .documents_size = documents_size,
    };
}

void memory_pool_init(struct memory_pool *pool, uint64_t size, int64_t wait_ms)
{
    *pool = (struct memory_pool){ .size = size, .wait_ms = wait_ms };
    pthread_mutex_init(&pool->lock, NULL);
    clock_cond_init(&pool->released);
}

void memory_pool_close(struct memory_pool *pool)
{
    assert(pool->used == 0);
    pthread_cond_destroy(&pool->released);
    pthread_mutex_destroy(&pool->lock);
}

static struct reservation estimate(struct memory_pool *pool,
                                   const struct s3_request *request)
{
    uint64_t body_size = MIN(request->http->body_size, XML_SIZE_MAX);
    struct reservation reservation = { .pool = pool };

    switch (request->operation) {
    case S3_OP_PUT_OBJECT:
    case S3_OP_POST_OBJECT:
    case S3_OP_UPLOAD_PART:
        break;
    case S3_OP_LIST_BUCKETS:
    case S3_OP_LIST_OBJECTS:
    case S3_OP_LIST_OBJECTS_V2:
    case S3_OP_LIST_OBJECT_VERSIONS:
    case S3_OP_LIST_MULTIPART_UPLOADS:
    case S3_OP_LIST_PARTS:
        reservation.size = LISTING_SIZE;
        break;
    default:
        if (body_size > SMALL_BODY_SIZE_MAX) {
            reservation.size = MIN(XML_SIZE_FACTOR * body_size, pool->size / 2);
            reservation.body_size = reservation.size;
        }
    }
    return reservation;
}

static void release(void *context)
{
    const struct reservation *reservation = context;
    struct memory_pool *pool = reservation->pool;

    pthread_mutex_lock(&pool->lock);
    pool->used -= reservation->size;
    pool->used_by_bodies -= reservation->body_size;
    pthread_cond_broadcast(&pool->released);
    pthread_mutex_unlock(&pool->lock);
}

static bool fits_locked(const struct reservation *reservation)
{
    const struct memory_pool *pool = reservation->pool;
    uint64_t for_listings = MAX(pool->size / 4, LISTING_SIZE);

    return pool->used + reservation->size <= pool->size &&
           pool->used_by_bodies + reservation->body_size + for_listings <=
               pool->size;
}

static bool acquire(const struct reservation *reservation)
{
    struct memory_pool *pool = reservation->pool;
    int64_t until_ms = clock_mono_ms() + pool->wait_ms;
    bool is_in_time = true;

    pthread_mutex_lock(&pool->lock);
    while (!fits_locked(reservation) && is_in_time) {
        is_in_time = clock_cond_wait(&pool->released, &pool->lock, until_ms);
    }
    if (is_in_time) {
        pool->used += reservation->size;
        pool->used_by_bodies += reservation->body_size;
    }
    pthread_mutex_unlock(&pool->lock);
    return is_in_time;
}

enum s3_error memory_reserve(struct memory_pool *pool,
                             struct s3_request *request)
{
    struct reservation *reservation =
        ARENA_NEW(request->arena, struct reservation, 1);

    *reservation = estimate(pool, request);
    if (reservation->size == 0) {
        return S3_OK;
    }
    if (!acquire(reservation)) {
        return s3_fail(request, S3_SLOW_DOWN,
                       "The gateway has no memory free for this request.");
    }
    arena_defer(request->arena, release, reservation);
    return S3_OK;
}

/* A worker_step. The last third covers the growth in one period. */
static int64_t trim(void *context)
{
    const struct memory_trimmer *trimmer = context;

    (void)resident_trim(trimmer->total / 3 * 2);
    return TRIM_PERIOD_MS;
}

int memory_trimmer_start(struct memory_trimmer *trimmer, uint64_t total)
{
    trimmer->total = total;
    return worker_start(&trimmer->worker, "memory-trim", trim, trimmer, 0);
}

void memory_trimmer_stop(struct memory_trimmer *trimmer)
{
    worker_stop(&trimmer->worker);
}
