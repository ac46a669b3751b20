/* How ops and reads affect shared leases (shares.h): which ones recall leases,
 * and which replies grant them. Thread-safe; nothing blocks. */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/session/shares.h"

/* For meta_db_observe(); `shares` is borrowed. */
struct meta_observer share_rules_observer(struct shares *shares);

/* The session on whose behalf the op is applied; 0 if no session waits for
 * it. */
uint64_t share_rules_session(const Gabion__Op *op);

/* Grant shared leases on the inodes in the reply to a read, and record the
 * grants in the reply. `moment` is the value of shares_moment() before the
 * read. Returns the requesting session, or 0 if the read does not involve
 * shared leases. */
uint64_t share_rules_read(struct shares *shares,
                          uint64_t moment,
                          const ProtobufCMessage *request,
                          ProtobufCMessage *reply);
