package kerberos

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"
)

// maxRemembered is the size of a generation of Replays.
const maxRemembered = 100_000

var errReplay = errors.New("the login repeats an earlier one")

// Replays remembers verified authenticators in two generations. If logins come so fast that it must forget some that are still
// valid, it refuses those of the same principals that are no newer. So a flood neither admits a replay, nor locks others out.
type Replays struct {
	mu         sync.Mutex
	young, old generation
	forgotten  map[string]time.Time // the time of each principal's newest authenticator that is in no generation
}

type generation struct {
	began  time.Time
	hashes map[[16]byte]struct{}
	newest map[string]time.Time
}

func (r *Replays) add(principal string, authenticator []byte, at, now time.Time) error {
	sum := sha256.Sum256(authenticator)
	hash := [16]byte(sum[:])
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.young.hashes) == maxRemembered || now.Sub(r.young.began) > 2*maxSkew {
		r.rotate(now)
	}
	_, isYoung := r.young.hashes[hash]
	_, isOld := r.old.hashes[hash]
	switch {
	case isYoung || isOld:
		return errReplay
	case !at.After(r.forgotten[principal]):
		return fmt.Errorf("%w, or the client's clock is behind by more than the last %d logins took", errReplay, maxRemembered)
	}
	r.young.hashes[hash] = struct{}{}
	if at.After(r.young.newest[principal]) {
		r.young.newest[principal] = at
	}
	return nil
}

func (r *Replays) rotate(now time.Time) {
	forgotten := map[string]time.Time{}
	for _, times := range []map[string]time.Time{r.forgotten, r.old.newest} {
		for principal, at := range times { // any order
			if now.Sub(at) <= maxSkew && at.After(forgotten[principal]) {
				forgotten[principal] = at
			}
		}
	}
	r.forgotten, r.old = forgotten, r.young
	r.young = generation{now, map[[16]byte]struct{}{}, map[string]time.Time{}}
}
