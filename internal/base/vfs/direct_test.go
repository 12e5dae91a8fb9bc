package vfs

import (
	"bytes"
	"path/filepath"
	"testing"
)

func TestDirectWritesAreVisibleAlignedOrNot(t *testing.T) {
	fs := OS(false)
	file, err := fs.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	buffer := Aligned(make([]byte, 4*DirectBlock)[3:])
	for i, p := range [][]byte{buffer[:2*DirectBlock], buffer[1 : DirectBlock+1], buffer[:100], buffer[:DirectBlock]} {
		copy(p, bytes.Repeat([]byte{byte(i + 1)}, len(p)))
		if err := WriteDirect(file, p, DirectBlock); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, len(p))
		if _, err := file.ReadAt(got, DirectBlock); err != nil || !bytes.Equal(got, p) {
			t.Errorf("write %d is not visible: %v", i, err)
		}
	}
	if err := file.Release(); err != nil || fs.(*osFS).files.count.Load() != 0 {
		t.Errorf("%v, with %d descriptors left", err, fs.(*osFS).files.count.Load())
	}
}
