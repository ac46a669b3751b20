/* Explores every order of events on a server with two disks, with the real
 * takeover_next() and a model of what its steps do to the disks.
 *
 * The search is breadth-first, and ends when no event leads to a new state. The
 * states are finite, although takeovers are not limited, because of two
 * reductions. Writes are not counted: a disk only records whether it has some
 * that the other lacks. Histories are renamed so that only their prefix
 * relations are left. A failure prints a shortest sequence of events.
 *
 * A change of a history or a marker is visible before it is durable. If the
 * server is killed in between, a power cut can undo it at any later time, until
 * that directory is synced. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "common/mix64.h"
#include "ctl/server/takeover.h"
#include "tests/run_suite.h"

constexpr unsigned N_DISKS = 2;
constexpr unsigned HISTORY_SIZE = 12;
constexpr unsigned N_HISTORIES = 3 + 3 * N_DISKS;
constexpr size_t STATES_MAX = (size_t)1 << 20;
constexpr size_t N_BUCKETS = 2 * STATES_MAX;

enum replica {
    REPLICA_NONE,
    REPLICA_PAIRED, /* a commit needs both disks */
    REPLICA_SOLE,
};

/* The top directory of a disk. A line of a history is one letter. */
struct files {
    char history[HISTORY_SIZE];
    bool has_marker;
};

struct disk {
    struct files visible, durable;
    uint8_t replica;
    bool is_mounted;
    bool has_own_writes; /* acknowledged ones that the other disk lacks */

    /* What the server has in memory. */
    uint8_t presence;
    struct files read;
    uint8_t done[sizeof(unsigned)]; /* bytes, so that there is no padding */
};

struct world {
    struct disk disks[N_DISKS];
    char memory[HISTORY_SIZE], durable_memory[HISTORY_SIZE];
    char newest[HISTORY_SIZE];
    bool is_running, is_starting, is_admitting;
};

struct state {
    struct world world;
    uint32_t parent;
    uint8_t move; /* from the parent: N_DISKS * event + disk */
    bool can_heal;
};

/* Whether the machine may lose its copy of the history. The disks can then
 * diverge, but still must not run together or overwrite each other. */
static bool is_forgetful;

static const char *violation;
static unsigned actions_seen;

static void require(bool is_true, const char *rule)
{
    violation = is_true || violation != nullptr ? violation : rule;
}

static struct disk *other_of(struct world *world, const struct disk *disk)
{
    return &world->disks[disk == world->disks];
}

static bool is_idle(const struct world *world)
{
    return world->is_running && !world->is_admitting;
}

/* The server notices only later that a node is back. */
static bool node_runs(const struct disk *disk)
{
    return disk->is_mounted && (disk->presence == TAKEOVER_RUNNING ||
                                disk->presence == TAKEOVER_SUSPECT);
}

/* --------------------------------------------------------------- the server */

static void set_presence(struct disk *disk, enum takeover_presence presence)
{
    disk->presence = (uint8_t)presence;
    memset(disk->done, 0, sizeof disk->done);
    if (presence == TAKEOVER_ABSENT) {
        memset(&disk->read, 0, sizeof disk->read);
    }
}

static void arrive(struct world *world, struct disk *disk)
{
    set_presence(disk, TAKEOVER_ARRIVING);
    disk->read = disk->visible;
    world->is_admitting = true;
}

static bool kill_server(struct world *world, struct disk *)
{
    for (size_t i = 0; i < N_DISKS; i++) {
        set_presence(&world->disks[i], TAKEOVER_ABSENT);
    }
    memset(world->newest, 0, HISTORY_SIZE);
    world->is_running = world->is_starting = world->is_admitting = false;
    return true;
}

static bool start_server(struct world *world, struct disk *)
{
    if (world->is_running) {
        return false;
    }
    memcpy(world->newest, world->memory, HISTORY_SIZE);
    world->is_running = world->is_starting = world->is_admitting = true;
    for (size_t i = 0; i < N_DISKS; i++) {
        if (world->disks[i].is_mounted) {
            arrive(world, &world->disks[i]);
        }
    }
    return true;
}

static bool attach(struct world *world, struct disk *disk)
{
    if (!is_idle(world) || !disk->is_mounted ||
        disk->presence != TAKEOVER_ABSENT) {
        return false;
    }
    arrive(world, disk);
    return true;
}

