/* Planted bugs for raft_group: each disables one of the guards listed in
 * storaged/raft/raft_group_internal.h, so that a test can show that it detects
 * the guard's absence.
 *
 * tests/unit/meson.build compiles the guarded sources a second time with this
 * header included first. A test gets those objects, in place of the product's,
 * by listing raft_plants.c among its sources. */
#pragma once

#define RAFT_PLANT_OLD_APPEND   2u    /* accept already compacted entries */
#define RAFT_PLANT_NO_SETTLING  8u    /* no early RAFT_CONFIGURATION */
#define RAFT_PLANT_HASTY_CHANGE 16u   /* change members before the no-op */
#define RAFT_PLANT_APPLY_BLIND  4u    /* apply while installing */
#define RAFT_PLANT_STRICT_VOTER 32u   /* vote only when known to be a voter */
#define RAFT_PLANT_HIDDEN_TERM  64u   /* pre-votes do not show a higher term */
#define RAFT_PLANT_OLD_REFUSAL  128u  /* accept rejections of stored entries */
#define RAFT_PLANT_SAME_TERM    256u  /* a sole voter stays in its term */
#define RAFT_PLANT_EARLY_SEND   1u    /* do not wait for term and vote */
#define RAFT_PLANT_ASK_ONCE     512u  /* transfer as libraft does */
#define RAFT_PLANT_USURPER      1024u /* a failed successor keeps its right */
#define RAFT_PLANT_IMPATIENT    2048u /* the election timeout is fixed */

#define RAFT_PLANT_FOR_G1  RAFT_PLANT_OLD_APPEND
#define RAFT_PLANT_FOR_G4  RAFT_PLANT_NO_SETTLING
#define RAFT_PLANT_FOR_G5  RAFT_PLANT_HASTY_CHANGE
#define RAFT_PLANT_FOR_G7  RAFT_PLANT_APPLY_BLIND
#define RAFT_PLANT_FOR_G13 RAFT_PLANT_STRICT_VOTER
#define RAFT_PLANT_FOR_G14 RAFT_PLANT_HIDDEN_TERM
#define RAFT_PLANT_FOR_G15 RAFT_PLANT_OLD_REFUSAL
#define RAFT_PLANT_FOR_G17 RAFT_PLANT_SAME_TERM
#define RAFT_PLANT_FOR_G19 RAFT_PLANT_EARLY_SEND
#define RAFT_PLANT_FOR_G20 RAFT_PLANT_ASK_ONCE
#define RAFT_PLANT_FOR_G21 RAFT_PLANT_USURPER
#define RAFT_PLANT_FOR_G22 RAFT_PLANT_IMPATIENT

/* The bugs planted in all groups of the process: a sum of RAFT_PLANT_*. */
extern unsigned raft_plants;

#undef GUARD
#define GUARD(name) ((raft_plants & RAFT_PLANT_FOR_##name) == 0)
