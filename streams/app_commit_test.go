package streams

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A commit that fails with a retriable error is postponed. After five minutes of such errors, the app stops.
func TestPostponedCommitFailsAfterTimeout(t *testing.T) {
	a := &session{}
	for range 3 {
		if err := a.postponeCommit(kerr.NotCoordinator); err != nil {
			t.Fatal(err)
		}
	}
	a.commitFailingSince = a.commitFailingSince.Add(-commitTimeout - time.Second)
	if err := a.postponeCommit(kerr.NotCoordinator); err != kerr.NotCoordinator {
		t.Errorf("got %v after five minutes", err)
	}
}
