#!/usr/bin/env python3
"""A file system that passes everything on to a directory, and delays each read that misses the
page cache while the file FLAG exists. It ends when it is unmounted.

    slow_reads.py DIRECTORY MOUNT_POINT FLAG MILLISECONDS
"""
import os
import sys
import time

import fuse

FILE_FIELDS = "st_atime st_ctime st_gid st_mode st_mtime st_nlink st_size st_uid st_blocks".split()
DISK_FIELDS = "f_bavail f_bfree f_blocks f_bsize f_ffree f_files f_frsize f_namemax".split()


class SlowReads(fuse.Operations):
    def __init__(self, root, flag, delay_s):
        self.root, self.flag, self.delay_s = root, flag, delay_s

    def __call__(self, operation, path, *arguments):
        return super().__call__(operation, self.root + path, *arguments)

    def getattr(self, path, file=None):
        status = os.lstat(path)
        return {field: getattr(status, field) for field in FILE_FIELDS}

    def statfs(self, path):
        status = os.statvfs(path)
        return {field: getattr(status, field) for field in DISK_FIELDS}

    def readdir(self, path, file):
        return [".", "..", *os.listdir(path)]

    def open(self, path, flags):
        return os.open(path, os.O_RDWR)

    def create(self, path, mode, info=None):
        return os.open(path, os.O_RDWR | os.O_CREAT, mode)

    def read(self, path, size, offset, file):
        if os.path.exists(self.flag):
            time.sleep(self.delay_s)
        return os.pread(file, size, offset)

    def write(self, path, data, offset, file):
        return os.pwrite(file, data, offset)

    def truncate(self, path, length, file=None):
        os.truncate(path, length)

    def fsync(self, path, only_data, file):
        os.fdatasync(file)

    def release(self, path, file):
        os.close(file)

    def chmod(self, path, mode):
        os.chmod(path, mode)

    def unlink(self, path):
        os.unlink(path)


if __name__ == "__main__":
    directory, mount_point, flag, milliseconds = sys.argv[1:]
    fuse.FUSE(SlowReads(directory, flag, float(milliseconds) / 1000), mount_point,
              foreground=True, big_writes=True)
