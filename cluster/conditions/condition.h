/* What is wrong with a cluster, and what its operator should do. Status, the
 * dashboard, notifications and gabion_cluster_condition all show the result of
 * conditions_find().
 *
 * A *condition* is a row of condition_table.h. A *finding* is one case of it,
 * such as a certain disk that fails. Texts begin in lower case, have no control
 * characters, and end without a full stop. */
#pragma once

#include "cluster/conditions/condition_table.h"
#include "cluster/health/cluster_status.h"
#include "common/memory/arena.h"

struct class_list;
struct clock_vote;
struct disk_remedies;
struct durability_list;
struct served_disk;

enum severity {
    SEVERITY_CRITICAL,
    SEVERITY_WARNING,
    SEVERITY_INFO,
    SEVERITY_GOOD, /* of the dashboard's events only */
};

/* The name of a severity in JSON and in metrics. Static. */
const char *severity_name(enum severity severity);

enum condition_trait {
    /* The health and its reasons already imply it. It is not among the
     * "warnings" of the JSON status, and causes no notification of its own. */
    TRAIT_HEALTH = 1 << 0,
    TRAIT_ESCALATES = 1 << 1, /* it is critical while the cluster is at risk */
    TRAIT_WRITES = 1 << 2,    /* its line of the status begins with "writes:" */
    TRAIT_BACKUP = 1 << 3,    /* notifications put it first, and repeat it */
    TRAIT_LISTED = 1 << 4,    /* it needs a list from the leader of shard 0 */
    TRAIT_LOCAL = 1 << 5,     /* only its observer knows it, and no node */
};

enum condition_id {
#define ROW(constant, ...) CONDITION_##constant,
    CONDITION_ROWS(ROW)
#undef ROW
    CONDITIONS
};

struct condition {
    const char *name;
    enum severity severity;
    unsigned traits;
    const char *text, *advice;
};

extern const struct condition condition_table[CONDITIONS];

/* A shard is reported if it has this many inodes more than twice the mean. That
 * is well above the size at which mounts place new directories elsewhere. */
constexpr unsigned SLOT_BALANCE_EXCESS = 131072;

constexpr unsigned FINDING_COMMANDS_MAX = 4;

/* All pointers are static, or in the arena. */
struct finding {
    const struct condition *condition;
    enum severity severity;
    const char *problem;
    const char *advice; /* "": the problem includes it */
    struct {
        const char *command, *purpose;
    } commands[FINDING_COMMANDS_MAX];
    size_t n_commands;
    struct finding *next;
};

/* What a program knows besides the status. It refines the texts, and is the
 * only source of TRAIT_LOCAL. All members may be zero. Pointers are borrowed.
 */
struct observer {
    const char *failure; /* why there is no status */
    bool has_server;     /* `gabion server` runs on this machine */
    struct served_disk (*find_disk)(const struct cluster_map *map,
                                    uint32_t node);
    const struct disk_remedies *remedies; /* required with `find_disk` */
    const char *reminder;                 /* about that server's keys */
    const char *space_advice;             /* from the accounts */
    struct errmsg (*name_owner)(const Gabion__Quota *quota);
    const int64_t *down_s; /* for each node of the map; 0: not known */
    double days_left;      /* until the cluster is full; 0: not known */
    /* Results that would otherwise be computed again */
    const struct class_list *classes;
    const struct durability_list *durability;
    const bool *needs_spread;
};

/* The caller sets the first four members, and zeroes the rest. */
struct findings {
    const struct cluster_status *status; /* borrowed; NULL: there is none */
    struct observer observer;
    struct arena *arena; /* borrowed */
    /* The list has this many findings of a condition, and then one for the
     * rest. 0: they are only counted. */
    size_t n_max;

    /* The most severe come first, and causes before their consequences. */
    struct finding *first;
    size_t counts[CONDITIONS];

    struct finding *last[SEVERITY_GOOD]; /* of each severity */
    struct finding *rest[CONDITIONS];
    struct finding *newest; /* NULL: it was left out */
};

void conditions_find(struct findings *findings);

enum severity condition_severity(enum condition_id id,
                                 enum status_health health);

/* Whether it belongs to the "warnings" of the JSON status. */
bool finding_is_warning(const struct finding *finding);

/* The problem and the advice as one line, in the arena. */
const char *finding_text(const struct finding *finding, struct arena *arena);

/* Fetch the details of backup jobs and missed schedules, if there are any. */
void status_fetch_backups(struct cluster_status *status,
                          struct rpc_client *rpc,
                          int64_t timeout_ms);

/* Call status_fetch_backups(), and also fetch the list of snapshots. */
void status_fetch_schedules(struct cluster_status *status,
                            struct rpc_client *rpc,
                            int64_t timeout_ms);

/* Compare the nodes' clocks. The offsets are from the local wall clock.
 * Errors: those of clock_vote_count() */
MUST_CHECK int status_count_votes(const struct cluster_status *status,
                                  struct clock_vote *ret_vote);

struct status_expiry {
    int64_t agreed_ms; /* since the epoch; 0: there is none */
    int64_t lag_ms;    /* of the furthest expiry clock */
};

struct status_expiry status_find_expiry(const struct cluster_status *status);
