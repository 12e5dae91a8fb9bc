package scan

// This file decides which tables stay in memory. They have at most half of it, since one that a cursor reads cannot give way.

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	// maxIdle is how long an unused table stays.
	maxIdle = 15 * time.Minute
	// maxKeptTables also counts those of which only a refusal is remembered.
	maxKeptTables = 4096
)

// keptKey names a kept table.
type keptKey struct {
	viewer, topicID string
	form            tables.RecordForm
}

// tenancy is the part of a kept table that Shared.mu guards.
type tenancy struct {
	visitors int // the statements that advance the table, or wait for that. Without any, all of the table is guarded by Shared.mu.
	usedAt   time.Time
	idle     *time.Timer
}

// gate is a lock whose wait ends with a context.
type gate chan struct{}

func newGate() gate { return make(gate, 1) }

func (g gate) enter(ctx context.Context) error {
	select {
	case g <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g gate) leave() { <-g }

// Kept returns the number of the tables in memory, and their bytes.
func (s *Shared) Kept() (count int, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.kept { // any order
		if t.isLoaded.Load() {
			count++
		}
	}
	return count, s.keptBytes.Load()
}

func (s *Shared) keptLimit() int64 { return s.Limit() / 2 }

// takeKept is like Take for a table. Only a copy may exceed keptLimit.
func (s *Shared) takeKept(bytes int64, isCopy bool) bool {
	fits := func() bool { return isCopy || s.keptBytes.Load()+bytes <= s.keptLimit() }
	if !fits() && !s.evictUntil(fits) || s.takeWithin(s.largeLimit(), bytes, "") != nil {
		return false
	}
	s.keptBytes.Add(bytes)
	return true
}

func (s *Shared) giveKept(bytes int64) {
	s.keptBytes.Add(-bytes)
	s.Give(bytes)
}

// evictUntil drops the least used tables until a condition holds, and reports whether it does. It leaves those that are being read,
// since that would free nothing.
func (s *Shared) evictUntil(isEnough func() bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !isEnough() {
		var oldest *keptTable
		for _, t := range s.kept { // any order
			isFree := t.visitors == 0 && t.records != nil && t.records.users.Load() == 1
			if isFree && (oldest == nil || t.usedAt.Before(oldest.usedAt)) {
				oldest = t
			}
		}
		if oldest == nil {
			return false
		}
		s.remove(oldest)
	}
	return true
}

// remove requires s.mu, and a table without visitors.
func (s *Shared) remove(t *keptTable) {
	t.drop()
	t.idle.Stop()
	delete(s.kept, t.key)
}

// visit returns the table with a key, which the caller must leave. If it has no records, it does so only with mayLoad. It may return nil.
func (s *Shared) visit(key keptKey, mayLoad bool) *keptTable {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.kept[key]
	if !mayLoad && (t == nil || !t.isLoaded.Load()) || t == nil && len(s.kept) == maxKeptTables {
		return nil
	}
	if t == nil {
		t = &keptTable{key: key, advancing: newGate()}
		t.idle = time.AfterFunc(maxIdle, func() { s.expire(t) })
		s.kept[key] = t
	}
	t.visitors++
	return t
}

func (s *Shared) leave(t *keptTable) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.visitors--
	t.usedAt = time.Now()
	if t.visitors == 0 && t.records == nil && t.usedAt.After(t.refusedUntil) {
		s.remove(t)
	}
}

func (s *Shared) expire(t *keptTable) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch left := maxIdle - time.Since(t.usedAt); {
	case s.kept[t.key] != t:
	case t.visitors > 0 || left > 0:
		t.idle.Reset(max(left, time.Second))
	default:
		s.remove(t)
	}
}
