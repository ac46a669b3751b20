/* Programs that remove data once they have copied it, while a fault begins at a
 * random call. After calls that have all succeeded, data that was durable
 * before must exist under some name. Each seed is one run; MOUNT_TOOLS_FIRST
 * and MOUNT_TOOLS_SEEDS choose them. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/meta/apply/apply_internal.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/pair_sim.h"
#include "tests/sim/mount/space_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/file/file_impl.h"
#include "client/fs/client.h"
#include "client/meta/session_impl.h"

constexpr unsigned N_JOBS = 6;
constexpr int THEIRS = 'x'; /* the tag of what the other mount writes */
constexpr unsigned THEIR_SIZE = 77;

enum tool {
    GZIP,
    LINK_AND_REMOVE,
    SED,
    BACK_UP_AND_EDIT,
    MOVE_IN,
    DELIVER,
    N_TOOLS
};

enum fault {
    ALL_FULL,
    SOME_FULL,
    METADATA_FULL,
    ANY_OP_REFUSED,
    COMMITS_REFUSED,
    NODES_DOWN,
    PAUSED,
    N_FAULTS
};

/* A bug that breaks one invariant of docs/design/write-back.md. */
enum plant {
    PLANT_W1,
    PLANT_W2,
    PLANT_W3,
    PLANT_W4,
    PLANT_NONE
};

/* One run of a tool. */
struct job {
    enum tool tool;
    char tag; /* of its data */
    bool has_succeeded;
    size_t size;
    char source[16];
    char target[16];
    const char *theirs; /* the name that the other mount has written, or NULL */
};

static enum plant plant = PLANT_NONE;
static enum fault fault;
static int64_t calls_left; /* until the fault begins */
static struct job jobs[N_JOBS];
static const char *violation;

/* ------------------------------------------------------------- planted bugs */

typeof(file_promise_locked) __real_file_promise_locked,
    __wrap_file_promise_locked;
typeof(session_op_refused_locked) __real_session_op_refused_locked,
    __wrap_session_op_refused_locked;
typeof(apply_check_late_removal) __real_apply_check_late_removal,
    __wrap_apply_check_late_removal;
typeof(log_outage_check_stall) __real_log_outage_check_stall,
    __wrap_log_outage_check_stall;

bool __wrap_file_promise_locked(struct file *file)
{
    return plant == PLANT_W1 || __real_file_promise_locked(file);
}

void __wrap_session_op_refused_locked(struct session *session,
                                      const struct deferred *deferred,
                                      int rc)
{
    if (plant != PLANT_W2) {
        __real_session_op_refused_locked(session, deferred, rc);
    }
}

int __wrap_apply_check_late_removal(struct apply *apply,
                                    const struct meta_inode *inode)
{
    return plant == PLANT_W3 ? 0
                             : __real_apply_check_late_removal(apply, inode);
}

bool __wrap_log_outage_check_stall(struct log_outage *outage,
                                   struct objio *objio,
                                   int64_t since_ms)
{
    return plant != PLANT_W4 &&
           __real_log_outage_check_stall(outage, objio, since_ms);
}

/* -------------------------------------------------------------------- tools */

static void begin_fault(void)
{
    static const enum space_sim_state spaces[N_FAULTS] = {
        [ALL_FULL] = SPACE_SIM_FULL,
        [METADATA_FULL] = SPACE_SIM_FULL,
        [ANY_OP_REFUSED] = SPACE_SIM_ERRATIC,
        [COMMITS_REFUSED] = SPACE_SIM_NO_COMMITS
    };
    static const uint32_t n_nodes[N_FAULTS] = {
        [ALL_FULL] = FAKE_FILE_NODES, [SOME_FULL] = 2, [NODES_DOWN] = 2
    };

    space_sim_set(spaces[fault]);
    pair_set_nodes(n_nodes[fault],
                   fault == NODES_DOWN ? FAKE_GONE : FAKE_NOSPC);
    pair_set_paused(fault == PAUSED);
}