/* A node ends or comes back, or a probe finds that its disk has failed. */
static bool follow_node(struct world *world, struct disk *disk)
{
    if (!is_idle(world) || disk->presence == TAKEOVER_ABSENT) {
        return false;
    }
    set_presence(disk, disk->presence == TAKEOVER_RUNNING ? TAKEOVER_SUSPECT
                       : disk->is_mounted                 ? TAKEOVER_RUNNING
                                                          : TAKEOVER_ABSENT);
    return true;
}

/* The server then writes its record, which syncs the machine's directory. */
static void end_admission(struct world *world, bool is_admitted)
{
    bool has_node = false;

    for (size_t i = 0; i < N_DISKS; i++) {
        struct disk *disk = &world->disks[i];

        if (disk->presence == TAKEOVER_ARRIVING) {
            set_presence(disk,
                         is_admitted ? TAKEOVER_RUNNING : TAKEOVER_ABSENT);
        }
        has_node |= disk->presence == TAKEOVER_RUNNING;
    }
    if (has_node) {
        memcpy(world->durable_memory, world->memory, HISTORY_SIZE);
    } else if (world->is_starting) {
        (void)kill_server(world, nullptr);
    }
    world->is_starting = world->is_admitting = false;
}

/* ---------------------------------------------------------------- its steps */

enum outcome {
    STEP_SUCCEEDS,
    STEP_FAILS,
    STEP_FAILS_TO_SYNC,
    STEP_IS_KILLED_BEFORE_SYNC,
};

static struct takeover_step next_step(const struct world *world)
{
    struct takeover_disk list[N_DISKS];

    for (size_t i = 0; i < N_DISKS; i++) {
        const struct disk *disk = &world->disks[i];

        list[i] = (struct takeover_disk){ .presence = disk->presence,
                                          .history = disk->read.history,
                                          .has_marker = disk->read.has_marker };
        memcpy(&list[i].done, disk->done, sizeof disk->done);
    }
    return takeover_next(
        &(struct takeover_view){ world->newest, list, N_DISKS });
}

static void note_done(struct disk *disk, enum takeover_action action)
{
    unsigned done;

    memcpy(&done, disk->done, sizeof done);
    done |= 1u << action;
    memcpy(disk->done, &done, sizeof done);
}

/* The server continues if it cannot write the machine's copy. */
static void remember(struct world *world,
                     const struct disk *disk,
                     enum outcome outcome)
{
    require(strncmp(disk->read.history, world->newest, strlen(world->newest)) ==
                0,
            "the newest history shrinks");
    memcpy(world->newest, disk->read.history, HISTORY_SIZE);
    if (outcome != STEP_FAILS) {
        memcpy(world->memory, world->newest, HISTORY_SIZE);
    }
    if (outcome == STEP_SUCCEEDS) {
        memcpy(world->durable_memory, world->newest, HISTORY_SIZE);
    }
}

/* Returns whether the step ends with a sync of the disk's top directory. */
static bool change_disk(const struct world *world,
                        struct disk *disk,
                        enum takeover_action action)
{
    switch (action) {
    case TAKEOVER_RECOVER:
        require(is_forgetful || disk->replica != REPLICA_NONE,
                "an empty disk takes over");
        disk->replica =
            disk->replica != REPLICA_NONE ? REPLICA_SOLE : REPLICA_NONE;
        return false;
    case TAKEOVER_RETIRE:
        require(!disk->has_own_writes, "acknowledged writes are dropped");
        disk->replica = REPLICA_NONE;
        return false;
    case TAKEOVER_APPEND:
        disk->read.history[strlen(disk->read.history)] = '+';
        break;
    case TAKEOVER_COPY:
        memcpy(disk->read.history, world->newest, HISTORY_SIZE);
        break;
    case TAKEOVER_UNMARK:
        disk->read.has_marker = false;
        break;
    default:
        break;
    }
    disk->visible = disk->read;
    return true;
}

