package browse

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/keyed"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// OnlyKey limits the source to the committed records of one key, which it then reads through the topic's key index. It
// returns the key's partition.
func (s *Source) OnlyKey(ctx context.Context, key []byte) (partition int32, err error) {
	s.keys, s.key = keyed.New(s.client), key
	page, err := s.keys.Read(ctx, keyed.Query{Topic: s.topic, Key: key, Last: true})
	return page.Partition, err
}

// LastOfKey visits the last committed record of a key, if the topic's key index has one. It does not affect Scan.
func (s *Source) LastOfKey(ctx context.Context, keys *keyed.Client, key []byte, visit func(*Record) error) error {
	limited, cancel := transfer.WithTimeout(ctx, s.client, s.timeout)
	defer cancel()
	page, err := keys.Read(limited, keyed.Query{Topic: s.topic, Key: key, Last: true})
	if err != nil {
		return &IndexError{err}
	} else if len(page.Records) == 0 {
		return nil
	}
	return s.visitKafka(ctx, page.Records[0], visit)
}

// IndexError means that the key index has not answered.
type IndexError struct{ Err error }

func (e *IndexError) Error() string { return e.Err.Error() }
func (e *IndexError) Unwrap() error { return e.Err }

// scanKey is Scan after OnlyKey.
func (s *Source) scanKey(ctx context.Context, partition int32, from, to int64, visit func(*Record) error) error {
	for from < to {
		limited, cancel := transfer.WithTimeout(ctx, s.client, s.timeout)
		page, err := s.keys.Read(limited, keyed.Query{Topic: s.topic, Key: s.key, From: from})
		if cancel(); err != nil || page.Partition != partition {
			return err
		}
		for i := 0; i < len(page.Records) && page.Records[i].Offset < to && err == nil; i++ {
			err = s.visitKafka(ctx, page.Records[i], visit)
		}
		if page.Next < 0 {
			page.Next = to
		}
		if s.Read, from = s.Read+min(page.Next, to)-from, page.Next; err == nil && s.Fetched != nil {
			err = s.Fetched()
		}
		if errors.Is(err, ErrStop) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *Source) visitKafka(ctx context.Context, k *kgo.Record, visit func(*Record) error) error {
	r := fromKafka(k)
	r.Topic = s.topic
	if !s.Period.Has(r.Timestamp) {
		return nil
	}
	if s.Mask != nil && s.Mask.inheritedBy(r).under("key") != nil {
		return nil // a user could otherwise test guesses
	}
	if s.Bytes += int64(len(k.Key) + len(k.Value)); s.Mask != nil {
		if err := s.Mask.apply(ctx, r); err != nil {
			return err
		}
	}
	return visit(r)
}
