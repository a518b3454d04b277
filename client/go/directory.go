// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	saveBytes    = 64      // Each save has this size, so that it needs no new space and lies within one sector.
	lockedByte   = 1 << 30 // On Windows, others cannot read a locked byte. Python locks the same one.
	repairAdvice = "restore it, or write the next offset into it"

	namePause = time.Millisecond // A replaced file stays replaced, so a later look at its name notices.
)

var topicText = regexp.MustCompile(`^(\S+)\s+(\d{1,6})$`)

// These come from "4 711", from a partition and its offset, or from a line that >> has added. A tag has 8 digits.
var twoNumbers = regexp.MustCompile(`^[!-~]+[\s\pZ]+\d{1,7}([\s\pZ]|$)|\n\s*@?\d+$`)

// A directory has the files that the consumers of one job share: "topic", "lock", "since", and one for each partition.
type directory struct {
	path  string // absolute
	topic string
	tag   string // It marks the saves of this run.
	count int    // how many partitions had a file at the last load
}

// A partitionFile is locked, and holds a place.
type partitionFile struct {
	file      *os.File
	lock      io.Closer
	identity  os.FileInfo
	tag       string
	place     place
	content   string // of the last save
	unflushed bool
	namedAt   time.Time // of the last look at the name
}

func (d *directory) join(name any) string {
	return filepath.Join(d.path, fmt.Sprint(name))
}

// open loads the directory, and creates it at the first start.
func (d *directory) open() error {
	if err := d.load(); !os.IsNotExist(err) {
		return err
	}
	if err := createDirectory(d.path); !os.IsExist(err) {
		return blameParent(d.path, err)
	}
	return nil
}

// load reads the file "topic". That may be missing only before the first start.
func (d *directory) load() error {
	entries, err := os.ReadDir(d.path) // The names come first, because another process may be adding the files.
	isNew := d.count == 0
	if err != nil && isNew {
		return err
	}
	for _, entry := range entries {
		isNew = isNew && strings.Trim(entry.Name(), "0123456789") != ""
	}
	text, err := readText(d.join("topic"))
	if err != nil && !os.IsNotExist(err) {
		return err
	} else if err != nil && isNew {
		return nil
	}
	words := topicText.FindStringSubmatch(text)
	if words == nil {
		return d.damaged()
	}
	if words[1] != d.topic {
		return fmt.Errorf("%s belongs to the topic %s; if that topic was renamed, "+
			`see "Rename a topic" in logbroker-operations(7); otherwise give each topic its own directory`,
			d.join("topic"), words[1])
	}
	d.count, err = strconv.Atoi(words[2])
	return err
}

func (d *directory) damaged() error {
	return fmt.Errorf("%s is missing or damaged; write the topic's name and the number of partition files into it",
		d.join("topic"))
}

func (d *directory) saveCount(count int) error {
	d.count = count
	return replaceFile(d.join("topic"), fmt.Sprintln(d.topic, count))
}

// extend adds the files of the next partitions. A first start also notes since. It returns ErrFileInUse if another consumer
// was faster.
func (d *directory) extend(starts places, since time.Time) error {
	lock, err := createAndLock(d.join("lock"))
	if err != nil {
		return err
	}
	defer lock.Close()
	before := d.count
	if err := d.load(); err != nil {
		return err
	} else if d.count != before {
		return ErrFileInUse
	}
	if before == 0 {
		if err := flushDirectory(filepath.Dir(d.path)); err != nil {
			return err
		}
		if err := d.saveCount(0); err != nil {
			return err
		}
		if err := writeNote(d.join("since"), since); err != nil {
			return err
		}
	}
	for _, partition := range sortedKeys(starts) {
		if err := writeFile(d.join(partition), nil, formatSave(starts[partition], d.tag)); err != nil {
			return err
		}
	}
	if err := flushDirectory(d.path); err != nil {
		return err
	}
	return d.saveCount(before + len(starts))
}

// lowerNote returns ErrFileInUse if another consumer has the lock.
func (d *directory) lowerNote(since time.Time) error {
	lock, err := createAndLock(d.join("lock"))
	if err != nil {
		return err
	}
	defer lock.Close()
	if noted, err := readNote(d.join("since")); err != nil || !since.Before(noted) { // Another consumer may have been faster.
		return err
	}
	return writeNote(d.join("since"), since)
}

