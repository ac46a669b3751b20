/* Cuts the contents into jobs of one frame. A window of them is read and
 * compressed concurrently, and the calling thread writes them in order. */
#include <errno.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/rpc/rpc_spread.h"
#include "common/terminal/path_print.h"
#include "common/thread/thread_pool.h"

#include "transfer/send/send_impl.h"

/* A job takes two round trips, so at 50 ms this allows 800 MiB/s, or 30,000
 * small files per second. Near the nodes, so much only costs memory. */
constexpr unsigned WINDOW_JOBS = 48;
constexpr uint64_t WINDOW_SIZE_MAX = UINT64_C(80) << 20;
constexpr uint64_t WINDOW_SIZE_NEAR = UINT64_C(32) << 20;

/* The window holds only what passes in this time. All its reads share the link,
 * so on a slow one they would otherwise time out together. */
constexpr unsigned WINDOW_MS = 2000;
constexpr uint64_t WINDOW_SIZE_FIRST = UINT64_C(8) << 20;

constexpr unsigned JOB_PARTS_MAX = 256;

/* Damage to a stored frame costs all of its files, however little it has of
 * each. Several files share one only up to this total size. */
constexpr uint64_t SHARING_SIZE_MAX = UINT64_C(4) << 20;

struct job {
    struct pool_job base;
    struct window *window; /* borrowed */
    struct send_part parts[JOB_PARTS_MAX];
    size_t n_parts;
    struct meter_amount amount;
    struct stream_position next;
    int64_t start_ms;
    uint64_t queued_size; /* of the window, when this job had joined it */
    sem_t done;           /* posted with the results below */
    struct stream_frame frame;
    size_t n_read; /* parts */
    int rc;
};

/* What has not been given to a job yet. */
struct cursor {
    struct stream_position position;
    size_t range;
    bool is_in_node; /* its properties have been */
};

struct window {
    struct sender *sender; /* borrowed */
    struct cursor cursor;
    struct job jobs[WINDOW_JOBS]; /* a ring */
    size_t n_started;
    size_t n_ended;
    uint64_t size;
    uint64_t limit; /* at this size, no further job starts */
    atomic_bool has_failed;
};

/* Get what remains of the cursor's range, or an empty one after the last. */
static bool peek_range(const struct sender *sender,
                       struct cursor *cursor,
                       struct send_range *ret_range)
{
    const struct send_inode *inode = &sender->inodes[cursor->position.node];

    for (; send_get_range(inode, cursor->range, ret_range); cursor->range++) {
        if (ret_range->end > cursor->position.offset) {
            ret_range->start = MAX(ret_range->start, cursor->position.offset);
            return true;
        }
    }
    return false;
}

/* Slices are aligned, so that they mostly consist of whole blocks. */
static bool take_part(const struct sender *sender,
                      struct cursor *cursor,
                      struct send_part *ret_part)
{
    struct send_range *range = &ret_part->range;
    uint32_t node = cursor->position.node;
    struct send_range rest;

    while (node < sender->n_inodes && (!sender->plan.nodes[node].has_contents ||
                                       sender->inodes[node].is_unreadable)) {
        *cursor = (struct cursor){ .position.node = ++node };
    }
    if (node == sender->n_inodes) {
        return false;
    }
    ret_part->node = node;
    ret_part->has_properties = !cursor->is_in_node;
    if (peek_range(sender, cursor, range) && !range->is_hole) {
        range->end = MIN(range->end, range->start + SEND_SLICE_SIZE -
                                         range->start % SEND_SLICE_SIZE);
    }
    cursor->position.offset = range->end;
    cursor->is_in_node = true;
    if (!peek_range(sender, cursor, &rest)) {
        *cursor = (struct cursor){ .position.node = node + 1 };
    }
    return true;
}