/* Follows each call of a tool. Returns whether the call has succeeded. */
static bool step(int rc)
{
    if (calls_left-- == 0) {
        begin_fault();
    }
    if (thread_sim_random(8) == 0) {
        thread_sim_sleep_ms((int64_t)thread_sim_random(4000));
    }
    return rc == 0;
}

static bool link_and_remove(const struct job *job)
{
    return step(mount_sim_link(writer, job->source, job->target)) &&
           step(mount_sim_remove(writer, job->source, false));
}

static bool run_tool(const struct job *job)
{
    if (job->tool == LINK_AND_REMOVE) {
        return link_and_remove(job);
    }
    if (!step(pair_put(writer, job->tool == DELIVER ? job->source : job->target,
                       job->tag, job->size))) {
        return false;
    }
    switch (job->tool) {
    case GZIP:
        return step(mount_sim_remove(writer, job->source, false));
    case SED:
        return step(mount_sim_rename(writer, job->target, job->source));
    case BACK_UP_AND_EDIT:
        return step(pair_overwrite(writer, job->source, 'e', job->size));
    case DELIVER:
        return link_and_remove(job);
    default:
        return true;
    }
}

static void *run_jobs(void *context)
{
    (void)step(0);
    for (size_t i = 0; i < N_JOBS; i++) {
        jobs[i].has_succeeded = run_tool(&jobs[i]);
    }
    return context;
}

/* Whether the data comes from elsewhere, where it is deleted after a success.
 */
static bool is_import(const struct job *job)
{
    return job->tool == MOVE_IN || job->tool == DELIVER;
}

static void prepare_job(struct job *job, unsigned index, uint32_t n_shards)
{
    static const size_t sizes[] = { 300, 16000, 40000, 300000, 1200000 };
    static const char *const directories[] = { "", "far/" };

    *job = (struct job){ .tag = (char)('0' + index) };
    job->tool = (enum tool)thread_sim_random(N_TOOLS);
    job->size = sizes[thread_sim_random(n_shards == 1 ? 5 : 2)];
    (void)snprintf(job->source, sizeof job->source, "%ss%u",
                   directories[thread_sim_random(2)], index);
    (void)snprintf(job->target, sizeof job->target, "%st%u",
                   directories[thread_sim_random(2)], index);
    if (!is_import(job)) {
        ck_assert_int_eq(pair_put(writer, job->source, job->tag, job->size), 0);
    }
}

/* ------------------------------------------------------------------- checks */

/* The other mount uses a name of a job whose calls have all returned. */
static void interfere(struct job *job)
{
    const char *name = thread_sim_random(2) == 0 ? job->source : job->target;
    char path[32];

    (void)snprintf(path, sizeof path, "/d/%s", name);
    if (job->has_succeeded && !is_import(job) &&
        (name == job->source ? pair_overwrite : pair_put)(other, path, THEIRS,
                                                          THEIR_SIZE) == 0) {
        job->theirs = name;
    }
}

static void check_job(const struct job *job)
{
    /* A shard that breaks its grant can lose what was never durable in the
     * cluster. */
    bool must_exist = is_import(job)
                          ? job->has_succeeded && fault != ANY_OP_REFUSED &&
                                fault != COMMITS_REFUSED
                          : job->theirs != job->source;

    if (must_exist && !pair_has(job->source, job->tag, job->size) &&
        !pair_has(job->target, job->tag, job->size) &&
        !pair_has_conflict(job->target, job->tag, job->size)) {
        violation = "durable data is lost";
    }
    if (job->theirs != nullptr && !pair_has(job->theirs, THEIRS, THEIR_SIZE)) {
        violation = "a later write of the other mount is lost";
    }
}

