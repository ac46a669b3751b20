#include "gateway/auth/rate_limiter.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/thread/lock_guard.h"
#include "common/token_bucket.h"

struct account {
    uint64_t client; /* id; 0: unused */
    int64_t used_ns;
    struct token_bucket requests;
    struct token_bucket bytes[N_USERS_DIRECTIONS];
};

/* A hash table with linear probing. Once it is full, a new client takes over
 * the account that has been idle longest. */
struct rate_limiter {
    pthread_mutex_t lock; /* guards the accounts */
    struct account accounts[MAP_CLIENTS_MAX];
};

int rate_limiter_new(struct rate_limiter **ret_limiter)
{
    struct rate_limiter *limiter = calloc(1, sizeof *limiter);

    if (limiter == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&limiter->lock, nullptr);
    *ret_limiter = limiter;
    return 0;
}

void rate_limiter_free(struct rate_limiter *limiter)
{
    if (limiter == nullptr) {
        return;
    }
    (void)pthread_mutex_destroy(&limiter->lock);
    free(limiter);
}

/* Client ids are random, so they need no hashing. */
static struct account *find_account_locked(struct rate_limiter *limiter,
                                           uint64_t client,
                                           int64_t now_ns)
{
    struct account *account = nullptr;

    for (size_t i = 0; i < MAP_CLIENTS_MAX; i++) {
        struct account *next =
            &limiter->accounts[(client + i) % MAP_CLIENTS_MAX];

        if (next->client == client || next->client == 0) {
            account = next;
            break;
        }
        if (account == nullptr || next->used_ns < account->used_ns) {
            account = next;
        }
    }
    if (account->client != client) {
        *account = (struct account){ .client = client };
    }
    account->used_ns = now_ns;
    return account;
}

bool rate_limiter_admit(struct rate_limiter *limiter,
                        const struct cluster_client_entry *client,
                        enum users_direction direction,
                        int64_t now_ns)
{
    static const struct token_count request = { .ops = 1 };
    static const struct token_count byte = { .bytes = 1 };
    const struct token_count limits = { client->limits.ops,
                                        client->limits.bytes };
    struct account *account;
    bool is_admitted;

    if (limits.ops == 0 && limits.bytes == 0) {
        return true;
    }
    LOCK_GUARD(&limiter->lock);
    account = find_account_locked(limiter, client->id, now_ns);
    is_admitted =
        token_bucket_wait_ns(&account->requests, &request, now_ns) == 0 &&
        token_bucket_wait_ns(&account->bytes[direction], &byte, now_ns) <=
            RATE_LIMITER_BACKLOG_NS_MAX;
    if (is_admitted) {
        token_bucket_take(&account->requests, &limits, &request, now_ns);
    }
    return is_admitted;
}

int64_t rate_limiter_charge(struct rate_limiter *limiter,
                            const struct cluster_client_entry *client,
                            enum users_direction direction,
                            uint64_t size,
                            int64_t now_ns)
{
    const struct token_count limits = { .bytes = client->limits.bytes };
    const struct token_count cost = { .bytes = size };
    struct token_bucket *bucket;

    if (limits.bytes == 0) {
        return 0;
    }
    LOCK_GUARD(&limiter->lock);
    bucket =
        &find_account_locked(limiter, client->id, now_ns)->bytes[direction];
    token_bucket_take(bucket, &limits, &cost, now_ns);
    return token_bucket_wait_ns(bucket, &cost, now_ns);
}
