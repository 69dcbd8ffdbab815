// Package journal writes files that survive a crash. A journal is a file of entries, each behind its length and
// checksum. A crash can leave a part of the last entry, which readers report and the next write replaces.
package journal

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"runtime"
)

// draftSuffix names the file that Replace writes, and then renames.
const draftSuffix = ".new"

// Replace writes a file atomically and durably, and creates its directory if needed. flush is
// File.Sync. A failed write leaves nothing behind, so a full disk keeps its room for other files.
func Replace(file string, flush func(*os.File) error, write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	next, err := os.OpenFile(file+draftSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600) //nolint:gosec // the operator names it
	if err != nil {
		return err
	}

	// The content must reach the disk before the name, or a crash leaves an empty file.
	err = errors.Join(write(next), flush(next), next.Close())
	if err == nil {
		err = os.Rename(next.Name(), file)
	}
	if err != nil {
		return errors.Join(err, RemoveDraft(file))
	}
	return flushDirectory(file, flush)
}

// RemoveDraft deletes what a process has left that was killed during Replace.
func RemoveDraft(file string) error { return Remove(file + draftSuffix) }

func flushDirectory(file string, flush func(*os.File) error) error {
	if runtime.GOOS == "windows" { // which cannot sync a directory
		return nil
	}
	directory, err := os.Open(filepath.Dir(file))
	if err != nil {
		return err
	}
	return errors.Join(flush(directory), directory.Close())
}

// Remove deletes a file, if it exists.
func Remove(file string) error {
	if err := os.Remove(file); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// EntryHeader is the size of what precedes an entry.
const EntryHeader = 8

// AppendEntry adds an entry to a journal in memory.
func AppendEntry(journal, entry []byte) []byte {
	journal = binary.LittleEndian.AppendUint32(journal, uint32(len(entry)))
	return append(binary.LittleEndian.AppendUint32(journal, crc32.ChecksumIEEE(entry)), entry...)
}

// ErrDamaged ends the reading of a journal.
var ErrDamaged = errors.New("an entry is incomplete or damaged")

// FirstEntry needs a journal that has been read without an error.
func FirstEntry(journal []byte) []byte {
	return journal[EntryHeader:][:binary.LittleEndian.Uint32(journal)]
}

// Read passes each entry to read, with the offset of its end. It stops at a damaged one, and returns ErrDamaged.
func Read(file string, read func(entry []byte, end int64) error) error {
	f, err := os.Open(file) //nolint:gosec // the operator names it
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return ReadEntries(bufio.NewReader(f), info.Size(), read)
}

// ReadEntries is Read for a journal of a known size.
func ReadEntries(in io.Reader, size int64, read func(entry []byte, end int64) error) error {
	for end := int64(0); end < size; {
		if end+EntryHeader > size {
			return ErrDamaged
		}
		var header [EntryHeader]byte
		if _, err := io.ReadFull(in, header[:]); err != nil {
			return err
		}
		length := int64(binary.LittleEndian.Uint32(header[:]))
		end += EntryHeader + length
		if length == 0 || end > size { // a crash can also leave zeros
			return ErrDamaged
		}
		entry := make([]byte, length)
		if _, err := io.ReadFull(in, entry); err != nil {
			return err
		}
		if crc32.ChecksumIEEE(entry) != binary.LittleEndian.Uint32(header[4:]) {
			return ErrDamaged
		}
		if err := read(entry, end); err != nil {
			return err
		}
	}
	return nil
}

// Extend durably writes entries behind the first size bytes of a journal. Size 0 creates it.
func Extend(file string, size int64, entries []byte) error {
	mode := os.O_WRONLY
	if size == 0 {
		mode |= os.O_CREATE
	}
	f, err := os.OpenFile(file, mode, 0o600) //nolint:gosec // the operator names it
	if err != nil {
		return err
	}

	err = f.Truncate(size)
	if err == nil {
		_, err = f.WriteAt(entries, size)
	}
	if err != nil { // a part of the entries would only keep the disk full
		return errors.Join(err, f.Truncate(size), f.Close())
	}

	if err := errors.Join(f.Sync(), f.Close()); err != nil || size > 0 {
		return err
	}
	return flushDirectory(file, (*os.File).Sync)
}