static bool step(struct world *world, enum outcome outcome)
{
    struct takeover_step next;
    struct disk *disk;

    if (!world->is_admitting) {
        return false;
    }
    next = next_step(world);
    disk = &world->disks[next.disk_index];
    actions_seen |= 1u << next.action;
    if (next.action == TAKEOVER_ADMIT || next.action == TAKEOVER_CONFLICT) {
        end_admission(world, next.action == TAKEOVER_ADMIT);
        return true;
    }
    note_done(disk, next.action);
    if (next.action == TAKEOVER_REMEMBER) {
        if (!is_forgetful &&
            (outcome == STEP_FAILS || outcome == STEP_FAILS_TO_SYNC)) {
            return false;
        }
        remember(world, disk, outcome);
    } else {
        bool fails = next.action == TAKEOVER_RELEASE ||
                     next.action == TAKEOVER_REFUSE || !disk->is_mounted ||
                     outcome == STEP_FAILS;

        if (!fails && change_disk(world, disk, next.action) &&
            outcome == STEP_SUCCEEDS) {
            disk->durable = disk->visible;
        }
        if (fails || outcome == STEP_FAILS_TO_SYNC) {
            set_presence(disk, TAKEOVER_ABSENT);
        }
    }
    return outcome != STEP_IS_KILLED_BEFORE_SYNC || kill_server(world, nullptr);
}

static bool step_succeeds(struct world *world, struct disk *)
{
    return step(world, STEP_SUCCEEDS);
}

static bool step_fails(struct world *world, struct disk *)
{
    return step(world, STEP_FAILS);
}

static bool step_fails_to_sync(struct world *world, struct disk *)
{
    return step(world, STEP_FAILS_TO_SYNC);
}

static bool step_is_killed(struct world *world, struct disk *)
{
    return step(world, STEP_IS_KILLED_BEFORE_SYNC);
}

/* ------------------------------------------------------------ its commands */

/* The start of `gabion disk detach` or `replace` of the other disk, which may
 * still work. recover_check_lossless() refuses a disk without replicas. */
static bool mark(struct world *world, struct disk *disk)
{
    if (!is_idle(world) || disk->presence != TAKEOVER_RUNNING ||
        !disk->is_mounted || disk->replica == REPLICA_NONE) {
        return false;
    }
    set_presence(other_of(world, disk), TAKEOVER_ABSENT);
    disk->visible.has_marker = true;
    arrive(world, disk);
    return true;
}

static bool decide(struct world *world, struct disk *disk)
{
    if (!mark(world, disk)) {
        return false;
    }
    disk->durable = disk->visible;
    return true;
}

static bool decide_and_die(struct world *world, struct disk *disk)
{
    return mark(world, disk) && kill_server(world, nullptr);
}

/* The end of `gabion disk replace`: an empty disk gets the node. */
static bool replace(struct world *world, struct disk *disk)
{
    const struct disk *other = other_of(world, disk);

    if (!is_idle(world) || disk->presence != TAKEOVER_ABSENT ||
        other->presence != TAKEOVER_RUNNING || other->replica != REPLICA_SOLE) {
        return false;
    }
    require(is_forgetful || !disk->has_own_writes,
            "the only disk with some writes is replaced");
    *disk = (struct disk){ .is_mounted = true };
    arrive(world, disk);
    return true;
}

/* ---------------------------------------------------------------- the nodes */

/* A write to paired replicas changes nothing in this model. */
static bool write_alone(struct world *, struct disk *disk)
{
    if (!node_runs(disk) || disk->replica != REPLICA_SOLE) {
        return false;
    }
    disk->has_own_writes = true;
    return true;
}

static bool join(struct world *world, struct disk *disk)
{
    struct disk *other = other_of(world, disk);

    if (!node_runs(disk) || !node_runs(other) ||
        disk->replica != REPLICA_NONE || other->replica != REPLICA_SOLE) {
        return false;
    }
    disk->replica = other->replica = REPLICA_PAIRED;
    other->has_own_writes = false;
    return true;
}

/* ------------------------------------------------------------- the hardware */

static bool vanish(struct world *, struct disk *disk)
{
    disk->is_mounted = false;
    disk->visible = disk->durable;
    return true;
}

/* The server's lock keeps a failed filesystem from being mounted again. */
static bool come_back(struct world *, struct disk *disk)
{
    disk->is_mounted |=
        disk->presence == TAKEOVER_ABSENT || disk->presence == TAKEOVER_SUSPECT;
    return true;
}

static bool write_back(struct world *, struct disk *disk)
{
    disk->durable = disk->visible;
    return true;
}

