package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// topicSpec describes a topic that has a replica on each node.
type topicSpec struct {
	partitions int32
	configs    map[string]string
}

// newName returns a name that the cluster has not had before, so that no turn inherits the state of an earlier one.
func (c *cluster) newName(prefix string) string {
	c.names++
	return prefix + "-" + strconv.Itoa(c.names)
}

// createTopic creates a topic and waits until each partition accepts records.
func (c *cluster) createTopic(name string, spec topicSpec) error {
	if err := c.requestTopic(name, spec); err != nil {
		return err
	}
	return c.waitForProduce(name)
}

// createOn is like createTopic for a topic whose partitions all have the given replicas. The first leads, and accepts records
// without the others.
func (c *cluster) createOn(name string, partitions int, replicas ...int32) error {
	spec := topicSpec{int32(partitions), map[string]string{"min.insync.replicas": "1"}}
	if err := c.requestTopic(name, spec, replicas...); err != nil {
		return err
	}
	if err := c.waitForProduce(name); err != nil {
		return err
	}
	return c.waitForLeaders(5*time.Minute, true, name)
}

// createMany creates the given number of topics with 100 partitions each, one request at a time, and waits until each
// partition accepts records.
func (c *cluster) createMany(topics int) (names []string, err error) {
	for range topics {
		names = append(names, c.newName("many"))
		if err := c.requestTopic(names[len(names)-1], topicSpec{partitions: 100}); err != nil {
			return nil, err
		}
	}
	for _, name := range names { // asking for all topics again and again would slow down a broker that is not ready
		if err := c.waitForProduce(name); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// requestTopic asks for a topic on the given replicas, or on all nodes. Kafka answers before the partitions have leaders.
func (c *cluster) requestTopic(name string, spec topicSpec, replicas ...int32) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 4, 30_000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, spec.partitions, int16(len(c.nodes))
	if len(replicas) > 0 {
		topic.NumPartitions, topic.ReplicationFactor = -1, -1
		for p := range spec.partitions {
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
		}
	}
	for key, value := range spec.configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req.Topics = append(req.Topics, topic)
	c.topics = append(c.topics, name)
	return c.retry("create topic "+name, 90*time.Second, func(context.Context) error {
		resp := kmsg.NewPtrCreateTopicsResponse()
		if err := call(c.addr(), req, resp); err != nil {
			return err
		}
		if code := resp.Topics[0].ErrorCode; code != kerr.TopicAlreadyExists.Code {
			return kerr.ErrorForCode(code)
		}
		return nil // an earlier attempt created it
	})
}

// topicPartition names a partition.
type topicPartition struct {
	topic     string
	partition int32
}

// waitForProduce waits until each partition of the topics has acknowledged a record. It sends the requests itself, so
// that no client's backoff is part of a measurement.
func (c *cluster) waitForProduce(topics ...string) error {
	done := map[topicPartition]bool{}
	return c.retry("produce to each partition", 5*time.Minute, func(context.Context) error {
		requests, err := c.produceRequests(topics, done)
		if err != nil {
			return err
		}
		for addr, req := range requests {
			resp := kmsg.NewPtrProduceResponse()
			if err := call(addr, req, resp); err != nil {
				return err
			}
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 {
						done[topicPartition{t.Topic, p.Partition}] = true
					} else if err == nil {
						err = fmt.Errorf("%s-%d: %w", t.Topic, p.Partition, kerr.ErrorForCode(p.ErrorCode))
					}
				}
			}
		}
		return err
	})
}

// produceRequests returns requests with a record for each partition that is not done, by the address of its leader.
func (c *cluster) produceRequests(topics []string, done map[topicPartition]bool) (map[string]*kmsg.ProduceRequest, error) {
	req, metadata := &kmsg.MetadataRequest{Version: 4}, kmsg.NewPtrMetadataResponse()
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	if err := call(c.addr(), req, metadata); err != nil {
		return nil, err
	}
	addrs := map[int32]string{}
	for _, b := range metadata.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	batch := record.NewBuilder(record.DefaultBatchOptions())
	batch.Add(time.Now().UnixMilli(), []byte("key"), []byte("first")) // compacted topics need a key
	records, requests := batch.Build(), map[string]*kmsg.ProduceRequest{}
	for _, t := range metadata.Topics {
		if t.ErrorCode != 0 {
			return nil, fmt.Errorf("%s: %w", *t.Topic, kerr.ErrorForCode(t.ErrorCode))
		}
		for _, p := range t.Partitions {
			addr, known := addrs[p.Leader]
			if done[topicPartition{*t.Topic, p.Partition}] {
				continue
			} else if !known {
				return nil, fmt.Errorf("%s-%d has no leader", *t.Topic, p.Partition)
			}
			if requests[addr] == nil {
				requests[addr] = &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 30_000}
			}
			r := requests[addr]
			if len(r.Topics) == 0 || r.Topics[len(r.Topics)-1].Topic != *t.Topic {
				r.Topics = append(r.Topics, kmsg.ProduceRequestTopic{Topic: *t.Topic})
			}
			last := &r.Topics[len(r.Topics)-1]
			last.Partitions = append(last.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p.Partition, Records: records})
		}
	}
	return requests, nil
}

// keepTopics makes deleteTopics spare the topics that exist now.
func (c *cluster) keepTopics() { c.kept = len(c.topics) }

// deleteTopics deletes the topics that were created since keepTopics, and waits until their files are gone.
func (c *cluster) deleteTopics() error {
	doomed := c.topics[c.kept:]
	c.topics, c.output, c.written, c.outputAge = c.topics[:c.kept:c.kept], "", 0, 0
	if len(doomed) == 0 {
		return nil
	}
	resp := kmsg.NewPtrDeleteTopicsResponse()
	if err := call(c.addr(), &kmsg.DeleteTopicsRequest{Version: 3, TopicNames: doomed, TimeoutMillis: 50_000}, resp); err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return fmt.Errorf("delete topic %s: %w", *t.Topic, err)
		}
	}
	return c.retry("wait until the deleted topics' files are gone", 5*time.Minute, func(context.Context) error {
		var errs []error
		for _, n := range c.nodes {
			errs = append(errs, checkRemoved(n.partitions, doomed))
		}
		return errors.Join(errs...)
	})
}

// checkRemoved returns an error if dir contains files of the topics' partitions. Both systems first rename a partition's
// directory to TOPIC-N.ID-delete. Gregor keeps the empty directory until its next checkpoint.
func checkRemoved(dir string, topics []string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		partition, _, renamed := strings.Cut(entry.Name(), ".")
		if !slices.Contains(topics, partition[:max(strings.LastIndex(partition, "-"), 0)]) {
			continue
		}
		if files, _ := os.ReadDir(filepath.Join(dir, entry.Name())); len(files) > 0 || !renamed {
			return fmt.Errorf("%s still exists", entry.Name())
		}
	}
	return err
}
