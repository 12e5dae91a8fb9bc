package mongodb

// The server cannot send an event of more than 16 MB. With $changeStreamSplitLargeEvent at the end of the pipeline, it divides the
// event's fields among several fragments instead. A fragment alone misleads: the first may have a key and no document, which
// looks like a deletion. So the source joins them, and never stores a position between two of them.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
)

const splitStage = "$changeStreamSplitLargeEvent"

// errMidEvent means that the stream has begun between two fragments, where earlier releases and MongoDB's connector can stop.
var errMidEvent = errors.New("the change stream begins in the middle of a split event")

// fragmentOf returns the number of a fragment, from 1, and the number of fragments. Both are 0 for a whole event.
func fragmentOf(event bson.Raw) (number, count int64) {
	split, ok := event.Lookup("splitEvent").DocumentOK()
	if !ok {
		return 0, 0
	}
	number, _ = split.Lookup("fragment").AsInt64OK()
	count, _ = split.Lookup("of").AsInt64OK()
	return number, count
}

// wholeEvent returns the stream's current event. If that is split, it reads the other fragments. The result has the id of the last.
func (s *source) wholeEvent(ctx context.Context) (bson.Raw, error) {
	if !s.splits {
		return s.stream.Current, nil
	}
	number, count := fragmentOf(s.stream.Current)
	if count == 0 {
		return s.stream.Current, nil
	}
	if number > 1 {
		return nil, errMidEvent
	}
	whole := bson.D{{Key: "_id"}}
	for ; ; number++ {
		fields, err := slices.Clone(s.stream.Current).Elements() // the driver reuses the buffer
		if err != nil {
			return nil, err
		}
		for _, field := range fields {
			if field.Key() == "_id" {
				whole[0].Value = field.Value()
			} else if field.Key() != "splitEvent" {
				whole = append(whole, bson.E{Key: field.Key(), Value: field.Value()})
			}
		}
		if number == count {
			return bson.Marshal(whole)
		}
		if !s.stream.Next(ctx) {
			return nil, cmp.Or(s.stream.Err(), io.ErrUnexpectedEOF)
		}
	}
}

// rereadEvent opens the stream again at the time of the current fragment, and returns the whole event.
func (s *source) rereadEvent(ctx context.Context) (bson.Raw, error) {
	token := tokenOf(s.stream.Current)
	at, hasTime := timeOf(token)
	if !hasTime {
		return nil, mistake{fmt.Errorf("%w, whose id %q has no time; delete the connector's offsets", errMidEvent, token)}
	}
	_ = s.stream.Close(ctx)
	s.stream = nil
	if err := s.watch(ctx, &at); err != nil {
		return nil, err
	}
	for s.stream.Next(ctx) { // the events of a transaction have the same time, and tokens sort in the order of the events
		if event, err := s.wholeEvent(ctx); err != nil || tokenOf(event) >= token {
			return event, err
		}
	}
	return nil, cmp.Or(s.stream.Err(), io.ErrUnexpectedEOF)
}

func tokenOf(event bson.Raw) string {
	token, _ := event.Lookup("_id", "_data").StringValueOK()
	return token
}

func isSplitStage(stage bson.D) bool { return len(stage) > 0 && stage[0].Key == splitStage }
