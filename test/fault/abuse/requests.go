package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Crowds and bystanders send their own requests, because a client library would hide failures by retrying.

// write is a Produce request with its encoding. Many connections can share one.
type write struct {
	request *kmsg.ProduceRequest
	encoded []byte
}

// newWrite returns a request with acks=all, and one record whose value has the given size.
func newWrite(topic string, partition int32, size int) write {
	value := make([]byte, size)
	rand.Read(value)
	return writeOf(topic, partition, value)
}

// writeOf is like newWrite, for a given value.
func writeOf(topic string, partition int32, value []byte) write {
	builder := record.NewBuilder(record.DefaultBatchOptions())
	builder.Add(time.Now().UnixMilli(), nil, value)
	request := produce(topic, builder.Build())
	request.TimeoutMillis = int32(requestTimeout.Milliseconds())
	request.Topics[0].Partitions[0].Partition = partition
	return write{request: request, encoded: frame(request)}
}

// send sends the request, and waits for its acknowledgement.
func (w write) send(c net.Conn) error {
	allow(c, requestTimeout)
	if _, err := c.Write(w.encoded); err != nil {
		return fmt.Errorf("send a record: %w", err)
	}
	return awaitAcknowledgement(c, w.request)
}

// newFetch returns a request for the start of a topic's partitions. Like those of KafkaJS, it has version 11 and no fetch session.
func newFetch(topic string, partitions int32, wait time.Duration) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.Version = 11
	request.SessionEpoch = -1
	request.MaxWaitMillis = int32(wait.Milliseconds())
	request.MinBytes = 1
	request.MaxBytes = 10 << 20
	wanted := kmsg.NewFetchRequestTopic()
	wanted.Topic = topic
	for number := range partitions {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition = number
		partition.PartitionMaxBytes = 1 << 20
		wanted.Partitions = append(wanted.Partitions, partition)
	}
	request.Topics = append(request.Topics, wanted)
	return request
}

func sendFetch(c net.Conn, encoded []byte) error {
	allow(c, requestTimeout)
	if _, err := c.Write(encoded); err != nil {
		return fmt.Errorf("send a fetch: %w", err)
	}
	return nil
}

// awaitFetch reads the response to a fetch, and returns how many bytes of records it has.
func awaitFetch(c net.Conn, request *kmsg.FetchRequest) (bytes int, err error) {
	response, err := receive(c, request)
	if err != nil {
		return 0, fmt.Errorf("wait for a fetch: %w", err)
	}
	fetched, isDecoded := response.(*kmsg.FetchResponse)
	if !isDecoded {
		return 0, errors.New("a fetch got an unexpectedly large response")
	}
	if fetched.ErrorCode != 0 {
		return 0, fmt.Errorf("a fetch got error %d", fetched.ErrorCode)
	}
	for _, topic := range fetched.Topics {
		for _, partition := range topic.Partitions {
			if partition.ErrorCode != 0 {
				return 0, fmt.Errorf("a fetch of partition %d got error %d", partition.Partition, partition.ErrorCode)
			}
			bytes += len(partition.RecordBatches)
		}
	}
	return bytes, nil
}
