/* Storage policies of files, as text and packed into one number.
 *
 * `ec:K+M` is K data and M parity blocks, and `copies:N` is N identical copies.
 * With the suffix `,zstd`, data is compressed. With `,encrypted`, nodes receive
 * only ciphertext. A suffix such as `,ssd` names a class of disks.
 *
 * `HOT then COLD after TIME` is a policy with two *tiers*: data is written as
 * HOT, and becomes COLD when it has been unused for TIME. Encryption applies to
 * both. Unless their names say otherwise, the functions describe the hot tier.
 *
 * The packed number holds all of this; 0 stands for the cluster's default
 * policy. Its bits are:
 *
 *    0..3  m          13..14  cold class    18..19  class
 *    4..7  cold m     15      cold zstd     20..23  cold k - 1
 *   8..12  k          16, 17  see below     24..31  the period's number */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"

/* Buffer size for any policy text, including the NUL. */
constexpr unsigned POLICY_TEXT_SIZE = 80;

/* The bits of a packed policy that stand for its suffixes. */
constexpr unsigned POLICY_ENCRYPTED = 1u << 16;
constexpr unsigned POLICY_COMPRESSED = 1u << 17;

/* Parse the coding of a policy, without a suffix. Case and blanks are ignored,
 * and "K+M" means "ec:K+M". `*ret_k` is 1..EC_K_MAX and
 * `*ret_m` 0..EC_M_MAX.
 * Errors: -EINVAL, with the allowed forms in `msg` */
MUST_CHECK int policy_parse(const char *text,
                            uint32_t *ret_k,
                            uint32_t *ret_m,
                            struct errmsg *msg);

/* Parse the policy requested for a file: a coding or "default", optionally
 * followed by suffixes in any order, and by a cold tier. For "default",
 * `*ret_k` is 0. `*ret_suffixes` has the bits of all that follows the coding.
 * Errors: those of policy_parse() */
MUST_CHECK int policy_parse_full(const char *text,
                                 uint32_t *ret_k,
                                 uint32_t *ret_m,
                                 uint32_t *ret_suffixes,
                                 struct errmsg *msg);

/* Format a coding as policy_parse() reads it. `ret_text` has room for
 * POLICY_TEXT_SIZE bytes. */
void policy_print(uint32_t k, uint32_t m, char *ret_text);

/* Format a nonzero packed policy, including its suffixes. `ret_text` has room
 * for POLICY_TEXT_SIZE bytes. */
void policy_print_full(uint32_t policy, char *ret_text);

/* Pack k and m, which must be in range, into a nonzero policy; unpack them. */
uint32_t policy_pack(uint32_t k, uint32_t m);
uint32_t policy_k(uint32_t policy);
uint32_t policy_m(uint32_t policy);

/* Return the encrypted variant of `policy`; test whether `policy` is encrypted.
 * `policy` must not be 0. */
uint32_t policy_encrypt(uint32_t policy);
bool policy_is_encrypted(uint32_t policy);

bool policy_is_compressed(uint32_t policy);

/* Get the class of disks; add one to a nonzero policy that has none. */
uint32_t policy_class(uint32_t policy);
uint32_t policy_with_class(uint32_t policy, uint32_t disk_class);

bool policy_has_tiers(uint32_t policy);

/* One tier, as a policy. Both return `policy` if it has no tiers. */
uint32_t policy_hot(uint32_t policy);
uint32_t policy_cold(uint32_t policy);

/* The tier for new data. Bit c of `spilling` is set if class c is full or has
 * failed. */
uint32_t policy_for_writes(uint32_t policy, uint32_t spilling);

/* Only the coding and the class. */
uint32_t policy_shape(uint32_t policy);

/* The lower m of both tiers. */
uint32_t policy_least_m(uint32_t policy);

/* The time without use after which data becomes cold; 0: never. */
uint32_t policy_cold_after_s(uint32_t policy);

/* Whether the policy names a class or has tiers. */
bool policy_needs_classes(uint32_t policy);

/* Return the policy of an object with this id and coding. `unit` is as in
 * struct object_info. */
uint32_t policy_of_object(const struct object_id *id,
                          uint32_t k,
                          uint32_t m,
                          uint32_t unit);

/* Return the object parameters for `policy`. `defaults` holds those of the
 * cluster's default policy: they apply to it, compressed or not, and to policy
 * 0. All policies use their unit. */
struct objio_policy policy_to_objio(uint32_t policy,
                                    const struct objio_policy *defaults);

/* Fit `*policy` to `n_nodes`, which are fewer than its min_write, by lowering k
 * until each block has a node, or to 1. The parity blocks stay, and so does the
 * number of blocks beyond k that a write must store. Both become at least one,
 * so the data survives a further failure. Returns false, and changes nothing,
 * if the nodes are too few for that. */
bool policy_narrow(struct objio_policy *policy, uint32_t n_nodes);

/* Whether a number from an untrusted source is 0 or a valid packed policy. */
bool policy_is_valid(uint32_t policy);
