/* Why a member needs no place in a handover (docs/design/handover.md).
 *
 * The test `handover_state` requires one of these marks after the name of each
 * long-lived member or static variable that is not saved, recorded in the
 * ledger and loaded. */
#pragma once

#ifndef HANDOVER_MARK /* only that test defines it */
#define HANDOVER_MARK(text)
#endif

/* Each process sets it up, or derives it from the state that it loads. */
#define REBUILT HANDOVER_MARK("rebuilt")

/* The cluster has the original, and the successor fetches that again. */
#define CACHED HANDOVER_MARK("cached")

/* It belongs to work in progress, which an upgrade finishes first, and which
 * the successor of a crash begins again. */
#define TRANSIENT HANDOVER_MARK("transient")

/* It only tunes a heuristic or a timer, or feeds a report. */
#define HINT HANDOVER_MARK("hint")

/* An upgrade carries it, but the ledger does not. The successor of a crash
 * derives it from other records, or assumes the worst. */
#define RECOVERED HANDOVER_MARK("recovered")

/* It is carried in this field of proto/handover.proto, but through a helper
 * function, so that the test cannot see that. */
#define SAVED_AS(field) HANDOVER_MARK("." #field)
