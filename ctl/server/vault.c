/* A vault is text. The last line authenticates all others:
 *
 *   gabion-vault 1
 *   share NUMBER HEX
 *   member NODE         for each member
 *   bridge NODE HEX     for each bridge
 *   sealed HEX          a struct aead_seal, and the items, each with a NUL
 */
#include "ctl/server/vault.h"

#include <assert.h>
#include <inttypes.h>
#include <libgfshare.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "common/crypto/aead.h"
#include "common/crypto/digest.h"
#include "common/encoding.h"

#define SEALED "\nsealed "
constexpr unsigned N_SHARES = 255;
constexpr unsigned THRESHOLD = 2;

static_assert(DIGEST_SHA256_SIZE == CIPHER_KEY_SIZE);

/* ------------------------------------------------------------------ shares */

/* gfshare_rand_func_t, which cannot report an error. */
static void fill_random(unsigned char *bytes, unsigned size)
{
    if (getrandom(bytes, size, 0) != (ssize_t)size) {
        abort();
    }
}

/* With more members than shares, some have the same one. */
static uint8_t number_at(size_t member_index)
{
    return (uint8_t)(1 + member_index % N_SHARES);
}

static void split(struct cipher_key key,
                  struct vault_share ret_shares[N_SHARES])
{
    uint8_t numbers[N_SHARES];
    gfshare_ctx *context;

    for (size_t i = 0; i < N_SHARES; i++) {
        numbers[i] = ret_shares[i].number = number_at(i);
    }
    gfshare_fill_rand = fill_random;
    context = gfshare_ctx_init_enc(numbers, N_SHARES, THRESHOLD, sizeof key);
    if (context == nullptr) {
        abort(); /* out of memory, as in an arena */
    }
    gfshare_ctx_enc_setsecret(context, key.bytes);
    for (uint8_t i = 0; i < N_SHARES; i++) {
        gfshare_ctx_enc_getshare(context, i, ret_shares[i].value.bytes);
    }
    gfshare_ctx_free(context);
}

/* The shares are points of a line. Return its value at 0. */
static struct cipher_key combine(struct vault_share a, struct vault_share b)
{
    uint8_t numbers[THRESHOLD] = { a.number, b.number };
    struct cipher_key key;
    gfshare_ctx *context;

    assert(a.number != 0 && b.number != 0 && a.number != b.number);
    gfshare_fill_rand = fill_random;
    context = gfshare_ctx_init_dec(numbers, THRESHOLD, sizeof key);
    if (context == nullptr) {
        abort();
    }
    gfshare_ctx_dec_giveshare(context, 0, a.value.bytes);
    gfshare_ctx_dec_giveshare(context, 1, b.value.bytes);
    gfshare_ctx_dec_extract(context, key.bytes);
    gfshare_ctx_free(context);
    return key;
}

/* The value of another share of the same deal. This moves the line so that
 * `number` comes to 0. Subtraction in GF(256) is XOR. */
static struct cipher_key derive(const struct cipher_key *key,
                                struct vault_share known,
                                uint8_t number)
{
    return number == known.number
               ? known.value
               : combine((struct vault_share){ number, *key },
                         (struct vault_share){ (uint8_t)(known.number ^ number),
                                               known.value });
}

/* This is its own inverse. */
static struct cipher_key mask(struct cipher_key key, struct cipher_key share)
{
    uint8_t digest[DIGEST_SHA256_SIZE];

    if (digest_compute(DIGEST_SHA256, share.bytes, sizeof share, digest) != 0) {
        abort();
    }
    for (size_t i = 0; i < sizeof key; i++) {
        key.bytes[i] ^= digest[i];
    }
    return key;
}

/* The keys that `a` may yield with the share of `b`: for an `index` below the
 * number of its bridges, by that one, and for that number by its own share. */
static bool guess(const struct vault *a,
                  const struct vault *b,
                  size_t index,
                  struct cipher_key *ret_key)
{
    if (a->share.number == 0 || b->share.number == 0 ||
        (index == a->n_bridges && a->share.number == b->share.number)) {
        return false;
    }
    *ret_key = index < a->n_bridges
                   ? mask(a->bridges[index].masked, b->share.value)
                   : combine(a->share, b->share);
    return true;
}

bool vault_recover(const struct vault *a,
                   const struct vault *b,
                   struct arena *arena,
                   struct cipher_key *ret_key)
{
    for (size_t i = 0; i <= a->n_bridges; i++) {
        struct vault first = *a;
        struct vault second = *b;

        if (guess(a, b, i, ret_key) && (vault_open(&first, ret_key, arena) ||
                                        vault_open(&second, ret_key, arena))) {
            return true;
        }
    }
    return false;
}

/* ------------------------------------------------------------------- texts */

