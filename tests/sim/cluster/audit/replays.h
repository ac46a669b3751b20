/* A mount changes files without syncing them, and then all its processes die or
 * it is cut off. Its journals of any age are replayed, also by processes that
 * are killed. The files must then be exactly as its calls have left them. */
#pragma once

/* Call when the faults have ended. It removes its files. */
void replays_check(void);
