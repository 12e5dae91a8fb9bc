package replica

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// openNew opens a session for partitions 0 to n-1 of a topic. It returns the session's id, or 0 if there is no free
// slot or too little memory.
func openNew(s *fetchSessions, n int) int32 { return openNewFor(s, n, nil) }

func openNewFor(s *fetchSessions, n int, follower *Follower) int32 {
	r := &FetchRequest{SessionEpoch: InitialEpoch, Follower: follower}
	for i := range n {
		r.Partitions = append(r.Partitions, FetchPartition{Topic: "t", Number: int32(i)})
	}
	s.open(r)
	r.response = FetchResponse{Partitions: r.reading, Results: make([]wire.FetchResult, n)}
	r.session.finish(r)
	return r.response.SessionID
}

// The records of the first partitions may fill the whole response, so partitions with records move to the end of the
// session, where the next fetch reads them last.
func TestFetchSessionServesPartitionsInTurn(t *testing.T) {
	s := newFetchSessions(loop.Real(), 10, nil)
	id := openNew(s, 4)
	for round, want := range [][]int32{{0, 1, 2, 3}, {2, 3, 0, 1}, {0, 1, 2, 3}} {
		r := &FetchRequest{SessionID: id, SessionEpoch: int32(round) + 1}
		if code := s.open(r); code != kafka.None {
			t.Fatal(code)
		}
		var order []int32
		results := make([]wire.FetchResult, 4)
		for i, p := range r.reading {
			order = append(order, p.Number)
			results[i].Partition, results[i].DivergingEpoch, results[i].PreferredReplica = p.Number, -1, -1
		}
		if !slices.Equal(order, want) {
			t.Fatalf("round %d: %v, want %v", round, order, want)
		}
		results[0].Records.Size, results[1].Records.Size = 100, 100
		r.response = FetchResponse{Partitions: r.reading, Results: results}
		r.session.finish(r)
		var returned []int32
		for _, p := range r.response.Partitions {
			returned = append(returned, p.Number)
		}
		if changed := order[:2]; !slices.Equal(returned, changed) && round > 0 {
			t.Fatalf("round %d: the response has partitions %v, want the changed ones, %v", round, returned, changed)
		}
	}
}

func TestFetchSessionEpochWrapsToOne(t *testing.T) {
	s := newFetchSessions(loop.Real(), 10, nil)
	id := openNew(s, 1)
	s.byID[id].epoch = math.MaxInt32
	for _, epoch := range []int32{math.MaxInt32, 1, 2} {
		r := &FetchRequest{SessionID: id, SessionEpoch: epoch}
		if code := s.open(r); code != kafka.None {
			t.Fatalf("epoch %d: %v", epoch, code)
		}
		r.session.finish(r)
	}
}

// If all slots are taken, the response carries session id 0, and the client continues without a session.
func TestFetchSessionsAreLimited(t *testing.T) {
	s := newFetchSessions(loop.Real(), 2, nil)
	for range 2 {
		if openNew(s, 2) == 0 {
			t.Fatal("no session, although a slot is free")
		}
	}
	if id := openNew(s, 1); id != 0 || len(s.byID) != 2 {
		t.Fatalf("got session %d; there are %d sessions", id, len(s.byID))
	}
	if id := openNew(s, 3); id == 0 || len(s.byID) != 2 {
		t.Fatalf("a larger session did not replace a smaller one: got session %d; there are %d sessions", id, len(s.byID))
	}
}

func TestFollowersGetSessionsWhenAllSlotsAreTaken(t *testing.T) {
	s := newFetchSessions(loop.Real(), 2, nil)
	for range 2 {
		openNew(s, 5)
	}
	if openNewFor(s, 1, &Follower{}) == 0 {
		t.Error("a follower got no session")
	}
	if openNew(s, 1) != 0 {
		t.Error("a consumer got a session although all slots are taken")
	}
}

// TestAbandonedFollowerSessionsAreRemoved opens a new session for a follower that has lost its first session.
func TestAbandonedFollowerSessionsAreRemoved(t *testing.T) {
	s := newFetchSessions(loop.Real(), 2, nil)
	abandoned := openNewFor(s, 1, &Follower{})
	s.byID[abandoned].lastUsed = time.Now().Add(-sessionEviction)
	openNewFor(s, 1, &Follower{})
	openNewFor(s, 1, &Follower{})
	if len(s.byID) != 2 || s.byID[abandoned] != nil {
		t.Errorf("%d sessions are left", len(s.byID))
	}
}

