// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"bufio"
	"encoding/binary"
)

// This file has the bodies of appends. A body is a series of frames: a record, or its key, after its length.

const lengthBytes = 4

// A body is never in memory as a whole, because new memory costs a page fault for each 4 KiB. Each try writes it again.
type body interface {
	size() int
	writeTo(*bufio.Writer) // The writer keeps the first error.
}

// A recordList is a body that reads the caller's buffers, so it must not outlive the call.
type recordList struct {
	records [][]byte
	keys    [][]byte // nil, or one for each record
}

func (l recordList) size() int {
	return lengthBytes*(len(l.keys)+len(l.records)) + countBytes(l.keys) + countBytes(l.records)
}

func (l recordList) writeTo(w *bufio.Writer) {
	for i, record := range l.records {
		if l.keys != nil {
			writeFrame(w, l.keys[i])
		}
		writeFrame(w, record)
	}
}

// A framedParts is a body whose parts already consist of frames.
type framedParts [][]byte

func (parts framedParts) size() int { return countBytes(parts) }

func (parts framedParts) writeTo(w *bufio.Writer) {
	for _, part := range parts {
		w.Write(part)
	}
}

func countBytes(parts [][]byte) (size int) {
	for _, part := range parts {
		size += len(part)
	}
	return size
}

func appendLength(to, data []byte) []byte {
	return binary.BigEndian.AppendUint32(to, uint32(len(data)))
}

func appendFrame(to, data []byte) []byte {
	return append(appendLength(to, data), data...)
}

func writeFrame(w *bufio.Writer, data []byte) {
	w.Write(appendLength(w.AvailableBuffer(), data))
	w.Write(data)
}
