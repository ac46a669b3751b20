/* K1 and K2 of docs/design/server.md, while disks leave, return and are
 * replaced, and deals are interrupted. */
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "ctl/server/vault.h"
#include "tests/run_suite.h"

constexpr unsigned N_DISKS = 5;
constexpr unsigned N_STEPS = 40;
constexpr size_t NEVER = SIZE_MAX;

static const uint32_t members[N_DISKS] = { 1, 2, 3, 7, 300 };
static const struct cipher_key key = { { 1, 2, 3, [31] = 4 } };
static const char *texts[N_DISKS]; /* NULL: the disk is empty */
static struct arena arena;

static void release(void)
{
    arena_close(&arena);
    memset(texts, 0, sizeof texts);
}

static bool recovers(const char *first, const char *second)
{
    const struct vault a = vault_parse(first, &arena);
    const struct vault b = vault_parse(second, &arena);
    struct cipher_key found;

    return (vault_recover(&a, &b, &arena, &found) ||
            vault_recover(&b, &a, &arena, &found)) &&
           memcmp(&found, &key, sizeof key) == 0;
}

static void store(size_t disk, struct vault vault)
{
    for (size_t i = 0; i < VAULT_N_ITEMS; i++) {
        vault.items[i] = i == VAULT_DATA_KEYS ? "1 secret\n" : "";
    }
    ck_assert_int_eq(vault_print(&vault, &key, &arena, &texts[disk]), 0);
}

/* Do as the server does, without the disk `absent`, but only `n_writes` times.
 * Returns whether a deal was due. */
static bool update(size_t absent, size_t n_writes)
{
    struct vault vaults[N_DISKS];
    uint32_t nodes[N_DISKS];
    size_t disks[N_DISKS];
    struct vault_set set = { vaults, nodes, 0, members, N_DISKS };
    struct vault *new;
    size_t n_lasting;

    for (size_t i = 0; i < N_DISKS; i++) {
        if (i != absent) {
            vaults[set.n] = vault_parse(texts[i], &arena);
            (void)vault_open(&vaults[set.n], &key, &arena);
            nodes[set.n] = members[i];
            disks[set.n++] = i;
        }
    }
    if (!vault_needs_deal(&set, &key)) {
        return false;
    }
    new = vault_deal(&set, &key, &arena, &n_lasting);
    for (size_t i = 0; i < 2 * set.n && i < n_writes; i++) {
        store(disks[i % set.n], new[i % set.n]);
        new[i % set.n].n_bridges = n_lasting;
    }
    return true;
}

static void check_pairs(void)
{
    for (size_t i = 0; i < N_DISKS; i++) {
        ck_assert(!recovers(texts[i], texts[i]));
        for (size_t j = 0; j < i; j++) {
            ck_assert(texts[i] == nullptr || texts[j] == nullptr ||
                      recovers(texts[i], texts[j]));
        }
    }
}

START_TEST(any_two_disks_recover_and_no_replaced_one_helps)
{
    unsigned seed = (unsigned)_i;

    ck_assert(update(NEVER, NEVER));
    for (size_t step = 0; step < N_STEPS; step++) {
        size_t replaced = (size_t)rand_r(&seed) % N_DISKS;
        size_t absent = (size_t)rand_r(&seed) % (N_DISKS + 2);
        const char *old = texts[replaced];

        absent = absent != replaced ? absent : NEVER;
        texts[replaced] = nullptr;
        for (int n = rand_r(&seed) % 3; n > 0; n--) {
            (void)update(absent, (size_t)rand_r(&seed) % N_DISKS);
            check_pairs();
        }
        (void)update(absent, NEVER);
        check_pairs();
        ck_assert(!update(absent, NEVER));
        for (size_t i = 0; i < N_DISKS; i++) {
            ck_assert(i == absent || !recovers(old, texts[i]));
        }
    }
}
END_TEST

START_TEST(damage_is_noticed_and_causes_a_deal)
{
    const char *intact;

    ck_assert(update(NEVER, NEVER));
    intact = texts[0];
    ck_assert_ptr_null(strstr(intact, "secret"));
    for (size_t i = 0; intact[i + 1] != '\0'; i++) {
        char *damaged = arena_strdup(&arena, intact);
        struct vault vault;

        damaged[i] = damaged[i] == '1' ? '2' : '1';
        vault = vault_parse(damaged, &arena);
        ck_assert(!vault_open(&vault, &key, &arena));
        vault = vault_parse(arena_copy(&arena, intact, i), &arena);
        ck_assert(!vault_open(&vault, &key, &arena));
        texts[0] = damaged;
    }
    ck_assert(update(NEVER, NEVER));
    check_pairs();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("vault");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, release);
    tcase_add_loop_test(tcase, any_two_disks_recover_and_no_replaced_one_helps,
                        0, 10);
    tcase_add_test(tcase, damage_is_noticed_and_causes_a_deal);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
