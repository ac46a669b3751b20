/* From changes of names and inodes to the events of S3 (docs/s3-events.md).
 * Private to gateway/events/. Errors are those of delivery.h.
 *
 * A turn may end and be saved at any message, so an open change is removed
 * only after its event has been queued. */
#pragma once

#include "gateway/events/delivery.h"

/* Send the events of `delivery->change`, which is no gap. */
MUST_CHECK int translate_change(struct delivery *delivery);

/* End an open change whose end the feed has not shown. Its event is sent if the
 * present state confirms it. */
MUST_CHECK int translate_overdue(struct delivery *delivery,
                                 struct open_change *open);