// peek reads the places of all shares, without their locks. A file that take would refuse gives the offset -1.
func (d *directory) peek() places {
	found := places{}
	for partition := range d.count {
		text, _ := readText(d.join(partition))
		p, ok := parseSave(text)
		if !ok || twoNumbers.MatchString(text) {
			p.offset = -1
		}
		found[partition] = p
	}
	return found
}

// take locks a partition's file, or returns ErrFileInUse.
func (d *directory) take(partition int) (*partitionFile, error) {
	file, err := os.OpenFile(d.join(partition), os.O_RDWR, 0)
	if os.IsNotExist(err) {
		return nil, fmt.Errorf("%s is missing; %s", d.join(partition), repairAdvice)
	} else if err != nil {
		return nil, err
	}
	f := &partitionFile{file: file, tag: d.tag}
	if f.lock, err = lockOpenFile(file, lockedByte); err != nil {
		return nil, err
	}
	if err := f.adopt(); err != nil {
		f.lock.Close()
		return nil, err
	}
	return f, nil
}

// adopt reads the place and saves it again, so that a full disk fails before the first record.
func (f *partitionFile) adopt() (err error) {
	if f.identity, err = f.file.Stat(); err != nil {
		return err
	}
	content, err := io.ReadAll(f.file)
	if err != nil {
		return err
	}
	text, err := decodeText(content, f.file.Name())
	if err != nil {
		return err
	}
	p, ok := parseSave(text)
	if !ok {
		return f.noOffset()
	} else if twoNumbers.MatchString(text) {
		return fmt.Errorf("%s has two numbers; %s", f.file.Name(), editAdvice)
	}
	if err := f.write(p); err != nil {
		return err
	}
	if err := f.file.Truncate(saveBytes); err != nil {
		return err
	}
	return f.flush()
}

func (f *partitionFile) noOffset() error {
	return fmt.Errorf("%s has no offset; %s; %s", f.file.Name(), repairAdvice, editAdvice)
}

// check fails unless the name still leads to this file, and the file holds the last save.
func (f *partitionFile) check() error {
	f.namedAt = time.Now()
	switch named, err := os.Stat(f.file.Name()); {
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return err
	case err != nil, !os.SameFile(named, f.identity), named.Size() != saveBytes:
		return f.changed()
	}
	return f.checkContent()
}

func (f *partitionFile) checkContent() error {
	var content [saveBytes]byte
	switch _, err := f.file.ReadAt(content[:], 0); {
	case err != nil && err != io.EOF:
		return err
	case err != nil, string(content[:]) != f.content:
		return f.changed()
	}
	return nil
}

func (f *partitionFile) changed() error {
	return fmt.Errorf("%s was changed while this consumer held it; the next start continues from its new content",
		f.file.Name())
}

func (f *partitionFile) save(p place) error {
	if err := f.check(); err != nil {
		return err
	}
	return f.write(p)
}

// saveQuickly is save, but looks at the name only once in namePause. The caller must call check after the last of these saves.
func (f *partitionFile) saveQuickly(p place, now time.Time) error {
	if now.Sub(f.namedAt) >= namePause {
		return f.save(p)
	}
	if err := f.checkContent(); err != nil {
		return err
	}
	return f.write(p)
}

func (f *partitionFile) write(p place) error {
	f.place, f.content, f.unflushed = p, formatSave(p, f.tag), true
	_, err := f.file.WriteAt([]byte(f.content), 0)
	return err
}

func (f *partitionFile) flush() error {
	if !f.unflushed {
		return nil
	}
	f.unflushed = false
	return f.file.Sync()
}

func (f *partitionFile) close() error {
	defer f.lock.Close()
	return f.flush()
}

func parseSave(text string) (p place, ok bool) {
	return parsePlace(append(strings.Fields(text), "")[0])
}

func formatSave(p place, tag string) string {
	return p.text + " " + tag + strings.Repeat(" ", saveBytes-len(p.text)-len(tag)-2) + "\n"
}
