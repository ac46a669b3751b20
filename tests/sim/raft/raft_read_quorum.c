#include "tests/sim/raft/raft_read_quorum.h"

#include <errno.h>

#include "storaged/raft/raft_group_internal.h"

/* Whether the replica is among those that have replied. */
static bool has_answered(uint64_t replica,
                         const struct raft_answer answers[],
                         size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (answers[i].replica == replica) {
            return true;
        }
    }
    return false;
}

int raft_read_quorum(const struct raft_group *group,
                     const struct raft_read *read,
                     const struct raft_answer answers[],
                     size_t n)
{
    const struct raft_configuration *conf = &group->raft.configuration;
    size_t n_voters = 0;
    size_t n_answers = 0;

    if (!raft_group_is_leader(group) ||
        raft_current_term(&group->raft) != read->term) {
        return -EAGAIN;
    }
    for (size_t i = 0; i < n; i++) {
        if (answers[i].term > read->term) {
            return -EAGAIN;
        }
    }
    for (unsigned i = 0; i < conf->n; i++) {
        uint64_t id = conf->servers[i].id;

        if (conf->servers[i].role != RAFT_VOTER) {
            continue;
        }
        n_voters++;
        if (id == group->replica || has_answered(id, answers, n)) {
            n_answers++;
        }
    }
    return n_answers > n_voters / 2 ? 0 : -EINPROGRESS;
}
