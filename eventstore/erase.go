package eventstore

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// An Erasure is the result of Erase.
type Erasure struct {
	Found bool // the topic had the key
	// Recorded means that clients no longer get the events, and that the erasure goes on by itself, even after an error.
	Recorded bool
	// KeyHash stands for the key in the audit log. Store it with the request for erasure.
	KeyHash string
	// Unreached names the copies that the cluster knows of and cannot change, such as a backup.
	Unreached []string
}

// erasePatience is how long Erase waits while nothing makes progress.
const erasePatience = 30 * time.Second

// Erase removes all events of a key from all replicas and from tiered storage, like "gregor topic erase", and waits until that
// is done. It cannot be undone, and needs Delete on the topic. For the topic's delete.retention.ms, the key keeps one event,
// for which Erased is true. The program must delete its own snapshots of the key.
func (s *Store) Erase(ctx context.Context, key string) (Erasure, error) {
	state, err := s.client.Erase(ctx, s.topic, []byte(key), erasePatience, func(wire.Erased) {})
	if err == nil && !state.Done {
		err = fmt.Errorf("it is not done, and waits for: %s", strings.Join(state.Waiting, "; "))
	}
	if err != nil {
		err = fmt.Errorf("erase from %s: %w", s.topic, err)
	}
	return Erasure{len(state.Found) > 0, state.Recorded, state.KeyHash, state.Unreached}, err
}