static bool cut_power(struct world *world, struct disk *unused)
{
    for (size_t i = 0; i < N_DISKS; i++) {
        world->disks[i].visible = world->disks[i].durable;
    }
    memcpy(world->memory, world->durable_memory, HISTORY_SIZE);
    return kill_server(world, unused);
}

/* Damage to raft.db, while the other disk is a complete copy and no takeover is
 * pending. */
static bool lose_metadata(struct world *world, struct disk *disk)
{
    for (size_t i = 0; i < N_DISKS; i++) {
        if (world->disks[i].replica != REPLICA_PAIRED ||
            world->disks[i].visible.has_marker ||
            world->disks[i].durable.has_marker) {
            return false;
        }
    }
    disk->replica = REPLICA_NONE;
    other_of(world, disk)->has_own_writes = true;
    return true;
}

static bool change_machine(struct world *world, struct disk *unused)
{
    memset(world->durable_memory, 0, HISTORY_SIZE);
    return is_forgetful && cut_power(world, unused);
}

/* --------------------------------------------------------------- the search */

/* `happen` returns false if the event is impossible in that state. */
static const struct {
    const char *name;
    bool (*happen)(struct world *world, struct disk *disk);
    bool has_disk;
    bool is_remedy; /* the owner can cause it, or wait for it */
} events[] = {
    { "start", start_server, false, true },
    { "kill", kill_server, false, true },
    { "step", step_succeeds, false, true },
    { "attach", attach, true, true },
    { "follow", follow_node, true, true },
    { "decide", decide, true, true },
    { "replace", replace, true, true },
    { "join", join, true, true },
    { "vanish", vanish, true, true },
    { "return", come_back, true, true },
    { "write", write_alone, true, false },
    { "step-fails", step_fails, false, false },
    { "step-fails-to-sync", step_fails_to_sync, false, false },
    { "step-is-killed", step_is_killed, false, false },
    { "decide-and-die", decide_and_die, true, false },
    { "write-back", write_back, true, false },
    { "power-cut", cut_power, false, false },
    { "lose-metadata", lose_metadata, true, false },
    { "change-machine", change_machine, false, true },
};

constexpr size_t N_MOVES = N_DISKS * sizeof events / sizeof *events;

static struct state *states;
static uint32_t (*remedies)[N_MOVES]; /* the states to which they lead */
static uint32_t *buckets;             /* the index of a state plus 1, or 0 */
static uint32_t n_states;

/* Write each history as the list of those that are its prefixes, each named by
 * the first place that has it. */
static void rename_histories(struct world *world)
{
    char *places[N_HISTORIES] = { world->memory, world->durable_memory,
                                  world->newest };
    char names[N_HISTORIES][HISTORY_SIZE] = { { 0 } };
    size_t lengths[N_HISTORIES];

    for (size_t i = 0; i < N_DISKS; i++) {
        places[3 + 3 * i] = world->disks[i].visible.history;
        places[4 + 3 * i] = world->disks[i].durable.history;
        places[5 + 3 * i] = world->disks[i].read.history;
    }
    for (size_t i = 0; i < N_HISTORIES; i++) {
        lengths[i] = strlen(places[i]);
    }
    for (size_t i = 0; i < N_HISTORIES; i++) {
        size_t n = 0;

        for (size_t length = 1; length <= lengths[i]; length++) {
            for (size_t j = 0; j < N_HISTORIES; j++) {
                if (lengths[j] == length &&
                    memcmp(places[i], places[j], length) == 0) {
                    names[i][n++] = (char)('a' + j);
                    break;
                }
            }
        }
    }
    for (size_t i = 0; i < N_HISTORIES; i++) {
        memcpy(places[i], names[i], HISTORY_SIZE);
    }
}

static void check_invariants(struct world *world)
{
    const struct disk *a = &world->disks[0];
    const struct disk *b = &world->disks[1];

    require(a->replica != REPLICA_NONE || b->replica != REPLICA_NONE,
            "no disk has the metadata");
    if (node_runs(a) && node_runs(b)) {
        require(strcmp(a->visible.history, b->visible.history) == 0,
                "nodes with different histories run together");
        require(a->replica == REPLICA_NONE || b->replica == REPLICA_NONE ||
                    (a->replica == REPLICA_PAIRED &&
                     b->replica == REPLICA_PAIRED && !a->has_own_writes &&
                     !b->has_own_writes),
                "diverging replicas run together");
    }
    for (struct disk *disk = world->disks;
         disk < world->disks + N_DISKS && !is_forgetful; disk++) {
        require(!node_runs(disk) || disk->replica == REPLICA_NONE ||
                    !other_of(world, disk)->has_own_writes,
                "a node runs with replicas that lack acknowledged writes");
    }
}

