// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

package logbroker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"unicode/utf16"
)

var positionText = regexp.MustCompile(`^[!-~]+$`)

// A positionFile holds a Follower's position as one line.
type positionFile struct {
	path string
	lock io.Closer
}

// openPositionFile locks the file, and returns its position. The position is empty if the file does not exist.
func openPositionFile(path string) (file *positionFile, position string, err error) {
	if path, err = filepath.Abs(path); err != nil {
		return nil, "", err
	}
	lock, err := lockFile(path + ".lock")
	if err == ErrFileInUse {
		return nil, "", fileInUse(path)
	} else if err != nil {
		return nil, "", err
	}
	file = &positionFile{path, lock}
	if position, err = file.load(); err != nil {
		file.close()
		return nil, "", err
	}
	return file, position, nil
}

func (f *positionFile) close() {
	f.lock.Close()
}

func (f *positionFile) load() (string, error) {
	// A file that cannot be saved must fail before any record is handled.
	probe, err := f.createNew()
	if err != nil {
		return "", err
	}
	probe.Close()
	if err := os.Remove(f.path + ".new"); err != nil {
		return "", err
	}
	content, err := os.ReadFile(f.path)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	position := strings.TrimSpace(decodeText(content))
	if strings.HasPrefix(position, "logbroker checkpoint ") {
		return "", fmt.Errorf("%s is a checkpoint of the logbroker tool, not a follower's position; "+
			"give the follower its own file", f.path)
	}
	if !positionText.MatchString(position) {
		return "", fmt.Errorf("%s is empty or damaged; restore it, or remove it to begin again", f.path)
	}
	return position, nil
}

// decodeText drops a byte order mark. PowerShell writes UTF-16.
func decodeText(content []byte) string {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(content) > 0 && len(content)%2 == 0 && order.Uint16(content) == 0xFEFF {
			var units []uint16
			for at := 2; at < len(content); at += 2 {
				units = append(units, order.Uint16(content[at:]))
			}
			return string(utf16.Decode(units))
		}
	}
	return strings.TrimPrefix(string(content), "\uFEFF")
}

// createNew creates the file that will replace the position file. A leftover may belong to root, or be a symbolic link.
func (f *positionFile) createNew() (*os.File, error) {
	if err := syscall.Unlink(f.path + ".new"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, &os.PathError{Op: "remove", Path: f.path + ".new", Err: err}
	}
	old, _ := os.Stat(f.path)
	return createFile(f.path+".new", old)
}

// save replaces the file. After a power cut, it has the old position or the new one.
func (f *positionFile) save(position string) error {
	file, err := f.createNew()
	if err != nil {
		return err
	}
	if _, err = file.WriteString(position + "\n"); err == nil {
		err = file.Sync()
	}
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return err
	}
	if err := os.Rename(file.Name(), f.path); err != nil {
		return err
	}
	// Some systems cannot flush a directory.
	if directory, err := os.Open(filepath.Dir(f.path)); err == nil {
		directory.Sync()
		directory.Close()
	}
	return nil
}
