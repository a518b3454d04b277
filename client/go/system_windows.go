// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

package logbroker

import (
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

const errSharingViolation syscall.Errno = 32

// isQuiet reports whether an idle socket is open and has nothing to read. A deadline in the past would skip the read.
func isQuiet(socket *net.TCPConn) bool {
	socket.SetReadDeadline(time.Now().Add(100 * time.Microsecond))
	defer socket.SetReadDeadline(time.Time{})
	_, err := socket.Read(make([]byte, 1))
	return os.IsTimeout(err)
}

// createFile creates a file that must not exist. It inherits the rights of its directory.
func createFile(path string, _ os.FileInfo) (*os.File, error) {
	return os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o666)
}

// lockFile creates a file and locks it until Close, or the end of the process. It returns ErrFileInUse if the lock is taken.
func lockFile(path string) (io.Closer, error) {
	name, err := syscall.UTF16PtrFromString(path)
	if err != nil {
		return nil, &os.PathError{Op: "lock", Path: path, Err: err}
	}
	const noSharing = 0
	handle, err := syscall.CreateFile(name, syscall.GENERIC_WRITE, noSharing, nil,
		syscall.OPEN_ALWAYS, syscall.FILE_ATTRIBUTE_NORMAL, 0)
	if err == errSharingViolation {
		return nil, ErrFileInUse
	} else if err != nil {
		return nil, &os.PathError{Op: "lock", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}
