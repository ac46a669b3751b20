/* How files are stored, as people write it and as one number.
 *
 * `ec:K+M`: K data and M parity blocks; `copies:N`: N times the same; with
 * `,encrypted` nodes get nothing that can be read. The number packs all that,
 * and 0 stands for what the cluster does by default. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"

/* Longest text, with its end. */
#define POLICY_TEXT_SIZE 32u

/* Parse the coding of a policy, without what comes behind. `*ret_k` is
 * 1..EC_K_MAX, `*ret_m` 0..EC_M_MAX.
 *
 * Errors: -EINVAL, with what is allowed in `msg` */
MUST_CHECK int policy_parse(const char *text,
                            uint32_t *ret_k,
                            uint32_t *ret_m,
                            struct errmsg *msg);

/* Parse what is asked for a file: a coding, or "default", of which `*ret_k` is
 * 0 then; with ",encrypted" behind it or not. Errors: as policy_parse() */
MUST_CHECK int policy_parse_choice(const char *text,
                                   uint32_t *ret_k,
                                   uint32_t *ret_m,
                                   bool *ret_is_encrypted,
                                   struct errmsg *msg);

/* The text that policy_parse() reads, in POLICY_TEXT_SIZE bytes. */
void policy_print(uint32_t k, uint32_t m, char *ret_text);

/* All of a policy, not 0, in the same way. */
void policy_print_choice(uint32_t policy, char *ret_text);

/* The number, not 0, of a policy whose k and m are in range; and back. */
uint32_t policy_pack(uint32_t k, uint32_t m);
uint32_t policy_k(uint32_t policy);
uint32_t policy_m(uint32_t policy);

/* The same policy, but encrypted; and whether one is. Not of 0. */
uint32_t policy_encrypt(uint32_t policy);
bool policy_is_encrypted(uint32_t policy);

/* Of an object that is coded so and has this id. */
uint32_t policy_of_object(const struct object_id *id, uint32_t k, uint32_t m);

/* What objects of the policy are like. `usual`: those of the cluster's default
 * one, for which 0 stands and whose unit all have. */
struct objio_policy policy_objects(uint32_t policy,
                                   const struct objio_policy *usual);

/* Whether a number that came from somewhere is 0 or that of a policy. */
bool policy_is_valid(uint32_t policy);