/* Returns false if nothing is left. */
static bool cut_job(struct window *window, struct job *job)
{
    struct cursor cursor = window->cursor;
    struct send_part part;
    size_t n_nodes = 0;
    uint64_t sharing_size = 0;

    job->n_parts = 0;
    job->amount = (struct meter_amount){ 0 };
    while (job->n_parts < JOB_PARTS_MAX &&
           take_part(window->sender, &cursor, &part)) {
        uint64_t size =
            part.range.is_hole ? 0 : part.range.end - part.range.start;

        if (job->n_parts == 0 || part.has_properties) {
            n_nodes++;
            sharing_size += window->sender->inodes[part.node].size;
        }
        if (n_nodes > INSPECT_QUERIES_MAX ||
            (n_nodes > 1 && sharing_size > SHARING_SIZE_MAX &&
             window->sender->config->is_stored) ||
            job->amount.size + size > SEND_SLICE_SIZE) {
            break;
        }
        job->parts[job->n_parts++] = part;
        job->amount.size += size;
        job->amount.n_files += part.has_properties;
        window->cursor = cursor;
        if (part.node == 0) {
            break; /* damage to a file must not cost the root's properties */
        }
    }
    job->next = window->cursor.position;
    return job->n_parts > 0;
}

static void run_job(struct pool_job *base)
{
    struct job *job = (struct job *)base;

    job->rc = job->window->has_failed
                  ? -ECANCELED
                  : send_frame(job->window->sender, job->parts, job->n_parts,
                               &job->frame, &job->n_read);
    (void)sem_post(&job->done);
}

/* Recurses up to STREAM_DEPTH_MAX times. */
static void print_path(const struct stream_plan *plan,
                       const struct stream_name *name)
{
    if (name->parent[STREAM_GOAL] != 0) {
        print_path(plan, stream_plan_name(plan, name->parent[STREAM_GOAL],
                                          STREAM_GOAL));
        (void)fputc('/', stderr);
    }
    path_print(name->text[STREAM_GOAL], stderr);
}

static int leave_out(struct sender *sender,
                     uint32_t node,
                     struct stream_frame *frame)
{
    const struct send_config *config = sender->config;
    struct errmsg why;

    errmsg_set(&why, "in %s@%s: %s (see gabion fsck)", config->path,
               config->snapshot->name, err_text(EIO));
    if (!S_ISREG(sender->plan.nodes[node].type)) {
        errmsg_set(sender->msg, "cannot read %s %s",
                   stream_plan_path(&sender->plan, node, STREAM_GOAL).text,
                   why.text);
        return -EIO;
    }
    if (config->progress != nullptr) {
        progress_clear(config->progress);
    }
    flockfile(stderr);
    (void)fputs("gabion: cannot read ", stderr);
    print_path(&sender->plan,
               stream_plan_name(&sender->plan, node, STREAM_GOAL));
    (void)fprintf(stderr, " %s\n", why.text);
    funlockfile(stderr);
    sender->inodes[node].is_unreadable = true;
    sender->n_unreadable++;
    stream_frame_add(
        frame, &(struct stream_record){ .kind = STREAM_LOST, .node = node });
    return config->note_unreadable != nullptr
               ? config->note_unreadable(config->sink.context,
                                         sender->inodes[node].ino, sender->msg)
               : 0;
}

/* Write the job's frame, and read what it lacks. After an I/O error that goes
 * part by part, to leave out only the damaged files. */
