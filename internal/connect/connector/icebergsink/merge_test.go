package icebergsink

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
)

func (l *lake) wantAllSnapshotsWhole() {
	for _, version := range l.versions() {
		for _, f := range must(version.Files(l.Context())) {
			must(os.Stat(f.Path))
		}
	}
}

func (l *lake) storedFiles() int { return len(must(filepath.Glob(filepath.Join(l.dir, "*/*/data/*")))) }

func TestAppendsAreMergedAndOnlyUnusedFilesDeleted(t *testing.T) {
	t.Parallel()
	l := newLake(t, snapshotAgeOption+"=3600000")
	l.merges = true
	k := l.start()
	k.age(150, func() { l.produceSome(2) })
	if live, stored := k.status().Files, l.storedFiles(); live >= tierWidth || stored > 120 {
		t.Errorf("%d files are live, and %d stored", live, stored)
	}
	l.wantAllSnapshotsWhole()
	l.wantEachRecordOnce()
}

func TestDeletesDuringAMergeReachAllItsFiles(t *testing.T) {
	l := newUpserts(t, writePrefix+codecProperty+"=uncompressed")
	for key := range 300 {
		l.upsert(key, "old", strings.Repeat(fmt.Sprintf("%04d", key), 250))
	}
	ok(l.start().catchUp())
	l.set(writePrefix + fileSizeProperty + "=65536")
	k := l.start()
	deleteEach := func(nth int) {
		for key := 0; key < 300; key += nth {
			l.produce(int64(key), nil)
		}
		ok(k.catchUp())
	}
	deleteEach(3)
	must(k.tend())
	deleteEach(7)
	must(k.tend())
	if s := k.status(); s.Files < 3 || s.DeleteFiles != s.Files {
		t.Errorf("got %+v, want the file split, with a delete file for each part", s)
	}
	l.wantLatestRows()
}

func TestMergeYieldsToAnotherEngine(t *testing.T) {
	l := newLake(t, partitionByOption+"=none")
	k := l.start()
	l.produceSome(tierWidth)
	ok(k.drain(1))
	if !must(k.tend()) {
		t.Fatal("no merge has begun")
	}
	l.compactAsOther()
	ok(k.mergeAll())
	if s := k.status(); l.storedFiles() != tierWidth+1 || len(s.Warnings) > 0 {
		t.Errorf("%d files are stored, with the status %+v", l.storedFiles(), s)
	}
	l.wantEachRecordOnce()
}

func TestMergeKeepsTheDeletesOfAnotherEngine(t *testing.T) {
	l := newLake(t)
	k := l.start()
	l.produceSome(tierWidth)
	ok(k.drain(1))
	must(k.tend())
	purged := positions{}
	purged.add(&must(l.load().Files(t.Context()))[0], 0)
	l.commitAsOther(iceberg.Change{Operation: "delete", Added: must(writeDeletes(&k.table(topic).files, purged))})
	before := l.scan("text")
	ok(k.mergeAll())
	if s := k.status(); s.Files != 1 || s.Rows != tierWidth-1 {
		t.Errorf("got %+v", s)
	}
	l.wantRows(l.scan("text"), before...)
}

func TestFailedMergeWarnsWhileWritesGoOn(t *testing.T) {
	l := newLake(t)
	k := l.start()
	l.produceSome(tierWidth)
	ok(k.drain(1))
	path := must(l.load().Files(t.Context()))[0].Path
	ok(os.Rename(path, path+".away"))
	ok(k.mergeAll())
	l.produceSome(1)
	ok(k.catchUp())
	if warnings := fmt.Sprint(k.status().Warnings); !strings.Contains(warnings, "queries fail: "+path) {
		t.Errorf("got the warnings %s", warnings)
	}
	ok(os.Rename(path+".away", path))
	k.table(topic).mergeDue = time.Time{}
	ok(k.mergeAll())
	if s := k.status(); s.Files != 1 || len(s.Warnings) > 0 {
		t.Errorf("got %+v", s)
	}
	l.wantEachRecordOnce()
}
