/* A SQLite VFS that writes the write-ahead log one transaction at a time.
 *
 * SQLite's default VFS writes each frame with two calls, one for the 24-byte
 * header and one for the page, so nearly every write ends inside a page of the
 * file. A transaction of ten pages costs twenty calls, and up to as many reads
 * if the log's old content has left the page cache. This VFS buffers appends to
 * the log and writes them with one call, in whole pages, when SQLite syncs the
 * log. With synchronous=FULL that happens at the end of each commit, before any
 * connection sees the commit. That sync does *not* make the commit durable: a
 * caller that needs durability syncs the log through another connection. The
 * only real sync is the one with which SQLite separates old content from new
 * when it restarts the log.
 *
 * Use it for the single connection that writes a database in WAL mode, with
 * synchronous=FULL. That connection must not run checkpoints, not even on
 * close, because they require a synced log. Other connections, which use
 * SQLite's default VFS, see its commits as usual. Files other than the log pass
 * through to the default VFS. */
#pragma once

/* The VFS name for sqlite3_open_v2(). The first call registers the VFS on top
 * of the current default VFS. Returns NULL if SQLite cannot be initialised.
 * Thread-safe. */
const char *wal_vfs_name(void);

/* wal_vfs_durable_name() names a variant of the wal_vfs_name() VFS in which
 * every sync is real. With synchronous=FULL a commit is one write of whole
 * pages and one sync, after which it is durable. The connection may run
 * checkpoints.
 *
 * The log is extended to WAL_VFS_SIZE when it is opened, so syncs need not
 * record a new file size as long as checkpoints keep the log below that size.
 * A checkpoint that would truncate it overwrites it with zeros instead.
 * Its content is also synced and reread from the disk on opening: after a
 * failed sync, or a process exit between write and sync, the page cache shows
 * commits that the disk may not have. */
constexpr unsigned WAL_VFS_SIZE = 16u << 20;
const char *wal_vfs_durable_name(void);

/* While this is set, a log on a nearly full disk is extended to a quarter of
 * WAL_VFS_SIZE, which leaves room for a migration. At other times writers would
 * take that room, and lose it at the next start. */
void wal_vfs_set_migrating(bool is_migrating);
