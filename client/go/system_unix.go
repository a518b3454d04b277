//go:build unix

package logbroker

import (
	"io"
	"net"
	"os"
	"syscall"
)

// isQuiet reports whether an idle socket is open and has nothing to read.
func isQuiet(socket *net.TCPConn) bool {
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	quiet := false
	raw.Control(func(fd uintptr) {
		_, err := syscall.Read(int(fd), make([]byte, 1))
		quiet = err == syscall.EAGAIN
	})
	return quiet
}

type fileLock struct{ file *os.File }

// lockFile creates a file and locks it until Close, or the end of the process. It returns errLocked if the lock is taken.
func lockFile(path string) (io.Closer, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		file.Close()
		if err == syscall.EWOULDBLOCK {
			return nil, errLocked
		}
		return nil, &os.PathError{Op: "lock", Path: path, Err: err}
	}
	return fileLock{file}, nil
}

func (l fileLock) Close() error {
	syscall.Flock(int(l.file.Fd()), syscall.LOCK_UN) // A child process shares the lock until its exec.
	return l.file.Close()
}
