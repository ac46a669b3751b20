/* By this one, image_load() finds all thread-local variables. */
_Thread_local char image_local;
