package vfs

import (
	"bytes"
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"
)

type generousOwner struct{}

func (generousOwner) Admit(*Tail) bool                   { return true }
func (generousOwner) WriteHeld(write func() error) error { return write() }

func TestTailLooksLikeAFile(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	file, err := NewMemory().Create("file")
	if err != nil {
		t.Fatal(err)
	}
	tail, held := NewTail(file), 0
	var want []byte
	for step := range 5000 {
		switch n := random.IntN(40); {
		case n < 25:
			b := bytes.Repeat([]byte{byte(step)}, random.IntN(50))
			if tail.Hold([][]byte{b[:len(b)/2], b[len(b)/2:]}, int64(len(want)), 200, generousOwner{}) {
				held++
			} else {
				_, err = tail.WritevAt([][]byte{b}, int64(len(want)))
			}
			want = append(want, b...)
		case n < 35:
			err = tail.Preallocate(int64(len(want)), 300)
		case n < 36:
			want = want[:random.IntN(len(want)+1)]
			err = tail.Truncate(int64(len(want)))
		default:
			[]func(){tail.Drop, func() { err = tail.Sync() }, func() { tail.Descriptor() }, func() { _, err = tail.Size() }}[n-36]()
			if size, _ := file.Size(); size != int64(len(want)) {
				t.Fatalf("step %d: the file has %d of %d bytes", step, size, len(want))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		at, got := max(len(want)+20-random.IntN(400), 0), make([]byte, 1+random.IntN(300))
		rest := want[min(at, len(want)):]
		n, err := tail.ReadAt(got, int64(at))
		if !bytes.Equal(got[:n], rest[:min(len(rest), len(got))]) || (err == io.EOF) != (n < len(got)) {
			t.Fatalf("step %d: reading %d bytes at %d of %d returned %v, %v", step, len(got), at, len(want), got[:n], err)
		}
		cached := make([]byte, len(got))
		if ok := ReadCached(tail, cached, int64(at)); ok != (n == len(got)) || ok && !bytes.Equal(cached, got) {
			t.Fatalf("step %d: ReadCached returned %v, %v instead of %v", step, cached, ok, got[:n])
		}
	}
	if held < 1000 {
		t.Errorf("only %d appends were held", held)
	}
}

func TestTailHoldsOnlyWhatItCanWrite(t *testing.T) {
	file, _ := NewMemory().Create("file")
	tail := NewTail(file)
	hold := func(at int64) bool { return tail.Hold([][]byte{make([]byte, 10)}, at, MaxTail, generousOwner{}) }
	if hold(0) {
		t.Error("without reserved space")
	}
	if _ = tail.Preallocate(0, 15); !hold(0) || hold(10) {
		t.Error("beyond the reserved space")
	}
	if _ = tail.Truncate(0); hold(0) {
		t.Error("after a truncation")
	}
	if _ = tail.Preallocate(0, 100); tail.Close() != nil || hold(0) {
		t.Error("after Close")
	}
}

func TestLentTailIsALoanAndHasItsHeldBytes(t *testing.T) {
	fs := OS(false)
	file, err := fs.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	tail := NewTail(file)
	tail.reserved.to = 100 // not every file system can preallocate
	tail.Hold([][]byte{[]byte("held")}, 0, MaxTail, generousOwner{})
	if n := testing.AllocsPerRun(10, func() { tail.Retain(); f, _ := Lend(tail); f.Release() }); n > 0 {
		t.Errorf("a loan allocates %v times", n)
	}
	loans, got := &fs.(*osFS).files.lent, make([]byte, 4)
	lent, _ := Lend(tail)
	if _, err := lent.ReadAt(got, 0); err != nil || string(got) != "held" || loans.Load() != 1 {
		t.Errorf("read %q, %v with %d loans", got, err, loans.Load())
	}
	if lent.Release(); loans.Load() != 0 {
		t.Errorf("%d loans are left", loans.Load())
	}
}
