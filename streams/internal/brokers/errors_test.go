package brokers

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestIsFatal(t *testing.T) {
	for err, want := range map[error]bool{
		context.DeadlineExceeded:                                  false,
		errors.New("connection refused"):                          false,
		&kgo.ErrDataLoss{Topic: "t"}:                              false,
		&kgo.ErrGroupSession{Err: kerr.UnknownMemberID}:           false,
		fmt.Errorf("fetching: %w", kerr.NotLeaderForPartition):    false,
		&kgo.ErrGroupSession{Err: kerr.InconsistentGroupProtocol}: true,
		kerr.TopicAuthorizationFailed:                             true,
	} {
		if got := IsFatal(err); got != want {
			t.Errorf("IsFatal(%v) = %v, want %v", err, got, want)
		}
	}
}
