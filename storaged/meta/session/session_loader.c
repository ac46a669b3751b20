#include "storaged/meta/session/session_loader.h"

#include <stdlib.h>

#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_mounts.h"
#include "storaged/meta/session/session_dormancy.h"

static void set_idle(void *shared_leases, uint64_t session)
{
    shared_leases_set_idle(shared_leases, session, true);
}

struct tables {
    struct sessions *sessions;           /* borrowed */
    struct shared_leases *shared_leases; /* borrowed */
};

static void set_dormant(void *context, uint64_t session, uint64_t next_orphan)
{
    const struct tables *tables = context;

    sessions_note_dormant(tables->sessions, session, next_orphan);
    shared_leases_set_dormant(tables->shared_leases, session, true);
}

int session_loader_run(struct shard *shard,
                       uint64_t raft_term,
                       struct sessions *sessions,
                       struct shared_leases *shared_leases)
{
    struct meta_reader *reader;
    uint64_t *ids = nullptr;
    size_t n = 0;
    int rc = shard_reader_take(shard, &reader);

    if (rc < 0) {
        return rc;
    }
    rc = meta_read_sessions(reader, &ids, &n);
    sessions_clear(sessions);
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = sessions_add(sessions, ids[i]);
    }
    if (rc == 0) {
        rc = shared_leases_lead(shared_leases, raft_term, ids, n);
    }
    if (rc == 0) {
        rc = meta_read_idle_sessions(reader, set_idle, shared_leases);
    }
    if (rc == 0) {
        rc = meta_read_dormant_sessions(
            reader, 0, set_dormant,
            &(struct tables){ sessions, shared_leases });
    }
    shard_reader_release(shard, reader);
    free(ids);
    return rc;
}

/* shared_leases_disclosed */
static void disclosed(void *sessions, uint64_t session, uint64_t ino)
{
    sessions_disclose(sessions, session, ino);
}

void session_loader_connect(struct sessions *sessions,
                            struct shared_leases *shared_leases)
{
    shared_leases_on_disclosure(shared_leases, disclosed, sessions);
}
