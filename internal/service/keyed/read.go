package keyed

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// Query names a key, and which of its records to read.
type Query = wire.KeyQuery

// Page has some of a key's committed records, oldest first. It may have none even if more follow.
type Page struct {
	Records   []*kgo.Record
	Partition int32
	Version   int64 // or None; only the last page's version fits all records
	Next      int64 // the Query.From of the next page, or -1 on the last one
	WholeFrom int64 // as in wire.KeyPage, or -1 if the broker is too old to say
	LossEnd   int64 // as in wire.KeyPage
}

// Read returns one page. It retries until ctx ends, or for 30 seconds if ctx has no deadline.
func (c *Client) Read(ctx context.Context, q Query) (page Page, err error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	err = c.retry(ctx, q.Topic, func(r *route) error {
		page, err = c.readOnce(ctx, r, q)
		return err
	})
	return page, err
}

// Pages calls visit for each page, and returns the last one's version. It stops at the first error.
func (c *Client) Pages(ctx context.Context, q Query, visit func(Page) error) (version int64, err error) {
	for {
		page, err := c.Read(ctx, q)
		if err == nil {
			err = visit(page)
		}
		if err != nil {
			return None, err
		}
		if q.From = page.Next; page.Next < 0 {
			return page.Version, nil
		}
	}
}

var readCommand = tagged.OneNode[Query, wire.KeyPage]{
	Carrier: kmsg.DescribeProducers, Tag: wire.KeyTag,
	Detach: func(page *wire.KeyPage, tags *kmsg.Tags) { page.Batch = tagged.Field(tags, wire.KeyRecordsTag) },
}

func (c *Client) readOnce(ctx context.Context, r *route, q Query) (Page, error) {
	page, err := tagged.Send(ctx, c.leaderOf(r, kafka.PartitionOf(q.Key, len(r.leaders))), readCommand, q)
	switch {
	case errors.Is(err, tagged.ErrUnknown):
		return Page{}, ErrUnsupported
	case err != nil:
		return Page{}, err
	case page.Code == kerr.InvalidRequest.Code:
		return Page{}, fmt.Errorf("the topic %s has %w: set key.index.enable=true", q.Topic, ErrNoIndex)
	case page.Code == kerr.TopicAuthorizationFailed.Code:
		return Page{}, refusal(page.Code, "reads by key and conditional appends need the permission Read on the topic "+q.Topic)
	case page.Code != 0:
		return Page{}, refusal(page.Code, page.Message)
	}
	fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Topic: q.Topic, Partition: page.Partition},
		&kmsg.FetchResponseTopicPartition{Partition: page.Partition, RecordBatches: page.Batch}, decompressor, nil)
	wholeFrom := *cmp.Or(page.WholeFrom, new(int64(-1)))
	return Page{fetched.Records, page.Partition, page.Version, page.Next, wholeFrom, page.LossEnd}, fetched.Err
}

var decompressor = kgo.DefaultDecompressor()
