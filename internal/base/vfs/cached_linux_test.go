package vfs

import (
	"bytes"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReadCachedAgreesWithThePageCache(t *testing.T) {
	file, err := OS(false).Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	want, got := bytes.Repeat([]byte("records"), 1000), make([]byte, 7000)
	if _, err := file.WriteAt(want, 3); err != nil {
		t.Fatal(err)
	}
	fd, _ := file.Descriptor()
	_, refusal := unix.Preadv2(int(fd), [][]byte{make([]byte, 1)}, 0, unix.RWF_NOWAIT)
	lent, _ := Lend(NewTail(file))
	defer lent.Release()
	if ok := ReadCached(lent, got, 3); ok != (refusal == nil) || ok && !bytes.Equal(got, want) {
		t.Errorf("got %v and %.20q, where the file system says %v", ok, got, refusal)
	}
	if ReadCached(lent, got, 4) {
		t.Error("read beyond the end")
	}
	if n := testing.AllocsPerRun(10, func() { ReadCached(lent, got, 3) }); n > 0 {
		t.Errorf("a read allocates %v times", n)
	}
}
