/* Directories and files that are larger than the model can afford. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/features/manifest.h"
#include "tests/sim/cluster/run/report.h"

/* -------------------------------------------------------------- directories */

/* The names are numbers. Those from `first` to `end` exist. */
struct names {
    int first;
    int end;
};

/* Each name that exists throughout is listed exactly once. The first one may be
 * on its way out, and that at `end` on its way in. */
static void check_listing(struct episode *episode, const struct names *names)
{
    struct mount *gateway =
        rng_one_in(&episode->rng, 3) ? episode_gateway(episode) : nullptr;
    const struct names before = *names;
    struct sys_entry *entries = nullptr;
    int n = gateway != nullptr
                ? MUST(episode, gateway_list(gateway, episode->path, &entries))
                : MUST(episode, sys_list(episode->users[1].program,
                                         episode->path, &entries));
    long next = names->first + 1;

    for (int i = 0; i < n; i++) {
        long number = strtol(entries[i].name, nullptr, 10);
        bool is_lasting = number > names->first && number < before.end;

        episode_claim(episode,
                      is_lasting
                          ? number == next++
                          : number >= before.first && number <= names->end,
                      "wrong name", "%ld", number);
    }
    episode_claim(episode, next >= before.end, "name is missing", "%ld", next);
    free(entries);
}

static void add_name(struct episode *episode, struct names *names)
{
    MUST(episode,
         sys_mknod(episode_writer(episode, 0),
                   episode_path(episode, "%05d", names->end), S_IFREG | 0644));
    names->end++;
}

static void use_directory(struct episode *episode, unsigned user, void *context)
{
    struct names *names = context;

    for (unsigned i = 0; i < 20 && user == 0; i++) {
        add_name(episode, names);
        MUST(episode, sys_unlink(episode_writer(episode, 0),
                                 episode_path(episode, "%05d", names->first)));
        names->first++;
        thread_sleep(rng_scale(&episode->rng, MICROSECOND, 50 * MILLISECOND));
    }
    for (unsigned i = 0; i < 3 && user == 1; i++) {
        struct stat stat;

        check_listing(episode, names);
        MUST(episode,
             sys_stat(episode->users[1].program,
                      episode_path(episode, "%05d", names->end - 1), &stat));
    }
}

/* Without leases, each name is a round of Raft. */
static void run_directory(struct episode *episode)
{
    int64_t n = rng_scale(&episode->rng, 30,
                          episode->users[0].mount->options.leases ? 1200 : 60);
    struct names names = { 0, 0 };

    while (names.end < n) {
        add_name(episode, &names);
    }
    episode_share(episode, use_directory, &names);
    episode_sync(episode);
    check_listing(episode, &names);
}

/* ------------------------------------------------------------------ streams */

struct stream {
    const char *path;
    uint8_t *bytes; /* owned */
    size_t size;
    size_t step;
    unsigned n_writers; /* who take the steps in turn */
};

static void write_stream(struct episode *episode, unsigned user, void *context)
{
    const struct stream *stream = context;
    struct program *program = episode_writer(episode, user);
    int fd = MUST(episode,
                  sys_open(program, stream->path, O_WRONLY | O_CREAT, 0644));

    for (size_t at = user * stream->step; at < stream->size;
         at += stream->n_writers * stream->step) {
        MUST(episode, write_whole(program, fd, stream->bytes + at,
                                  MIN(stream->step, stream->size - at), at));
    }
    MUST(episode, sys_fsync(program, fd));
    MUST(episode, sys_close(program, fd));
}

/* Random writes leave extents that read-ahead fetches in batches. */
static void scatter_stream(struct episode *episode, struct stream *stream)
{
    struct program *program = episode_writer(episode, 0);
    int fd = MUST(episode, sys_open(program, stream->path, O_WRONLY, 0));
    size_t size = (size_t)rng_scale(&episode->rng, 1000, 20000);

    for (int64_t n = rng_scale(&episode->rng, 30, 200); n > 0; n--) {
        size_t at = rng_below(&episode->rng, stream->size - size);

        (void)memfrob(stream->bytes + at, size);
        MUST(episode, write_whole(program, fd, stream->bytes + at, size, at));
    }
    MUST(episode, sys_fsync(program, fd));
    MUST(episode, sys_close(program, fd));
}

static void read_stream(struct episode *episode, unsigned user, void *context)
{
    const struct stream *stream = context;
    struct program *program = episode->users[user].program;
    int flags = rng_one_in(&episode->rng, 2) ? O_DIRECT : 0;
    int fd = MUST(episode, sys_open(program, stream->path, flags, 0));
    uint8_t *bytes = sim_alloc(stream->step);

    for (size_t at = 0; at < stream->size; at += stream->step) {
        size_t size = MIN(stream->step, stream->size - at);

        EXPECT(episode, sys_pread(program, fd, bytes, stream->step, at),
               (int)size);
        episode_claim(episode, memcmp(bytes, stream->bytes + at, size) == 0,
                      "wrong data", "at %zu", at);
    }
    MUST(episode, sys_close(program, fd));
    free(bytes);
}

/* The copy is in another directory, and so perhaps in another shard. */
static void replace_by_copy(struct episode *episode, struct stream *stream)
{
    struct program *program = episode_writer(episode, 1);
    const char *copy = episode_path(episode, "other/copy");
    int from = MUST(episode, sys_open(program, stream->path, O_RDONLY, 0));
    int to;

    MUST(episode, sys_mkdir(program, episode_path(episode, "other"), 0755));
    to = MUST(episode, sys_open(program, copy, O_WRONLY | O_CREAT, 0644));
    for (size_t at = 0; at < stream->size && !episode->is_abandoned;) {
        int n = MUST(episode, sys_copy_range(program, from, at, to, at,
                                             stream->size - at));

        episode_claim(episode, n > 0, "copy ends early", "at %zu", at);
        at += n;
    }
    MUST(episode, sys_fsync(program, to));
    MUST(episode, sys_close(program, to));
    MUST(episode, sys_close(program, from));
    MUST(episode, sys_unlink(program, stream->path));
    stream->path = copy;
}

static void run_stream(struct episode *episode)
{
    struct stream stream = { .path = episode_path(episode, "file"),
                             .n_writers = 1 };
    int64_t size_max = choose_scale("features.stream_mib", 1, 16) << 20;

    stream.size = (size_t)rng_scale(&episode->rng, size_max / 4, size_max);
    stream.step = stream.size / (size_t)rng_scale(&episode->rng, 4, 200);
    stream.bytes = episode_bytes(episode, stream.size);
    if (rng_one_in(&episode->rng, 2)) {
        write_stream(episode, 0, &stream);
    } else {
        stream.n_writers = EPISODE_USERS;
        episode_share(episode, write_stream, &stream);
    }
    if (rng_one_in(&episode->rng, 2)) {
        scatter_stream(episode, &stream);
    }
    if (rng_one_in(&episode->rng, 2)) {
        replace_by_copy(episode, &stream);
    }
    episode_sync(episode);
    episode_share(episode, read_stream, &stream);
    MUST(episode, sys_unlink(episode_writer(episode, 0), stream.path));
    free(stream.bytes);
}

const struct feature feature_directory = { "directory", 12, run_directory,
                                           nullptr };
const struct feature feature_stream = { "stream", 15, run_stream, nullptr };
