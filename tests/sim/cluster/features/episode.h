/* An *episode* uses one feature in a new directory, and knows what each of its
 * calls must return. If a fault makes a call fail, the episode is *abandoned*:
 * its further calls and checks are skipped, so it needs no error handling. */
#pragma once

#include <errno.h>

#include "tests/sim/cluster/mount/gateway.h"

constexpr unsigned EPISODE_USERS = 2;

/* Any result that is no error. */
constexpr int SUCCESS = INT_MAX;

/* The result of a write whose later part has failed with an unknown error. */
constexpr int SHORT_WRITE = -EMSGSIZE;

/* Make a call, unless the episode is abandoned. The value is its result, and
 * negative if the episode is abandoned afterwards. */
#define EXPECT(episode, call, wanted)     \
    ((episode)->is_abandoned ? -ECANCELED \
                             : episode_check(episode, call, wanted, #call))
#define MUST(episode, call) EXPECT(episode, call, SUCCESS)

#define EPISODE_FORMAT(n) __attribute__((format(printf, n, (n) + 1)))

struct episode_user {
    struct program *program; /* owned */
    struct mount *mount;     /* borrowed */
    int64_t changed_ns;      /* its first change that is not synced, or NEVER */
};

/* It lasts until the run ends, with all its texts. */
struct episode {
    const struct feature *feature; /* borrowed */
    const char *path;
    uid_t uid; /* that nothing else uses */
    struct rng rng;
    int64_t began_ns;
    bool is_abandoned;
    struct episode_user users[EPISODE_USERS]; /* root, on different mounts */
    const struct manifest *kept; /* a tree that stays as it is, or NULL */
    /* Checks its files at the end, even if it is abandoned. May be NULL. */
    void (*verify)(const struct episode *episode, struct program *program);
    void *state; /* owned: for `verify` */
    struct episode *next;
    bool uses_gateways;
};

struct feature {
    const char *name;
    unsigned percent; /* of the seeds, which use it */
    void (*run)(struct episode *episode);
    /* Remove its rules, once the faults have ended. May be NULL. */
    void (*clear)(struct episode *episode);
};

int episode_check(struct episode *episode,
                  int rc,
                  int wanted,
                  const char *call);

/* `check` is as for sim_fail(). */
EPISODE_FORMAT(4)
void episode_claim(struct episode *episode,
                   bool is_true,
                   const char *check,
                   const char *format,
                   ...);

/* Whether any fault can have affected it. */
bool episode_has_faults(const struct episode *episode);

/* Whether the manual allows `rc` for one of its clients, given the faults. */
bool episode_allows_error(const struct episode *episode, int rc);

/* Sleep between two tests of a condition, which must hold soon after `since_ns`
 * and the last fault. Returns false if the episode is abandoned. */
bool episode_waits(struct episode *episode,
                   int64_t since_ns,
                   const char *check);

/* A path below its directory. */
EPISODE_FORMAT(2)
const char *episode_path(const struct episode *episode,
                         const char *format,
                         ...);

/* The program of a user, for changes until the next episode_sync(). */
struct program *episode_writer(struct episode *episode, unsigned user);
struct program *episode_reader(struct episode *episode);
void episode_sync(struct episode *episode);

/* NULL if the run has none. */
struct mount *episode_gateway(struct episode *episode);

/* Run a function for all users at the same time, and wait. */
void episode_share(struct episode *episode,
                   void (*run)(struct episode *episode,
                               unsigned user,
                               void *context),
                   void *context);

/* Run `gabion`, which must exit with `status`. Returns its output. */
EPISODE_FORMAT(3)
const char *episode_gabion(struct episode *episode,
                           int status,
                           const char *format,
                           ...);

/* Random bytes, which may compress well. The caller frees them. */
uint8_t *episode_bytes(struct episode *episode, size_t size);

/* sys_pwrite(), with SHORT_WRITE for a short count. */
int write_whole(struct program *program,
                int fd,
                const void *bytes,
                size_t size,
                uint64_t offset);

/* Write random bytes to a file, which is created if necessary, and sync it. */
void episode_write(struct episode *episode,
                   struct program *program,
                   const char *path,
                   size_t size,
                   uint64_t offset);

extern const struct feature feature_locks;
extern const struct feature feature_diff, feature_restore, feature_rollback,
    feature_backup, feature_convert, feature_usage, feature_quota,
    feature_trash, feature_wrong_date, feature_expiry, feature_schedule,
    feature_objects, feature_counter, feature_retention, feature_policy,
    feature_access, feature_directory, feature_stream, feature_prefixes,
    feature_stat, feature_replace, feature_calls;
