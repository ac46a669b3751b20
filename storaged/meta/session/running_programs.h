/* The files that mounts run as programs (docs/design/leases.md).
 *
 * Each renewal of a session's shared leases lists them. A mount has a shared
 * lease on a program that it has started since, so the recall of that lease
 * brings the list up to date. A list counts only during its session's term.
 * Thread-safe; nothing blocks. */
#pragma once

#include "proto/metadata.pb-c.h"

struct shared_leases;

/* Record the request's list, before its acknowledgement releases any reply. Out
 * of memory, the list is empty until the next request. */
void running_programs_report(struct shared_leases *shared_leases,
                             const Gabion__RenewSharesRequest *request);

/* Make the request's session wait, in shared_leases_check(), for a new list
 * from each other session that may run the file. */
void running_programs_poll(struct shared_leases *shared_leases,
                           const Gabion__GetAttrRequest *request);

/* Set `is_running` and `has_programs` of the reply, after that wait. */
void running_programs_find(struct shared_leases *shared_leases,
                           const Gabion__GetAttrRequest *request,
                           Gabion__AttrReply *reply);
