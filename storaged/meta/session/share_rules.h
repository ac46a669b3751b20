/* What ops and reads mean for shared leases (shares.h): which recall them, and
 * which answers bring some. Thread-safe; nothing blocks. */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/session/shares.h"

/* For meta_db_observe(); `shares` is borrowed. */
struct meta_observer share_rules_observer(struct shares *shares);

/* The session that the op is applied for; 0: none waits for it. */
uint64_t share_rules_session(const Gabion__Op *op);

/* Grant what the reply to a read tells of, and say so in it. `moment`:
 * shares_moment() before the read. Returns the session that asks; 0: the read
 * has nothing to do with shares. */
uint64_t share_rules_read(struct shares *shares,
                          uint64_t moment,
                          const ProtobufCMessage *request,
                          ProtobufCMessage *reply);
