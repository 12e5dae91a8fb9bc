package vfs

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSizesAreCountedInFragments(t *testing.T) {
	virtiofs := unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Blocks: 1000, Bavail: 10}
	if total, free := sizesOf(&virtiofs); total != 1000*4096 || free != 10*4096 {
		t.Errorf("%d of %d bytes are free", free, total)
	}
}

func TestDiskWithoutInodesIsFull(t *testing.T) {
	for _, c := range []struct {
		system       int64
		inodes, left uint64
		want         int64
	}{
		{unix.EXT4_SUPER_MAGIC, 1500, 1, 0},
		{unix.EXT4_SUPER_MAGIC, 1500, 100, 4096},
		{unix.TMPFS_MAGIC, 0, 0, 4096}, // without a limit
		{unix.FUSE_SUPER_MAGIC, 1500, 0, 4096},
	} {
		s := unix.Statfs_t{Type: c.system, Frsize: 4096, Blocks: 10, Bavail: 1, Files: c.inodes, Ffree: c.left}
		if _, free := sizesOf(&s); free != c.want {
			t.Errorf("%+v: %d bytes are free", c, free)
		}
	}
}

// copyOnWrite accepts Preallocate without allocating anything, as ZFS does.
type copyOnWrite struct{ FS }

type unallocated struct{ File }

func (unallocated) Preallocate(int64, int64) error { return nil }

func (c copyOnWrite) Open(name string) (File, error) {
	file, err := c.FS.Open(name)
	return unallocated{file}, err
}

func TestReserveTakesSpaceWherePreallocationDoesNot(t *testing.T) {
	for _, oldSize := range []int64{0, maxReserve} {
		name := t.TempDir() + "/reserve"
		if err := os.WriteFile(name, nil, 0o644); err != nil || os.Truncate(name, oldSize) != nil {
			t.Fatal("cannot create the file", err)
		}
		r := NewReserve(OS(false), name)
		r.ordinary.fs = copyOnWrite{OS(false)}
		var info unix.Stat_t
		if !r.Refill() || unix.Stat(name, &info) != nil || info.Blocks*512 < maxFilledReserve {
			t.Errorf("a reserve that had %d bytes now has %d, in %d blocks", oldSize, info.Size, info.Blocks)
		}
	}
}

func TestReserveServesAWriteThatExceedsAQuota(t *testing.T) {
	dir, disk := t.TempDir(), NewFaulty(OS(false))
	r := NewReserve(OS(false), dir+"/reserve")
	r.Refill()
	disk.Add(Rule{Op: "write", Times: 1, Err: unix.EDQUOT})
	if err := WriteFile(r.FS(disk), dir+"/checkpoint", []byte("1")); err != nil || !r.Short() {
		t.Errorf("the write returns %v, and has used the reserve: %t", err, r.Short())
	}
}

func TestLargeWriteLeavesSomeOfTheReserve(t *testing.T) {
	r := NewReserve(OS(false), t.TempDir()+"/reserve")
	r.Refill()
	tries := 0
	write := func() error {
		tries++
		return ErrNoSpace
	}
	if err := r.UseMost(write); !IsNoSpace(err) || tries < 2 || r.Spare() {
		t.Fatalf("%d tries end with %v", tries, err)
	}
	tries = 0
	if err := r.Use(write); !IsNoSpace(err) || tries < 2 {
		t.Errorf("%d tries of an essential write end with %v", tries, err)
	}
	if !r.Refill() || r.Short() || !r.Spare() {
		t.Error("the reserve is not whole again")
	}
}
