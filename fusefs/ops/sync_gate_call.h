/* What a client and its child GATE_NAME agree on (docs/design/sync.md). The
 * child's stdin is a Unix socket of packets, and it exits when that is closed.
 */
#pragma once

#include <stdint.h>

#include "client/ledger/handover_marks.h"

/* The child is this program, executed with this name as its only argument. */
#define GATE_NAME "gabion-gate"

/* The name of the hidden directory, by the child's token, and of the gate in
 * it. Any other name there is the decimal node id of a mapped file. */
#define GATE_DIRECTORY_FORMAT ".gabion-gate-%016llx"
#define GATE_FILE             "gate"
constexpr int GATE_NAME_SIZE = 32;

/* The gate has two pages and a byte. Arming writes from the last byte of page 1
 * to one byte past that end. */
#define GATE_SIZE(page) (2 * (uint64_t)(page) + 1)
constexpr unsigned GATE_WRITE_SIZE = 3;

enum gate_verb {
    /* To the child, which replies with GATE_DONE. */
    GATE_BEGIN, /* open the gate of the token `value` */
    GATE_ARM,
    GATE_TEST, /* call syncfs(2) */
    /* To the child, without such a reply. */
    GATE_WRITE_HELD, /* of GATE_ARM */
    GATE_DISARM,
    GATE_FLUSH, /* write back the pages of the node `value` */
    /* To the client. */
    GATE_DONE,
    GATE_SHRUNK,  /* of GATE_ARM: release the READ */
    GATE_FLUSHED, /* the node `value` */
    GATE_UNMOUNTED,
};

struct gate_message {
    enum gate_verb verb TRANSIENT;
    int rc TRANSIENT;
    uint64_t value TRANSIENT;
    uint64_t device TRANSIENT; /* of GATE_BEGIN: the filesystem's st_dev */
};
