package redrive

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// A partition's new leader writes a dead letter again if the old one did not store that it had. This file finds such twins.

const (
	// lookBack is how many letters can lie between two twins.
	lookBack = 100_000
	// twinTime limits the time between twins without a topic id, whose origins may be in different topics of the same name.
	twinTime = time.Hour
)

// seen remembers the origins of at least the last lookBack letters. The zero value is ready.
type seen struct{ recent, older map[origin]sighting }

type sighting struct {
	Place
	written  time.Time
	hasCopy  bool
	checksum uint32 // of the copy; after a restore, an offset can belong to another record
}

// add remembers a letter, or returns the place of its twin.
func (s *seen) add(l *letter) (first Place, twice bool) {
	now := sighting{Place: l.Place, written: l.written, hasCopy: l.copy != nil}
	if now.hasCopy {
		now.checksum = crc32.Update(crc32.ChecksumIEEE(l.copy.key), crc32.IEEETable, l.copy.value)
	}
	before, found := s.recent[l.origin]
	if !found {
		before, found = s.older[l.origin]
	}
	sameTopic := l.origin.topicID != follow.ID{} || now.written.Sub(before.written).Abs() <= twinTime
	sameRecord := !now.hasCopy || before.hasCopy && now.checksum == before.checksum
	if l.isValid && found && sameTopic && sameRecord {
		return before.Place, true
	}
	if s.recent == nil || len(s.recent) >= lookBack {
		s.recent, s.older = map[origin]sighting{}, s.recent
	}
	s.recent[l.origin] = now
	return Place{}, false
}

func repeats(first Place) *obstacle {
	o := skip("it repeats offset %d of partition %d", first.Offset, first.Partition)
	o.kind = "it repeats an earlier dead letter of the same record"
	return o
}

// recall reads the last letters that earlier runs have handled, because their twins may be among the new ones.
func (r *groupRun) recall(ctx context.Context) error {
	for _, partition := range slices.Sorted(maps.Keys(r.positions)) {
		next := r.positions[partition].next
		from := max(next-lookBack/int64(len(r.positions)), 0)
		err := r.source.Scan(ctx, partition, from, next, func(record *browse.Record) error {
			if k, err := record.Kafka(r.letters.Name); err == nil { // no broker writes that many headers
				if l := parseLetter(k); l.group == r.Group {
					r.seen.add(l)
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("look for dead letters that were written twice: %w", err)
		}
	}
	return nil
}
