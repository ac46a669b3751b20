/* Byte-range locks against an exact model. Two owners share a mount, so that
 * they meet under its lease, and a third makes that lease move. */
#include "tests/sim/cluster/features/episode.h"

constexpr unsigned N_OWNERS = 3;
constexpr unsigned N_BYTES = 12;
constexpr unsigned N_STEPS = 120;

struct owner {
    struct program *program; /* owned */
    int fd;
    short types[N_BYTES];
};

static bool is_blocked(const struct owner owners[N_OWNERS],
                       const struct owner *self,
                       const struct flock *lock)
{
    for (const struct owner *other = owners; other < owners + N_OWNERS;
         other++) {
        for (off_t i = 0; other != self && i < lock->l_len; i++) {
            short held = other->types[lock->l_start + i];

            if (held != F_UNLCK && lock->l_type != F_UNLCK &&
                (held == F_WRLCK || lock->l_type == F_WRLCK)) {
                return true;
            }
        }
    }
    return false;
}

static void step(struct episode *episode,
                 const struct owner owners[N_OWNERS],
                 struct owner *self)
{
    static const short types[] = { F_RDLCK, F_WRLCK, F_UNLCK, F_UNLCK };
    struct flock lock = { .l_type = types[rng_below(&episode->rng, 4)] };
    bool must_fail;

    lock.l_start = (off_t)rng_below(&episode->rng, N_BYTES);
    lock.l_len = 1 + (off_t)rng_below(&episode->rng, N_BYTES - lock.l_start);
    must_fail = is_blocked(owners, self, &lock);
    if (lock.l_type != F_UNLCK && rng_one_in(&episode->rng, 4)) {
        MUST(episode, sys_fcntl(self->program, self->fd, F_GETLK, &lock));
        episode_claim(episode, (lock.l_type != F_UNLCK) == must_fail,
                      "wrong F_GETLK", "it finds the type %d", lock.l_type);
        return;
    }
    for (off_t i = 0; !must_fail && i < lock.l_len; i++) {
        self->types[lock.l_start + i] = lock.l_type;
    }
    EXPECT(episode, sys_fcntl(self->program, self->fd, F_SETLK, &lock),
           must_fail ? -EAGAIN : 0);
}

static void open_file(struct episode *episode, struct owner *owner)
{
    for (unsigned i = 0; i < N_BYTES; i++) {
        owner->types[i] = F_UNLCK;
    }
    owner->fd =
        MUST(episode, sys_open(owner->program, episode_path(episode, "file"),
                               O_RDWR | O_CREAT, 0644));
}

static void run_locks(struct episode *episode)
{
    uint64_t n_alone = rng_below(&episode->rng, N_STEPS);
    struct owner owners[N_OWNERS];

    for (unsigned i = 0; i < N_OWNERS; i++) {
        /* A lock is lost with the session, as an unsynced change is. */
        (void)episode_writer(episode, i / 2);
        owners[i].program = program_new(episode->users[i / 2].mount, 0);
        owners[i].fd = -1;
        for (unsigned j = 0; j < N_BYTES; j++) {
            owners[i].types[j] = F_UNLCK;
        }
    }
    for (unsigned i = 0; i < N_STEPS; i++) {
        struct owner *owner =
            &owners[rng_below(&episode->rng, N_OWNERS - (i < n_alone))];

        if (owner->fd >= 0 && rng_one_in(&episode->rng, 12)) {
            MUST(episode, sys_close(owner->program, owner->fd));
            owner->fd = -1;
        }
        if (owner->fd < 0) {
            open_file(episode, owner);
        }
        step(episode, owners, owner);
    }
    for (unsigned i = 0; i < N_OWNERS; i++) {
        program_free(owners[i].program);
    }
}

const struct feature feature_locks = { "locks", 25, run_locks, nullptr };
