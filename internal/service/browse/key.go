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
