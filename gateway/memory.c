#include "gateway/memory.h"

#include <assert.h>
#include <sys/param.h>

#include "common/resident.h"

#include "gateway/http/server.h"
#include "gateway/protocol/xml_reader.h"

constexpr uint64_t FIXED_SIZE = UINT64_C(64) << 20;

/* The smallest cache that the client library accepts. */
constexpr uint64_t FILE_DATA_SIZE_MIN = UINT64_C(32) << 20;

/* A page of 1,000 entries: the shard's reply, the entries and the XML. */
constexpr uint64_t LISTING_SIZE = UINT64_C(3) << 20;

/* Bytes of memory for each byte of an XML body: the body, the parser's copy,
 * the tree and the response. A connection's own share covers a small body. */
constexpr unsigned XML_SIZE_FACTOR = 8;

constexpr int TRIM_PERIOD_MS = 100;

struct reservation {
    uint64_t size;
    bool is_for_body;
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
    assert(size >= 2 * LISTING_SIZE);
    quota_init(&pool->documents, size, wait_ms);
    quota_init(&pool->bodies, size - MAX(size / 4, LISTING_SIZE), wait_ms);
}

void memory_pool_close(struct memory_pool *pool)
{
    quota_close(&pool->bodies);
    quota_close(&pool->documents);
}

static struct reservation estimate(const struct memory_pool *pool,
                                   const struct s3_request *request)
{
    uint64_t body_size = MIN(request->http->body_size, XML_SIZE_MAX);
    struct reservation reservation = { 0 };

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
        if (body_size > S3_SMALL_BODY_SIZE_MAX) {
            reservation.size =
                MIN(XML_SIZE_FACTOR * body_size, pool->documents.size / 2);
            reservation.is_for_body = true;
        }
    }
    return reservation;
}

enum s3_error memory_reserve(struct memory_pool *pool,
                             struct s3_request *request)
{
    struct reservation needed = estimate(pool, request);

    if (needed.size == 0) {
        return S3_OK;
    }
    if ((needed.is_for_body &&
         !quota_claim(&pool->bodies, request, needed.size)) ||
        !quota_claim(&pool->documents, request, needed.size)) {
        return s3_fail(request, S3_SLOW_DOWN,
                       "The gateway has no memory free for this request.");
    }
    return S3_OK;
}

static enum s3_error reserve_for_body(void *pool, struct s3_request *request)
{
    return memory_reserve(pool, request);
}

enum s3_error memory_reserve_on_demand(struct memory_pool *pool,
                                       struct s3_request *request)
{
    if (!estimate(pool, request).is_for_body) {
        return memory_reserve(pool, request);
    }
    request->on_large_body = reserve_for_body;
    request->large_body_context = pool;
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
