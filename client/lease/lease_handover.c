#include "client/lease/lease_handover.h"

#include "client/lease/leases_internal.h"

struct saving {
    struct arena *arena;       /* borrowed */
    Gabion__SavedMount *mount; /* borrowed */
};

static void save(void *context, const struct lease *lease)
{
    struct saving *saving = context;
    Gabion__SavedLease *saved =
        SAVED_ADD(saving->arena, saving->mount, lease, saved_lease);

    saved->ino = lease->ino;
    saved->had_locks = lease->had_locks;
    saved->is_of_locks_only = lease->kind == LEASE_NOTHING;
}

int leases_save(struct leases *leases,
                struct arena *arena,
                Gabion__SavedMount *saved)
{
    struct saving saving = { arena, saved };

    saved->error_seq = leases_error_seq(leases);
    return leases != nullptr ? lease_table_visit(leases->table, save, &saving)
                             : 0;
}

/* Out of memory, the lease stays until the shard recalls it. */
void leases_load(struct leases *leases, const Gabion__SavedLease *saved)
{
    struct lease *lease = lease_table_begin_take(
        leases->table, saved->ino,
        meta_client_shard(leases->config.meta, saved->ino), 0);

    lease_locks_note_unlock(leases, saved->ino);
    if (lease != nullptr) {
        lease->kind = LEASE_UNUSED;
        lease->had_locks = saved->had_locks;
        lease_settle(leases, lease);
    }
}

static bool has_own_lease(const Gabion__SavedMount *saved, uint64_t ino)
{
    for (size_t i = 0; i < saved->n_lease; i++) {
        if (saved->lease[i]->ino == ino) {
            return !saved->lease[i]->is_of_locks_only;
        }
    }
    return false;
}

void leases_load_files(struct leases *leases, const Gabion__SavedMount *saved)
{
    for (size_t i = 0; leases != nullptr && i < saved->n_file; i++) {
        const Gabion__SavedFile *file = saved->file[i];

        if (file_store_has_promise(leases->config.files, file->ino)) {
            file_store_disowned(leases->config.files, file->ino);
        } else if (!has_own_lease(saved, file->ino)) {
            leases_note_uncovered(leases, file->ino);
        }
    }
}

void leases_load_error_seq(struct leases *leases, uint64_t error_seq)
{
    if (leases != nullptr) {
        LOCK_GUARD(&leases->lock);
        leases->error_seq = error_seq;
    }
}
