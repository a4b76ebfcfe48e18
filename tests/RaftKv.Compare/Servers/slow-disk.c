/* SlowDisk.cs preloads this library into a node. It counts the node's I/O, and delays the reads that miss the page cache. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

/* The counters have the order of DiskCounts. */
static struct { _Atomic long delay_micros, file_reads, disk_reads, apply_disk_reads, read_bytes, table_bytes; } *shared;

__attribute__((constructor)) static void map_shared(void) {
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, open(SHARED_FILE, O_RDWR | O_CLOEXEC), 0);
}

static long blocks_read(void) {
    struct rusage usage;
    getrusage(RUSAGE_THREAD, &usage);
    return usage.ru_inblock;
}

/* The reads of RocksDB's compaction threads are delayed, but not counted. */
static void after_read(long blocks_before, long bytes) {
    char thread[16];
    prctl(PR_GET_NAME, thread);
    int missed = blocks_read() != blocks_before;
    if (missed && shared->delay_micros) usleep(shared->delay_micros);
    if (strncmp(thread, "rocksdb", 7) == 0) return;
    shared->file_reads += bytes > 0;
    shared->disk_reads += missed;
    shared->apply_disk_reads += missed && strcmp(thread, "APPLY") == 0;
    shared->read_bytes += bytes;
}

/* A fill needs only the count of writes, and saves the CPU time of the rest. */
#ifdef READS
ssize_t pread(int file, void *to, size_t count, off_t at) {
    long before = blocks_read(), result = syscall(SYS_pread64, file, to, count, at);
    if (result >= 0) after_read(before, result);
    return result;
}

ssize_t pread64(int file, void *to, size_t count, off64_t at) __attribute__((alias("pread")));

ssize_t readahead(int file, off64_t at, size_t count) {
    long before = blocks_read(), result = syscall(SYS_readahead, file, at, count);
    if (result >= 0) after_read(before, 0);
    return result;
}
#endif

/* Writes of 8 bytes wake event loops, and are too frequent to look up. */
ssize_t write(int file, const void *from, size_t count) {
    long result = syscall(SYS_write, file, from, count);
    if (result <= 8) return result;
    char link[32], path[4096] = "";
    sprintf(link, "/proc/self/fd/%d", file);
    char *name = readlink(link, path, sizeof path - 1) > 0 ? strrchr(path, '/') : NULL;
    if (name && (strstr(name, ".sst") || strstr(name, ".flush"))) shared->table_bytes += result;
    return result;
}
