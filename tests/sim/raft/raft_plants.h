/* Planted bugs for raft_group: each disables one of the guards listed in
 * storaged/raft/raft_group_internal.h, so that a test can show that it detects
 * the guard's absence.
 *
 * tests/unit/meson.build compiles the guarded sources a second time with this
 * header included first. A test gets those objects, in place of the product's,
 * by listing raft_plants.c among its sources. */
#pragma once

enum : unsigned {
    RAFT_PLANT_OLD_APPEND = 2,    /* accept already compacted entries */
    RAFT_PLANT_NO_SETTLING = 8,   /* no early RAFT_CONFIGURATION */
    RAFT_PLANT_HASTY_CHANGE = 16, /* change members before the no-op */
    RAFT_PLANT_APPLY_BLIND = 4,   /* apply while installing */
    RAFT_PLANT_STRICT_VOTER = 32, /* vote only when known to be a voter */
    RAFT_PLANT_HIDDEN_TERM = 64,  /* pre-votes do not show a higher term */
    RAFT_PLANT_OLD_REFUSAL = 128, /* accept rejections of stored entries */
    RAFT_PLANT_SAME_TERM = 256,   /* a sole voter stays in its term */
    RAFT_PLANT_EARLY_SEND = 1,    /* do not wait for term and vote */
    RAFT_PLANT_ASK_ONCE = 512,    /* transfer as libraft does */
    RAFT_PLANT_USURPER = 1024,    /* a failed successor keeps its right */
    RAFT_PLANT_IMPATIENT = 2048,  /* the election timeout is fixed */
};

constexpr unsigned RAFT_PLANT_FOR_G1 = RAFT_PLANT_OLD_APPEND;
constexpr unsigned RAFT_PLANT_FOR_G4 = RAFT_PLANT_NO_SETTLING;
constexpr unsigned RAFT_PLANT_FOR_G5 = RAFT_PLANT_HASTY_CHANGE;
constexpr unsigned RAFT_PLANT_FOR_G7 = RAFT_PLANT_APPLY_BLIND;
constexpr unsigned RAFT_PLANT_FOR_G13 = RAFT_PLANT_STRICT_VOTER;
constexpr unsigned RAFT_PLANT_FOR_G14 = RAFT_PLANT_HIDDEN_TERM;
constexpr unsigned RAFT_PLANT_FOR_G15 = RAFT_PLANT_OLD_REFUSAL;
constexpr unsigned RAFT_PLANT_FOR_G17 = RAFT_PLANT_SAME_TERM;
constexpr unsigned RAFT_PLANT_FOR_G19 = RAFT_PLANT_EARLY_SEND;
constexpr unsigned RAFT_PLANT_FOR_G20 = RAFT_PLANT_ASK_ONCE;
constexpr unsigned RAFT_PLANT_FOR_G21 = RAFT_PLANT_USURPER;
constexpr unsigned RAFT_PLANT_FOR_G22 = RAFT_PLANT_IMPATIENT;

/* The bugs planted in all groups of the process: a sum of RAFT_PLANT_*. */
extern unsigned raft_plants;

#undef GUARD
#define GUARD(name) ((raft_plants & RAFT_PLANT_FOR_##name) == 0)
