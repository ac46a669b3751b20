#include "tests/sim/cluster/workload/contact.h"

#include <assert.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/permit.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned CONTACT_MACHINES_MAX = 2048;
constexpr unsigned CONTACT_SHARDS_MAX = 32;

/* A client distrusts its session somewhat before the 15 s are over. */
constexpr int64_t EXPIRY_NS = 13 * SECOND;
constexpr int64_t SKIP_NS = 5500 * MILLISECOND;

/* From the first reply until the client has acted on it. */
constexpr int64_t REACTION_NS = SECOND;

struct contact {
    /* When the last accepted heartbeat was sent; 0: the shard is not in use. */
    int64_t accepted_ns[CONTACT_SHARDS_MAX];
    /* When the last gaps of EXPIRY_NS and SKIP_NS ended. */
    int64_t expired_ns;
    int64_t skipped_ns;
};

static struct contact *update(const struct machine *machine)
{
    static struct contact contacts[CONTACT_MACHINES_MAX];
    struct contact *contact;
    int64_t oldest_ns = now_ns();

    assert(machine->number < CONTACT_MACHINES_MAX);
    contact = &contacts[machine->number];
    for (unsigned i = 0; i < CONTACT_SHARDS_MAX; i++) {
        if (contact->accepted_ns[i] != 0) {
            oldest_ns = MIN(oldest_ns, contact->accepted_ns[i]);
        }
    }
    if (now_ns() - oldest_ns >= EXPIRY_NS) {
        contact->expired_ns = now_ns() + REACTION_NS;
    }
    if (now_ns() - oldest_ns >= SKIP_NS) {
        contact->skipped_ns = now_ns() + REACTION_NS;
    }
    return contact;
}

void contact_note(unsigned shard, int64_t sent_ns, bool is_accepted)
{
    struct contact *contact = update(process_self()->machine);

    assert(shard < CONTACT_SHARDS_MAX);
    if (is_accepted || contact->accepted_ns[shard] == 0) {
        contact->accepted_ns[shard] = sent_ns;
    }
}

bool contact_may_have_expired(const struct mount *mount, int64_t from_ns)
{
    return !run_is_tolerant() &&
           (update(mount->machine)->expired_ns > MAX(from_ns, 0) ||
            events_between(EVENT_EVICTION, mount->machine, from_ns, now_ns()));
}

bool contact_may_have_skipped(const struct mount *mount, int64_t from_ns)
{
    return update(mount->machine)->skipped_ns > MAX(from_ns, 0);
}
