package nodetest

import (
	"bytes"
	"path"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Append sends a batch to a partition of topic t until the answer is not temporary.
func (c *Cluster) Append(partition int32, b record.Batch) (result kmsg.ProduceResponseTopicPartition) {
	c.T.Helper()
	req := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 5000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b}}}}}
	c.Try("Produce", "t", partition, req, func(resp kmsg.Response) int16 {
		if result = resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]; result.ErrorCode == kafka.InvalidRecord.Code() {
			return 0
		}
		return result.ErrorCode
	})
	return result
}

// Load returns the values and the version of a key in topic t.
func (c *Cluster) Load(key string) (values []string, version int64) {
	c.T.Helper()
	var page wire.KeyPage
	for page.Next >= 0 {
		req := kmsg.NewPtrDescribeProducersRequest()
		wire.SetTag(&req.UnknownTags, wire.KeyTag, wire.KeyQuery{Topic: "t", Key: []byte(key), From: page.Next})
		c.Try("a read by key", "t", kafka.PartitionOf([]byte(key), 3), req, func(resp kmsg.Response) int16 {
			tags := &resp.(*kmsg.DescribeProducersResponse).UnknownTags
			page = wire.KeyPage{}
			wire.Tag(tags, wire.KeyTag, &page)
			tags.Each(func(tag uint32, batch []byte) {
				if tag == wire.KeyRecordsTag && len(batch) > 0 {
					_ = record.Batch(batch).Records(record.Stored, func(r record.Record) error { // the caller compares them
						values = append(values, string(r.Value))
						return nil
					})
				}
			})
			return page.Code
		})
	}
	return values, page.Version
}

// Erase erases a key in topic t, and returns the state when it is done or refused, or after ten seconds.
func (c *Cluster) Erase(key string, ticket uint64) (state wire.Erased) {
	req := &kmsg.DeleteRecordsRequest{Version: 2}
	wire.SetTag(&req.UnknownTags, wire.EraseTag, wire.Erase{Topic: "t", Key: []byte(key), Ticket: ticket})
	for i := 0; i < 100 && !state.Done && state.Refused == ""; i++ {
		c.World.Run(100 * time.Millisecond)
		state = wire.Erased{}
		wire.Tag(&c.Request(c.Controller(), req).(*kmsg.DeleteRecordsResponse).UnknownTags, wire.EraseTag, &state)
	}
	return state
}

// FilesWith returns the files on the host's disk that contain a text.
func (h *Host) FilesWith(text string) (found []string) {
	for dirs := []string{"/"}; len(dirs) > 0; dirs = dirs[1:] {
		names, _ := h.Disk.List(dirs[0])
		for _, name := range names {
			if full := path.Join(dirs[0], name); strings.HasSuffix(name, "/") {
				dirs = append(dirs, full)
			} else if data, _ := vfs.ReadFile(h.Disk, full, 1<<30); bytes.Contains(data, []byte(text)) {
				found = append(found, full)
			}
		}
	}
	return found
}
