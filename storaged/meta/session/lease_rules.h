/* How ops and reads affect shared leases (shared_leases.h): which ones recall
 * leases, and which replies grant them. Thread-safe; nothing blocks. */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/session/shared_leases.h"

/* For meta_db_observe(); `shared_leases` is borrowed. */
struct meta_observer lease_rules_observer(struct shared_leases *shared_leases);

/* The session on whose behalf the op is applied; 0 if no session waits for
 * it. */
uint64_t lease_rules_session(const Gabion__Op *op);

/* Grant shared leases on the inodes in the reply to a read, and record the
 * grants in the reply. `commit_seq` is the value of shared_leases_commit_seq()
 * before the read. Returns the requesting session, or 0 if the read does not
 * involve shared leases. */
uint64_t lease_rules_read(struct shared_leases *shared_leases,
                          uint64_t commit_seq,
                          const ProtobufCMessage *request,
                          ProtobufCMessage *reply);
