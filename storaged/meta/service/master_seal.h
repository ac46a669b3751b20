/* The root's annotation is the master secret of S3, from which the keys of all
 * users follow. The nodes of `gabion server` keep it off their disks: the
 * leader encrypts it before it logs the op, and decrypts it in its replies. So
 * a gateway does not know of that. A secret that is stored in the clear already
 * is replaced by the server (ctl/server/server_task_seal.h).
 *
 * `keys` may be NULL. Failures are logged, and leave the message as it is. */
#pragma once

#include "proto/metadata.pb-c.h"
#include "storaged/state/data_keys.h"

/* Change the ops of a request, which need not be valid. */
void master_seal_ops(const struct data_keys *keys,
                     const Gabion__SubmitRequest *request);

/* Change the reply to a read, if that is Inspect. `is_annotation_cut` then
 * shows that the secret is stored in the longer, encrypted form. */
void master_seal_open_reply(const struct data_keys *keys,
                            ProtobufCMessage *reply);
