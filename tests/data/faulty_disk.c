// A library for LD_PRELOAD that makes the disk faulty. tests/support/faulty_disk.rs compiles it with
// the macros of one fault.
#define _GNU_SOURCE
#include <errno.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifdef BAD_INODE
static int fails(int fd, off64_t at, off64_t len) {
    struct stat file;
    if (fstat(fd, &file) || !S_ISREG(file.st_mode) || file.st_ino != BAD_INODE) return 0;
    if (at < 0) at = lseek(fd, 0, SEEK_CUR);
    if (at >= BAD_END || at + len <= BAD_START) return 0;
    errno = EIO;
    return 1;
}

ssize_t read(int fd, void *to, size_t len) {
    return fails(fd, -1, len) ? -1 : syscall(SYS_read, fd, to, len);
}

ssize_t pread64(int fd, void *to, size_t len, off64_t at) {
    return fails(fd, at, len) ? -1 : syscall(SYS_pread64, fd, to, len, at);
}
#endif

#ifdef MB_PER_SECOND
static atomic_size_t unsynced;

ssize_t pwrite64(int fd, const void *from, size_t len, off64_t at) {
    unsynced += len;
    return syscall(SYS_pwrite64, fd, from, len, at);
}

int fdatasync(int fd) {
    usleep(atomic_exchange(&unsynced, 0) / MB_PER_SECOND);
    return syscall(SYS_fdatasync, fd);
}
#endif

#ifdef FORBIDS_MINCORE
int mincore(void *start, size_t len, unsigned char *pages) {
    errno = EPERM;
    return -1;
}
#endif