func TestEmptyFetchSessionIsClosed(t *testing.T) {
	s := newFetchSessions(loop.Real(), 1, nil)
	id := openNew(s, 1)
	r := &FetchRequest{SessionID: id, SessionEpoch: 1, Forgotten: []FetchPartition{{Topic: "t"}}}
	if code := s.open(r); code != kafka.None {
		t.Fatal(code)
	}
	r.session.finish(r)
	if r.response.SessionID != 0 || len(s.byID) != 0 || openNew(s, 1) == 0 {
		t.Errorf("the response has session %d; there are %d sessions", r.response.SessionID, len(s.byID))
	}
}

// As in Kafka, a partition that a request both adds and removes is not in the session afterwards.
func TestFetchSessionForgetsAddedPartition(t *testing.T) {
	s := newFetchSessions(loop.Real(), 1, nil)
	id := openNew(s, 1)
	added := []FetchPartition{{Topic: "u"}}
	r := &FetchRequest{SessionID: id, SessionEpoch: 1, Partitions: added, Forgotten: added}
	if code := s.open(r); code != kafka.None || len(r.reading) != 1 || r.reading[0].Topic != "t" {
		t.Errorf("%v; the session has %+v", code, r.reading)
	}
	r.session.finish(r)
	// If a request leaves the session empty, the session is closed, and the request is served without a session.
	r = &FetchRequest{SessionID: id, SessionEpoch: 2, Partitions: added, Forgotten: append(added, FetchPartition{Topic: "t"})}
	if code := s.open(r); code != kafka.None || len(r.reading) != 1 || r.reading[0].Topic != "u" || len(s.byID) != 0 {
		t.Errorf("%v; the request reads %+v; there are %d sessions", code, r.reading, len(s.byID))
	}
}

// A session that would exceed the memory limit is not opened. If an existing session would exceed it, that session is
// closed.
func TestSessionsHaveMemoryLimit(t *testing.T) {
	pool := memory.NewPool(sessionShare * 100 * (partitionBytes + 1))
	s := newFetchSessions(loop.Real(), 10, pool)
	first := openNew(s, 60)
	if first == 0 || openNew(s, 60) != 0 {
		t.Error("want a session for the first 60 partitions, and none for the next 60")
	}
	grow := &FetchRequest{SessionID: first, SessionEpoch: 1}
	for i := range int32(60) {
		grow.Partitions = append(grow.Partitions, FetchPartition{Topic: "u", Number: i})
	}
	if code := s.open(grow); code != kafka.FetchSessionIDNotFound {
		t.Errorf("adding 60 partitions to the session: %v", code)
	}
	if pool.Used() != 0 || openNew(s, 100) == 0 {
		t.Errorf("%d bytes are still in use", pool.Used())
	}
}

// fetchNext makes an incremental request with a new offset, as a busy consumer does.
func fetchNext(s *fetchSessions, r *FetchRequest) kafka.ErrorCode {
	r.SessionEpoch++
	r.Partitions = append(r.Partitions[:0], FetchPartition{Topic: "t", Offset: int64(r.SessionEpoch)})
	code := s.open(r)
	r.session.finish(r)
	return code
}

func TestFetchSessionInUseIsNotEvicted(t *testing.T) {
	s := newFetchSessions(loop.Real(), 2, nil)
	used, idle := openNew(s, 1), openNew(s, 1)
	s.byID[used].lastUsed = time.Now().Add(-sessionEviction)
	s.byID[idle].lastUsed = time.Now().Add(-sessionEviction)
	fetchNext(s, &FetchRequest{SessionID: used})
	if openNew(s, 1) == 0 || openNew(s, 1) != 0 || s.byID[used] == nil {
		t.Error("want only the idle session evicted")
	}
}

func BenchmarkFetchSessions(b *testing.B) {
	s := newFetchSessions(loop.Real(), defaultSessions, nil)
	b.RunParallel(func(pb *testing.PB) {
		r := &FetchRequest{SessionID: openNew(s, 1)}
		for pb.Next() {
			if code := fetchNext(s, r); code != kafka.None {
				b.Error(code)
			}
		}
	})
}
