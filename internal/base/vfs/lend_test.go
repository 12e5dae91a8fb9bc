package vfs

import (
	"fmt"
	"path/filepath"
	"testing"
)

func TestResponsesKeepOnlyTheirShareOfFiles(t *testing.T) {
	fs, dir := OS(false), t.TempDir()
	fs.(*osFS).files.total = 100 * lentShare
	open := func(i int) File {
		f, err := fs.Create(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Release() })
		return f
	}
	lend := func(f File) (File, bool) {
		f.Retain()
		lent, ok := Lend(f)
		if !ok {
			f.Release()
		}
		return lent, ok
	}
	first, extra := open(0), open(100)
	if n := testing.AllocsPerRun(10, func() { f, _ := lend(first); f.Release() }); n > 0 {
		t.Errorf("a loan allocates %v times", n)
	}
	var loans []File
	for i := range 100 {
		f := first
		if i > 0 {
			f = open(i)
		}
		lent, ok := lend(f)
		if loans = append(loans, lent); !ok {
			t.Fatalf("loan %d was refused", i)
		}
	}
	if _, ok := lend(extra); ok || CanLend(fs) {
		t.Error("responses keep more than their share")
	}
	again, ok := lend(first)
	if !ok {
		t.Fatal("a file that is lent already was refused")
	}
	for _, f := range append(loans, again) {
		f.Release()
	}
	if n := fs.(*osFS).files.lent.Load(); n != 0 {
		t.Errorf("%d loans are left", n)
	}
}