static const char *to_hex(const void *data, size_t size, struct arena *arena)
{
    char *text = arena_alloc(arena, ENCODING_HEX_SIZE(size));

    encoding_to_hex(data, size, text);
    return text;
}

struct vault vault_parse(const char *text, struct arena *arena)
{
    struct vault vault = { .text = text };
    char *rest = arena_strdup(arena, text != nullptr ? text : "");
    size_t n_lines = 1;
    uint32_t *members;
    char *line;

    for (const char *at = rest; *at != '\0'; at++) {
        n_lines += *at == '\n';
    }
    vault.members = members = ARENA_NEW(arena, uint32_t, n_lines);
    vault.bridges = ARENA_NEW(arena, struct vault_bridge, n_lines);
    while ((line = strsep(&rest, "\n")) != nullptr) {
        const char *word = strsep(&line, " ");
        const char *digits = strsep(&line, " ");
        uint32_t number =
            digits != nullptr ? (uint32_t)strtoul(digits, nullptr, 10) : 0;
        struct cipher_key value;
        bool has_value =
            line != nullptr &&
            encoding_from_hex(line, sizeof value, value.bytes) == 0;

        if (strcmp(word, "member") == 0) {
            members[vault.n_members++] = number;
        } else if (has_value && strcmp(word, "share") == 0) {
            vault.share = (struct vault_share){ (uint8_t)number, value };
        } else if (has_value && strcmp(word, "bridge") == 0) {
            vault.bridges[vault.n_bridges++] =
                (struct vault_bridge){ number, value };
        }
    }
    return vault;
}

bool vault_is_open(const struct vault *vault)
{
    return vault->items[0] != nullptr;
}

bool vault_open(struct vault *vault,
                const struct cipher_key *key,
                struct arena *arena)
{
    const char *last =
        vault->text != nullptr ? strstr(vault->text, SEALED) : nullptr;
    const char *hex = last != nullptr ? last + strlen(SEALED) : "";
    size_t size = strcspn(hex, "\n") / 2;
    uint8_t *box = arena_alloc(arena, size + VAULT_N_ITEMS);
    struct aead_seal seal;
    const char *item;

    if (last == nullptr || size < sizeof seal ||
        encoding_from_hex(arena_copy(arena, hex, 2 * size), size, box) != 0) {
        return false;
    }
    memcpy(&seal, box, sizeof seal);
    if (aead_decrypt(key,
                     (struct aead_message){ (const uint8_t *)vault->text,
                                            (size_t)(last - vault->text),
                                            box + sizeof seal,
                                            size - sizeof seal },
                     seal) != 0) {
        return false;
    }
    item = (const char *)box + sizeof seal;
    for (size_t i = 0; i < VAULT_N_ITEMS; i++) {
        vault->items[i] = item;
        item += strlen(item) + 1;
    }
    return true;
}

static const char *print_head(const struct vault *vault, struct arena *arena)
{
    const size_t line_size = 32 + ENCODING_HEX_SIZE(CIPHER_KEY_SIZE);
    char *text =
        arena_array(arena, 2 + vault->n_members + vault->n_bridges, line_size);
    char *end = stpcpy(text, "gabion-vault 1");

    end += snprintf(end, line_size, "\nshare %u %s", vault->share.number,
                    to_hex(&vault->share.value, CIPHER_KEY_SIZE, arena));
    for (size_t i = 0; i < vault->n_members; i++) {
        end += snprintf(end, line_size, "\nmember %" PRIu32, vault->members[i]);
    }
    for (size_t i = 0; i < vault->n_bridges; i++) {
        const struct vault_bridge *bridge = &vault->bridges[i];

        end += snprintf(end, line_size, "\nbridge %" PRIu32 " %s", bridge->node,
                        to_hex(&bridge->masked, CIPHER_KEY_SIZE, arena));
    }
    return text;
}

int vault_print(const struct vault *vault,
                const struct cipher_key *key,
                struct arena *arena,
                const char **ret_text)
{
    const char *head = print_head(vault, arena);
    struct aead_seal seal;
    size_t size = 0;
    char *data;
    char *end;
    int rc;

    assert(vault->share.number != 0);
    for (size_t i = 0; i < VAULT_N_ITEMS; i++) {
        size += strlen(vault->items[i]) + 1;
    }
    end = data = arena_alloc(arena, size);
    for (size_t i = 0; i < VAULT_N_ITEMS; i++) {
        end = stpcpy(end, vault->items[i]) + 1;
    }
    rc =
        aead_encrypt(key,
                     (struct aead_message){ (const uint8_t *)head, strlen(head),
                                            (uint8_t *)data, size },
                     &seal);
    if (rc == 0) {
        *ret_text = arena_printf(arena, "%s" SEALED "%s%s\n", head,
                                 to_hex(&seal, sizeof seal, arena),
                                 to_hex(data, size, arena));
    }
    return rc;
}

