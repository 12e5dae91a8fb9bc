package storage

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	placementDirectory = "placement"
	preparedSuffix     = ".new"
)

// logName identifies a log by topic id, so it is unique even if a topic is deleted and recreated with the same name.
type logName struct {
	topic     kafka.TopicID
	partition int32
}

func (l *Log) name() logName { return logName{l.id, l.tp.Partition} }

// placement is the directory that holds a log. The path identifies the directory if its id cannot be read.
type placement struct {
	directory kafka.TopicID
	path      string
}

// placements owns the placement files, which record the directory that holds each log. A log without a placement is in
// the first directory, so a node with one directory has no such files. docs/internals/formats/log.md describes their format.
type placements struct {
	first *Directory

	mu     sync.Mutex // guards the field below; held while a file is written
	placed map[logName]placement
}

func loadPlacements(first *Directory) (*placements, error) {
	p := &placements{first: first, placed: map[logName]placement{}}
	files, err := first.fs.List(p.directory())
	if errors.Is(err, vfs.ErrNotExist) {
		return p, nil
	}
	if err == nil { // the previous process may have ended before it synced its last change
		err = first.fs.SyncDirs([]string{p.directory(), first.path})
	}
	if err != nil {
		return nil, fmt.Errorf("read placements: %w", err)
	}
	for _, file := range files {
		tp, ok := parsePartitionDirectory(file)
		id, err := hex.DecodeString(tp.Topic)
		if !ok || err != nil || len(id) != len(kafka.TopicID{}) {
			continue // a temporary file
		}
		name := logName{kafka.TopicID(id), tp.Partition}
		data, err := vfs.ReadFile(first.fs, p.file(name), 1<<20)
		if err != nil {
			return nil, fmt.Errorf("read placements: %w", err)
		}
		text, dir, _ := strings.Cut(strings.TrimSuffix(string(data), "\n"), " ")
		directory, _ := kafka.ParseTopicID(text) // if the file is damaged, it names no directory, and the log is lost
		p.placed[name] = placement{directory, dir}
	}
	return p, nil
}

func (p *placements) directory() string { return path.Join(p.first.path, placementDirectory) }

func (p *placements) file(name logName) string {
	return path.Join(p.directory(), fmt.Sprintf("%x-%d", name.topic[:], name.partition))
}

func (p *placements) get(name logName) (placement, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, ok := p.placed[name]
	return at, ok
}

// names returns the logs that have a placement, in sorted order.
func (p *placements) names() []logName {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.SortedFunc(maps.Keys(p.placed), func(a, b logName) int {
		return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.partition, b.partition))
	})
}

// usePath reports whether any log was placed in a directory with the given path.
func (p *placements) usePath(dir string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, at := range p.placed { // any order
		if at.path == dir {
			return true
		}
	}
	return false
}

// set durably records that d holds a log. After an error, the placement is unchanged, unless the first directory has
// failed. In that case, the next process may find either placement.
func (p *placements) set(name logName, d *Directory) error { return p.setAll([]logName{name}, d) }

// setAll is like set for several logs.
func (p *placements) setAll(names []logName, d *Directory) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fs, at := p.first.fs, placement{d.Meta().DirectoryID, d.path}
	if d == p.first {
		names = slices.DeleteFunc(slices.Clone(names), func(name logName) bool { _, placed := p.placed[name]; return !placed })
	}
	if len(names) == 0 {
		return nil
	}
	if p.first.Failed() != nil {
		return kafka.KafkaStorageError
	}
	if d != p.first {
		if err := p.prepare(names, at); err != nil {
			return p.first.health.diskError(err)
		}
	}
	for i := 0; i < len(names) && err == nil; i++ {
		if file := p.file(names[i]); d == p.first {
			err = fs.Remove(file)
		} else {
			err = fs.Rename(file+preparedSuffix, file)
		}
	}
	if err == nil {
		err = fs.SyncDir(p.directory())
	}
	if err != nil {
		p.first.health.fail(fmt.Errorf("change the placements in %s: %w", p.directory(), err))
		return kafka.KafkaStorageError
	}
	for _, name := range names {
		if p.placed[name] = at; d == p.first {
			delete(p.placed, name)
		}
	}
	return nil
}

// prepare writes and syncs placements under temporary names. The caller holds mu.
func (p *placements) prepare(names []logName, at placement) error {
	if len(p.placed) == 0 {
		if err := p.first.fs.MkdirAll(p.directory()); err != nil {
			return err
		}
		if err := p.first.fs.SyncDir(p.first.path); err != nil {
			return err
		}
	}
	files := make([]vfs.FileContent, len(names))
	for i, name := range names {
		files[i] = vfs.FileContent{Name: p.file(name) + preparedSuffix, Data: fmt.Appendf(nil, "%s %s\n", at.directory, at.path)}
	}
	return vfs.WriteFiles(p.first.fs, files)
}