static bool is_healthy(const struct world *world)
{
    return is_idle(world) && node_runs(&world->disks[0]) &&
           node_runs(&world->disks[1]) &&
           world->disks[0].replica == REPLICA_PAIRED &&
           world->disks[1].replica == REPLICA_PAIRED;
}

static void print_path(uint32_t index)
{
    unsigned move = states[index].move;

    if (index != 0) {
        print_path(states[index].parent);
        (void)fputs(events[move / N_DISKS].name, stderr);
        if (events[move / N_DISKS].has_disk) {
            (void)fprintf(stderr, " %u", move % N_DISKS);
        }
        (void)fputs(", ", stderr);
    }
}

static void report_violation(uint32_t index)
{
    if (violation != nullptr) {
        print_path(index);
        ck_abort_msg("%s", violation);
    }
}

/* Returns the index of the state. One that breaks a rule is always added. */
static uint32_t find_or_add(const struct state *state)
{
    const char *bytes = (const char *)&state->world;
    uint64_t hash = 0;
    uint32_t *bucket;

    for (size_t i = 0; i < sizeof state->world; i++) {
        hash = hash * 131 + (uint8_t)bytes[i];
    }
    for (hash = mix64(hash); *(bucket = &buckets[hash % N_BUCKETS]) != 0;
         hash++) {
        if (violation == nullptr && memcmp(&states[*bucket - 1].world, bytes,
                                           sizeof state->world) == 0) {
            return *bucket - 1;
        }
    }
    if (n_states == STATES_MAX) {
        ck_abort_msg("there are too many states");
    }
    states[n_states] = *state;
    *bucket = ++n_states;
    return n_states - 1;
}

static void expand(uint32_t index)
{
    for (size_t move = 0; move < N_MOVES; move++) {
        struct state next = { states[index].world, index, (uint8_t)move,
                              false };
        size_t event = move / N_DISKS;
        uint32_t found;

        remedies[index][move] = index;
        if ((move % N_DISKS > 0 && !events[event].has_disk) ||
            !events[event].happen(&next.world,
                                  &next.world.disks[move % N_DISKS])) {
            continue;
        }
        rename_histories(&next.world);
        check_invariants(&next.world);
        next.can_heal = is_healthy(&next.world);
        found = find_or_add(&next);
        report_violation(found);
        if (events[event].is_remedy) {
            remedies[index][move] = found;
        }
    }
}

/* From each state, the remedies alone must lead back to a mirror. Unless the
 * machine is forgetful, they include no removal of a file by hand. */
static void check_way_forward(void)
{
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (uint32_t i = 0; i < n_states; i++) {
            for (size_t move = 0; move < N_MOVES && !states[i].can_heal;
                 move++) {
                states[i].can_heal = states[remedies[i][move]].can_heal;
                has_changed |= states[i].can_heal;
            }
        }
    }
    for (uint32_t i = 0; i < n_states; i++) {
        require(states[i].can_heal, "there is no way forward");
        report_violation(i);
    }
}

START_TEST(every_order_of_events_keeps_the_invariants)
{
    const struct disk paired = { .replica = REPLICA_PAIRED,
                                 .is_mounted = true };

    is_forgetful = _i == 1;
    n_states = actions_seen = 0;
    states = calloc(STATES_MAX, sizeof *states);
    remedies = calloc(STATES_MAX, sizeof *remedies);
    buckets = calloc(N_BUCKETS, sizeof *buckets);
    ck_assert(states != nullptr && remedies != nullptr && buckets != nullptr);
    (void)find_or_add(&(struct state){ .world.disks = { paired, paired } });
    for (uint32_t i = 0; i < n_states; i++) {
        expand(i);
    }
    check_way_forward();
    ck_assert_uint_eq(actions_seen, (2u << TAKEOVER_COPY) - 1);
    (void)printf("%u states\n", n_states);
    (void)fflush(stdout);
    free(states);
    free(remedies);
    free(buckets);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("takeover");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, every_order_of_events_keeps_the_invariants, 0,
                        2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