/* ------------------------------------------------------------------- deals */

static bool yields(const struct vault *a,
                   const struct vault *b,
                   const struct cipher_key *key)
{
    struct cipher_key found;

    for (size_t i = 0; i <= a->n_bridges; i++) {
        if (guess(a, b, i, &found) &&
            digest_is_equal(&found, key, sizeof found)) {
            return true;
        }
    }
    return false;
}

/* The index of `node`, or `n`. */
static size_t find(const uint32_t *nodes, size_t n, uint32_t node)
{
    size_t i = 0;

    while (i < n && nodes[i] != node) {
        i++;
    }
    return i;
}

static bool is_absent(const struct vault_set *set, uint32_t node)
{
    return find(set->members, set->n_members, node) < set->n_members &&
           find(set->nodes, set->n, node) == set->n;
}

/* A disk has returned, or a deal was interrupted. */
static bool has_needless_bridge(const struct vault_set *set,
                                const struct vault *vault)
{
    for (size_t i = 0; i < vault->n_bridges; i++) {
        if (!is_absent(set, vault->bridges[i].node)) {
            return true;
        }
    }
    return false;
}

bool vault_needs_deal(const struct vault_set *set, const struct cipher_key *key)
{
    for (size_t i = 0; i < set->n; i++) {
        const struct vault *vault = &set->vaults[i];

        if (!vault_is_open(vault) || has_needless_bridge(set, vault) ||
            (set->n == set->n_members &&
             (vault->n_members != set->n_members ||
              memcmp(vault->members, set->members,
                     set->n_members * sizeof *set->members) != 0))) {
            return true;
        }
        for (size_t j = 0; j < i && set->n_members <= N_SHARES; j++) {
            if (!yields(vault, &set->vaults[j], key) &&
                !yields(&set->vaults[j], vault, key)) {
                return true;
            }
        }
    }
    return false;
}

static void add_bridge(struct vault *vault, struct vault_bridge bridge)
{
    for (size_t i = 0; i < vault->n_bridges; i++) {
        if (digest_is_equal(&vault->bridges[i].masked, &bridge.masked,
                            sizeof bridge.masked)) {
            return;
        }
    }
    vault->bridges[vault->n_bridges++] = bridge;
}

/* An absent disk has its share of the deal of `old`, or one for which that has
 * a bridge. */
static void bridge_absent(const struct vault_set *set,
                          const struct vault *old,
                          const struct cipher_key *key,
                          struct vault *new)
{
    for (size_t i = 0; i < old->n_bridges; i++) {
        if (is_absent(set, old->bridges[i].node)) {
            add_bridge(new, old->bridges[i]);
        }
    }
    for (size_t i = 0; i < old->n_members; i++) {
        if (is_absent(set, old->members[i])) {
            add_bridge(new,
                       (struct vault_bridge){
                           old->members[i],
                           mask(*key, derive(key, old->share, number_at(i))) });
        }
    }
}

struct vault *vault_deal(const struct vault_set *set,
                         const struct cipher_key *key,
                         struct arena *arena,
                         size_t *ret_n_lasting)
{
    struct vault *vaults = ARENA_NEW(arena, struct vault, set->n);
    struct vault new = { .members = set->members, .n_members = set->n_members };
    struct vault_share shares[N_SHARES];
    size_t n_bridges_max = 0;

    for (size_t i = 0; i < set->n; i++) {
        n_bridges_max +=
            1 + set->vaults[i].n_members + set->vaults[i].n_bridges;
    }
    new.bridges = ARENA_NEW(arena, struct vault_bridge, n_bridges_max);
    for (size_t i = 0; i < set->n; i++) {
        if (vault_is_open(&set->vaults[i])) {
            bridge_absent(set, &set->vaults[i], key, &new);
        }
    }
    *ret_n_lasting = new.n_bridges;
    for (size_t i = 0; i < set->n; i++) {
        if (vault_is_open(&set->vaults[i])) {
            add_bridge(&new, (struct vault_bridge){
                                 set->nodes[i],
                                 mask(*key, set->vaults[i].share.value) });
        }
    }
    split(*key, shares);
    for (size_t i = 0; i < set->n; i++) {
        size_t index = find(set->members, set->n_members, set->nodes[i]);

        assert(index < set->n_members);
        vaults[i] = new;
        vaults[i].share = shares[index % N_SHARES];
        vaults[i].bridges =
            ARENA_NEW(arena, struct vault_bridge, n_bridges_max);
        vaults[i].n_bridges = 0;
        /* K2: what remains of a disk's former vault must not open its new one.
         */
        for (size_t j = 0; j < new.n_bridges; j++) {
            if (new.bridges[j].node != set->nodes[i]) {
                add_bridge(&vaults[i], new.bridges[j]);
            }
        }
    }
    return vaults;
}
