package txn

import (
	"errors"
	"testing"
)

func TestProducerIDsAreUnique(t *testing.T) {
	var requests []func(int64, int32, error)
	ids := NewProducerIDs(func(reply func(int64, int32, error)) { requests = append(requests, reply) })
	seen := map[int64]bool{}
	failed := 0
	next := func() {
		ids.Next(func(id int64, err error) {
			if err != nil {
				failed++
				return
			}
			if seen[id] {
				t.Fatalf("id %d was allocated twice", id)
			}
			seen[id] = true
		})
	}
	for range 5 {
		next()
	}
	if len(requests) != 1 {
		t.Fatalf("got %d concurrent block requests, want 1", len(requests))
	}
	requests[0](100, 3, nil) // three ids for five calls, so another block is requested for the other two calls
	if len(seen) != 3 || len(requests) != 2 {
		t.Fatalf("%d ids after %d requests", len(seen), len(requests))
	}
	requests[1](0, 0, errors.New("no controller"))
	if failed != 2 {
		t.Fatalf("%d calls failed, want 2", failed)
	}
	next()
	requests[2](200, 1000, nil)
	if !seen[200] {
		t.Fatal("no id from the next block after a failure")
	}
}
