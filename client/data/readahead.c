#include "client/data/readahead.h"

#include <string.h>
#include <sys/param.h>

constexpr uint64_t WINDOW_MIN = (uint64_t)1 << 20;

/* Maximum distance between a big read and the end of its stream. */
constexpr uint64_t STRAY_MAX = (uint64_t)2 << 20;

/* Number of consecutive small reads that make a sequential stream. */
constexpr unsigned RUN_MIN = 3;

/* A stream that has read this many windows wastes little when it ends. */
constexpr unsigned PROVEN_WINDOWS = 4;

static bool belongs(const struct readahead_stream *stream,
                    uint64_t offset,
                    size_t length)
{
    if (offset == stream->next) {
        return stream->next != 0;
    }
    if (length < READAHEAD_BIG && stream->window == 0) {
        return false;
    }
    return stream->next != 0 && offset + STRAY_MAX >= stream->next &&
           offset <= stream->next + STRAY_MAX;
}

/* Move the stream to the front. */
static struct readahead_stream *use_stream(struct readahead *readahead,
                                           size_t index)
{
    struct readahead_stream stream = readahead->streams[index];

    memmove(&readahead->streams[1], &readahead->streams[0],
            index * sizeof stream);
    readahead->streams[0] = stream;
    return &readahead->streams[0];
}

/* The stream that the read belongs to. A new stream replaces the least recently
 * used one. */
static struct readahead_stream *find_stream(struct readahead *readahead,
                                            uint64_t offset,
                                            size_t length)
{
    struct readahead_stream *stream;

    for (size_t i = 0; i < READAHEAD_STREAMS; i++) {
        if (belongs(&readahead->streams[i], offset, length)) {
            stream = use_stream(readahead, i);
            stream->run++;
            return stream;
        }
    }
    stream = use_stream(readahead, READAHEAD_STREAMS - 1);
    memset(stream, 0, sizeof *stream);
    return stream;
}

void readahead_record(struct readahead *readahead,
                      uint64_t offset,
                      size_t length,
                      uint64_t window_max,
                      struct readahead_advice *ret_advice)
{
    struct readahead_stream *stream = find_stream(readahead, offset, length);
    uint64_t end = offset + length;
    /* A big read at the start of a file is assumed to be sequential. */
    bool is_sequential = length >= READAHEAD_BIG
                             ? stream->run >= 1 || offset == 0
                             : stream->run >= RUN_MIN;

    memset(ret_advice, 0, sizeof *ret_advice);
    stream->next = MAX(stream->next, end);
    stream->size += length;
    if (!is_sequential) {
        return;
    }
    ret_advice->is_sequential = true;
    stream->window = stream->window == 0 ? WINDOW_MIN : stream->window;
    stream->ahead = MAX(stream->ahead, stream->next);
    /* In big steps: half a window at a time. */
    if (stream->ahead - stream->next > stream->window / 2 + stream->holes) {
        return;
    }
    ret_advice->is_guess = stream->size < PROVEN_WINDOWS * stream->window;
    ret_advice->ahead_from = stream->ahead;
    ret_advice->ahead_to =
        MAX(stream->next + stream->window, stream->ahead + stream->window / 2);
    stream->holes = 0;
    stream->ahead = ret_advice->ahead_to;
    stream->window = MIN(2 * stream->window, window_max);
}

void readahead_extend(struct readahead *readahead,
                      const struct readahead_advice *advice,
                      uint64_t hole_size)
{
    for (size_t i = 0; hole_size > 0 && i < READAHEAD_STREAMS; i++) {
        struct readahead_stream *stream = &readahead->streams[i];

        if (stream->ahead == advice->ahead_to) {
            stream->ahead += hole_size;
            stream->holes = hole_size;
            return;
        }
    }
}
