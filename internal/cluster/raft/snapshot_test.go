package raft

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

func FuzzParseSnapshot(f *testing.F) {
	fs := vfs.NewMemory()
	_ = fs.MkdirAll("d")
	dump := func(visit func([]byte) error) error { return errors.Join(visit([]byte("one")), visit(nil)) }
	if err := writeSnapshot(fs, "d", snapshotID{7, 2}, members{voters: []uint64{1, 2}, learners: []uint64{3}, autoLeave: true}, dump); err != nil {
		f.Fatal(err)
	}
	data, _ := readSnapshotFile(fs, "d", 7)
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) > 4 { // give most inputs a valid checksum
			binary.BigEndian.PutUint32(data[len(data)-4:], crc32.Checksum(data[:len(data)-4], castagnoli))
		}
		if s, err := parseSnapshot(data); err == nil && len(s.batches) > len(data) {
			t.Errorf("%d batches in %d bytes", len(s.batches), len(data))
		}
	})
}
