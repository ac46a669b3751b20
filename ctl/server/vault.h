/* The *vault* of a disk of `gabion server`: the cluster's keys, encrypted under
 * the *recovery key*, and one share of that key. Any two shares of one *deal*
 * yield the key (Shamir's scheme), and one reveals nothing.
 *
 * A disk that is absent during a deal keeps its former share. The other vaults
 * then get a *bridge* for it: the recovery key, encrypted under that share. See
 * K1 and K2 in docs/design/server.md.
 *
 * Nothing here accesses a file. Results are in the caller's arena. */
#pragma once

#include "common/crypto/cipher.h"
#include "common/memory/arena.h"

/* The first three are the texts of files. VAULT_CONFIRMED is empty unless the
 * owner has saved the recovery key. */
enum vault_item {
    VAULT_AUTHORITY,
    VAULT_ADMIN,
    VAULT_DATA_KEYS,
    VAULT_CONFIRMED,
    VAULT_N_ITEMS
};

struct vault_share {
    uint8_t number; /* 0: there is no share */
    struct cipher_key value;
};

struct vault_bridge {
    uint32_t node;
    struct cipher_key masked; /* the recovery key XOR the share's digest */
};

/* A zeroed one stands for a missing or unreadable file. */
struct vault {
    struct vault_share share;
    const uint32_t *members; /* the nodes of the deal, in the shares' order */
    size_t n_members;
    struct vault_bridge *bridges;
    size_t n_bridges;
    const char *items[VAULT_N_ITEMS]; /* NULL until it is open */

    const char *text; /* as it was parsed; NULL: it was not */
};

/* The disks that are present, and all that the server has. */
struct vault_set {
    struct vault *vaults;  /* borrowed */
    const uint32_t *nodes; /* borrowed: of each vault's disk */
    size_t n;
    const uint32_t *members; /* borrowed: includes `nodes` */
    size_t n_members;
};

/* `text` may be NULL, and must outlive the result. Damage shows only when the
 * vault is opened. */
struct vault vault_parse(const char *text, struct arena *arena);

/* Set the items. Returns false, and leaves the vault alone, if the key is wrong
 * or any byte is damaged. */
bool vault_open(struct vault *vault,
                const struct cipher_key *key,
                struct arena *arena);

bool vault_is_open(const struct vault *vault);

/* The text of a vault that has a share and all items. Errors: -ENOMEM */
MUST_CHECK int vault_print(const struct vault *vault,
                           const struct cipher_key *key,
                           struct arena *arena,
                           const char **ret_text);

/* Find the key that opens `a`, with the share of `b`. */
bool vault_recover(const struct vault *a,
                   const struct vault *b,
                   struct arena *arena,
                   struct cipher_key *ret_key);

/* Whether a deal is due: a vault is not open or has a needless bridge, two do
 * not yield `key`, or all members are present and the last deal was not for
 * exactly these. */
bool vault_needs_deal(const struct vault_set *set,
                      const struct cipher_key *key);

/* Return a new vault without items for each one of the set. Their first
 * `*ret_n_lasting` bridges are for absent disks. The others are needed only
 * until all new vaults are stored. */
struct vault *vault_deal(const struct vault_set *set,
                         const struct cipher_key *key,
                         struct arena *arena,
                         size_t *ret_n_lasting);
