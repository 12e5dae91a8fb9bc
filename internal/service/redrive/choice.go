package redrive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// choice limits a redrive to the letters that a replay has selected. The position keeps those that it passes, so they wait
// for a later run. The zero value chooses all letters.
type choice struct {
	only map[int32]offsets // by partition
	// judged learns what becomes of each chosen letter. The obstacle is nil if the letter is sent.
	judged func(*letter, *obstacle)
	// vanished learns how many chosen letters have been deleted. It may be nil.
	vanished func(letters int64)
}

func (c *choice) isChosen(l *letter) bool { return c.only == nil || c.only[l.Partition].has(l.Offset) }

func (c *choice) noteVanished(partition int32, letters span) {
	if c.vanished != nil {
		c.vanished(c.only[partition].within(letters).count())
	}
}

var errNotOfGroup = errors.New("its redrives do not read this topic")

// describeChosen is like describeGroup, for the one topic in r.letters.
func (r *groupRun) describeChosen(ctx context.Context) error {
	topics, err := r.describeGroup(ctx)
	_, isMissing := errors.AsType[*admin.NotFoundError](err)
	isRead := slices.ContainsFunc(topics, func(t admin.Topic) bool { return t.Name == r.letters.Name })
	if isMissing || errors.Is(err, errNoShareGroup) || err == nil && !isRead {
		err = errNotOfGroup
	}
	if err != nil {
		return fmt.Errorf("return the dead letters of share group %q: %w", r.Group, err)
	}
	return nil
}

// runChosen returns the chosen letters of r.letters.
func (r *groupRun) runChosen(ctx context.Context) error {
	if err := r.describeChosen(ctx); err != nil {
		return err
	}
	err := r.runTopic(ctx)
	if errors.Is(err, errTooManyKept) {
		return LimitError(fmt.Sprintf("share group %q would have more than %d separate ranges of waiting dead letters", r.Group, maxKeptSpans))
	}
	return err
}

// readChosenLetters reads each partition up to its last chosen letter.
func (r *groupRun) readChosenLetters(ctx context.Context) error {
	for _, partition := range slices.Sorted(maps.Keys(r.only)) {
		round := &round{position: r.position(partition)}
		err := r.source.Scan(ctx, partition, round.position.next, r.only[partition].end(), func(record *browse.Record) error {
			k, err := record.Kafka(r.letters.Name)
			if err != nil {
				return err
			}
			return r.handleNewLetter(ctx, round, parseLetter(k))
		})
		if err != nil {
			return err
		}
		if err := r.complete(ctx, round); err != nil {
			return err
		}
	}
	return nil
}