static int write_job(struct sender *sender, struct job *job)
{
    bool is_damaged =
        job->rc == -EIO || sender->inodes[job->parts[0].node].is_unreadable;
    uint32_t last = job->parts[job->n_parts - 1].node;
    size_t first = is_damaged ? 0 : job->n_read;
    int rc = is_damaged ? 0 : job->rc;

    if (is_damaged) {
        stream_frame_clear(&job->frame);
    }
    for (; rc == 0 && first < job->n_parts; first += job->n_read) {
        const struct send_part *part = &job->parts[first];

        job->n_read = 1;
        if (!sender->inodes[part->node].is_unreadable &&
            (rc = stream_writer_put(sender->writer, &job->frame, nullptr)) ==
                0) {
            rc = send_frame(sender, part, is_damaged ? 1 : job->n_parts - first,
                            &job->frame, &job->n_read);
            if (rc == -EIO && is_damaged) {
                rc = leave_out(sender, part->node, &job->frame);
            } else if (rc == -EIO) {
                is_damaged = true;
                job->n_read = 0;
                rc = 0;
            }
        }
    }
    if (sender->inodes[last].is_unreadable) {
        job->next = (struct stream_position){ last + 1, 0 };
    }
    return rc != 0 ? rc
                   : stream_writer_put(sender->writer, &job->frame, &job->next);
}

/* With a limit on the rate, this also keeps bursts to half a second's data. */
static void set_limit(struct window *window, uint64_t size)
{
    uint64_t rate = window->sender->config->bytes_per_s;

    size = MIN(size, rate != 0 ? rate / 2 : UINT64_MAX);
    window->limit =
        MIN(MAX(size, SEND_SLICE_SIZE),
            window->sender->is_near ? WINDOW_SIZE_NEAR : WINDOW_SIZE_MAX);
}

static int end_job(struct window *window, struct job *job)
{
    struct sender *sender = window->sender;
    int64_t took_ms;
    int rc;

    while (sem_wait(&job->done) != 0) {
    }
    took_ms = clock_mono_ms() - job->start_ms;
    set_limit(window, job->queued_size * WINDOW_MS / (uint64_t)MAX(took_ms, 1));
    rc = write_job(sender, job);
    window->size -= job->amount.size;
    meter_add(&sender->meter, job->amount);
    if (rc == 0 && sender->config->pace != nullptr) {
        sender->config->pace(sender->config->sink.context, &sender->meter);
    }
    return rc;
}

static int run_window(struct window *window, struct thread_pool *pool)
{
    int rc = 0;

    while (rc == 0) {
        struct job *job = &window->jobs[window->n_started % WINDOW_JOBS];

        if (window->n_started - window->n_ended < WINDOW_JOBS &&
            window->size < window->limit && cut_job(window, job)) {
            window->n_started++;
            window->size += job->amount.size;
            job->start_ms = clock_mono_ms();
            job->queued_size = window->size;
            thread_pool_submit(pool, &job->base);
            continue;
        }
        if (window->n_ended == window->n_started) {
            break;
        }
        rc = end_job(window, &window->jobs[window->n_ended++ % WINDOW_JOBS]);
    }
    window->has_failed = rc != 0;
    return rc;
}

int send_contents(struct sender *sender)
{
    struct window *window = calloc(1, sizeof *window);
    struct thread_pool *pool = nullptr;
    int rc;

    if (window == nullptr) {
        return -ENOMEM;
    }
    window->sender = sender;
    set_limit(window, WINDOW_SIZE_FIRST);
    if (!sender->is_near && sender->plan.data_size > WINDOW_SIZE_MAX) {
        rpc_client_spread_data(bulk_rpc(sender->config->client));
    }
    window->cursor.position = sender->start;
    window->cursor.is_in_node =
        sender->config->mark != nullptr && sender->start.offset > 0;
    for (size_t i = 0; i < WINDOW_JOBS; i++) {
        window->jobs[i].base.run = run_job;
        window->jobs[i].window = window;
        (void)sem_init(&window->jobs[i].done, 0, 0);
    }
    rc = thread_pool_new_shared("send", WINDOW_JOBS, &pool);
    if (rc == 0) {
        rc = run_window(window, pool);
    }
    thread_pool_free(pool);
    for (size_t i = 0; i < WINDOW_JOBS; i++) {
        stream_frame_clear(&window->jobs[i].frame);
        (void)sem_destroy(&window->jobs[i].done);
    }
    free(window);
    return rc;
}
