/* No setting destroys history at once. */
#pragma once

/* The time in which a shorter retention of the trash or of snapshots can be
 * taken back. Messages and the manual call it a day. */
constexpr int RETENTION_GRACE_MS = 86400000;
