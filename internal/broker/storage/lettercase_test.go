package storage

import (
	"errors"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

var (
	capitalOrders   = kafka.TopicPartition{Topic: "Orders"}
	capitalOrdersID = kafka.TopicID{9}
)

// openBothCases opens orders-0, which gets a record, together with Orders-0, on a disk that ignores case.
func openBothCases(t *testing.T, paths ...string) (fs *vfs.Memory, s *Directories, first *Log, second *Opening) {
	t.Helper()
	rt, fs := newManualRuntime(1), vfs.NewMemory()
	fs.IgnoreCase(true)
	s = openSet(t, rt, fs, paths...)
	both := []*Opening{
		{Partition: orders, ID: ordersA, Options: DefaultOptions()},
		{Partition: capitalOrders, ID: capitalOrdersID, Options: DefaultOptions()},
	}
	s.OpenLogs(both)
	check(t, both[0].Err)
	mustAppend(t, both[0].Log, 0, batch(1, kv{"k", "v"}))
	rt.run()
	return fs, s, both[0].Log, both[1]
}

func wantCollision(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, ErrCaseCollision) {
		t.Errorf("got %v, want a collision", err)
	}
}

func wantOrdersIntact(t *testing.T, s *Directories) {
	t.Helper()
	l, report, err := s.OpenLog(orders, ordersA, DefaultOptions())
	if err != nil || report.Damaged || l.End() != 1 {
		t.Fatalf("orders has lost its record: %+v, %v", report, err)
	}
}

func TestCaseCollisionKeepsOneLogClosed(t *testing.T) {
	fs, s, _, second := openBothCases(t, "/a")
	wantCollision(t, second.Err)
	check(t, s.Close())

	s = openSet(t, newManualRuntime(2), fs, "/a")
	_, _, err := s.OpenLog(capitalOrders, capitalOrdersID, DefaultOptions())
	wantCollision(t, err)
	if s.Holds(capitalOrders) {
		t.Error("the other topic's log counts as that of Orders")
	}
	check(t, s.First().RemoveStray(capitalOrders))
	wantOrdersIntact(t, s)
}

func TestCaseCollisionEndsWhenTheNameIsFree(t *testing.T) {
	_, s, first, _ := openBothCases(t, "/a")
	stray, err := s.First().PrepareStray(first, ordersA)
	check(t, err)
	check(t, s.First().SetAside([]Stray{stray}))
	second, _, err := s.OpenLog(capitalOrders, capitalOrdersID, DefaultOptions())
	check(t, err)

	wantCollision(t, s.ClaimStray(orders, ordersA, 0))
	check(t, s.DeleteLog(second))
	check(t, s.ClaimStray(orders, ordersA, 0))
	wantOrdersIntact(t, s)
}

func TestCaseCollisionStopsAMove(t *testing.T) {
	fs, s, first, second := openBothCases(t, "/a", "/b")
	check(t, second.Err)
	move, err := s.StartMove(second.Log, first.Directory())
	check(t, err)
	_, err = move.Finish()
	wantCollision(t, err)
	move.Cancel()
	check(t, s.Close())
	wantOrdersIntact(t, openSet(t, newManualRuntime(2), fs, "/a", "/b"))
}

// loweringDisk lists all names in lower case.
type loweringDisk struct{ *vfs.Memory }

func (d loweringDisk) List(dir string) ([]string, error) {
	names, err := d.Memory.List(dir)
	for i := range names {
		names[i] = strings.ToLower(names[i])
	}
	return names, err
}

func TestDiskThatLowersCaseRefusesCapitals(t *testing.T) {
	fs := loweringDisk{vfs.NewMemory()}
	fs.IgnoreCase(true)
	for range 2 {
		s := openSet(t, newManualRuntime(1), fs, "/a")
		if _, _, err := s.OpenLog(capitalOrders, capitalOrdersID, DefaultOptions()); !errors.Is(err, errLowersCase) {
			t.Fatalf("got %v", err)
		}
		_, _, err := s.OpenLog(orders, ordersA, DefaultOptions())
		check(t, err)
		check(t, s.Close())
	}
}
