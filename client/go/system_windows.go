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

// lockFile creates a file and locks it until Close, or the end of the process. It returns errLocked if the lock is taken.
func lockFile(path string) (io.Closer, error) {
	name, err := syscall.UTF16PtrFromString(path)
	if err != nil {
		return nil, &os.PathError{Op: "lock", Path: path, Err: err}
	}
	const noSharing = 0
	handle, err := syscall.CreateFile(name, syscall.GENERIC_WRITE, noSharing, nil,
		syscall.OPEN_ALWAYS, syscall.FILE_ATTRIBUTE_NORMAL, 0)
	if err == errSharingViolation {
		return nil, errLocked
	} else if err != nil {
		return nil, &os.PathError{Op: "lock", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}