static void check_jobs(void)
{
    for (size_t i = 0; i < N_JOBS && violation == nullptr; i++) {
        check_job(&jobs[i]);
        if (violation != nullptr) {
            (void)fprintf(stderr, "fault %d, tool %d, %s to %s, %zu bytes\n",
                          fault, jobs[i].tool, jobs[i].source, jobs[i].target,
                          jobs[i].size);
        }
    }
}

/* The clock is simulated. */
static void check_reader(void)
{
    int64_t start_ms = clock_mono_ms();

    if (!pair_has("old", 'o', 1) || clock_mono_ms() - start_ms > 10000) {
        violation = "a reader waits for another mount's write";
    }
}

static void outlast_pause(void)
{
    pair_wait_s(20);
    pair_refuse_objects();
    for (size_t i = 0; i < N_JOBS; i++) {
        if (thread_sim_random(3) == 0) {
            interfere(&jobs[i]);
        }
    }
    pair_set_paused(false);
}

/* Sets `violation`. The writer may crash at any time, so the data must also
 * exist while the fault lasts. */
static void run_seed(uint64_t seed)
{
    uint32_t n_shards = seed / N_FAULTS % 3 == 0 ? 3 : 1;
    pthread_t program;

    violation = nullptr;
    fault = (enum fault)(seed % N_FAULTS);
    pair_begin(seed, n_shards);
    ck_assert_int_eq(pair_put(writer, "old", 'o', 1), 0);
    for (unsigned i = 0; i < N_JOBS; i++) {
        prepare_job(&jobs[i], i, n_shards);
    }
    ck_assert_int_eq(pair_sync(), 0);
    calls_left = (int64_t)thread_sim_random(N_JOBS + 1);
    ck_assert_int_eq(pthread_create(&program, nullptr, run_jobs, nullptr), 0);
    while (calls_left >= 0) {
        thread_sim_sleep_ms(1 + (int64_t)thread_sim_random(3000));
    }
    (fault == PAUSED ? outlast_pause : check_reader)();
    ck_assert_int_eq(pthread_join(program, nullptr), 0);
    if (fault == PAUSED) {
        (void)pair_sync();
    }
    check_jobs();
    pair_refuse_objects();
    space_sim_set(SPACE_SIM_AMPLE);
    pair_set_nodes(FAKE_FILE_NODES, FAKE_OK);
    pair_wait_s(3);
    (void)pair_sync(); /* it reports the changes that were refused */
    check_jobs();
    pair_end();
}

static uint64_t number_from(const char *name, uint64_t usual)
{
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread. */
    const char *text = getenv(name);

    return text != nullptr ? strtoull(text, nullptr, 10) : usual;
}

START_TEST(no_tool_loses_durable_data)
{
    uint64_t seed = number_from("MOUNT_TOOLS_FIRST", 1) + (uint64_t)_i;

    plant = PLANT_NONE;
    run_seed(seed);
    ck_assert_msg(violation == nullptr, "seed %" PRIu64 ": %s", seed,
                  violation);
}
END_TEST

START_TEST(a_planted_bug_is_found)
{
    static const enum fault faults[] = { ALL_FULL, ANY_OP_REFUSED, PAUSED,
                                         NODES_DOWN };

    plant = (enum plant)_i;
    violation = nullptr;
    for (uint64_t i = 0; i < 400 && violation == nullptr; i++) {
        run_seed(i * N_FAULTS + faults[plant]);
    }
    ck_assert_ptr_nonnull(violation);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_tools");
    TCase *seeds = tcase_create("seeds");
    TCase *plants = tcase_create("plants");

    tcase_add_loop_test(seeds, no_tool_loses_durable_data, 0,
                        (int)number_from("MOUNT_TOOLS_SEEDS", 63));
    tcase_add_loop_test(plants, a_planted_bug_is_found, 0, PLANT_NONE);
    tcase_set_timeout(seeds, 120);
    tcase_set_timeout(plants, 300);
    suite_add_tcase(suite, seeds);
    suite_add_tcase(suite, plants);
    return run_suite(suite);
}
