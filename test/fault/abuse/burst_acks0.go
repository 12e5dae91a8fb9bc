package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// A producer with acks=0 may close its connection as soon as it has sent its records. The node must store them
// nevertheless, even if the request still waits for memory (KAFKA-3703).

// storePatience is how long the end offsets may stand still before the missing records count as lost.
const storePatience = 10 * time.Second

// sendAndHalfClose sends one of the requests on each connection, and checks that the node stores all records.
func sendAndHalfClose(ctx context.Context, t *target, connections []net.Conn, requests []*kmsg.ProduceRequest) error {
	var frames [][]byte
	for _, request := range requests {
		request.Acks = 0
		frames = append(frames, frame(request))
	}
	var sent int64
	var all errgroup.Group
	for i, c := range connections {
		kind := i % len(requests)
		sent += countRecords(requests[kind])
		all.Go(func() error {
			defer context.AfterFunc(ctx, func() { c.Close() })()
			if _, err := c.Write(frames[kind]); err != nil {
				return fmt.Errorf("send request %d: %w", i, err)
			}
			halfClose(c)
			_, _ = io.Copy(io.Discard, c) // until the node closes its side
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		return err
	}
	return awaitStored(ctx, t, sent)
}

func countRecords(request *kmsg.ProduceRequest) (records int64) {
	for _, partition := range request.Topics[0].Partitions {
		records += int64(record.Batch(partition.Records).Count())
	}
	return records
}

// halfClose ends the client's side of a connection. It ignores errors, because the end offsets show whether records are missing.
func halfClose(c net.Conn) {
	if secured, ok := c.(*tls.Conn); ok {
		_ = secured.CloseWrite() // sends only close_notify, and times out if the node does not read
		c = secured.NetConn()
	}
	_ = c.(*net.TCPConn).CloseWrite()
}

func awaitStored(ctx context.Context, t *target, sent int64) error {
	c, err := t.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	var stored int64
	for grew := time.Now(); stored < sent && time.Since(grew) < storePatience; time.Sleep(100 * time.Millisecond) {
		latest, err := sumEndOffsets(c)
		if err != nil {
			return fmt.Errorf("list the end offsets: %w", err)
		}
		if latest > stored {
			stored = latest
			grew = time.Now()
		}
	}
	if stored != sent {
		return fmt.Errorf("the node stored %d of %d records", stored, sent)
	}
	fmt.Fprintf(os.Stderr, "%s: the node stored all %d records\n", *child, sent)
	return nil
}

func sumEndOffsets(c net.Conn) (sum int64, err error) {
	const latest = -1
	wanted := kmsg.NewListOffsetsRequestTopic()
	wanted.Topic = burstTopic
	for number := range int32(burstPartitions) {
		partition := kmsg.NewListOffsetsRequestTopicPartition()
		partition.Partition = number
		partition.Timestamp = latest
		wanted.Partitions = append(wanted.Partitions, partition)
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.Version = 6
	request.Topics = append(request.Topics, wanted)
	allow(c, requestTimeout)
	response, err := call(c, request)
	if err != nil {
		return 0, err
	}
	for _, partition := range response.(*kmsg.ListOffsetsResponse).Topics[0].Partitions {
		if partition.ErrorCode != 0 {
			return 0, fmt.Errorf("partition %d got error %d", partition.Partition, partition.ErrorCode)
		}
		sum += partition.Offset
	}
	return sum, nil
}
