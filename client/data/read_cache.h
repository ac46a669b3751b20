/* A bounded LRU cache of chunks of immutable objects. Thread-safe.
 *
 * An entry is inserted before its chunk is read, so that no chunk is read
 * twice. Read-ahead queues entries to the I/O threads. A reader that needs an
 * entry before one has started on it reads the chunk itself.
 *
 * A chunk that may go unused is a *guess*, and is loaded only on *credit*. It
 * costs its size, and earns twice the bytes that are read from it, so guessing
 * goes on while half of the data is used. Otherwise readers fetch exactly their
 * ranges, which earns a little for the next attempt.
 *
 * A file that is larger than the cache would evict its own chunks before they
 * are read again. They are therefore *passing*: freed as soon as they have been
 * read, so that the next ones use memory which the processor has cached. So do
 * the chunks of a tree that is being copied.
 *
 * Where random writes have scattered a file, read-ahead loads only the *parts*
 * of chunks that it needs. A part is an entry like a chunk, and always passes.
 * Small parts are loaded in batches, which share their RPCs. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/memory/slices.h"
#include "common/object/objio.h"

#include "client/data/io_window.h"
#include "client/ledger/handover_marks.h"

/* Chunks are whole stripes, as many as fit into this, or at least one unit. */
constexpr unsigned READ_CHUNK_MAX = 1u << 20;

struct read_cache;
struct worker;
struct read_chunk;

/* Create a cache of at most about `limit` bytes. `objio` and `window` are
 * borrowed. Errors: -ENOMEM */
MUST_CHECK int read_cache_new(struct objio *objio,
                              struct io_window *window,
                              uint64_t limit,
                              struct read_cache **ret_cache);

/* No read or read-ahead may be in progress: free the window first. NULL is
 * allowed. */
void read_cache_free(struct read_cache *cache);

/* Change the limit, and evict what exceeds it. */
void read_cache_set_limit(struct read_cache *cache, uint64_t limit);

/* Bytes in a chunk of the object. */
uint32_t read_cache_chunk_size(const struct object_info *object);

enum read_presence {
    READ_ABSENT,
    READ_ADMITTED, /* the first reader will load it */
    READ_PRESENT,  /* cached, being loaded, or queued for that */
};

/* The state of a range within one chunk. */
enum read_presence read_cache_find(struct read_cache *cache,
                                   const struct object_info *object,
                                   uint64_t offset,
                                   size_t length);

/* What a read suggests about the rest of its chunk. */
enum read_hint {
    READ_ISOLATED,   /* nothing */
    READ_SMALL_FILE, /* it begins a file, whose neighbours may be read too */
    READ_SEQUENTIAL, /* the reader will probably go on in this chunk */
};

/* Record a read within one chunk. Returns whether it should go through the
 * cache, because the chunk is there or is a good guess. A chunk that has served
 * many small files also causes read-ahead of the next. */
bool read_cache_admit(struct read_cache *cache,
                      const struct object_info *object,
                      uint64_t offset,
                      size_t length,
                      enum read_hint hint);

/* Pin the chunk or part that has all `length` bytes at `offset`. The chunk is
 * read if neither is cached. Errors: those of objio_read() */
MUST_CHECK int read_cache_pin(struct read_cache *cache,
                              const struct object_info *object,
                              uint64_t offset,
                              size_t length,
                              struct read_chunk **ret_chunk);
void read_cache_unpin(struct read_chunk *chunk);

/* The bytes of the whole chunk or part, valid while it is pinned; the offset of
 * the first one in the object. */
const struct slices *read_cache_bytes(const struct read_chunk *chunk);
uint64_t read_cache_start(const struct read_chunk *chunk);

/* How many bytes one sequential reader should read ahead at most. */
uint64_t read_cache_ahead_max(struct read_cache *cache);

/* How many bytes of the next files a reader of a tree should read ahead. */
uint64_t read_cache_tree_max(struct read_cache *cache);

/* Why a chunk is loaded. */
enum read_need {
    READ_GUESS,
    READ_WANTED,
    READ_PASSING,
    READ_PASSING_GUESS,
    READ_TREE, /* a guess at later files, which passes once all of it is read */
};

/* Have the cache wake the worker `delay_ms` after it has grown. */
void read_cache_set_trimmer(struct read_cache *cache,
                            struct worker *worker,
                            int64_t delay_ms);

/* When the cache was last read or has grown, by clock_mono_ms(); 0: never. */
int64_t read_cache_used_ms(struct read_cache *cache);

/* Evict all but the latest `size` bytes, as far as they are not in use. */
void read_cache_trim(struct read_cache *cache, uint64_t size);

/* The need of a sequential reader of a file of `size` bytes. */
enum read_need read_cache_stream_need(const struct read_cache *cache,
                                      uint64_t size);

/* Start reading the chunk at `offset` unless it is cached. Does nothing if
 * unused read-ahead chunks fill half of the cache, or a guess lacks credit. */
void read_cache_prefetch(struct read_cache *cache,
                         const struct object_info *object,
                         uint64_t offset,
                         enum read_need need);

/* A range within one chunk, of which a reader is going to read some bytes. */
struct read_range {
    const struct object_info *object; /* borrowed */
    uint64_t offset;
    size_t length;
    size_t wanted_size;
};

/* read_cache_prefetch() for the chunk of the range. It passes once the wanted
 * bytes have been read. Returns whether the cache has the chunk or loads it. */
bool read_cache_prefetch_chunk(struct read_cache *cache,
                               const struct read_range *range,
                               enum read_need need);

/* Start reading exactly these ranges as parts, within the same limits. */
void read_cache_prefetch_parts(struct read_cache *cache,
                               const struct read_range *ranges,
                               size_t n,
                               enum read_need need);

struct read_cache_stats {
    uint64_t used CACHED;   /* bytes of chunks in the cache */
    uint64_t hits CACHED;   /* reads that found their chunk cached */
    uint64_t misses CACHED; /* reads that had to wait for their chunk */
    uint64_t bytes CACHED;  /* bytes copied by all reads */
};
void read_cache_get_stats(struct read_cache *cache,
                          struct read_cache_stats *ret_stats);
