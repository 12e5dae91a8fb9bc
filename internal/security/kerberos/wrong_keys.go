package kerberos

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/types"
)

// Each wrong key counts towards locking the account, also for the programs that have the right one.
const (
	maxGuesses = 2
	// guessInterval is how long a refused key is not tried again. It may be so new that a KDC has yet to learn of it.
	guessInterval = time.Minute
)

var wrongKeys = refusedKeys{at: map[guess]time.Time{}}

type refusedKeys struct {
	mu sync.Mutex
	at map[guess]time.Time
}

type guess struct {
	login Login
	key   string
}

// toTry returns those of the first keys that a KDC has not just refused.
func (r *refusedKeys) toTry(l Login, keys []types.EncryptionKey) []types.EncryptionKey {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.at, func(_ guess, at time.Time) bool { return time.Since(at) > guessInterval })
	isRefused := func(key types.EncryptionKey) bool { return !r.at[guess{l, string(key.KeyValue)}].IsZero() }
	return slices.DeleteFunc(keys[:min(len(keys), maxGuesses)], isRefused)
}

func (r *refusedKeys) add(l Login, key types.EncryptionKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.at[guess{l, string(key.KeyValue)}] = time.Now()
}
