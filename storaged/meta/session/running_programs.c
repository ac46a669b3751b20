#include "storaged/meta/session/running_programs.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/program_limits.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/session/shared_leases_impl.h"

static bool runs(const struct holder *holder, uint64_t ino)
{
    return holder->n_programs > 0 &&
           SEARCH(holder->programs, holder->n_programs, by_u64, ino) != nullptr;
}

void running_programs_report(struct shared_leases *shared_leases,
                             const Gabion__RenewSharesRequest *request)
{
    size_t n = MIN(request->n_program, RUNNING_PROGRAMS_MAX);
    LOCK_GUARD(&shared_leases->lock);
    struct holder *holder = find_holder_locked(shared_leases, request->session);

    if (holder == nullptr || request->acked < holder->acked) {
        return; /* a later request may have overtaken this one */
    }
    free(holder->programs);
    holder->programs = n > 0 ? malloc(n * sizeof *holder->programs) : nullptr;
    holder->n_programs = 0;
    if (holder->programs != nullptr) {
        memcpy(holder->programs, request->program,
               n * sizeof *holder->programs);
        SORT(holder->programs, n, by_u64);
        holder->n_programs = n;
    }
}

void running_programs_poll(struct shared_leases *shared_leases,
                           const Gabion__GetAttrRequest *request)
{
    LOCK_GUARD(&shared_leases->lock);
    HASH_TABLE_FOR_EACH (link, &shared_leases->holders) {
        struct holder *holder = HASH_ENTRY(link, struct holder, link);

        if (!holder->is_idle) {
            shared_leases_recall_locked(shared_leases, request->session, holder,
                                        request->ino,
                                        runs(holder, request->ino));
        }
    }
}

void running_programs_find(struct shared_leases *shared_leases,
                           const Gabion__GetAttrRequest *request,
                           Gabion__AttrReply *reply)
{
    int64_t now_ms = shared_leases->mono_ms();

    LOCK_GUARD(&shared_leases->lock);
    HASH_TABLE_FOR_EACH (link, &shared_leases->holders) {
        const struct holder *holder = HASH_ENTRY(link, struct holder, link);

        if (holder->session != request->session && now_ms < holder->until_ms) {
            reply->is_running |= runs(holder, request->ino);
            reply->has_programs |= holder->n_programs > 0;
        }
    }
}
